/**
 * The handles of `all`, `every` and `delegate`, and the requests that their methods send. Only main runs those
 * requests.
 */

import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import { checkType, knownOptions } from "../../../base/api/actor/known-options.ts";
import type { GroupOrigin } from "../../../base/api/named/client-port.ts";
import type { RequestKey } from "../../../base/api/named/devices.ts";
import { AnonymousHandle, displayAs } from "../../../base/api/named/handle-display.ts";
import type { KindOutline } from "../../../base/api/named/named-agents.ts";
import type { SendAll } from "../../../operations/agenda/record-sender.ts";
import type { OnCounting } from "../../../operations/orchestrator/progress-reports.ts";
import type { ReservationEnd } from "../../../operations/tasks/delegations.ts";
import type { CallHeader } from "../calls/call-header.ts";
import { streamNeedsReader } from "../calls/stream-reader.ts";
import { anyActions } from "../calls/stubs.ts";
import { userOf } from "../users.ts";

type Verb = "all" | "every" | "delegate";

const OPTIONS: Readonly<Record<Verb, readonly string[]>> = {
  all: "at where stored quorum quorumOf windowMs timeoutMs readyBy priority signal forecast user onProgress".split(
    " ",
  ),
  every: "quorum quorumOf windowMs readyBy priority signal onTick onOverrun onError".split(" "),
  delegate: "timeoutMs signal priority idempotent requiresCapabilities".split(" "),
};
const BOOLEANS: readonly string[] = ["stored", "forecast", "idempotent"];
const CALLBACKS: readonly string[] = ["onTick", "onOverrun", "onError", "onProgress"];

/** The extra fields of a call of `all` that is one tick of `every`. */
export interface TickCall {
  /** T, ms of the mesh clock. */
  readonly dueMs: number;
  /** Whether the agent in `row` is still running an earlier tick. Such an agent is left out of this tick. */
  isBehind(row: number): boolean;
  /** Called with the keys of the agents that `isBehind` left out, if there are any. */
  onBehind(keys: readonly string[]): void;
  /**
   * Called when the tick is sent. `isPending` tells, then and later, whether a row's agent has yet to finish the tick.
   */
  onScatter(isPending: (row: number) => boolean): void;
}

/** A call of every agent of a kind (`all`), or of the best agent of a kind (`delegate`). */
export interface GroupCall {
  readonly verb: "all" | "delegate";
  readonly kind: string;
  readonly action: string;
  readonly args: readonly unknown[];
  readonly options: { readonly signal?: AbortSignal };
  /**
   * The name of the calling agent. It is not called itself, because it cannot take a turn while it waits for the
   * result.
   */
  readonly caller?: string;
  /** The user on whose behalf the call is made. */
  readonly origin?: GroupOrigin;
  /** Set for a client: the maximum number of agents that the call may select, before permissions are checked. */
  readonly maxSelected?: number | undefined;
  readonly tick?: TickCall;
  /** Set if the call has waited as a record, which has its T. */
  readonly send?: SendAll;
  /** Called with a function that reads the current counts. Set only if the call has an `onProgress` option. */
  readonly onCounting?: OnCounting;
  /** Set if the calling action's history is kept: the idempotency key that is sent to each agent. */
  readonly key?: string;
  /** With `key`: that action is no run. */
  readonly isOrdinaryCall?: boolean;
  /** Set by a run's `all` on services. */
  readonly requestKey?: RequestKey;
  /**
   * Set if a run repeats an `all`: the agent keys that were selected the first time. Unloaded agents among them are
   * loaded.
   */
  readonly keys?: readonly string[];
  /** Set by a run's `all`: resolve to the keys of the selected agents, without calling them. */
  readonly onlySelects?: boolean;
  /** Set if a run makes the call, unless that `isImpatient`. */
  readonly isOfRun?: boolean;
  /** Set by a run's `delegate`: resolve to the `Reservation` of an agent, without calling it. */
  readonly onlyReserves?: boolean;
  /** Set by a run's `delegate` afterwards: call no agent, but end the reservation with this id. */
  readonly onlyReleases?: ReservationEnd & { readonly id: number };
}

/** `mesh.delegate` on behalf of an agent. */
export interface TaskCall {
  readonly verb: "task";
  readonly task: unknown;
  readonly options: { readonly signal?: AbortSignal };
  /** Set if a run delegates the task, unless that `isImpatient`. */
  readonly isOfRun?: boolean;
  /** The key with which a run's task is sent to a service. */
  readonly requestKey?: RequestKey | undefined;
  /** Set by a run, which sends several requests with one `id`: see `assigned-tasks.ts`. */
  readonly run?: { readonly id: string; readonly says: "begin" | "stored" | "not stored" };
}

/** The header that each agent gets with the call. */
export function groupHeader({
  origin,
  caller,
  key,
  isOrdinaryCall,
  requestKey,
}: GroupCall): CallHeader | undefined {
  if (requestKey !== undefined) return { requestKey };
  if (origin === undefined && key === undefined) return caller;
  const { admits: _, ...fields } = origin ?? {};
  return {
    ...fields,
    ...(caller !== undefined && { address: caller }),
    ...(key !== undefined && { idempotencyKey: key, isRunCall: true }),
    ...(isOrdinaryCall && { isOrdinaryCall }),
  };
}

/** A handle with a method for each action. Throws InvalidOptionError for an unknown option. */
export function groupHandle(
  verb: Verb,
  { name: kind, actions, remote, timeoutMs }: KindOutline,
  argument: object = {},
  send: (call: GroupCall) => unknown,
): object {
  const options = knownOptions("options", argument, OPTIONS[verb]);
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  for (const [field, value] of given) {
    if (field === "at") checkType(field, value, "time");
    if (field === "signal") checkType(field, value, "signal");
    if (value === null && field !== "user")
      throw new InvalidOptionError(field, value, "a value, or undefined for the default");
    if (BOOLEANS.includes(field) && typeof value !== "boolean")
      throw new InvalidOptionError(field, value, "true or false");
    if (field === "requiresCapabilities" && !Array.isArray(value))
      throw new InvalidOptionError(field, value, "an array of names");
    if (CALLBACKS.includes(field) && typeof value !== "function")
      throw new InvalidOptionError(field, value, "a function");
  }
  const { user: _, ...own } = Object.fromEntries(given);
  const origin = "user" in options && { origin: userOf({ user: options.user }) };
  // The kind's `timeoutMs` applies only to calls without a T. For a call with a T, `windowMs` limits the wait after T.
  const hasT = verb === "every" || (own.at ?? "now") !== "now";
  if (!hasT && timeoutMs !== undefined) own.timeoutMs ??= timeoutMs;
  const call = (action: string, args: unknown[]): unknown => {
    if (remote !== true && actions[action].stream) throw streamNeedsReader(kind, action);
    if (actions[action]?.signal && (verb !== "all" || hasT || own.forecast === true)) {
      const expected =
        "an action; send a signal through get, or through all without at or forecast";
      throw new InvalidOptionError("action", action, expected);
    }
    return send({
      verb: verb === "every" ? "all" : verb,
      kind,
      action,
      args,
      options: own,
      ...origin,
    });
  };
  const method = (action: string): ((...args: unknown[]) => unknown) =>
    verb === "every" ? (...args) => call(action, args) : async (...args) => call(action, args);
  const methods = Object.fromEntries(Object.keys(actions).map((each) => [each, method(each)]));
  const handle = displayAs(
    Object.assign(new AnonymousHandle(), methods),
    () => `${kind}:*`,
    methods.toJSON && ((_, args) => methods.toJSON(...args)),
  );
  return remote === true ? anyActions(method, handle) : handle;
}
