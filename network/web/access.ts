/** Decides whether a client's request may reach the mesh, over WebSocket and POST alike. */
import { createHash } from "node:crypto";
import { isThenable } from "../../actors/awaiting-turns.ts";
import { checkKey } from "../../actors/thread/names.ts";
import { thrownMessage } from "../../api/actor/error-details.ts";
import { InvalidOptionError, MeshError } from "../../api/actor/errors.ts";
import type { Clock } from "../../api/actor/ports.ts";
import { NOT_ACTIONS } from "../../api/named/handle-display.ts";
import type { KindOutline, NamedAgents } from "../../api/named/named-agents.ts";
import { MAX_CLIENT_DEPTH } from "../../api/protocol/client-frames.ts";
import { encodeValue } from "../../api/protocol/json-values.ts";
import { checkOptions } from "../../client/options.ts";
import { CALL_TIMEOUT_MS } from "../../named/calls/calls.ts";
import { streamNeedsReader } from "../../named/calls/stream-reader.ts";
import type { Scheduler } from "../../platform/scheduler.ts";
import { TransientError } from "./answers.ts";
import type { ClientLimits, ClientPolicy, ClientRequest, Credentials } from "./api.ts";
import { readLimits } from "./limits.ts";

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
}

/** The dependencies of {@link Access}. */
export interface AccessPorts {
  readonly named: NamedAgents;
  readonly clock: Clock;
  readonly later: Scheduler;
}

/** A short name for `text` that no other user can produce. */
export function scopedTo({ identity }: Principal, text: string): string {
  return digestOf(JSON.stringify([identity, text]));
}

/** 144 bits of a text's hash, in 24 characters. */
export function digestOf(text: string): string {
  return createHash("sha256").update(text).digest().toString("base64url", 0, 18);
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
  readonly #policy: ClientPolicy<unknown>;
  readonly #kinds: ReadonlyMap<string, KindOutline>;
  #warnedMs = Number.NEGATIVE_INFINITY;

  /** Throws InvalidOptionError. */
  constructor({ named, clock, later }: AccessPorts, policy: ClientPolicy<unknown>) {
    checkOptions(policy, POLICY_RULES, ["allow"]);
    this.named = named;
    this.clock = clock;
    this.later = later;
    this.timeoutMs = Math.max(...named.kinds.map((kind) => kind.timeoutMs ?? CALL_TIMEOUT_MS));
    this.limits = readLimits(policy.limits ?? {}, this.timeoutMs);
    this.graceMs = policy.graceMs ?? GRACE_MS;
    this.#policy = policy;
    this.#kinds = new Map(named.kinds.map((kind) => [kind.name, kind]));
  }

  /** Rejects with MESH_UNAUTHENTICATED. */
  async authenticate(credentials: Credentials): Promise<Principal> {
    if (this.#policy.authenticate === undefined) return { user: undefined, identity: "" };
    try {
      const user = await this.#inTime(this.#policy.authenticate(credentials));
      if (user || user === 0) return { user, identity: this.identityOf(user) };
    } catch (error) {
      throw this.#hookFailed("authenticate", "MESH_UNAUTHENTICATED", error);
    }
    throw new MeshError("MESH_UNAUTHENTICATED", "the server did not accept the credentials");
  }

  /** Throws if the user is not plain data, or `identify` fails. */
  identityOf(user: unknown): string {
    const { id, sub } = Object(user);
    const identity = this.#policy.identify?.(user) ?? id ?? sub ?? user;
    return typeof identity === "object" ? encodeValue(identity, MAX_CLIENT_DEPTH) : `${identity}`;
  }

  /** Returns a promise only if `allow` does. Throws or rejects with MESH_FORBIDDEN. */
  authorize(request: ClientRequest<unknown>): Promise<void> | undefined {
    if (request.key !== undefined) checkKey(request.key);
    let verdict: unknown;
    try {
      verdict = this.#policy.allow(request);
    } catch (error) {
      verdict = Promise.reject(error);
    }
    if (verdict === true) return undefined;
    if (!isThenable(verdict)) throw forbidden(request);
    return this.#inTime(verdict).then(
      (isAllowed) => (isAllowed === true ? undefined : Promise.reject(forbidden(request))),
      (error) => Promise.reject(this.#hookFailed("allow", "MESH_FORBIDDEN", error)),
    );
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
        typeof args,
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
    const { priority, idempotencyKey: key } = options;
    if (priority !== undefined && !((priority as number) <= maxPriority))
      throw new InvalidOptionError("priority", priority, `at most ${maxPriority} (maxPriority)`);
    for (const name of ["timeoutMs", "streamIdleMs"])
      if ((options[name] as number) > maxTimeoutMs) options[name] = maxTimeoutMs;
    if (key === undefined) return options;
    if (typeof key !== "string" || key === "" || key.length > MAX_NAME_LENGTH)
      throw new InvalidOptionError("idempotencyKey", key, `1 to ${MAX_NAME_LENGTH} characters`);
    options.idempotencyKey = scopedTo(principal, key);
    return options;
  }

  #inTime(result: unknown): Promise<unknown> {
    if (!isThenable(result)) return Promise.resolve(result);
    return new Promise((resolve, reject) => {
      const cancel = this.later(HOOK_MS, () => reject(new Error(`no answer in ${HOOK_MS} ms`)));
      Promise.resolve(result).then(resolve, reject).finally(cancel);
    });
  }

  #hookFailed(hook: string, code: string, error: unknown): MeshError {
    const nowMs = this.clock.nowMs();
    // In a microtask, so that an error of `onError` is not sent to the client.
    if (this.#policy.onError) queueMicrotask(() => this.#policy.onError?.(error));
    else if (nowMs - this.#warnedMs >= WARNING_INTERVAL_MS) {
      this.#warnedMs = nowMs;
      const text = `${hook} failed: ${JSON.stringify(thrownMessage(error, 500))}`;
      process.emitWarning(text, { code: "MESH_HOOK_FAILED" });
    }
    return new TransientError(code, `the server's ${hook} hook failed`);
  }
}

function quoted(name: string): string {
  return JSON.stringify(name.slice(0, 80));
}

function forbidden({ kind, key, action }: ClientRequest<unknown>): MeshError {
  const withoutAction = key === undefined ? "find" : "subscribe to";
  const verb = action === undefined ? withoutAction : `call ${quoted(action)} of`;
  return new MeshError(
    "MESH_FORBIDDEN",
    `not allowed to ${verb} ${quoted(`${kind}:${key ?? "*"}`)}`,
  );
}
