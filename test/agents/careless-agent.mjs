// An isolated agent that makes honest mistakes on request.
import { RefusalError } from "../../dist/index.js";
import hostile from "./hostile-agent.mjs";

const LONG_TEXT = "x".repeat(1 << 20);
const mistakes = {
  ttl: (ctx, to) => ctx.tell(to, {}, { ttlMs: -1 }),
  priority: (ctx, to) => ctx.tell(to, {}, { priority: 9 }),
  tellUndefined: (ctx) => ctx.tell(undefined, {}),
  askUndefined: (ctx) => ctx.ask(undefined, {}),
  longTell: (ctx, to) => ctx.tell(to, LONG_TEXT),
  longAsk: (ctx, to) => ctx.ask(to, LONG_TEXT),
  longLine: (ctx) => ctx.log.info({}, LONG_TEXT),
  manyLines: (ctx) => {
    for (let i = 0; i < 10_000; i++) ctx.log.info({}, "line");
  },
  manyParts: (ctx, to) => ctx.tell(to, new Array(600).fill(new Array(600).fill(0))),
};

const verbs = {
  /** Makes an honest mistake, and answers with the code of the error that it catches. */
  mistake: async ({ which, to }, _state, ctx) => {
    try {
      await mistakes[which](ctx, to);
      return "no error";
    } catch (error) {
      return error.code ?? error.name;
    }
  },
  tellNobodyFirst: async ({ to }, _state, ctx) => {
    ctx.tell("sector-9/cluster-9/agent-9", {});
    ctx.tell(to, { do: "count" });
    await ctx.ask(to, { do: "count" }).catch(() => {});
  },
  longAnswer: () => LONG_TEXT,
  longRefusal: () => {
    throw new RefusalError("NO", "no", undefined, LONG_TEXT);
  },
};

export default {
  ...hostile,
  async receive(state, message, ctx) {
    if (!(message.do in verbs)) return hostile.receive(state, message, ctx);
    return { state: 1, value: await verbs[message.do](message, state, ctx) };
  },
};
