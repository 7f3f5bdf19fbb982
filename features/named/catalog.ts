import { isKindName, MAX_KIND_BYTES } from "../../actors/thread/names.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import { RefusalError } from "../../base/api/actor/refusal.ts";
import { isConflict } from "../../base/api/actor/result.ts";
import { BUILT_IN } from "../../base/api/named/ai-port.ts";
import { ConflictError } from "../../base/api/named/conflict-error.ts";
import { isGenerator, isKind, type Kind } from "../../base/api/named/kind.ts";
import type { KindContext } from "../../base/api/named/kind-context.ts";
import type { KindOutline } from "../../base/api/named/named-agents.ts";
import type { SchemaResult, StandardSchema } from "../../base/api/named/standard-schema.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { impedanceClassName } from "../../base/coordination/topology/impedance-class.ts";
import { ActionCounters } from "./action-counters.ts";
import { streamNeedsReader } from "./calls/stream-reader.ts";
import { type KindIndex, kindIndexOf } from "./queries/fields.ts";
import type { RemoteKindSettings } from "./remote/protocol.ts";
import { digestOf } from "./runs/stored/records.ts";
import { issuesText, plainIssues } from "./schema-issues.ts";
import type { StateCodec } from "./state/state-codec.ts";

const DEFAULT_IDLE_MS = 60_000;
const DEFAULT_DEADLINE_MS = 300_000;
/** Every run stores one. */
const CODE_HASH_LENGTH = 8;

/** An action as the runtime calls it. */
export type ActionFunction = (ctx: KindContext, ...args: unknown[]) => unknown;

/** The two halves of a `{ prepare, act }` action. `prepare` rejects with MESH_READ_ONLY if it changes anything. */
export interface Phases {
  prepare(ctx: KindContext, ...args: unknown[]): Promise<unknown>;
  act(ctx: KindContext, prepared: unknown): unknown;
}

/** A kind with its name and defaults. */
export interface KindEntry {
  readonly name: string;
  /** The kind's position in the list of all kinds. */
  readonly index: number;
  readonly definition: Kind;
  readonly version: number;
  readonly idleMs: number;
  readonly deadlineMs: number;
  /**
   * Every action as a plain function. For a generator the function rejects; for `{ prepare, act }` it runs both halves.
   */
  readonly actions: ReadonlyMap<string, ActionFunction>;
  /** Every action exactly as it was passed to `defineKind`. */
  readonly sources: ReadonlyMap<string, object>;
  /** A short hash of the text of each action that can be a run, unless this package has written that action. */
  readonly codeHashes: ReadonlyMap<string, string>;
  readonly counters: Map<string, ActionCounters>;
  readonly streams: ReadonlyMap<string, ActionFunction>;
  /** The `read` actions, which take a `ReadContext`; undefined if the kind has none. */
  readonly reads: ReadonlyMap<string, ActionFunction> | undefined;
  /** The actions that cancel an open run, each with a function that throws for an invalid input; undefined if there is none. */
  readonly interrupts: ReadonlyMap<string, (input: unknown) => unknown> | undefined;
  /** The signals, each with a function that returns its validated value or throws; undefined if there is none. */
  readonly signals: ReadonlyMap<string, (value: unknown) => unknown> | undefined;
  /** Whether the kind has `onLoad` or `onUnload`. */
  readonly hasLoadHooks: boolean;
  readonly phases: ReadonlyMap<string, Phases>;
  readonly outline: KindOutline;
  readonly fields: KindIndex | undefined;
  readonly remote?: RemoteKindSettings;
  /**
   * The encoded result of an earlier call of `state()`. A new agent's state that equals it is reproducible, and need
   * not be stored.
   */
  readonly usualState: Uint8Array | undefined;
}

/** The kinds of a module, followed by the remote kinds. */
export class Catalog {
  readonly entries: readonly KindEntry[];
  readonly #byName = new Map<string, KindEntry>();
  readonly #byDefinition = new Map<unknown, KindEntry>();

  /** Ignores exports that are not kinds. Throws MESH_KINDS_MODULE if there is none, or one has no usable name. */
  constructor(
    exports: object | undefined,
    codec: StateCodec,
    remoteKinds: readonly RemoteKindSettings[] = [],
    timeoutMs?: number,
  ) {
    const kinds = Object.entries(exports ?? {}).filter(([, value]) => isKind(value));
    if (kinds.length === 0 && exports !== undefined)
      throw invalid("it exports no kind; write `export const lamp = defineKind({ … })`");
    this.entries = [
      ...kinds.map(([name, kind], index) => entryOf(name, index, kind, codec, timeoutMs)),
      ...remoteKinds.map((kind, index) => remoteEntryOf(kind, kinds.length + index, codec)),
    ];
    for (const entry of this.entries) {
      if (this.#byName.has(entry.name))
        throw invalid(`it exports ${entry.name}, which is also in remoteKinds; rename one`);
      const twin = this.#byDefinition.get(entry.definition);
      if (twin !== undefined)
        throw invalid(`${twin.name} and ${entry.name} are one kind; call defineKind for each`);
      this.#byName.set(entry.name, entry);
      this.#byDefinition.set(entry.definition, entry);
    }
  }

  /** The kind with this name or definition; undefined if the module does not export it. */
  find(kind: unknown): KindEntry | undefined {
    return typeof kind === "string" ? this.#byName.get(kind) : this.#byDefinition.get(kind);
  }
}

function entryOf(
  name: string,
  index: number,
  definition: Kind,
  codec: StateCodec,
  timeoutMs?: number,
): KindEntry {
  if (name === "default")
    throw invalid("a default export has no name; write `export const lamp = defineKind({ … })`");
  if (!isKindName(name))
    throw invalid(`${JSON.stringify(name)} is not an identifier of up to ${MAX_KIND_BYTES} bytes`);
  const { version = 1, idleMs = DEFAULT_IDLE_MS, deadlineMs = DEFAULT_DEADLINE_MS } = definition;
  const given = definition.actions as Record<string, ActionFunction | ActionObject>;
  const actions = new Map<string, ActionFunction>();
  const streams = new Map<string, ActionFunction>();
  const interrupts = new Map<string, (input: unknown) => unknown>();
  const reads = new Map<string, ActionFunction>();
  const phases = new Map<string, Phases>();
  const codeHashes = new Map<string, string>();
  const events = Object.keys(definition.events ?? {});
  const tables = Object.keys(definition.tables ?? {});
  const usualState = sampleState(definition, codec);
  const outline = {
    name,
    version,
    ...(Number.isFinite(idleMs) && { idleMs }),
    ...(events.length > 0 && { events }),
    ...(tables.length > 0 && { tables }),
    ...(definition.allow && { hasRule: true as const }),
    ...(definition.onUnload && { unloads: true as const }),
    ...(definition.index && {
      index: sampleFields(definition, usualState && codec.decode(usualState)),
    }),
    actions: {} as Record<string, KindOutline["actions"][string]>,
  };
  for (const [action, value] of Object.entries(given)) {
    const label = `${name}.${action}`;
    const isPlain = typeof value === "function";
    const parts: ActionObject = isPlain ? { run: value } : value;
    const { input, act } = parts;
    const first = (parts.run ?? parts.prepare ?? parts.read) as ActionFunction;
    const bound = first.bind(isPlain ? given : value);
    const stream = isGenerator(first);
    const validate = stream || parts.read !== undefined ? withValidation : withFirstOutput;
    const run = input === undefined ? bound : validate(label, input, bound);
    outline.actions[action] = {
      stream,
      validated: input !== undefined,
      ...(act && { prepares: true }),
      ...(parts.read && { reads: true }),
      ...(parts.interrupts && { interrupts: true }),
    };
    if (parts.interrupts === true) {
      const check = input && withValidation(label, input, () => {});
      interrupts.set(action, (given) => check?.(undefined as never, given));
    }
    if (parts.read !== undefined) reads.set(action, run);
    else if (!stream && !(BUILT_IN in value))
      codeHashes.set(action, digestOf(`${first} ${act}`).slice(0, CODE_HASH_LENGTH));
    if (stream) {
      streams.set(action, run);
      actions.set(action, () => Promise.reject(streamNeedsReader(name, action)));
    } else if (act !== undefined) {
      const both = phasesOf(label, run, act.bind(value));
      phases.set(action, both);
      actions.set(action, async (ctx, ...args) => both.act(ctx, await both.prepare(ctx, ...args)));
    } else actions.set(action, run);
  }
  const signals = new Map<string, (value: unknown) => unknown>();
  for (const [signal, type] of Object.entries<StandardSchema>(Object(definition.signals))) {
    const validated = "~standard" in type;
    const keep: ActionFunction = (_, value) => value;
    const parse = validated ? withValidation(`${name}.${signal}`, type, keep) : keep;
    signals.set(signal, (value) => parse(undefined as never, value));
    // Every way in sends a signal as it sends a call of an action.
    outline.actions[signal] = { stream: false, validated, signal: true };
  }
  return {
    name,
    index,
    definition,
    version,
    idleMs,
    deadlineMs,
    actions,
    sources: new Map(Object.entries(given)),
    codeHashes,
    counters: new Map(Array.from(actions.keys(), (action) => [action, new ActionCounters()])),
    streams,
    phases,
    reads: reads.size > 0 ? reads : undefined,
    interrupts: interrupts.size > 0 ? interrupts : undefined,
    signals: signals.size > 0 ? signals : undefined,
    hasLoadHooks: (definition.onLoad ?? definition.onUnload) !== undefined,
    outline: timeoutMs === undefined ? outline : { ...outline, timeoutMs },
    usualState,
    fields: kindIndexOf(name, definition),
  };
}

/** A remote kind has no state or actions here. */
function remoteEntryOf(remote: RemoteKindSettings, index: number, codec: StateCodec): KindEntry {
  const { name, idleMs, classIndex, all } = remote;
  const ofClass = classIndex !== undefined && { impedanceClass: impedanceClassName(classIndex) };
  const entry = entryOf(name, index, { state: () => null, actions: {}, idleMs }, codec);
  const ofServices = remote.members !== undefined && ({ http: true } as const);
  // A device stays active while it is online.
  const { idleMs: _, ...common } = entry.outline;
  const outline = {
    ...common,
    remote: true,
    ...ofServices,
    ...ofClass,
    ...(all !== undefined && { all }),
  } as const;
  return { ...entry, remote, outline };
}

/** An action that is not a plain function, as `defineKind` has checked it. */
interface ActionObject {
  readonly input?: StandardSchema;
  readonly interrupts?: boolean;
  readonly read?: ActionFunction;
  readonly run?: ActionFunction;
  readonly prepare?: ActionFunction;
  readonly act?: ActionFunction;
}

function phasesOf(label: string, prepare: ActionFunction, act: ActionFunction): Phases {
  return {
    act,
    async prepare(ctx, ...args) {
      const prepared = await prepare(ctx, ...args);
      if (isConflict(prepared)) throw new ConflictError(prepared.conflict, ctx.address);
      if (Reflect.get(ctx, "isUnchanged")) return prepared;
      const text = `${label}: prepare may be repeated or never followed by act, so it must not change the state or schedule, or send one-way calls; return the data, and do that in act`;
      throw new MeshError("MESH_READ_ONLY", text);
    },
  };
}

function sampleState({ state }: Kind, codec: StateCodec): Uint8Array | undefined {
  // A function that takes the key is not called with an invented one.
  if (state.length > 0) return undefined;
  // Ignore an error from `state()` here: the first call to an agent reports it.
  return attempt(() => codec.copyOf((state as () => unknown)(), "state"));
}

function sampleFields(kind: Kind, state: unknown): string[] {
  return attempt(() => Object.keys(kind.index?.(state ?? {}) as object)) ?? [];
}

/** What the `ctx` of an action that can become a run does for its schema: see `runs/schema-output.ts`. */
export interface OutputKeeper {
  noteOutput(output: unknown): void;
  storedOutput(given: unknown): { readonly value: unknown } | undefined;
}

/** Like {@link withValidation}, but a replay gets the schema's first output, and is not validated again. */
function withFirstOutput(
  label: string,
  schema: StandardSchema,
  action: ActionFunction,
): ActionFunction {
  const validated = withValidation(label, schema, (ctx, output) => {
    (ctx as KindContext & OutputKeeper).noteOutput(output);
    return action(ctx, output);
  });
  return (ctx, given) => {
    const stored = (ctx as KindContext & OutputKeeper).storedOutput(given);
    return stored === undefined ? validated(ctx, given) : action(ctx, stored.value);
  };
}

function withValidation(
  label: string,
  schema: StandardSchema,
  action: ActionFunction,
): ActionFunction {
  const run = (ctx: KindContext, result: SchemaResult<unknown>): unknown => {
    if (result.issues === undefined) return action(ctx, result.value);
    const text = `${label}: ${issuesText("input", result.issues)}`;
    throw new RefusalError("MESH_INVALID_INPUT", text, undefined, {
      issues: plainIssues(result.issues),
    });
  };
  return (ctx, input) => {
    const result = schema["~standard"].validate(input);
    return result instanceof Promise ? result.then((each) => run(ctx, each)) : run(ctx, result);
  };
}

function invalid(problem: string): MeshError {
  return new MeshError("MESH_KINDS_MODULE", `kinds: ${problem}`);
}
