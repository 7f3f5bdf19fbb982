import { createHash } from "node:crypto";
import { addressIn } from "../../../../actors/thread/addresses.ts";
import type { ThreadView } from "../../../../actors/thread/memory.ts";
import { AskCycleError } from "../../../../base/api/actor/errors.ts";
import { isRefusal } from "../../../../base/api/actor/refusal.ts";
import type { CallOrigin, ClientPort } from "../../../../base/api/named/client-port.ts";
import type { DeviceLink, RemoteKind } from "../../../../base/api/named/devices.ts";
import { kindOfName } from "../../../../base/api/named/name.ts";
import type { NamedAgents } from "../../../../base/api/named/named-agents.ts";
import { fromUserRef } from "../../../../base/coordination/topology/tree-refs.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import { fromWire } from "../../../client/errors.ts";
import type { ErrorAudience } from "../../../named/access/error-audience.ts";
import { streamNeedsReader } from "../../../named/calls/stream-reader.ts";
import { unavailable } from "../refusal.ts";
import { checkCall } from "./grants.ts";

/** The delays between searches for a cycle through an unanswered call, which double; ms. */
const [FIRST_SEARCH_MS, LAST_SEARCH_MS] = [10, 500];
const MAX_HOPS = 64;

/** The named agents, as devices reach them. */
export type Callees = Pick<NamedAgents, "kinds" | "rowOf"> & { readonly port: ClientPort };

/** The dependencies of {@link deviceCalls}. */
export interface DeviceCallsPorts {
  readonly kinds: ReadonlyMap<string, RemoteKind>;
  readonly named: Callees;
  readonly view: ThreadView;
  /** Decides what a device learns of an error. */
  readonly errors: ErrorAudience;
  readonly later: Scheduler;
}

/** {@link DeviceLink.call} for the device at `address`, which is undefined once the device is detached. */
export type DeviceCall = (
  address: string | undefined,
  ...call: Parameters<DeviceLink["call"]>
) => Promise<unknown>;

interface HandlerWait {
  readonly callee: string;
  isWaiting(): boolean;
}

/** Calls named agents for devices, and refuses a handler's call whose agent waits for that handler. */
export function deviceCalls({ kinds, named, view, errors, later }: DeviceCallsPorts): DeviceCall {
  /** By the device's row, its handler's latest call. Only a row's worker can add to the wait graph. */
  const waits = new Map<number, HandlerWait>();

  async function unlessCycle(
    row: number,
    wait: HandlerWait,
    call: (signal: AbortSignal) => unknown,
  ): Promise<unknown> {
    const abort = new AbortController();
    const searchAfter = (delayMs: number): (() => void) =>
      later(delayMs, () => {
        if (!wait.isWaiting()) return;
        const cycle = findCycle(row, wait.callee);
        if (cycle === undefined) cancel = searchAfter(Math.min(2 * delayMs, LAST_SEARCH_MS));
        else abort.abort(new AskCycleError(cycle.map((each) => addressIn(view, each))));
      });
    let cancel = searchAfter(FIRST_SEARCH_MS);
    waits.set(row, wait);
    try {
      return await call(abort.signal);
    } finally {
      cancel();
      if (waits.get(row) === wait) waits.delete(row);
    }
  }

  function rowOf(name: string): number {
    return fromUserRef(view.topology, named.rowOf(name));
  }

  /** The rows from `device` back to it. The wait graph lacks other devices' calls, so the search also follows those. */
  function findCycle(device: number, callee: string): number[] | undefined {
    const path = [device];
    for (let row = rowOf(callee); row >= 0 && path.length < MAX_HOPS;) {
      const rest = view.waits.findCycle(device, row);
      if (rest !== undefined) return [...path, ...rest.slice(1), device];
      path.push(row);
      const wait = waits.get(row);
      row = wait?.isWaiting() ? rowOf(wait.callee) : view.registry.waitsOn[row];
    }
    return undefined;
  }

  return async function callFor(address, kind, key, action, args, options = {}) {
    if (address === undefined) throw unavailable("the caller", "it is no longer joined");
    const { timeoutMs, oneWay, ticket, isHandlerWaiting } = options;
    const callee = named.kinds.find(({ name }) => name === kindOfName(kind));
    checkCall(kinds.get(kindOfName(address)) as RemoteKind, kindOfName(kind), callee);
    const outline = callee?.actions[action];
    if (outline?.stream) throw streamNeedsReader(kind, action);
    let origin: CallOrigin = { address };
    if (ticket !== undefined) {
      const hash = createHash("sha256").update(JSON.stringify([address, ticket.session]));
      const session = hash.digest("base64url").slice(0, 22);
      origin = { address, ticket: { session, number: ticket.number, settled: ticket.settled } };
    }
    const call = async (signal?: AbortSignal): Promise<unknown> => {
      const settings = oneWay
        ? { oneWay }
        : { ...(timeoutMs && { timeoutMs }), ...(signal && { signal }) };
      try {
        return await named.port.call(kind, key, action, args, settings, origin);
      } catch (error) {
        signal?.throwIfAborted();
        throw isRefusal(error) ? error : fromWire(errors.explain(error, { kind, key, action }));
      }
    };
    if (oneWay) return call();
    const row = isHandlerWaiting === undefined ? -1 : rowOf(address);
    // A `read` action and a signal do not wait for the agent's turn.
    if (isHandlerWaiting === undefined || row < 0 || outline?.reads || outline?.signal)
      return call();
    return unlessCycle(row, { callee: `${kind}:${key}`, isWaiting: isHandlerWaiting }, call);
  };
}
