// Roles that all keep a total and some refs, for trees that change between starts.
import { defineAgent, defineKind, ready, UnknownActorError } from "../../dist/index.js";

let round;

export function configure(options) {
  round = options?.round;
}

const account = () =>
  defineAgent({
    durable: true,
    capabilities: ["counting"],
    init: (ctx) => ({ total: 0, self: ctx.self, origins: [], ended: [] }),
    async receive(state, { add = 0, pay, holdIn, relay, find, watch, stop }, ctx) {
      if (relay !== undefined) return ctx.ask(relay, {});
      if (find !== undefined) return ready([ctx.find(find), ctx.ref(ctx.name)]);
      if (watch !== undefined) ctx.watch(watch);
      if (stop) ctx.stop();
      if (pay !== undefined) await payOnce(ctx, pay);
      if (holdIn !== undefined) {
        const { originId } = ctx.envelope;
        if (holdIn === round) {
          report(originId);
          await ctx.timers.sleep(600_000);
        }
        state.origins.push(originId);
      }
      state.total += add;
      return ready({ ...state, name: ctx.name, ref: ctx.self, sender: ctx.envelope.sender });
    },
    signal: (state, { actor }) => void state.ended.push(actor),
    snapshot: (state) => state,
    restore: (state) => state,
  });

/** An event would leave only when its turn ends. */
function report(value) {
  const channel = new BroadcastChannel("holding");
  channel.postMessage(value);
  channel.close();
}

async function payOnce(ctx, { to, message }) {
  try {
    await ctx.tell(to, message, { durable: true });
  } catch (error) {
    if (!(error instanceof UnknownActorError)) throw error;
  }
}

export const [meter, gauge, pump, valve, door, siren] = Array.from({ length: 6 }, account);

export const tenant = defineKind({
  state: () => ({ total: 0, runs: 0 }),
  actions: {
    add: (ctx, amount) => (ctx.state.total += amount),
    ask: async (ctx, ref) => (await ctx.ask(ref, {})).value,
    tell: (ctx, target, message) => ctx.tell(target, message),
    forward: (ctx, key) => ctx.get(tenant, key, { oneWay: true }).hold(round),
    async hold(ctx, holdIn) {
      const drawn = await ctx.step("draw", () => round);
      await ctx.step("wait", () => {
        if (holdIn !== round) return;
        report(ctx.key);
        return new Promise(() => {});
      });
      ctx.state.runs++;
      ctx.state.total += drawn;
    },
    read: (ctx) => ctx.state,
  },
});
