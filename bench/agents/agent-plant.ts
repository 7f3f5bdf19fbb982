import { type Behavior, defineAgent } from "../../api/actor/behavior.ts";
import type { ActorContext } from "../../api/actor/context.ts";
import { ready } from "../../api/actor/result.ts";
import { shrinkHeap } from "../../platform/heap.ts";

/** The valves of one gateway. */
export const VALVES = 29;
const BEAT_MS = 5_000;
/** A gateway sends ten readings a second, in bursts. */
const READINGS_MS = 500;
const READINGS = 5;
/** V8 keeps an unused hidden class for two collections. */
const COLLECTIONS = 4;

/**
 * `start` and `due` come from the agent's own timers, and `open` is the cascade. `report` answers a valve's lateness, or
 * when a gateway got its last `opened`, by round and in ms after T. `collect` collects its thread's garbage.
 */
export type PlantMessage =
  | { readonly type: "start" | "due" | "report" | "collect" }
  | { readonly type: "beat"; readonly from: number; readonly bar: number }
  | { readonly type: "reading"; readonly bar: number }
  | { readonly type: "open"; readonly round: number }
  | { readonly type: "opened"; readonly round: number; readonly arrivalMs: number };

interface Member<Stored> {
  readonly stored: Stored;
  /** By round, ms after T. */
  readonly lateMs: number[];
}

interface Gateway extends Member<{ opened: number }> {
  readonly valves: number[];
  readonly pressures: Map<number, number>;
  sent: number;
}

interface Valve extends Member<{ round: number }> {
  readonly gateway: number;
  bar: number;
}

/** Spreads the timers' phases evenly. */
function startWithin(periodMs: number, ctx: ActorContext): void {
  ctx.timers.once(ctx.random.next() * periodMs, { type: "start" });
}

/** Collects this thread's garbage as V8 does over a long pause. */
export async function collectAsAfterPause(): Promise<void> {
  // The inspector's answer does not keep a thread alive.
  const keepAlive = setInterval(() => {}, 10);
  for (let i = 0; i < COLLECTIONS; i++) await shrinkHeap();
  clearInterval(keepAlive);
}

function startGateway(stored: Gateway["stored"], ctx: ActorContext): Gateway {
  startWithin(READINGS_MS, ctx);
  const valves = Array.from({ length: VALVES }, (_, i) =>
    ctx.ref(ctx.name.replace("gateway", `valve-${i + 1}`)),
  );
  return { stored, valves, pressures: new Map(), sent: 0, lateMs: [] };
}

/** Sends readings to its valves, and takes their heartbeats and the messages of their acts. */
export const gateway: Behavior<Gateway, PlantMessage, number[] | undefined> = defineAgent({
  init: (ctx): Gateway => startGateway({ opened: 0 }, ctx),
  receive(state, message: PlantMessage, ctx) {
    if (message.type === "beat") state.pressures.set(message.from, message.bar);
    else if (message.type === "due")
      for (let i = 0; i < READINGS; i++)
        ctx.tell(state.valves[state.sent++ % VALVES], { type: "reading", bar: ctx.random.next() });
    else if (message.type === "opened") {
      state.stored.opened++;
      state.lateMs[message.round] = ctx.clock.nowMs() - message.arrivalMs;
    } else if (message.type === "start") ctx.timers.every(READINGS_MS, { type: "due" });
    else if (message.type === "collect") return collectAsAfterPause();
    else return ready(Array.from(state.lateMs, (ms) => ms ?? Number.NaN));
    return undefined;
  },
  snapshot: ({ stored }) => stored,
  restore: startGateway,
});

function startValve(stored: Valve["stored"], ctx: ActorContext): Valve {
  startWithin(BEAT_MS, ctx);
  return { stored, gateway: ctx.find(gateway), bar: 0.5, lateMs: [] };
}

/** Sends heartbeats to its gateway. Its act reads the clock, changes the stored state, and tells the gateway. */
export const valve: Behavior<Valve, PlantMessage, number[] | undefined> = defineAgent({
  init: (ctx): Valve => startValve({ round: -1 }, ctx),
  receive(state, message: PlantMessage, ctx) {
    if (message.type === "reading") state.bar = message.bar;
    else if (message.type === "due")
      ctx.tell(state.gateway, { type: "beat", from: ctx.self, bar: state.bar });
    else if (message.type === "start") ctx.timers.every(BEAT_MS, { type: "due" });
    else if (message.type === "report")
      return ready(Array.from(state.lateMs, (ms) => ms ?? Number.NaN));
    return undefined;
  },
  act(state, message, ctx) {
    const { round } = message as Extract<PlantMessage, { type: "open" }>;
    const arrivalMs = ctx.envelope.operation?.arrivalMs as number;
    state.lateMs[round] = ctx.clock.nowMs() - arrivalMs;
    state.stored.round = round;
    ctx.tell(state.gateway, { type: "opened", round, arrivalMs });
  },
  snapshot: ({ stored }) => stored,
  restore: startValve,
});
