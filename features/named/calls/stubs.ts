/** The handles that `get` returns. */

import { checkKey, hashOf, hashPrefix, sectorOfHash } from "../../../actors/thread/names.ts";
import type { AskOptions } from "../../../base/api/actor/context.ts";
import {
  AgentFailedError,
  InvalidOptionError,
  MeshError,
  MeshStoppedError,
  UndeliverableError,
} from "../../../base/api/actor/errors.ts";
import { knownOptions } from "../../../base/api/actor/known-options.ts";
import type { Answer, Transit } from "../../../base/api/actor/result.ts";
import { actionOf, agentOf, type Call, resultOf } from "../../../base/api/named/call.ts";
import type { CallOptions, OneWayOptions } from "../../../base/api/named/handle.ts";
import { displayAs, NOT_ACTIONS } from "../../../base/api/named/handle-display.ts";
import type { KindOutline } from "../../../base/api/named/named-agents.ts";
import type { Topology } from "../../../base/coordination/topology/topology.ts";
import { declareTuple } from "../../../mailbox/values/small-writer.ts";
import {
  type CallHeader,
  callOf,
  isSafeToRepeat,
  withCreate,
  withKey,
  withoutHeader,
  withUser,
} from "./call-header.ts";
import { CALL_TIMEOUT_MS, withName } from "./calls.ts";
import { Verb } from "./protocol.ts";
import { isNodeLoss } from "./request-keys.ts";
import { readStream, type StreamOptions, streamNeedsReader } from "./stream-reader.ts";
import { errorOfRepeat } from "./uncertain-call.ts";

/** The options of either form of `get`. */
export type GetOptions = CallOptions | OneWayOptions;

/** Sends the calls of handles: from main, or from one action. `target` is the coordinator of the agent's sector. */
export interface Caller {
  ask(target: number, call: Call, options: AskOptions): Promise<Answer>;
  oneWay(target: number, call: Call, options: Omit<OneWayOptions, "oneWay">): unknown;
  /** Called after an interrupting call or a signal was sent, so that the call is not held back by its agent's backlog. */
  expedite?(target: number, call: Call, priority: number | undefined): void;
  /** Whether the caller's own mesh has begun to stop. */
  isStopping?(): boolean;
  /**
   * Fetches a large result and waits for earlier answers and events, if needed. Returns undefined if `answer` can be
   * used at once.
   */
  complete?(answer: Answer, call: Call): Promise<Answer> | undefined;
  /** A more precise error for a call that has just timed out, if there is one. */
  explainTimeout?(answer: Transit, call: Call): Error | undefined;
  /** An id that no other stream has. */
  newId(): string;
  /** Cancels the streams that have no signal of their own. */
  readonly signal?: AbortSignal | undefined;
}

const OPTIONS: readonly string[] = [
  "timeoutMs",
  "signal",
  "priority",
  "oneWay",
  "streamIdleMs",
  "idempotencyKey",
  "create",
  "user",
];
const GET_OPTIONS = [...OPTIONS, "oneWay"];

/** How often a call with an idempotency key or ticket is resent after MESH_CALL_UNCERTAIN. */
const UNCERTAIN_RETRIES = 3;

type StubOptions = StreamOptions & { readonly oneWay?: boolean; readonly hasOwnTimeout?: boolean };

class Stub {
  readonly #caller: Caller;
  readonly #name: string;
  readonly #target: number;
  readonly #options: StubOptions;
  readonly #header: CallHeader | undefined;

  constructor(
    caller: Caller,
    name: string,
    target: number,
    options: StubOptions,
    header: CallHeader | undefined,
  ) {
    this.#header = header;
    this.#caller = caller;
    this.#name = name;
    this.#target = target;
    this.#options = options;
  }

  /** A class with a method for each action. A Proxy would cost more than the rest of a call. */
  static classFor({ name, actions, remote }: KindOutline): typeof Stub {
    class AgentHandle extends Stub {}
    if (remote === true) {
      const method = (action: string) =>
        function (this: Stub, ...args: unknown[]): unknown {
          return this.#send([this.#name, action, ...args]);
        };
      Object.setPrototypeOf(AgentHandle.prototype, anyActions(method));
    }
    for (const action of Object.keys(actions)) {
      function value(this: Stub, ...args: unknown[]): unknown {
        return this.#send(callOf(this.#name, this.#header, action, args));
      }
      function stream(this: Stub, ...args: unknown[]): unknown {
        if (this.#options.oneWay === true) throw streamNeedsReader(name, action);
        const call: Call = [this.#name, action, ...args];
        return readStream(this.#caller, this.#target, call, this.#header, this.#options);
      }
      function interrupt(this: Stub, ...args: unknown[]): unknown {
        const call = callOf(this.#name, this.#header, action, args);
        const result = this.#send(call);
        this.#caller.expedite?.(this.#target, call, this.#options.priority);
        return result;
      }
      const plain = actions[action].interrupts || actions[action].signal ? interrupt : value;
      const method = actions[action].stream ? stream : plain;
      Object.defineProperty(AgentHandle.prototype, action, { value: method, configurable: true });
    }
    const { toJSON } = AgentHandle.prototype as { toJSON?: (...args: unknown[]) => unknown };
    displayAs<Stub>(
      AgentHandle.prototype,
      (stub) => (#name in stub ? stub.#name : name),
      toJSON && ((stub, args) => toJSON.apply(stub, args)),
    );
    // Keep a stream action named `toJSON` as it is: calling it by accident is harmless, because a stream runs only when
    // read.
    if (toJSON !== undefined && actions.toJSON.stream)
      Object.defineProperty(AgentHandle.prototype, "toJSON", { value: toJSON });
    return AgentHandle;
  }

  #send(call: Call): unknown {
    const header = actionOf(call) === Verb.HEADER ? this.#header : undefined;
    return isSafeToRepeat(header)
      ? this.#sendUntilCertain(call, UNCERTAIN_RETRIES)
      : this.#sendOnce(call);
  }

  /**
   * Resends the call if this node could not confirm it, or if its large result was lost. After the loss of the agent's node, the
   * gateway has repeated it as often as is safe: see `call-repeats.ts`.
   */
  #sendUntilCertain(call: Call, retries: number): unknown {
    let isFinal = false;
    const sent = this.#sendOnce(call, (answer) => {
      isFinal = isNodeLoss(answer);
    });
    if (retries === 0 || !(sent instanceof Promise)) return sent;
    return sent.catch((error) => {
      if (isFinal || error?.code !== "MESH_CALL_UNCERTAIN") throw error;
      return Promise.resolve(this.#sendUntilCertain(call, retries - 1)).catch((next) => {
        throw errorOfRepeat(next);
      });
    });
  }

  #resultOf(answer: Answer, call: Call): unknown {
    const timeout = answer.state === 0 ? this.#caller.explainTimeout?.(answer, call) : undefined;
    if (timeout !== undefined) throw timeout;
    const whole = this.#caller.complete?.(answer, call);
    return whole === undefined ? valueIn(answer, call) : whole.then((it) => valueIn(it, call));
  }

  #sendOnce(call: Call, onAnswer?: (answer: Answer) => void): unknown {
    declareTuple(call);
    if (this.#options.oneWay === true)
      return this.#caller.oneWay(this.#target, call, this.#options);
    return this.#caller.ask(this.#target, call, this.#options).then(
      (answer) => {
        onAnswer?.(answer);
        return this.#resultOf(answer, call);
      },
      (error) => {
        // An action's own errors arrive as answers, so an error here comes from the runtime.
        const isEnded = error instanceof UndeliverableError || error instanceof AgentFailedError;
        const isCutOff = isEnded && this.#caller.isStopping?.() === true;
        throw isCutOff ? new MeshStoppedError() : withName(error, agentOf(call));
      },
    );
  }
}

function valueIn(answer: Answer, call: Call): unknown {
  const reply = answer.state === 1 ? answer.value : null;
  return typeof reply === "object" ? resultOf(answer, withoutHeader(call)) : reply;
}

/** An object with a method for every action name. Only the device knows which actions it really has. */
export function anyActions(methodOf: (action: string) => unknown, target: object = {}): object {
  return new Proxy(target, {
    get: (plain, action) =>
      typeof action === "string" && !NOT_ACTIONS.includes(action)
        ? methodOf(action)
        : Reflect.get(plain, action),
  });
}

/**
 * A kind's `timeoutMs` is also its `streamIdleMs`, because the reader of a stream may itself be waiting for a slow
 * model.
 */
function defaultsOf({ timeoutMs }: KindOutline): StubOptions {
  if (timeoutMs === undefined) return { timeoutMs: CALL_TIMEOUT_MS };
  return { timeoutMs, streamIdleMs: timeoutMs };
}

function withDefaults(given: GetOptions | undefined, defaults: StubOptions): StubOptions {
  if (given === undefined) return defaults;
  const options = knownOptions("options", given, GET_OPTIONS);
  const { timeoutMs = defaults.timeoutMs as number, oneWay = false } = options as CallOptions;
  if (typeof oneWay !== "boolean") throw new InvalidOptionError("oneWay", oneWay, "true or false");
  const hasOwnTimeout = (options as CallOptions).timeoutMs !== undefined;
  return oneWay ? options : { ...defaults, ...options, timeoutMs, hasOwnTimeout };
}

interface StubKind {
  readonly Handle: typeof Stub;
  readonly defaults: StubOptions;
  readonly isRemote: boolean;
  readonly prefix: string;
  readonly prefixHash: number;
}

/** Makes the handles of one thread. */
export class Stubs {
  readonly #kinds = new Map<string, StubKind>();
  readonly #outline: readonly KindOutline[];
  readonly #topology: Topology;

  constructor(outline: readonly KindOutline[], topology: Topology) {
    this.#outline = outline;
    this.#topology = topology;
    for (const kind of outline) {
      const prefix = `${kind.name}:`;
      this.#kinds.set(kind.name, {
        Handle: Stub.classFor(kind),
        defaults: defaultsOf(kind),
        isRemote: kind.remote === true,
        prefix,
        prefixHash: hashPrefix(prefix),
      });
    }
  }

  /** A handle of `kind:key`. Throws MESH_UNKNOWN_KIND, and InvalidOptionError for a key or option. */
  get(
    caller: Caller,
    kind: string,
    key: string,
    options?: GetOptions,
    origin?: CallHeader,
  ): object {
    const found = this.#kinds.get(kind);
    if (found === undefined) throw unknownKind(kind, this.#outline);
    checkKey(key);
    const { coordinatorBase, sectors } = this.#topology;
    const target = coordinatorBase + sectorOfHash(hashOf(key, found.prefixHash), sectors);
    const settings = withDefaults(options, found.defaults);
    const once = options?.idempotencyKey;
    if (once !== undefined && found.isRemote)
      throw new InvalidOptionError(
        "idempotencyKey",
        once,
        "none: a device or service stores no results; after MESH_CALL_UNCERTAIN, check its state before you retry",
      );
    let header = once !== undefined ? withKey(origin, once) : origin;
    if (options !== undefined && "user" in options) header = withUser(header, options.user);
    if (options?.create !== undefined) header = withCreate(header, options.create);
    return new found.Handle(caller, found.prefix + key, target, settings, header);
  }
}

/** The kind with this name. Throws MESH_UNKNOWN_KIND. */
export function outlineIn(kinds: readonly KindOutline[], kind: string): KindOutline {
  const outline = kinds.find(({ name }) => name === kind);
  if (outline === undefined) throw unknownKind(kind, kinds);
  return outline;
}

/** The error for a kind that the module does not export. */
export function unknownKind(kind: unknown, known: readonly { readonly name: string }[]): MeshError {
  const got = typeof kind === "string" ? JSON.stringify(kind) : "a kind that it does not export";
  const text = `kind: expected one that the kinds' module exports (${known.map(({ name }) => name).join(", ")}), got ${got}`;
  return new MeshError("MESH_UNKNOWN_KIND", text);
}

/** The error for an action that a kind does not have. */
export function unknownAction({ name, actions }: KindOutline, action: unknown): MeshError {
  const text = `action: expected one of ${name} (${Object.keys(actions).join(", ")}), got ${JSON.stringify(action)}`;
  return new MeshError("MESH_UNKNOWN_ACTION", text);
}

/** The error for an event that a kind does not declare. */
export function unknownEvent({ name, events = [] }: KindOutline, event: unknown): MeshError {
  const text = `event: expected one in the \`events\` of ${name} (${events.join(", ")}), got ${JSON.stringify(event)}`;
  return new MeshError("MESH_UNKNOWN_EVENT", text);
}
