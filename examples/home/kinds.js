// A twin for each plug and bulb, and a home that sets scenes.
import { defineKind } from "mesh-30k";

/** Keeps what its device has reported, and answers while the device is offline. */
const twin = {
  state: () => ({ isOnline: false, reported: {} }),
  actions: {
    online: (ctx) => void Object.assign(ctx.state, { isOnline: true }),
    offline: (ctx) => void Object.assign(ctx.state, { isOnline: false }),
    report: (ctx, fields) => void Object.assign(ctx.state.reported, fields),
    status: (ctx) => ctx.state,
  },
};
export const plugTwin = defineKind({ ...twin });
export const zigbeeTwin = defineKind({ ...twin });

export const home = defineKind({
  state: () => ({}),
  actions: {
    /** At the time `at`, dims the lights and switches the plugs off. Returns the devices that did. */
    async evening(ctx, at) {
      const timed = { at, windowMs: 10_000 };
      const results = await Promise.all([
        ctx
          .all("zigbee", { ...timed, where: { type: "light" } })
          .set({ state: "ON", brightness: 60 }),
        ctx.all("plug", timed).Power("OFF"),
      ]);
      return results.flatMap(({ values }) => [...values.keys()]).sort();
    },
  },
});
