import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../base/api/actor/context.ts";
import { ready } from "../../base/api/actor/result.ts";
import { shrinkHeap } from "../../base/platform/heap.ts";

/** The valves of one gateway. */
export const VALVES = 29;
const BEAT_MS = 5_000;
/** A gateway sends ten readings a second, in bursts. */
const READINGS_MS = 500;
const READINGS = 5;
/** V8 keeps an unused hidden class for two collections. */
const COLLECTIONS = 4;

/** What an act sends: a tell to its own line's gateway, one to another line's, or an event. */
export type Effect = "tells" | "across" | "events";

/**
 * `start` and `due` come from the agent's own timers, and `open` is the cascade. `report` answers, for each of a valve's acts
 * or a gateway's `opened`, its round and its time in ms after T. `collect` collects its thread's garbage.
 */
export type PlantMessage =
  | { readonly type: "start" | "due" | "report" | "collect" }
  | { readonly type: "beat"; readonly from: number; readonly bar: number }
  | { readonly type: "reading"; readonly bar: number }
  | { readonly type: "open"; readonly round: number; readonly effect: Effect }
  | { readonly type: "opened"; readonly round: number; readonly arrivalMs: number };

interface Member<Stored> {
  readonly stored: Stored;
  /** Round, ms after T, round, … */
  readonly lateMs: number[];
}

interface Gateway extends Member<{ opened: number }> {
  readonly valves: number[];
  readonly pressures: Map<number, number>;
  sent: number;
}

interface Valve extends Member<{ round: number }> {
  readonly gateway: number;
  /** The gateway of a line that is as likely to be on any other worker. */
  readonly far: number;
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
      state.lateMs.push(message.round, ctx.clock.nowMs() - message.arrivalMs);
    } else if (message.type === "start") ctx.timers.every(READINGS_MS, { type: "due" });
    else if (message.type === "collect") return collectAsAfterPause();
    else return ready(state.lateMs);
    return undefined;
  },
  snapshot: ({ stored }) => stored,
  restore: startGateway,
});

let lines = 1;

/** `options` is the number of lines. */
export function configure(options: number): void {
  lines = options;
}

function startValve(stored: Valve["stored"], ctx: ActorContext): Valve {
  startWithin(BEAT_MS, ctx);
  const far = ctx.ref(`line-${1 + ((ctx.self * 7919) % lines)}/gateway`);
  return { stored, gateway: ctx.find(gateway), far, bar: 0.5, lateMs: [] };
}

/** Sends heartbeats to its gateway. Its act reads the clock, changes the stored state, and sends its effect. */
export const valve: Behavior<Valve, PlantMessage, number[] | undefined> = defineAgent({
  init: (ctx): Valve => startValve({ round: -1 }, ctx),
  receive(state, message: PlantMessage, ctx) {
    if (message.type === "reading") state.bar = message.bar;
    else if (message.type === "due")
      ctx.tell(state.gateway, { type: "beat", from: ctx.self, bar: state.bar });
    else if (message.type === "start") ctx.timers.every(BEAT_MS, { type: "due" });
    else if (message.type === "report") return ready(state.lateMs);
    return undefined;
  },
  act(state, message, ctx) {
    const { round, effect } = message as Extract<PlantMessage, { type: "open" }>;
    const arrivalMs = ctx.envelope.operation?.arrivalMs as number;
    state.lateMs.push(round, ctx.clock.nowMs() - arrivalMs);
    state.stored.round = round;
    if (effect === "events") ctx.emit("opened", { round, arrivalMs });
    else
      ctx.tell(effect === "tells" ? state.gateway : state.far, {
        type: "opened",
        round,
        arrivalMs,
      });
  },
  snapshot: ({ stored }) => stored,
  restore: startValve,
});
