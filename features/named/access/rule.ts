/** Evaluates a kind's `allow` rule. Every access check of an agent ends in {@link RuleScope.allows}. */

import { namedLog } from "../../../actors/thread/agent-log.ts";
import type { MeshError } from "../../../base/api/actor/errors.ts";
import type { AgentClock, AgentLog } from "../../../base/api/actor/ports.ts";
import { actionOf, agentOf, argumentsOf, type Call } from "../../../base/api/named/call.ts";
import type {
  AccessRequest,
  CallOrigin,
  RuleContext,
} from "../../../base/api/named/kind-context.ts";
import { isThenable } from "../../../base/platform/promises.ts";
import type { Activation } from "../activation.ts";
import type { CallHeader } from "../calls/call-header.ts";
import { Verb } from "../calls/protocol.ts";
import type { KindEntry } from "../catalog.ts";
import type { NamedThread } from "../thread.ts";
import { forbidden, hasUser } from "../users.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { ErrorLog } from "./error-log.ts";
import { ReadOnlyView } from "./read-only-view.ts";

type Parts = Pick<WorkerParts, "thread" | "codec">;

/** The request that `allow` gets for a subscription or for a match of `find`, neither of which has an action. */
export const NO_ACTION: AccessRequest = Object.freeze({});

const errorLogs = new WeakMap<NamedThread, ErrorLog>();

const clockReaders = new WeakMap<KindEntry, boolean>();

/** Whether a kind's rule has used `ctx.clock` or names `Date`, so that its verdict may change without a commit. */
export function readsClock(kind: KindEntry): boolean {
  if (!clockReaders.has(kind))
    clockReaders.set(kind, /\bDate\b/.test(String(kind.definition.allow)));
  return clockReaders.get(kind) === true;
}

/** One state of one agent, about which the rule can be asked. It is also the rule's `ctx`. */
export class RuleScope implements RuleContext {
  readonly state: unknown;
  caller!: CallOrigin;
  readonly #thread: NamedThread;
  readonly #agent: Pick<Activation, "kind" | "key" | "name">;

  /** `state` must be frozen, a {@link ReadOnlyView}, or a copy that is not kept. */
  constructor(
    thread: NamedThread,
    agent: Pick<Activation, "kind" | "key" | "name">,
    state: unknown,
  ) {
    this.#thread = thread;
    this.#agent = agent;
    this.state = state;
  }

  /**
   * A scope over the agent's live state, including uncommitted changes. Use it only during the agent's turn, and only
   * if the activation has a `record`.
   */
  static live({ thread, codec }: Parts, activation: Activation): RuleScope {
    return new RuleScope(thread, activation, new ReadOnlyView(codec).of(activation.state));
  }

  get kind(): string {
    return this.#agent.kind?.name as string;
  }

  get key(): string {
    return this.#agent.key;
  }

  get address(): string {
    return this.#agent.name;
  }

  get clock(): AgentClock {
    if (this.#agent.kind !== undefined) clockReaders.set(this.#agent.kind, true);
    return this.#thread.context.dateClock;
  }

  get log(): AgentLog {
    return namedLog(this.#thread.ports.log, this.address);
  }

  /**
   * Whether the rule returns `true` for this user. If the rule throws, the error is logged and the request is refused.
   */
  allows(user: unknown, request: AccessRequest): boolean {
    this.caller = { user };
    try {
      const verdict: unknown = this.#agent.kind?.definition.allow?.(this, request);
      if (verdict === true) return true;
      if (!isThenable(verdict)) return false;
      verdict.then(undefined, () => {});
      throw new TypeError("allow returned a promise; decide from ctx.state and ctx.caller alone");
    } catch (error) {
      logFailure(this.#thread, this.#agent, request.action, error);
      return false;
    }
  }
}

/**
 * Whether a loaded agent's rule allows a call, a stream or a subscription. Pass `call` without its header. Outside the
 * agent's turn, also pass the `committed` state, because a running action may have changed the live state.
 */
export function admits(
  parts: Parts,
  activation: Activation,
  header: CallHeader | undefined,
  call: Call,
  committed?: { readonly state: unknown },
): boolean {
  if (activation.kind?.definition.allow === undefined || !hasUser(header)) return true;
  let scope: RuleScope;
  try {
    const { thread, codec } = parts;
    const { kind, key, record } = activation;
    if (committed !== undefined) scope = new RuleScope(thread, activation, committed.state);
    else if (record !== undefined) scope = RuleScope.live(parts, activation);
    else
      scope = new RuleScope(
        thread,
        activation,
        new ReadOnlyView(codec).of(kind.definition.state(key)),
      );
  } catch (error) {
    logFailure(parts.thread, activation, undefined, error);
    return false;
  }
  return scope.allows(header.user, requestOf(call));
}

/** The error for a call that {@link admits} has refused. */
export function forbiddenCall(call: Call): MeshError {
  return forbidden(agentOf(call), requestOf(call).action);
}

function requestOf(call: Call): AccessRequest {
  const action = actionOf(call);
  if (action === Verb.OPEN) {
    const [_id, _idleMs, generator, ...args] = argumentsOf(call);
    return { action: generator as string, args };
  }
  // Of the built-in actions, whose names begin with NUL, a user reaches only the one that subscribes.
  if (typeof action !== "string" || action.charCodeAt(0) === 0) return NO_ACTION;
  return { action, args: argumentsOf(call) };
}

function logFailure(
  thread: NamedThread,
  { kind, key }: Pick<Activation, "kind" | "key">,
  action: unknown,
  error: unknown,
): void {
  const log = errorLogs.get(thread) ?? new ErrorLog(thread.ports);
  errorLogs.set(thread, log);
  log.add("allow failed, so the request was refused", kind?.name, key, action, error);
}
