import type { ThreadContext } from "../../actors/thread/context.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import { wallNowMs } from "../../base/platform/clock.ts";
import { logFailure } from "../../base/platform/log-failure.ts";
import { isThenable, pauseOn } from "../../base/platform/promises.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import type { OpenOperations, Outcome } from "../orchestrator/open-operations.ts";
import { differenceOf } from "../orchestrator/operation-request.ts";
import type { AgendaNodes } from "./agenda-nodes.ts";
import { type AgendaRecord, askedOf, dueDateOf, keyOf, loadsAgents } from "./agenda-record.ts";
import type { AgendaStore } from "./agenda-store.ts";
import type { DeviceWithdrawals } from "./device-withdrawals.ts";
import type { OccurrenceKeeping } from "./occurrence-keeping.ts";
import { type CheckedSchedule, type Occurrences, timesAt } from "./occurrences.ts";
import { entriesOf } from "./record-entries.ts";

/** On several nodes, a withdrawal needs this long to reach the sectors, ms. */
const WITHDRAWAL_MS = 500;
/** A node that is alone stores that an occurrence may have acts this long before they are due, ms. It checks once a second. */
export const IMMINENT_MS = 3_000;
/** How long a new orchestrator waits for the node whose journal may have an occurrence that is due, ms. */
const RETURN_MS = 10_000;
/** Delay before the other nodes are asked again, ms. */
const AGAIN_MS = 250;

const LOST =
  "its result was lost with the process or node that ran it. Some agents may have acted, so it does not run again";

/** Dependencies of {@link InheritedOccurrences}. */
export interface InheritedPorts {
  readonly thread: ThreadContext;
  readonly later: Scheduler;
  readonly open: OpenOperations;
  readonly store: AgendaStore;
  readonly keeping: OccurrenceKeeping;
  readonly occurrences: Occurrences;
  readonly withdrawals: DeviceWithdrawals;
  nodes(): AgendaNodes | undefined;
  /** Aborts when this node ceases to lead; undefined while it does not lead. */
  term(): AbortSignal | undefined;
}

/**
 * Deals with the occurrences that an earlier orchestrator has begun. Until its acts are due, an occurrence is only its record, and is
 * withdrawn unless this release makes the same. After that it is finished as it was sent, or reported as lost.
 */
export class InheritedOccurrences {
  readonly #ports: InheritedPorts;
  /** The keys of the records whose operations are being looked for or followed. */
  #followed = new Set<string>();
  /** When this node began to lead, ms of the mesh clock. */
  #beganMs = 0;

  constructor(ports: InheritedPorts) {
    this.#ports = ports;
  }

  get #nowMs(): number {
    return wallNowMs(this.#ports.thread.ports.clock);
  }

  /** Call it when this node begins to lead. */
  begin(): void {
    this.#followed = new Set();
    this.#beganMs = this.#ports.thread.ports.clock.nowMs();
  }

  /** Whether it is too late to withdraw a begun occurrence. */
  hasRun(record: AgendaRecord): boolean {
    const { store, open, nodes } = this.#ports;
    const afterMs = store.markOf(record.schedule as string)?.afterMs ?? 0;
    // An agent without an `act` has acted when it is READY, which is before T.
    const hasActs = entriesOf(open, record).some(
      ({ phase, ready }) => phase === "recovering" && ready > 0,
    );
    if (record.request.dateMs <= afterMs || hasActs) return true;
    const leadMs = nodes() === undefined || record.isEnded ? 0 : WITHDRAWAL_MS;
    return (
      (record.mayHaveActs ?? record.isEnded) === true && dueDateOf(record) - leadMs <= this.#nowMs
    );
  }

  /** Withdraws a begun occurrence unless `schedule` makes it as it is. `twinMs` is the T that replaces it, ms since the epoch. */
  async keepOrWithdraw(
    record: AgendaRecord,
    schedule: CheckedSchedule,
    twinMs: number | undefined,
  ): Promise<void> {
    const term = this.#ports.term();
    const mayStay =
      twinMs === record.request.dateMs && dueDateOf(record) > this.#nowMs && !loadsAgents(record);
    const verdict = mayStay && this.#isSame(record, schedule);
    if (isThenable(verdict) ? await verdict : verdict) return;
    if (this.#ports.term() !== term || this.hasRun(record)) return;
    this.#ports.withdrawals.add(record, twinMs);
    await this.#remakeOrEnd(record);
  }

  /** If `payload` fails now, what was sent is withdrawn, and the occurrence that is made again reports the failure. */
  #isSame(record: AgendaRecord, schedule: CheckedSchedule): boolean | Promise<boolean> {
    const { dateMs } = record.request;
    const isSame = (made: AgendaRecord): boolean =>
      differenceOf(askedOf(record), dateMs, askedOf(made)) === undefined;
    try {
      const made = this.#ports.occurrences.made(
        schedule,
        timesAt(schedule, dateMs),
        this.#ports.term() as AbortSignal,
      );
      return made instanceof Promise ? made.then(isSame, () => false) : isSame(made);
    } catch {
      return false;
    }
  }

  /** Removes the record if its operation has ended before any act, so that its schedule can make it again. */
  async #remakeOrEnd(record: AgendaRecord): Promise<void> {
    const { keeping } = this.#ports;
    const isInTime = await this.withdraw(record);
    if (isInTime === true) keeping.forget(record);
    if (isInTime === false) keeping.end(record, lost(record));
  }

  /** Ends an occurrence's operation on all nodes, without a report. Resolves with whether no agent has acted; undefined if this node has ceased to lead. */
  async withdraw(record: AgendaRecord): Promise<boolean | undefined> {
    const { open, keeping, nodes, later, thread, term } = this.#ports;
    const { id } = record.request;
    const cancel = async (): Promise<boolean> =>
      nodes()?.withdraw(record) ?? (!keeping.isOpen(record) || (await open.cancel(id)).acted === 0);
    for (const ownTerm = term(); term() === ownTerm; await pauseOn(later, AGAIN_MS)) {
      try {
        const isInTime = await keeping.unreported(record, cancel);
        return term() === ownTerm ? isInTime : undefined;
      } catch (error) {
        const text = "could not withdraw an occurrence yet";
        logFailure(thread.ports.log, "warn", text, { operation: id })(error);
      }
    }
    return undefined;
  }

  /** Withdraws an occurrence of a removed schedule. Resolves with whether agents may have acted on it. */
  async abandon(record: AgendaRecord): Promise<boolean> {
    const { keeping, withdrawals } = this.#ports;
    // An operation that is not open may have ended just before a crash, or be in another node's journal. Devices act without the mesh.
    const countsActs = keeping.isOpen(record) && !withdrawals.hasDevices;
    const isUncounted = !countsActs && dueDateOf(record) <= this.#nowMs && this.hasRun(record);
    return (await this.withdraw(record)) === false || isUncounted;
  }

  /** A begun occurrence as the shared store must have it now. The nodes that stay act without their orchestrator. */
  withPossibleActs(record: AgendaRecord): AgendaRecord {
    const hasOthers = this.#ports.nodes()?.isAlone !== true;
    const mayHaveActs = hasOthers || dueDateOf(record) - IMMINENT_MS <= this.#nowMs || undefined;
    const hadOtherNodes = hasOthers || record.hadOtherNodes;
    const isSame = mayHaveActs === record.mayHaveActs && hadOtherNodes === record.hadOtherNodes;
    return isSame ? record : { ...record, mayHaveActs, hadOtherNodes };
  }

  /** Looks after a begun occurrence that has not ended. Call it about once a second. */
  review(record: AgendaRecord): void {
    const { store, keeping, nodes, thread } = this.#ports;
    const followed = this.#followed;
    const key = keyOf(record);
    const isOpen = keeping.isOpen(record);
    const isAhead = dueDateOf(record) > this.#nowMs;
    const noted =
      nodes() !== undefined && (isOpen || isAhead) ? this.withPossibleActs(record) : record;
    if (noted !== record) store.put(noted);
    if (isOpen || followed.has(key)) return;
    followed.add(key);
    const fields = { operation: record.request.id };
    this.#follow(record)
      .catch(logFailure(thread.ports.log, "warn", "could not find an occurrence yet", fields))
      .finally(() => followed.delete(key));
  }

  async #follow(first: AgendaRecord): Promise<void> {
    const { store, keeping, nodes, term, thread } = this.#ports;
    const ownTerm = term();
    const others = nodes();
    const outcome = others && (await others.follow(first));
    const record = store.recordOf(first.request);
    const isUnchanged =
      record?.messageId === first.messageId && record.phase === "begun" && !record.isEnded;
    if (term() !== ownTerm || !isUnchanged || keeping.isOpen(record)) return;
    const isRun = this.hasRun(record) && dueDateOf(record) <= this.#nowMs;
    const mayReturn =
      others !== undefined && thread.ports.clock.nowMs() < this.#beganMs + RETURN_MS;
    if (outcome !== undefined) keeping.end(record, outcome);
    else if (!isRun) await this.#remakeOrEnd(record);
    else if (!mayReturn) keeping.end(record, lost(record));
  }
}

/** The outcome of an occurrence that was cut off, and of which it is unknown how far it has got. */
export function lost({ request: { id } }: AgendaRecord): Outcome {
  return { error: new MeshError("MESH_CALL_UNCERTAIN", `${id}: ${LOST}`) };
}
