// An account with a snapshot. Every message adds `add` to the balance first, and then does what `next` says.
import { existsSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { defineAgent, ready, refuse } from "../../dist/index.js";

const child = defineAgent({ init: () => ({}), receive() {} });

function handle(state, { add = 0, next }, ctx) {
  state.balance += add;
  switch (next) {
    case "throw":
      throw new Error("malformed");
    case "throw-later":
      return setTimeout(1).then(() => Promise.reject(new Error("malformed")));
    case "return-refusal":
      return refuse("NO_FUNDS", "the balance is too low");
    case "throw-refusal":
      throw refuse("NO_FUNDS", "the balance is too low");
    case "outgrow":
      ctx.become({ receive: () => ready("became") });
      ctx.timers.once(0, { add: 1000 });
      ctx.spawn(child);
      state.extra = "x".repeat(100_000);
      break;
    case "cycle":
      state.extra = state;
      break;
    case "function":
      state.extra = () => 1;
      break;
    case "fill":
      state.extra = "x".repeat(60_000);
      break;
    case "large-answer":
      return ready("x".repeat(100_000));
    case "hang":
      return setTimeout(60_000, undefined, { signal: ctx.signal });
    case "own-abort":
      return setTimeout(60_000, undefined, { signal: AbortSignal.abort() });
    case "relay":
      return ctx.ask("sector-2/cluster-1/agent-1", { next: "return-refusal" });
    case "failing-timer":
      ctx.timers.once(0, { add: 1, next: "throw" });
      break;
    case "failing-signal": {
      const watched = ctx.spawn(child);
      ctx.watch(watched);
      ctx.stop(watched);
      break;
    }
    case "stop":
      ctx.stop();
      break;
    case "name":
      state.owner = ctx.address;
      break;
    case "owner":
      return ready(state.owner);
    default:
  }
  return ready(state.balance);
}

/** `restore` throws for a balance of at least `brokenFrom`, or while the file `brokenFile` exists. */
export function createAgent({
  onFailure,
  brokenFrom = Number(process.env.BROKEN_FROM),
  brokenFile,
  sharesOwner,
} = {}) {
  return defineAgent({
    onFailure,
    init: () => ({ balance: 0 }),
    receive: handle,
    act(state, { atT }, ctx) {
      if (atT !== undefined) return handle(state, atT, ctx);
    },
    signal: (state, _signal, ctx) => handle(state, { add: 1, next: "throw" }, ctx),
    snapshot: (state) => state,
    restore(saved) {
      if (saved.balance >= brokenFrom || (brokenFile !== undefined && existsSync(brokenFile)))
        throw new TypeError("no such field");
      return saved;
    },
    ...(sharesOwner && {
      context: ({ owner }) => owner ?? "",
      adoptContext: (state, owner) => ({ ...state, owner }),
    }),
  });
}
