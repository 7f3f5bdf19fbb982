// Devices report temperatures to their room, and rooms report their mean to the building.
import { defineKind } from "mesh-30k";

const mean = (readings) => [...readings.values()].reduce((a, b) => a + b, 0) / readings.size;

export const device = defineKind({
  state: () => ({ room: "" }),
  actions: {
    report(ctx, roomId, celsius) {
      if (!(celsius >= -50 && celsius <= 100)) throw new RangeError(`implausible: ${celsius} °C`);
      if (ctx.state.room !== roomId) this.drop(ctx);
      ctx.state.room = roomId;
      ctx.get(room, roomId, { oneWay: true }).update(ctx.key, celsius);
      // A device that stays silent for an hour no longer counts, even if the process restarts meanwhile.
      ctx.schedule.cancel("drop");
      ctx.schedule.after(3_600_000, "drop");
    },
    drop(ctx) {
      if (ctx.state.room !== "") ctx.get(room, ctx.state.room, { oneWay: true }).update(ctx.key);
      ctx.state.room = "";
    },
  },
});

export const room = defineKind({
  state: () => new Map(),
  actions: {
    update(ctx, deviceId, celsius) {
      if (celsius === undefined) ctx.state.delete(deviceId);
      else ctx.state.set(deviceId, celsius);
      ctx.get(building, "main", { oneWay: true }).update(ctx.key, mean(ctx.state));
    },
  },
});

export const building = defineKind({
  state: () => new Map(),
  actions: {
    update: (ctx, roomId, celsius) =>
      Number.isNaN(celsius) ? ctx.state.delete(roomId) : ctx.state.set(roomId, celsius),
    summary: (ctx) => ({ rooms: Object.fromEntries(ctx.state), mean: mean(ctx.state) }),
  },
});
