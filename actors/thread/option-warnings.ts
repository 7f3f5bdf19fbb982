/**
 * Warns of misspelled and misplaced options of calls, and of unknown events. An ignored `at` or `select` makes the wrong
 * agents act, or too early. Nothing is refused, because earlier releases did not.
 */

import type { AskOptions, SendOptions, TellOptions } from "../../api/actor/context.ts";
import type { BroadcastOptions, MeshEvents } from "../../api/mesh/mesh-api.ts";
import type {
  AskSelection,
  CascadeOptions,
  DelegateOptions,
  ForecastOptions,
  GatherOptions,
  Operation,
  PipelineOptions,
} from "../../api/mesh/operation-api.ts";
import { nearest, optionHint } from "../../coordination/nearest.ts";
import { MAX_WARNINGS, warnOnce } from "../../platform/warnings.ts";

/** Every key of a type. A new one does not compile until it is listed. */
type Names<Options> = Readonly<Record<keyof Options, true>>;

const OPERATION: Names<Operation> = {
  id: true,
  payload: true,
  verb: true,
  at: true,
  readyBy: true,
  hold: true,
  aheadMs: true,
  priority: true,
  ttlMs: true,
  payloadWeight: true,
  requiresCapabilities: true,
  correlationId: true,
  causationId: true,
  trinaryExpectation: true,
  idempotent: true,
};

const GATHER: Names<GatherOptions> = {
  select: true,
  windowMs: true,
  quorum: true,
  quorumOf: true,
  maxConflictRate: true,
  maxTransitRate: true,
  timeoutMs: true,
  signal: true,
  answers: true,
  oneTruth: true,
  onProgress: true,
};

const CASCADE: Names<CascadeOptions> = { ...GATHER, strategy: true, peopleTimeoutMs: true };

const SEND: Names<SendOptions> = {
  priority: true,
  ttlMs: true,
  requiresCapabilities: true,
  token: true,
};
const TELL: Names<TellOptions> = { ...SEND, durable: true, volatile: true };
const ASK: Names<AskOptions> = { ...SEND, timeoutMs: true, signal: true, detached: true };
const DELEGATE: Names<DelegateOptions> = { ...ASK, to: true, idempotent: true };
const BROADCAST: Names<BroadcastOptions> = {
  ...SEND,
  select: true,
  timeoutMs: true,
  signal: true,
  onProgress: true,
};
const SAMPLE: Names<AskSelection> = {
  select: true,
  capability: true,
  sample: true,
  oneTruth: true,
};
const PIPELINE: Names<PipelineOptions> = { timeoutMs: true, signal: true };
// A forecast is usually given the options of the cascade that it predicts.
const FORECAST: Names<ForecastOptions & CascadeOptions> = { ...CASCADE, limit: true };

type Method =
  | "scatterGather"
  | "cascade"
  | "forecast"
  | "broadcast"
  | "tell"
  | "ask"
  | "delegate"
  | "pipeline";

/** By method: the options of its last argument, and of its first if that has some. */
const OPTIONS: Readonly<Record<Method, readonly object[]>> = {
  scatterGather: [GATHER, OPERATION],
  cascade: [CASCADE, OPERATION],
  forecast: [FORECAST, OPERATION],
  broadcast: [BROADCAST],
  tell: [TELL],
  ask: [ASK, SAMPLE],
  delegate: [DELEGATE],
  pipeline: [PIPELINE],
};

const EVENTS: Names<MeshEvents> = {
  incident: true,
  emit: true,
  deadLetter: true,
  workerLost: true,
  workerBack: true,
  progress: true,
  state: true,
  frozen: true,
  thawed: true,
  outage: true,
  circuit: true,
  restart: true,
  aborted: true,
  quorumMissed: true,
  mode: true,
  reload: true,
  threat: true,
  alert: true,
};

/** Names that other methods have for the same thing. */
const SYNONYMS: ReadonlyMap<string, string> = new Map([
  ["select", "to"],
  ["to", "select"],
]);

/** A thread's ports. */
interface Ports {
  readonly warn?: ((text: string, code?: string) => void) | undefined;
}

/** By thread: the mistakes that it has reported. */
const reported = new WeakMap<Ports, Set<string>>();

/** Emits the process warning MESH_UNKNOWN_OPTION, once for each mistake. It allocates nothing for correct options. */
export function warnOfOptions(
  ports: Ports,
  method: Method,
  options: unknown,
  firstArgument?: unknown,
): void {
  check(ports, method, firstArgument, 1);
  check(ports, method, options, 0);
  if (typeof options === "string" && isNew(ports, method))
    warn(
      ports,
      `${method} expects its options as an object, but got the string ${JSON.stringify(options)}`,
    );
}

/** The same for the name of an event that `mesh.on` never emits. */
export function warnOfEvent(ports: Ports, event: string): void {
  if (Object.hasOwn(EVENTS, event) || !isNew(ports, `on ${String(event)}`)) return;
  const meant = nearest(String(event), Object.keys(EVENTS));
  const hint =
    meant === undefined
      ? `those of ctx.emit arrive as "emit"; known events: ${Object.keys(EVENTS).join(", ")}`
      : `did you mean "${meant}"?`;
  warn(ports, `mesh.on has no event ${JSON.stringify(event)}; ${hint}`);
}

function check(ports: Ports, method: Method, given: unknown, index: number): void {
  if (typeof given !== "object") return;
  const known = OPTIONS[method];
  for (const name in given)
    if (!Object.hasOwn(known[index], name) && isNew(ports, `${method} ${index} ${name}`))
      warn(
        ports,
        `${method} ignores the option ${JSON.stringify(name)}; ${fixOf(name, method, index)}`,
      );
}

function fixOf(name: string, method: Method, index: number): string {
  const known = OPTIONS[method];
  if (Object.hasOwn(known[1 - index] ?? {}, name))
    return `move it to the ${index === 0 ? "first" : method === "ask" ? "third" : "second"} argument`;
  const names = Object.keys(known[index]);
  const meant = names.find((each) => each === `${name}Ms` || each === SYNONYMS.get(name));
  return optionHint(meant ?? nearest(name, names), known[index]);
}

function isNew(ports: Ports, mistake: string): boolean {
  const known = reported.get(ports) ?? new Set();
  if (known.has(mistake) || known.size === MAX_WARNINGS) return false;
  reported.set(ports, known.add(mistake));
  return true;
}

function warn(ports: Ports, text: string): void {
  const code = "MESH_UNKNOWN_OPTION";
  // A mesh in virtual time has no such port.
  if (ports.warn === undefined) warnOnce(ports, text, code);
  else ports.warn(text, code);
}
