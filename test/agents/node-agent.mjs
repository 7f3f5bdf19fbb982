// Counts its messages, and reports the count and where it runs.
import { writeFileSync } from "node:fs";

/** Creates the file; true if no process had created it before. */
function isFirst(path) {
  if (path === undefined) return false;
  try {
    writeFileSync(path, "", { flag: "wx" });
    return true;
  } catch {
    return false;
  }
}

const REFUSAL = { code: "NO", message: "refused", [Symbol.for("mesh-30k.refusal")]: true };

const behavior = {
  capabilities: ["count"],
  guarded: (message) => (message?.guarded === true ? ["count"] : []),
  init: () => ({ total: 0 }),
  receive(state, message, ctx) {
    if (message?.pay !== undefined) ctx.tell(message.pay, { add: 1 }, { durable: true });
    if (message?.refuses === true) throw REFUSAL;
    if (message?.blockMs > 0)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, message.blockMs);
    if (message?.late === ctx.address || message?.late === "all" || isFirst(message?.onceIn))
      return ctx.timers.sleep(message.lateMs).then(() => {
        state.total += message.add;
        return { state: 1 };
      });
    if (message?.spawn === true)
      return ctx
        .ask(ctx.spawn(behavior), message.child ?? { add: 0 })
        .then(({ value }) => ({ state: 1, value }));
    if (message?.echo !== undefined)
      return {
        state: 1,
        value: Array.from({ length: message.times }, () => structuredClone(message.echo)),
      };
    if (message?.path?.length > 0) ctx.tell(message.path[0], { path: message.path.slice(1) });
    if (message?.ask !== undefined)
      return ctx.ask(message.ask, { add: 0 }).then((answer) => ({ state: 1, value: answer.value }));
    if (message?.callBack !== undefined) ctx.tell(message.callBack, { repliesWith: 1000 });
    if (message?.repliesWith !== undefined)
      ctx.tell(ctx.envelope.sender, { add: message.repliesWith });
    if (message?.stop === true) ctx.stop();
    if (message?.inMs !== undefined) ctx.timers.once(message.inMs, { add: message.later });
    if (message?.doubtAt !== undefined) ctx.tell(message.doubtAt, { doubt: true });
    if (message?.doubt !== undefined)
      return { state: -1, conflict: { type: "DATA_CONTRADICTION", expected: 1, received: 2 } };
    if (message?.times === true) return { state: 1, value: state.times ?? [] };
    if (message?.isTimed === true) state.times = [...(state.times ?? []), Date.now()];
    if (message?.tell !== undefined) {
      const { add, isTimed, asGuarded: guarded } = message;
      ctx.tell(message.tell, { add, ...(isTimed && { isTimed }), ...(guarded && { guarded }) });
    } else state.total += message?.add ?? 0;
    const { total } = state;
    return { state: 1, value: { total, pid: process.pid, address: ctx.address } };
  },
  snapshot: ({ total }) => ({ total }),
  restore: ({ total }) => ({ total }),
};

export default behavior;
