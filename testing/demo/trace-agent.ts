// Agents that simulate remote systems by replaying measured latencies, for planning, benchmarks and demos. Samples are
// replayed in their measured order, one per message, regardless of the original time between them. An agent's index
// alone determines its series and starting point, so runs are repeatable and no state needs saving.
import { type Behavior, defineAgent, type Probe } from "../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../base/api/actor/context.ts";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { type Result, ready } from "../../base/api/actor/result.ts";
import { isRecord } from "../../base/coordination/primitives/values.ts";
import { hash32 } from "./synthetic-traces.ts";
import { type ClassTraces, loadTraceMix, type TraceMix } from "./traces.ts";

/** The `agentOptions` of trace agents. */
export interface TraceAgentOptions {
  /** A directory of traces to replay instead of the shipped ones; examples/traces/README.md has the format. */
  readonly traces?: string;
}

/** Where an agent is in its series. */
export interface TraceState {
  /** Index into the class's round-trip series; -1 if it has none. */
  readonly path: number;
  /** Index into the class's processing series; -1 if it has none, or the path includes processing times. */
  readonly work: number;
  /** The current sample. Never wrapped, because the two series differ in length. */
  cursor: number;
  /** The number of operations in which it has acted. */
  acts: number;
  /** How long after T it last acted, ms; NaN before its first act, and for an operation without a T. */
  lateMs: number;
}

/** What a trace agent answers. */
export interface TraceSample extends Probe {
  /** Round-trip time, ms; 0 if the source did not measure it. */
  readonly rttMs: number;
  /** Remote processing time, ms; 0 if the source did not measure it. */
  readonly processingMs: number;
}

/** What a trace agent answers to `{ type: "acts" }`. */
export type TraceActs = Pick<TraceState, "acts" | "lateMs">;

const PATH_SALT = 1;
const WORK_SALT = 2;
const START_SALT = 3;
/** Start positions are below 2^20, so that a cursor stays a small integer for any realistic run. */
const START_BITS = 20;

/** The traces of this worker thread, shared by all its agents. */
let mix: TraceMix | undefined;

/** Loads the traces. Called once per worker thread, before its first agent starts. */
export async function configure(options?: TraceAgentOptions): Promise<void> {
  const directory: unknown = options?.traces;
  if (directory !== undefined && (typeof directory !== "string" || directory === "")) {
    throw new InvalidOptionError(
      "agentOptions.traces",
      directory,
      "the path of a directory of traces",
    );
  }
  mix = await loadTraceMix(directory);
}

/**
 * Each message waits for the next sample's transit and processing time, then is answered READY with that sample. `{
 * type: "sample" }` is answered at once with the current sample, and `{ type: "acts" }` with what `act` has recorded.
 */
const traceAgent: Behavior<TraceState, unknown, TraceSample | TraceActs> = defineAgent({
  capabilities: ["trace"],

  init(ctx: ActorContext): TraceState {
    const { paths, works } = tracesOf(ctx);
    const path = choose(paths.length, ctx.self, PATH_SALT);
    const isOwnWork = path >= 0 && paths[path].processingMs.length > 0;
    const work = isOwnWork ? -1 : choose(works.length, ctx.self, WORK_SALT);
    const cursor = hash32(ctx.self, START_SALT) >>> (32 - START_BITS);
    return { path, work, cursor, acts: 0, lateMs: Number.NaN };
  },

  async receive(
    state: TraceState,
    message: unknown,
    ctx: ActorContext,
  ): Promise<Result<TraceSample | TraceActs>> {
    const type = isRecord(message) ? message.type : undefined;
    if (type === "sample") return ready(current(state, ctx));
    if (type === "acts") return ready({ acts: state.acts, lateMs: state.lateMs });
    const sample = next(state, ctx);
    // An operation's message is READY when the remote side finishes; any other only when the reply is back. One sleep
    // covers all phases, since they cannot be observed separately. If the turn is aborted, it rejects and nothing is
    // measured.
    const wayMs = ctx.envelope.operation === undefined ? sample.rttMs : sample.rttMs / 2;
    await ctx.timers.sleep(wayMs + sample.processingMs);
    ctx.measured(sample.rttMs, sample.processingMs);
    return ready(sample);
  },

  act(state: TraceState, _message: unknown, ctx: ActorContext): void {
    state.acts++;
    state.lateMs = ctx.clock.nowMs() - (ctx.envelope.operation?.arrivalMs ?? Number.NaN);
  },

  probe: next,
});

export default traceAgent;

function next(state: TraceState, ctx: ActorContext): TraceSample {
  state.cursor++;
  return current(state, ctx);
}

function current(state: TraceState, ctx: ActorContext): TraceSample {
  const { paths, works } = tracesOf(ctx);
  const path = state.path < 0 ? undefined : paths[state.path];
  const work = state.work < 0 ? path : works[state.work];
  return {
    rttMs: path === undefined ? 0 : valueAt(path.rttMs, state.cursor),
    processingMs: work === undefined ? 0 : valueAt(work.processingMs, state.cursor),
  };
}

function valueAt(values: Float32Array, cursor: number): number {
  return values.length === 0 ? 0 : values[cursor % values.length];
}

function choose(count: number, index: number, salt: number): number {
  return count === 0 ? -1 : hash32(index, salt) % count;
}

function tracesOf(ctx: ActorContext): ClassTraces {
  if (mix !== undefined) return mix[ctx.impedanceClass];
  throw new Error(
    `${ctx.address}: the traces are not loaded yet: call \`configure\` before \`init\``,
  );
}
