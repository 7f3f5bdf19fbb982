// Stored accounts that pay each other with plain tells, in one currency for each way to pay.
import { defineAgent, later, ready, refuse } from "../../dist/index.js";

const stored = {
  init: () => ({ money: {}, paid: {}, number: 0, announced: 0, ballast: "" }),
  snapshot: (state) => state,
  restore: (state) => state,
};

function add(counts, way, amount) {
  counts[way] = (counts[way] ?? 0) + amount;
}

/** Each account on a payment's route takes the money, and pays it on. */
function pay(state, { way, route: [next, ...route] }, ctx, options) {
  if (ctx.tell(next, { type: "credit", way, route }, options).status === "rejected") return;
  add(state.money, way, -1);
  add(state.paid, way, 1);
}

function passOn(_state, { route: [next, ...route], way }, ctx) {
  ctx.tell(next, { type: "credit", way, route });
}

export const courier = defineAgent({
  init: () => ({}),
  receive(state, message, ctx) {
    passOn(state, message, ctx);
    ctx.stop();
  },
});

const WAYS = {
  afterAwait: (state, order, ctx) => ctx.timers.sleep(1).then(() => pay(state, order, ctx)),
  afterAsk: (state, order, ctx) =>
    ctx.ask(order.office, { type: "quote" }).then(() => pay(state, order, ctx)),
  later: (state, order, ctx) => later(ctx.timers.sleep(2).then(() => pay(state, order, ctx))),
  urgent: (state, order, ctx) => pay(state, order, ctx, { priority: 2 }),
  child: (state, { way, route }, ctx) =>
    pay(state, { way, route: [ctx.spawn(courier), ...route] }, ctx),
  flood(state, order, ctx) {
    for (let i = 0; i < order.count; i++) pay(state, order, ctx);
  },
  thrown(state, order, ctx) {
    pay(state, order, ctx);
    throw refuse("NO", "refused after the tell");
  },
};

function receive(state, message, ctx) {
  switch (message.type) {
    case "report":
      return ready({ ...state, ballast: undefined });
    case "quote":
      return ready(1);
    case "grow":
      state.ballast = "x".repeat(message.bytes);
      return ready();
    case "number":
      return ready(++state.number);
    case "announce":
      return ctx.emit("announced", ++state.announced);
    case "credit":
      add(state.money, message.way, 1);
      return message.route.length > 0 ? pay(state, message, ctx) : undefined;
    case "pay":
      return (WAYS[message.way] ?? pay)(state, message, ctx);
    default:
      return ready();
  }
}

export const account = defineAgent({ ...stored, receive, act: pay });
export const clerk = defineAgent({ ...stored, receive });
export const office = defineAgent({ ...stored, receive });
export const vault = defineAgent({ ...stored, receive, durable: true });
export const relay = defineAgent({
  init: () => ({}),
  receive: (state, message, ctx) =>
    message.type === "front" ? ctx.ask(message.to, message.request) : passOn(state, message, ctx),
});
