// The twin of a device, which logs what it is told.
import { defineKind } from "../../dist/index.js";

export const twin = defineKind({
  state: () => ({ log: [] }),
  actions: {
    online: (ctx) => void ctx.state.log.push("online"),
    offline: (ctx) => void ctx.state.log.push("offline"),
    report: (ctx, ...args) => ctx.state.log.push(...args),
    log: (ctx) => ctx.state.log,
    echo: (_, value) => value,
    length: (_, text) => text.length,
    caller: (ctx) => ctx.caller.address,
    notify(ctx, count) {
      for (let i = 0; i < count; i++) ctx.get("lamp", ctx.key, { oneWay: true }).note(i);
    },
    command: (ctx, action, ...args) => ctx.get("lamp", ctx.key)[action](...args),
  },
});
