/** Decides whether a client's request may reach the mesh, over WebSocket and POST alike. */

import { checkKey } from "../../../actors/thread/names.ts";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import type { Clock } from "../../../base/api/actor/ports.ts";
import { isRefusal } from "../../../base/api/actor/refusal.ts";
import type { AllResult } from "../../../base/api/named/all.ts";
import type { CallOrigin, CallTicket, GroupOrigin } from "../../../base/api/named/client-port.ts";
import { NOT_ACTIONS } from "../../../base/api/named/handle-display.ts";
import type { KindOutline, NamedAgents } from "../../../base/api/named/named-agents.ts";
import { MAX_CLIENT_DEPTH } from "../../../base/api/protocol/client-frames.ts";
import { encodeValue } from "../../../base/api/protocol/json-values.ts";
import {
  type ArrivalTime,
  readArrivalTime,
} from "../../../base/coordination/planning/arrival-time.ts";
import { attempt } from "../../../base/coordination/primitives/values.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { isThenable, withDeadline } from "../../../base/platform/promises.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import { checkOptions } from "../../client/options.ts";
import { ErrorAudience, TransientError } from "../../named/access/error-audience.ts";
import { ErrorLog } from "../../named/access/error-log.ts";
import { CALL_TIMEOUT_MS } from "../../named/calls/calls.ts";
import { streamNeedsReader } from "../../named/calls/stream-reader.ts";
import { FORBIDDEN, forbidden, identityOf, scopedTo } from "../../named/users.ts";
import type { ClientLimits, ClientPolicy, ClientRequest, Credentials } from "./api.ts";
import { limitError, readLimits } from "./limits.ts";
import { type QueueCall, queuedCalls } from "./queued-calls.ts";

/** Time limit of `authenticate` and of the `allow` of `attachMesh`, ms. After it, the client is refused. */
const HOOK_MS = 10_000;
const WARNING_INTERVAL_MS = 10_000;
const [GRACE_MS, MAX_GRACE_MS] = [15_000, 300_000];
/** Characters of an idempotency key, and of a device's action. */
const MAX_NAME_LENGTH = 512;
/** A call is applied to its arguments, so they must fit on the stack. */
const MAX_ARGUMENTS = 256;

type Rules = Parameters<typeof checkOptions>[1];

const FUNCTION: Rules[string] = ["a function", (value) => typeof value === "function"];

/** The options of a {@link ClientPolicy}. */
export const POLICY_RULES: Rules = {
  authenticate: FUNCTION,
  allow: ["a function that returns true for what a client may do", FUNCTION[1]],
  identify: FUNCTION,
  onError: FUNCTION,
  errors: ['"actions" or "refusals"', (value) => value === "actions" || value === "refusals"],
  graceMs: [
    `ms from 0 to ${MAX_GRACE_MS}`,
    (ms) => typeof ms === "number" && ms >= 0 && ms <= MAX_GRACE_MS,
  ],
  limits: ["an object", (limits) => typeof limits === "object" && limits !== null],
};

/** An authenticated user. */
export interface Principal {
  readonly user: unknown;
  /** Equal for all logins of the user. */
  readonly identity: string;
  /** False for an anonymous user, and for one whose identity is only all of its fields. */
  readonly isNamed: boolean;
  /** Names its client, if it has a connection. */
  readonly key?: string;
}

/** A call of one agent, or without a key of all. */
type CallRequest = ClientRequest<unknown> & { readonly action: string };

/** The dependencies of {@link Access}. */
export interface AccessPorts {
  readonly named: NamedAgents;
  readonly clock: Clock;
  readonly later: Scheduler;
  /** The connections that the process has open files for. Default: no limit. */
  readonly maxSockets?: number;
}

/** The application's policy, applied to one mesh. */
export class Access implements AccessPorts {
  readonly named: NamedAgents;
  readonly clock: Clock;
  readonly later: Scheduler;
  readonly limits: ClientLimits;
  readonly graceMs: number;
  /** The default timeout of a call. */
  readonly timeoutMs: number;
  readonly errors: ErrorAudience;
  readonly #policy: ClientPolicy<unknown>;
  readonly #queueCall: QueueCall;
  /** Running calls of `all`, by identity. */
  readonly #operations = new Map<string, number>();
  readonly #kinds: ReadonlyMap<string, KindOutline>;
  #warnedMs = Number.NEGATIVE_INFINITY;

  /** Throws InvalidOptionError. */
  constructor({ named, clock, later, maxSockets }: AccessPorts, policy: ClientPolicy<unknown>) {
    checkOptions(policy, POLICY_RULES);
    if (policy.allow === undefined && !named.kinds.some(({ hasRule }) => hasRule))
      throw new InvalidOptionError("allow", undefined, "a function, because no kind has an allow");
    this.named = named;
    this.clock = clock;
    this.later = later;
    this.timeoutMs = Math.max(...named.kinds.map((kind) => kind.timeoutMs ?? CALL_TIMEOUT_MS));
    this.limits = readLimits(policy.limits ?? {}, this.timeoutMs, maxSockets);
    this.graceMs = policy.graceMs ?? GRACE_MS;
    this.#policy = policy;
    this.errors = new ErrorAudience(
      new ErrorLog({ log: named.port.log, clock }),
      policy.errors !== "actions",
    );
    this.#queueCall = queuedCalls(named.port, later, this.limits);
    this.#kinds = new Map(named.kinds.map((kind) => [kind.name, kind]));
  }

  /** Rejects with MESH_UNAUTHENTICATED, or the hook's own refusal. */
  async authenticate(credentials: Credentials): Promise<Principal> {
    if (this.#policy.authenticate === undefined)
      return { user: undefined, identity: "", isNamed: false };
    try {
      const user = await this.#inTime(this.#policy.authenticate(credentials));
      if (isRefusal(user)) throw user;
      if (user || identityOf(user) !== undefined) return this.principalOf(user);
    } catch (error) {
      throw this.#hookFailed("authenticate", "MESH_UNAUTHENTICATED", error);
    }
    throw new MeshError("MESH_UNAUTHENTICATED", "the server did not accept the credentials");
  }

  /** Throws if the user is not plain data, or `identify` fails. */
  principalOf(user: unknown): Principal {
    const id = this.#policy.identify?.(user);
    const identity = identityOf(id === undefined || id === null ? user : { id });
    if (identity !== undefined) return { user, identity, isNamed: true };
    // The prefix keeps these fields apart from a user whose name is the same text.
    return { user, identity: `\0${encodeValue(user, MAX_CLIENT_DEPTH)}`, isNamed: false };
  }

  /** Returns a promise only if `allow` does. Throws or rejects with MESH_FORBIDDEN, or the hook's own refusal. */
  authorize(request: ClientRequest<unknown>): Promise<void> | undefined {
    if (request.key !== undefined) checkKey(request.key);
    const verdict = this.#allows(request);
    if (verdict === true) return undefined;
    if (verdict === false) throw refusalOf(request);
    return verdict.then((isAllowed) =>
      isAllowed ? undefined : Promise.reject(refusalOf(request)),
    );
  }

  #allows(request: ClientRequest<unknown>): boolean | Promise<boolean> {
    if (this.#policy.allow === undefined) return this.#kinds.get(request.kind)?.hasRule === true;
    let verdict: unknown;
    try {
      verdict = this.#policy.allow(request);
    } catch (error) {
      verdict = Promise.reject(error);
    }
    if (!isThenable(verdict) && !isRefusal(verdict)) return verdict === true;
    return this.#inTime(verdict).then(
      (answer) => (isRefusal(answer) ? Promise.reject(answer) : answer === true),
      (error) => Promise.reject(this.#hookFailed("allow", FORBIDDEN, error)),
    );
  }

  /** The origin of an authorized `all` or `find`, by which `allow` is asked again for each agent. */
  groupOrigin({ user, kind }: ClientRequest<unknown>): GroupOrigin {
    if (this.#policy.allow === undefined) return { user };
    const admits = (key: string, action?: string): boolean | Promise<boolean> => {
      const verdict = this.#allows(
        action === undefined
          ? { user, type: "match", kind, key }
          : { user, type: "call", kind, key, action },
      );
      if (typeof verdict === "boolean") return verdict;
      return verdict.catch((error) => !isRefusal(error) && Promise.reject(error));
    };
    return { user, admits };
  }

  /** Makes an authorized call, with options from {@link restrict}. Throws like {@link checkCall}. */
  call(
    principal: Principal,
    request: CallRequest,
    args: unknown[],
    options: Record<string, unknown>,
    given?: CallTicket,
  ): Promise<unknown> {
    const { user, kind, key = "", action } = request;
    const { identity } = principal;
    this.checkCall(kind, action, args, false);
    const ticket = given && { ...given, sentMs: wallNowMs(this.clock) };
    let origin: CallOrigin = { user, ticket };
    if (options.idempotencyKey !== undefined) {
      const quota = { owner: scopedTo(identity, ""), maxBytes: this.limits.maxResultBytes };
      origin = { user, ticket, quota };
    }
    const send = (): unknown => this.named.port.call(kind, key, action, args, options, origin);
    return this.queue(principal, request, send, options.oneWay === true);
  }

  /** Counts a message that `send` puts into an agent's mailbox toward `maxQueuedCalls`. Rejects with MESH_CALL_LIMIT. */
  queue<T>(
    principal: Principal,
    { kind, key = "" }: ClientRequest<unknown>,
    send: () => T,
    isOneWay = false,
  ): Promise<Awaited<T>> {
    const { identity, isNamed, key: client = identity } = principal;
    // A crowd of guests must not share the limit of one user.
    const owner = isNamed ? identity : client;
    return this.#queueCall(owner, kind, key, isOneWay, send) as Promise<Awaited<T>>;
  }

  /** Likewise for `all`. Rejects with MESH_CALL_LIMIT. */
  async all(
    { identity }: Principal,
    request: CallRequest,
    args: unknown[],
    options: Record<string, unknown>,
  ): Promise<unknown> {
    const { kind, action } = request;
    const operations = this.#operations;
    const running = operations.get(identity) ?? 0;
    if (running >= this.limits.maxOperations) throw limitError(this.limits, "maxOperations");
    operations.set(identity, running + 1);
    try {
      const origin = this.groupOrigin(request);
      const { maxSelected } = this.limits;
      const result = await this.named.port.all(kind, action, args, options, origin, maxSelected);
      return this.errors.explainAll(result as AllResult<unknown>, request);
    } finally {
      const left = (operations.get(identity) as number) - 1;
      if (left === 0) operations.delete(identity);
      else operations.set(identity, left);
    }
  }

  /** Throws MESH_UNKNOWN_KIND. Unlike the mesh's own errors, these do not list what exists. */
  kindOf(name: string): KindOutline {
    const kind = this.#kinds.get(name);
    if (kind !== undefined) return kind;
    throw new MeshError("MESH_UNKNOWN_KIND", `the mesh has no kind ${quoted(name)}`);
  }

  /** Throws unless the kind has such an action, and `args` is a list of arguments. */
  checkCall(kind: string, action: string, args: unknown, isStream: boolean): void {
    const { actions, remote } = this.kindOf(kind);
    const exists = remote
      ? !NOT_ACTIONS.includes(action) && action !== "" && action.length <= MAX_NAME_LENGTH
      : Object.hasOwn(actions, action);
    const generates = exists && !remote && actions[action].stream;
    if (!exists || (isStream && !generates)) {
      const text = `${kind} has no ${isStream ? "stream" : "action"} ${quoted(action)}`;
      throw new MeshError("MESH_UNKNOWN_ACTION", text);
    }
    if (generates && !isStream) throw streamNeedsReader(kind, action);
    if (!Array.isArray(args) || args.length > MAX_ARGUMENTS)
      throw new InvalidOptionError(
        "args",
        Array.isArray(args) ? `${args.length} values` : typeof args,
        `an array of up to ${MAX_ARGUMENTS} values`,
      );
  }

  /** Throws MESH_UNKNOWN_EVENT. */
  checkEvents(kind: string, names: readonly string[]): void {
    const { events = [] } = this.kindOf(kind);
    const unknown = names.find((name) => !events.includes(name));
    if (unknown !== undefined)
      throw new MeshError("MESH_UNKNOWN_EVENT", `${kind} has no event ${quoted(unknown)}`);
  }

  /** A client's options within its limits; the mesh checks the rest. Throws InvalidOptionError. */
  restrict(principal: Principal, given: unknown): Record<string, unknown> {
    const { maxPriority, maxTimeoutMs } = this.limits;
    if (given === null) return {};
    if (typeof given !== "object" || Object.getPrototypeOf(given) !== Object.prototype)
      throw new InvalidOptionError("options", typeof given, "a plain object");
    const options: Record<string, unknown> = { ...given };
    const { priority, at, idempotencyKey: key } = options;
    if ("user" in options)
      throw new InvalidOptionError("options", "user", "none: the server decides the user");
    if (at !== undefined && this.#leadMs(at) > maxTimeoutMs)
      throw new InvalidOptionError("at", at, `a time within ${maxTimeoutMs} ms (maxTimeoutMs)`);
    if (priority !== undefined && !((priority as number) <= maxPriority))
      throw new InvalidOptionError("priority", priority, `at most ${maxPriority} (maxPriority)`);
    for (const name of ["timeoutMs", "streamIdleMs", "windowMs"])
      if ((options[name] as number) > maxTimeoutMs) options[name] = maxTimeoutMs;
    if (key === undefined) return options;
    if (typeof key !== "string" || key === "" || key.length > MAX_NAME_LENGTH)
      throw new InvalidOptionError("idempotencyKey", key, `1 to ${MAX_NAME_LENGTH} characters`);
    // Two users with equal fields would otherwise share their keys, and a retry with a new token would run again.
    if (!principal.isNamed && principal.user !== undefined) {
      const expected = "none, until the user has an id or sub, or attachMesh has identify";
      throw new InvalidOptionError("idempotencyKey", key, expected);
    }
    options.idempotencyKey = scopedTo(principal.identity, key);
    return options;
  }

  #leadMs(at: unknown): number {
    const nowMs = wallNowMs(this.clock);
    // The mesh reports a time that is not valid.
    const arrival = attempt(() => readArrivalTime(at as ArrivalTime, nowMs));
    return arrival?.kind === "time" ? arrival.atMs - nowMs : 0;
  }

  #inTime(result: unknown): Promise<unknown> {
    if (!isThenable(result)) return Promise.resolve(result);
    const late = (): Error => new Error(`no answer in ${HOOK_MS} ms`);
    return withDeadline(Promise.resolve(result), HOOK_MS, late, this.later);
  }

  #hookFailed(hook: string, code: string, error: unknown): MeshError {
    if (isRefusal(error)) return error;
    const nowMs = this.clock.nowMs();
    // In a microtask, so that an error of `onError` is not sent to the client.
    if (this.#policy.onError) queueMicrotask(() => this.#policy.onError?.(error));
    else if (nowMs - this.#warnedMs >= WARNING_INTERVAL_MS) {
      this.#warnedMs = nowMs;
      const text = `${hook} failed: ${JSON.stringify(thrownMessage(error, 500))}; to refuse a client, catch the error and return false`;
      process.emitWarning(text, { code: "MESH_HOOK_FAILED" });
    }
    return new TransientError(code, `the server's ${hook} hook failed`);
  }
}

function quoted(name: string): string {
  return JSON.stringify(name.slice(0, 80));
}

function refusalOf({ type, kind, key = "*", action }: ClientRequest<unknown>): MeshError {
  if (type === "find")
    return new MeshError(FORBIDDEN, `not allowed to find ${quoted(`${kind}:*`)}`);
  return forbidden(`${kind}:${key}`, action);
}
