import type { ThreadContext } from "../../actors/thread/context.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import { wallNowMs, wallOffsetMs } from "../../base/platform/clock.ts";
import { codeOf, type OpenOperations, type Outcome } from "../orchestrator/open-operations.ts";
import type { OperationEntry, OperationResult } from "../orchestrator/operation-entry.ts";
import { type AgendaRecord, keyOf, windowEndOf } from "./agenda-record.ts";
import type { AgendaStore } from "./agenda-store.ts";
import type { CatchUp } from "./catch-up.ts";
import type { DeviceWithdrawals } from "./device-withdrawals.ts";
import type { OccurrenceEnds } from "./occurrence-ends.ts";
import type { OccurrenceTimes } from "./occurrences.ts";
import { entriesOf } from "./record-entries.ts";
import type { Waiting, WaitingLine } from "./waiting-line.ts";

const NO_KNOWN_ACT =
  "its window ended while the mesh was down or frozen, before any agent was known to have acted. Devices that had been told T may have";

/** Dependencies of {@link OccurrenceKeeping}. */
export interface OccurrenceKeepingPorts {
  readonly thread: ThreadContext;
  readonly open: OpenOperations;
  readonly store: AgendaStore;
  readonly line: WaitingLine;
  readonly catchUp: CatchUp;
  readonly ends: OccurrenceEnds;
  readonly withdrawals: DeviceWithdrawals;
  schedules(): { reconsider(name?: string): void };
  /** Whether this node stops, and has given up the orchestrator's role. */
  hasLeft(): boolean;
  /** Whether the mesh has been frozen at any time since `sinceMs` of the mesh clock. */
  wasFrozenSince(sinceMs: number): boolean;
  wake(): void;
  onNeverSent(waiting: Waiting, error: Error): void;
}

/** Changes, ends and removes the records of occurrences, together with their entries. */
export class OccurrenceKeeping {
  readonly #ports: OccurrenceKeepingPorts;
  /** The keys of the records whose operations are being withdrawn: see {@link unreported}. */
  readonly #withdrawn = new Set<string>();
  /** By key: the occurrences whose acts were due when this node began to lead, and whether their window had ended by then. */
  readonly #cutOff = new Map<string, boolean>();

  constructor(ports: OccurrenceKeepingPorts) {
    this.#ports = ports;
  }

  /** Whether an occurrence's operation is open on this node. */
  isOpen(record: AgendaRecord): boolean {
    return entriesOf(this.#ports.open, record).length > 0;
  }

  /** Whether an occurrence has ended, or has reached its sectors. */
  isSent(record: AgendaRecord): boolean {
    if (record.phase !== "begun" || record.isEnded) return record.isEnded === true;
    const entries = entriesOf(this.#ports.open, record);
    return entries.length === 0 ? record.mayHaveActs === true : entries.some(isUnderWay);
  }

  /** Gives an occurrence another gap or window. An attempt that has been sent keeps its own window. */
  setTimes(record: AgendaRecord, { gapMs, windowMs }: Omit<OccurrenceTimes, "dateMs">): void {
    const { store, line, catchUp } = this.#ports;
    if (record.gapMs === gapMs && record.windowMs === windowMs) return;
    const changed = { ...record, gapMs, windowMs };
    store.put(changed);
    line.replace(changed);
    catchUp.replace(changed);
  }

  /** Notes that an occurrence's acts were due when this node began to lead. */
  noteCutOff(record: AgendaRecord): void {
    if (!record.isEnded) this.#cutOff.set(keyOf(record), this.#isOver(record));
  }

  #isOver(record: AgendaRecord): boolean {
    return windowEndOf(record) <= wallNowMs(this.#ports.thread.ports.clock);
  }

  /** Stores that an occurrence has ended, and reports that once. */
  end({ request }: AgendaRecord, outcome: Outcome): void {
    const { store, ends, withdrawals, schedules, hasLeft, wake } = this.#ports;
    const record = store.recordOf(request);
    // A node that has left cannot store the end, so its successor reports that.
    if (record?.schedule === undefined || record.isEnded || hasLeft()) return;
    const isCancelled = codeOf(outcome) === "MESH_CANCELLED";
    store.put({ ...record, phase: isCancelled ? "cancelled" : "begun", isEnded: true });
    // Its sectors tell the devices too, but a restart ends that.
    if (isCancelled) withdrawals.add(record, undefined);
    schedules().reconsider(record.schedule);
    wake();
    const result = "result" in outcome ? outcome.result : undefined;
    if (result?.ready === 0 && this.#hadNoChance(record)) {
      const error = new MeshError("MESH_NOBODY_IN_TIME", `${request.id}: ${NO_KNOWN_ACT}`);
      ends.ended(record.schedule, request.dateMs, { error });
    } else
      ends.ended(
        record.schedule,
        request.dateMs,
        outcome,
        result && this.#shortfallOf(record, result),
      );
    this.#cutOff.delete(keyOf(record));
  }

  /** Whether a sent occurrence's window has passed in a downtime or a freeze. */
  #hadNoChance(record: AgendaRecord): boolean {
    const { thread, wasFrozenSince } = this.#ports;
    const endMs = windowEndOf(record) - wallOffsetMs(thread.ports.clock);
    return (
      this.#cutOff.get(keyOf(record)) === true || (this.#isOver(record) && wasFrozenSince(endMs))
    );
  }

  /** Why a result is a miss; undefined if it is none. Skipped agents catch up, and a refusal is the agent's own answer. */
  #shortfallOf(
    record: AgendaRecord,
    { ready, selected, transit, quorum }: OperationResult,
  ): string | undefined {
    const known = `${ready} of ${selected} agents are known to have acted`;
    if (
      this.#cutOff.has(keyOf(record)) &&
      !quorum.achieved &&
      (this.#isOver(record) || transit > 0)
    )
      return `its process or node ended at about T, and only ${known}`;
    // Named agents leave an operation with their node.
    const isShort = ready === 0 || record.loads !== undefined;
    return isShort && transit > 0 ? `it has ended, and only ${known}` : undefined;
  }

  /** Runs `cancel`, and leaves the record as it is if its operation ends meanwhile. */
  async unreported<T>(record: AgendaRecord, cancel: () => Promise<T>): Promise<T> {
    this.#withdrawn.add(keyOf(record));
    try {
      return await cancel();
    } finally {
      this.#withdrawn.delete(keyOf(record));
    }
  }

  /** Whether a record's operation is being cancelled by {@link unreported}. */
  isWithdrawn(record: AgendaRecord): boolean {
    return this.#withdrawn.has(keyOf(record));
  }

  /** Removes an occurrence that has not been sent, and whose window has ended. */
  dropMissed(record: AgendaRecord, why: string): void {
    const error = new MeshError("MESH_NOBODY_IN_TIME", `at: ${why}`);
    for (const entry of entriesOf(this.#ports.open, record))
      this.#ports.onNeverSent({ entry, record }, error);
    this.forget(record);
  }

  /** Removes an occurrence without a report. It stops waiting and catching up. */
  forget(record: AgendaRecord): void {
    const { store, catchUp, schedules, wake } = this.#ports;
    this.detachUnsent(
      record,
      new MeshError("MESH_CANCELLED", `${record.request.id} no longer waits`),
    );
    catchUp.drop(record);
    store.remove(record);
    this.#cutOff.delete(keyOf(record));
    schedules().reconsider(record.schedule);
    wake();
  }

  /** Ends the entries of an occurrence that have not been sent. Their end does not concern the record any more. */
  detachUnsent(record: AgendaRecord, reason: Error): void {
    for (const entry of entriesOf(this.#ports.open, record).filter(
      ({ phase }) => phase === "waiting",
    )) {
      Object.assign(entry, { isRecorded: false, isStored: false, isJoinable: false });
      entry.controller.abort(reason);
    }
  }
}

/** An attempt that was withdrawn without a cancellation is about to wait again. */
function isUnderWay({ phase, gathers }: OperationEntry): boolean {
  return phase !== "waiting" && gathers.every(({ cancelled }) => cancelled === undefined);
}
