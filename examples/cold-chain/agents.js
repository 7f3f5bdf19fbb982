// Each sensor keeps its latest readings and notices its own silence. Its site's hub adds the address to each alarm.
import { defineAgent, ready } from "mesh-30k";

/** A sensor is warm once this many readings in a row are above its limit. */
const WINDOW = 3;

/** Timers are in no snapshot, so `restore` calls this too. */
function listen(state, ctx) {
  ctx.timers.idle(state.silentMs, { type: "silent" });
  return state;
}

function setStatus(state, status, ctx) {
  if (status !== state.status) ctx.tell(ctx.find(hub), { sensor: ctx.name, status });
  state.status = status;
}

export const sensor = defineAgent({
  init(ctx) {
    const { limit, silentMs } = ctx.args;
    return listen({ limit, silentMs, window: [], status: "ok" }, ctx);
  },
  receive(state, { type, celsius }, ctx) {
    if (type === "report") return ready(state);
    if (type === "silent") return setStatus(state, "silent", ctx);
    if (state.window.push(celsius) > WINDOW) state.window.shift();
    const isWarm =
      state.window.length === WINDOW && state.window.every((each) => each > state.limit);
    setStatus(listen(state, ctx), isWarm ? "warm" : "ok", ctx);
  },
  snapshot: (state) => state,
  restore: listen,
});

export const hub = defineAgent({
  init: (ctx) => ({ address: ctx.args.address }),
  receive: ({ address }, alarm, ctx) => ctx.emit("alarm", { ...alarm, address }),
});
