import type { AgentCell } from "../../../actors/cell/cell.ts";
import { Commit, type PendingSend, type SnapshotListener } from "../../../actors/cell/commit.ts";
import { hashOf } from "../../../actors/thread/names.ts";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Activation } from "../activation.ts";
import { DeliveryHolds } from "../calls/delivery-holds.ts";
import type { KindEntry } from "../catalog.ts";
import type { EventHost } from "../events/event-host.ts";
import { sizeOfSchedule, writeSchedule } from "../schedules/schedule-rows.ts";
import { dueOf } from "../schedules/schedule-table.ts";
import type { Wakeups } from "../schedules/wakeups.ts";
import { deletedFields } from "../state/first-fields.ts";
import { withState } from "../state/patches.ts";
import {
  bodyAt,
  createRecord,
  deletedIn,
  hasRows,
  isPatched,
  MAX_STATE_BYTES,
  overwriteResults,
  overwriteRows,
  resized,
  resultBytesIn,
  resultsIn,
  rowBytesIn,
  setRevision,
  stateAt,
  withoutBody,
} from "../state/record.ts";
import type { StateCodec } from "../state/state-codec.ts";
import { fromStore, waitsOutOutages } from "../stores/store-outages.ts";
import { adoptWrites, nextRows } from "../tables/row-commits.ts";
import { type NamedThread, pause } from "../thread.ts";
import { Transaction } from "../transaction.ts";
import { keepUnchanged } from "../unchanged-agents.ts";
import type { ListHost } from "../watches/lists/list-host.ts";
import type { WorkerParts } from "../worker-parts.ts";
import type { WriteBehind } from "../write-behind.ts";
import type { TurnAnswer } from "./turn-result.ts";

/** MessagePack's header of the binary that a record is in a snapshot, bytes. */
const BINARY_HEADER_BYTES = 5;
/**
 * A record up to this size, bytes, needs no check for space, because custody always has a slot that small in reserve.
 */
const SMALL_RECORD_BYTES = 256;
/** Upper limit on the size of a record's header and name, bytes. */
const MAX_HEAD_BYTES = 1024;
const NOTHING = new Uint8Array(0);

/** A commit that has to wait for the store or the disk. */
export class PendingCommit {
  readonly transaction: Transaction;
  /**
   * The new whole record, and the snapshot to commit for it: the record itself, or only its header if the body goes to
   * the store. Both are undefined if the transaction only sends messages.
   */
  readonly record: Buffer | undefined;
  readonly snapshot: Buffer | undefined;

  constructor(transaction: Transaction, record: Buffer | undefined, snapshot: Buffer | undefined) {
    this.transaction = transaction;
    this.record = record;
    this.snapshot = snapshot;
  }
}

/** What a turn returns for its transaction, or a commit that has to wait. */
export type CommitResult = TurnAnswer | Commit | PendingCommit;

/** The dependencies of {@link Committer}. */
export interface CommitterParts
  extends Pick<WorkerParts, "thread" | "codec" | "store" | "table" | "callMain"> {
  readonly writeBehind: WriteBehind;
  readonly wakeups: Wakeups;
  readonly events: EventHost;
  readonly lists: ListHost;
  /** Called in the cycle of each commit that changes an agent. */
  readonly onChange: (agent: string) => void;
}

/**
 * Turns transactions into the {@link Commit} that their turn returns. A transaction that changes the agent commits the
 * new record as its snapshot. One that only reads writes nothing.
 *
 * A commit never waits for another agent: sends to a full mailbox go to the overflow storage, and a state that does not
 * fit into custody goes to the store.
 */
export class Committer implements SnapshotListener {
  readonly #parts: CommitterParts;
  readonly #thread: NamedThread;
  readonly #codec: StateCodec;
  readonly #maxSnapshotBytes: number;
  readonly #isDurable: boolean;
  /** Undefined on a single node. */
  readonly #deliveries: DeliveryHolds | undefined;
  /**
   * The latest cycle whose snapshots are on disk, and the latest cycle for which an `onDisk` callback is registered.
   */
  #syncedCycle = 0;
  #watchedCycle = 0;

  constructor(parts: CommitterParts) {
    const { thread } = parts;
    this.#parts = parts;
    this.#thread = thread;
    this.#codec = parts.codec;
    this.#maxSnapshotBytes = thread.plan.maxPayloadBytes - BINARY_HEADER_BYTES;
    this.#isDurable = thread.journal !== undefined;
    if (thread.plan.hasNodes) this.#deliveries = new DeliveryHolds(thread, parts.callMain);
    thread.outbox.posts.answerHolds = this.#deliveries;
  }

  /**
   * The result of a turn that changes nothing. If the agent's last change is not on disk yet, the answer waits for
   * that, because it may reveal the change.
   */
  read(activation: Activation, answer: TurnAnswer): TurnAnswer | Commit {
    if (this.isOnDisk(activation)) return answer;
    return new Commit(answer, undefined, undefined, true, undefined);
  }

  /** Whether no crash can undo the agent's commits so far. */
  isOnDisk(activation: Activation): boolean {
    return activation.writtenIn <= this.#syncedCycle;
  }

  onSnapshot(state: unknown): void {
    const activation = state as Activation;
    this.watchDisk(activation);
    if (activation.subscribers !== undefined) this.#parts.events.publish(activation.subscribers);
    this.#parts.onChange(activation.name);
  }

  /** Notes that the journal may not have the agent's snapshot on disk yet. */
  watchDisk(activation: Activation): void {
    const { journal, counters } = this.#thread;
    if (journal === undefined) return;
    const { cycle } = counters;
    activation.writtenIn = cycle;
    if (this.#watchedCycle === cycle) return;
    this.#watchedCycle = cycle;
    journal.onDisk(() => {
      this.#syncedCycle = Math.max(this.#syncedCycle, cycle);
    });
  }

  /**
   * Commits a transaction. Returns a result that the turn must return without awaiting anything first, or a {@link
   * PendingCommit} if the commit has to wait. Throws, with nothing committed, if the state cannot be encoded or is too
   * large, or with MESH_OVERFLOW_FULL.
   */
  commitTransaction(transaction: Transaction): CommitResult {
    const { activation, hasState, newSchedule, isDestroying } = transaction;
    if (transaction.sends !== undefined) this.#checkOverflow(activation, transaction.sends);
    if (transaction.kind.fields !== undefined) this.#index(transaction);
    const before = activation.record as Buffer;
    transaction.deletedFields =
      hasState && !isDestroying ? changedDeletions(activation) : undefined;
    const isRewritten =
      isDestroying ||
      transaction.deletedFields !== undefined ||
      newSchedule !== undefined ||
      activation.mustCommit ||
      transaction.rowWrites !== undefined ||
      transaction.recentResults !== undefined;
    let isChanged = isRewritten;
    const tracked = !isDestroying && (hasState || isRewritten) ? activation.track() : undefined;
    if (tracked !== undefined) {
      if (hasState)
        transaction.stateChange = tracked.compare(activation.state, activation.revision + 1);
      if (isRewritten || transaction.stateChange !== undefined)
        return this.#commitRecord(transaction, this.#recordWith(transaction));
    } else if (hasState && !isRewritten) {
      const at = stateAt(before);
      const length = this.#codec.encode(activation.state, "state");
      isChanged = !this.#codec.equals(length, before, at);
      // Fast path: if only the state has changed, overwrite it in the existing record.
      const keepsRest = length <= MAX_STATE_BYTES && activation.rows?.isTrimmed !== true;
      if (isChanged && keepsRest && this.#fits(transaction, at + length))
        return this.#overwriteState(transaction, length);
      if (isChanged) return this.#change(transaction, activation.scheduleBytes, length);
    }
    if (isChanged) return this.#rewrite(transaction);
    if (transaction.sends === undefined || this.#fits(transaction, 0))
      return this.#apply(transaction, undefined, undefined);
    return new PendingCommit(transaction, undefined, undefined);
  }

  /** Commits the state in the codec's scratch buffer into the record's own memory. The caller has checked that it fits. */
  #overwriteState(transaction: Transaction, length: number): CommitResult {
    const { activation } = transaction;
    const before = activation.record as Buffer;
    const at = stateAt(before);
    const record = at + length === before.length ? before : resized(before, at + length);
    this.#codec.copyTo(length, record, at);
    setRevision(record, activation.revision + 1);
    return this.#apply(transaction, record, record);
  }

  /**
   * Computes the agent's index fields. If the kind's `index` throws, so does this, unless the state is unchanged: a
   * stored state must remain readable.
   */
  #index(transaction: Transaction): void {
    const { activation, kind, hasState, isDestroying } = transaction;
    this.#parts.lists.beforeCommit(activation, kind);
    transaction.fields = isDestroying ? undefined : activation.fields;
    if (isDestroying || (!hasState && activation.fields !== undefined)) return;
    try {
      transaction.fields = kind.fields?.encode(activation.state);
    } catch (error) {
      if (!activation.exists || transaction.hasChangedState(this.#codec)) throw error;
    }
  }

  #checkOverflow({ row, name }: Activation, sends: readonly PendingSend[]): void {
    const { outbox, view } = this.#thread;
    if (view.overflow.hasRoom && !outbox.exceedsOverflow(row, sends)) return;
    const text =
      `${name} was rolled back, because its one-way calls would add to a backlog that is at its limit; ` +
      "let it drain, or raise overflowBytes";
    throw new MeshError("MESH_OVERFLOW_FULL", text);
  }

  #rewrite(transaction: Transaction): CommitResult {
    const { activation, isDestroying } = transaction;
    if (transaction.leavesAbsentRecord) {
      const schedule = this.#codec.copyOf(transaction.newSchedule, "schedule");
      const first = transaction.kind.definition.state(activation.key);
      return this.#change(transaction, schedule, this.#codec.encode(first, "state"));
    }
    if (isDestroying) return this.#change(transaction, NOTHING, undefined);
    const schedule = this.#scheduleOf(transaction);
    return this.#change(transaction, schedule, this.#codec.encode(activation.state, "state"));
  }

  #scheduleOf(transaction: Transaction): Uint8Array {
    const { activation, newSchedule } = transaction;
    if (newSchedule === undefined) return activation.scheduleBytes;
    checkSize(activation.name, "schedule", sizeOfSchedule(newSchedule));
    return writeSchedule(this.#parts, transaction, newSchedule);
  }

  /**
   * Commits a changed record. The new state is the first `length` bytes of the codec's scratch buffer. An undefined
   * `length` destroys the agent.
   */
  #change(
    transaction: Transaction,
    schedule: Uint8Array,
    length: number | undefined,
  ): CommitResult {
    const { activation, kind, newSchedule, recentResults, isDestroying } = transaction;
    const { name } = activation;
    checkSize(name, "state", length ?? 0);
    const rows = nextRows(transaction);
    const before = activation.record as Buffer;
    const keepsLayout =
      length !== undefined &&
      !isDestroying &&
      newSchedule === undefined &&
      transaction.deletedFields === undefined &&
      rowBytesIn(before) === (rows?.length ?? -1) &&
      (recentResults === undefined || resultBytesIn(before) === recentResults.length);
    if (keepsLayout && this.#fits(transaction, stateAt(before) + length)) {
      if (rows !== undefined) overwriteRows(before, rows);
      if (recentResults !== undefined) overwriteResults(before, recentResults);
      return this.#overwriteState(transaction, length);
    }
    const head = {
      name,
      version: kind.version,
      revision: activation.revision + 1,
      deleted: isDestroying ? [] : (transaction.deletedFields ?? deletedIn(before)),
      dueMs: length === undefined ? Number.POSITIVE_INFINITY : dueAfter(activation, newSchedule),
    };
    const record = createRecord(
      head,
      schedule,
      length === undefined ? length : this.#codec.view(length),
      rows,
      isDestroying ? undefined : (recentResults ?? resultsIn(before)),
    );
    return this.#commitRecord(transaction, record);
  }

  /** Builds a transaction's new record from the committed state plus the transaction's `stateChange`, if any. */
  #recordWith(transaction: Transaction): Buffer {
    const { activation, kind, newSchedule, stateChange } = transaction;
    const { name, revision } = activation;
    const tracked = activation.track();
    const before = activation.record as Buffer;
    const schedule = this.#scheduleOf(transaction);
    const rows = nextRows(transaction);
    const results = transaction.recentResults ?? resultsIn(before);
    const otherBytes = schedule.length + (rows?.length ?? 0) + (results?.length ?? 0);
    const room = this.#maxSnapshotBytes - MAX_HEAD_BYTES - otherBytes;
    const patches = tracked?.patched(stateChange, room);
    const state = patches ?? tracked?.whole(stateChange) ?? before.subarray(stateAt(before));
    checkSize(name, "state", state.length);
    transaction.tracked = tracked;
    const dueMs = dueAfter(activation, newSchedule);
    const deleted = transaction.deletedFields ?? deletedIn(before);
    const head = { name, version: kind.version, revision: revision + 1, dueMs, deleted };
    return createRecord(head, schedule, state, rows, results, patches !== undefined);
  }

  #commitRecord(transaction: Transaction, record: Buffer): CommitResult {
    if (this.#fits(transaction, record.length)) return this.#apply(transaction, record, record);
    if (this.#fitsCustody(record.length)) return new PendingCommit(transaction, record, record);
    return withBodyInStore(transaction, record);
  }

  /**
   * Commits table rows, subscriptions and the schedule in the middle of a turn, without the running action's changes.
   * `change` is called with a separate transaction once earlier such commits are done. Rejects with what `change`
   * throws, or with MESH_ACTION_ENDED. It also rejects with an error of the store or the disk, unless the turn waits
   * for outages to end.
   */
  commitDuring(during: Transaction, change: (side: Transaction) => void): Promise<void> {
    const commit = (): Promise<void> => this.#commitSide(during, change);
    const done = (during.waits.sideCommits ?? Promise.resolve()).then(commit, commit);
    during.waits.sideCommits = done;
    return done;
  }

  /**
   * Commits a migrated state at the start of a turn, because running `migrate` again might give another result. Rejects
   * as {@link commitDuring} does.
   */
  commitMigration(activation: Activation, kind: KindEntry, cell: AgentCell): Promise<void> {
    return this.commitDuring(new Transaction(activation, kind, cell), keepUnchanged);
  }

  async #commitSide(during: Transaction, change: (side: Transaction) => void): Promise<void> {
    const thread = this.#thread;
    const { activation, kind, cell } = during;
    during.checkOpen();
    const rows = new Transaction(activation, kind, cell);
    change(rows);
    if (rows.rowWrites === undefined && !activation.isMigrated) return;
    rows.fields = activation.fields;
    this.#parts.lists.beforeCommit(activation, kind);
    const record = this.#recordWith(rows);
    let pending = new PendingCommit(rows, record, record);
    for (
      let next = this.retry(pending);
      next instanceof PendingCommit;
      next = this.retry(pending)
    ) {
      if (next !== pending) {
        pending = next;
        await fromStore(thread, cell, () => {
          during.checkOpen();
          return this.saveBody(pending);
        });
      } else if (thread.journal?.fault !== undefined && !waitsOutOutages(thread, cell))
        throw thread.journal.fault;
      else await pause(thread, 1);
      during.checkOpen();
    }
    const { checkpoints } = thread;
    checkpoints.commitSnapshot(
      activation.row,
      checkpoints.prepareBinary(activation.row, pending.snapshot as Buffer),
      true,
    );
    this.onSnapshot(activation);
  }

  /**
   * Writes the record's body to the store, if the snapshot has only the header. Nothing refers to that body until the
   * commit. Rejects with MESH_STORE.
   */
  async saveBody({ transaction, record, snapshot }: PendingCommit): Promise<void> {
    if (record === undefined || record === snapshot) return;
    const { name, revision } = transaction.activation;
    try {
      await this.#parts.store.saveBody(
        name,
        hashOf(name),
        revision + 1,
        record.subarray(bodyAt(record)),
      );
    } catch (cause) {
      const text = `the state of ${name} could not be written to the store: ${thrownMessage(cause, 500)}`;
      throw new MeshError("MESH_STORE", text, { cause });
    }
  }

  /**
   * Retries a pending commit. Returns `pending` itself while the disk is busy, or a new {@link PendingCommit} if the
   * body must first be saved to the store.
   */
  retry(pending: PendingCommit): CommitResult {
    const { transaction, record, snapshot } = pending;
    if (record !== undefined && snapshot === record && !this.#fitsCustody(record.length))
      return withBodyInStore(transaction, record);
    if (!this.#fits(transaction, snapshot?.length ?? 0)) return pending;
    return this.#apply(transaction, record, snapshot);
  }

  /**
   * Whether custody and the journal can accept, right now, a snapshot of `length` bytes (0 for none) and the
   * transaction's sends.
   */
  #fits({ sends }: Transaction, length: number): boolean {
    const { journal, inbox, freezeBarrier } = this.#thread;
    if (freezeBarrier.isFrozen || !this.#fitsCustody(length)) return false;
    if (journal === undefined) return true;
    if (journal.fault !== undefined) return false;
    if (sends === undefined) return journal.hasRoom;
    const lengths = [length + BINARY_HEADER_BYTES];
    for (const { bytes } of sends) lengths.push(bytes);
    return !inbox.overflow.isFailing && journal.hasRoomFor(lengths);
  }

  #fitsCustody(length: number): boolean {
    const bytes = length + BINARY_HEADER_BYTES;
    if (length > this.#maxSnapshotBytes) return false;
    if (bytes <= SMALL_RECORD_BYTES || this.#thread.checkpoints.hasRoomFor(bytes)) return true;
    this.#parts.writeBehind.saveSnapshots();
    return false;
  }

  #apply(
    transaction: Transaction,
    record: Buffer | undefined,
    snapshot: Buffer | undefined,
  ): CommitResult {
    const { activation, sends, answer } = transaction;
    if (record !== undefined) this.#adopt(transaction, record, snapshot);
    if (activation.snapshot === undefined && !activation.isUnsaved) {
      activation.isUnsaved = true;
      this.#parts.table.confirm(activation.row);
    }
    if (activation.subscribers !== undefined) {
      this.#parts.events.apply(transaction);
      // Publish here, because a transaction with only volatile events has no snapshot, so `onSnapshot` will not be
      // called.
      if (record === undefined) this.#parts.events.publish(activation.subscribers);
    }
    if (transaction.fields !== activation.fields || transaction.isDestroying) {
      activation.fields = transaction.fields;
      this.#parts.writeBehind.noteFields(activation);
    }
    transaction.progress?.end(transaction);
    transaction.onCommit?.();
    if (transaction.kind.fields !== undefined)
      this.#parts.lists.afterCommit(transaction, record !== undefined);
    if (record === undefined && sends === undefined) return this.read(activation, answer);
    if (sends !== undefined) this.#deliveries?.onSends(activation.row, sends);
    return new Commit(answer, snapshot, sends, this.#isDurable, this);
  }

  #adopt(transaction: Transaction, record: Buffer, snapshot: Buffer | undefined): void {
    const { activation, newSchedule, isDestroying, tracked, stateChange } = transaction;
    const { writeBehind, wakeups } = this.#parts;
    const hasRecord = !isDestroying || transaction.leavesAbsentRecord;
    if (isDestroying) activation.setRecord(undefined);
    if (hasRecord && record !== activation.record) activation.setRecord(record, tracked);
    activation.snapshot = snapshot;
    activation.revision++;
    if (activation.isMigrated) writeBehind.noteFields(activation);
    activation.mustCommit = false;
    activation.isMigrated = false;
    activation.isUnsaved = false;
    if (tracked !== undefined) {
      if (tracked.adopt(stateChange, record, activation.revision, this.#isDurable))
        writeBehind.save(activation);
      if (!isPatched(record) && !activation.isLarge) activation.tracked = undefined;
    }
    if (hasRows(record) && adoptWrites(transaction, record)) writeBehind.save(activation);
    if (isDestroying || newSchedule !== undefined) {
      activation.longSchedule =
        transaction.isScheduleLong && !isDestroying ? newSchedule : undefined;
      activation.dueMs = hasRecord ? dueAfter(activation, newSchedule) : Number.POSITIVE_INFINITY;
      wakeups.arm(activation);
    }
    // Save soon, so that the store deletes the destroyed agent, or the agent's earlier bodies.
    if (isDestroying || snapshot !== record) writeBehind.save(activation);
    if (isDestroying) activation.isLeaving = true;
    writeBehind.checkPressure();
  }
}

/**
 * A pending commit whose body goes to the store. A patched record is made whole first, because the store does not
 * accept patches.
 */
function withBodyInStore(transaction: Transaction, record: Buffer): PendingCommit {
  const { tracked, stateChange } = transaction;
  const whole =
    tracked && isPatched(record) ? withState(record, tracked.whole(stateChange)) : record;
  return new PendingCommit(transaction, whole, withoutBody(whole));
}

/** The fields of `state()` that the live state lacks; undefined if the record already lists exactly those. */
function changedDeletions({
  firstFields,
  state,
  record,
}: Activation): readonly string[] | undefined {
  const now = deletedFields(firstFields, state);
  const listed = deletedIn(record as Buffer);
  if (now.length !== listed?.length) return now;
  for (let i = 0; i < now.length; i++) if (now[i] !== listed[i]) return now;
  return undefined;
}

function dueAfter(activation: Activation, schedule: Transaction["newSchedule"]): number {
  return schedule === undefined ? activation.dueMs : dueOf(schedule);
}

function checkSize(name: string, part: string, bytes: number): void {
  if (bytes <= MAX_STATE_BYTES) return;
  const text = `the ${part} of ${name} would be ${bytes} bytes, and the limit is ${MAX_STATE_BYTES}, so the action was rolled back; store less in the ${part}, and keep large data in tables`;
  throw new MeshError("MESH_STATE_TOO_LARGE", text);
}
