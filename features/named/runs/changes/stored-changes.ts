/** What a tool has changed in its action's transaction, as the `changeList` of its entry stores it. */
import { coordinatorOfName } from "../../../../actors/thread/addresses.ts";
import { agentOf, type Call } from "../../../../base/api/named/call.ts";
import { fromUserRef, toUserRef } from "../../../../base/coordination/topology/tree-refs.ts";
import { storedArgumentsOf } from "../../arguments/worker-arguments.ts";
import type { EventHost } from "../../events/event-host.ts";
import { SUBSCRIBER_TABLE } from "../../events/subscribers.ts";
import { type ScheduleEntry, withCall } from "../../schedules/schedule-table.ts";
import type { StateCodec } from "../../state/state-codec.ts";
import { type ByteString, encodeScalar } from "../../stores/ordered-keys.ts";
import type { Change, Transaction } from "../../transaction.ts";
import { digestOf, type Entry, MAX_OUTCOME_BYTES } from "../stored/records.ts";
import { sizeOfEntry } from "../stored/run-log.ts";
import { changedError, restoreState, type StateChange } from "./state-changes.ts";

/** What this directory needs of a `Run`. */
export interface ChangedRun {
  readonly transaction: Transaction;
  readonly codec: StateCodec;
  readonly events: Pick<EventHost, "emit">;
}

/** Rows by their keys; undefined for one that does not exist. */
export type Rows = ReadonlyMap<ByteString, Uint8Array | undefined>;

/** A row has `expected`, the digest of the value that it replaces, if a tool has read it. */
type RowChange = Extract<Change, { type: "row" }> & { readonly expected?: string };
type SendChange = Extract<Change, { type: "send" }> & { readonly large: Uint8Array | undefined };

interface ScheduleChange {
  readonly type: "schedule";
  readonly added: readonly ScheduleEntry[];
  readonly cancelled: readonly number[];
  /** Those of `cancelled` that the run itself has scheduled. */
  readonly uncommitted?: readonly number[];
}

/** One change as it is stored. */
export type StoredChange =
  | Extract<Change, { type: "event" | "destroy" }>
  | StateChange
  | RowChange
  | SendChange
  | ScheduleChange;

/** A change, and when it was made. */
export interface TimedChange {
  /** The `order` of the last outcome that the tool's caller had got. */
  readonly after: number;
  /** Orders the changes of parallel tools between two outcomes. */
  readonly sequence: number;
  readonly change: StoredChange;
}

const SUBSCRIBER_ROWS = encodeScalar(SUBSCRIBER_TABLE);

/** Such a row has the position of the agent's events, which a repeated `emit` writes itself. */
export function isSubscriberRow(key: ByteString): boolean {
  return key.startsWith(SUBSCRIBER_ROWS);
}

/** The stored form of a change that is about to be made. `readRows` are the rows that tools have read. */
export function storedChangeOf(
  { activation, cell, largeArguments, rowWrites }: Transaction,
  change: Change,
  readRows: Rows,
): StoredChange {
  switch (change.type) {
    case "row": {
      if (!readRows.has(change.key)) return change;
      const rows = rowWrites?.has(change.key) ? rowWrites : readRows;
      return { ...change, expected: digestOfRow(rows.get(change.key)) };
    }
    case "send": {
      const { send } = change;
      // A ref outlasts a change of the tree, and a row does not.
      const target = toUserRef(cell.host.thread.view.topology, send.target);
      const id = send.isTuple ? storedArgumentsOf(send.message as Call) : undefined;
      const large = id === undefined ? undefined : largeArguments?.get(id);
      return { type: "send", send: { ...send, target }, large };
    }
    case "schedule": {
      const [before, after, committed] = [change.before, change.after, activation.schedule].map(
        ({ calls }) => new Set(calls.map(({ id }) => id)),
      );
      const cancelled = [...before].filter((id) => !after.has(id));
      return {
        type: "schedule",
        added: change.after.calls.filter(({ id }) => id > 0 && !before.has(id)),
        cancelled,
        uncommitted: cancelled.filter((id) => !committed.has(id)),
      };
    }
    case "event":
    case "destroy":
      return change;
  }
}

/** The `changeList` for an entry that already has its outcome; undefined without changes. */
export function encodeChanges(
  codec: StateCodec,
  entry: Entry,
  changes: readonly TimedChange[] = [],
): Uint8Array | undefined {
  if (changes.length === 0) return undefined;
  const encoded = codec.copyOf(changes, "changes");
  const size = sizeOfEntry({ ...entry, changeList: encoded });
  if (size <= MAX_OUTCOME_BYTES) return encoded;
  const reason = `with its result they had ${size} bytes, and the limit is ${MAX_OUTCOME_BYTES}`;
  return codec.copyOf([{ ...changes[0], change: { type: "lost", reason } }], "changes");
}

/** The changes in an entry's `changeList`. */
export function decodeChanges(codec: StateCodec, { changeList }: Entry): TimedChange[] {
  return changeList ? (codec.decode(new Uint8Array(changeList)) as TimedChange[]) : [];
}

/**
 * Makes a change again. `committed` has the committed values of the rows with `expected`. Throws if the change no longer
 * applies, or exceeds a limit of the transaction.
 */
export function restoreChange(run: ChangedRun, change: StoredChange, committed: Rows): void {
  const { transaction, codec, events } = run;
  switch (change.type) {
    case "state":
    case "lost":
      restoreState(transaction, codec, change);
      return;
    case "row":
      restoreRow(transaction, change, committed);
      return;
    case "send":
      restoreSend(transaction, change);
      return;
    case "schedule":
      restoreSchedule(transaction, change);
      return;
    case "event": {
      const { name, value, atMs, to } = change;
      const options = { ...(atMs !== undefined && { at: new Date(atMs) }), ...(to && { to }) };
      events.emit(transaction, name, codec.decode(value), options);
      return;
    }
    case "destroy":
      transaction.run?.changes?.onChange(change);
      transaction.isDestroying = true;
  }
}

function restoreRow(
  transaction: Transaction,
  { key, value, expected }: RowChange,
  committed: Rows,
): void {
  if (expected !== undefined) {
    const { rowWrites, run } = transaction;
    const present = (rowWrites?.has(key) ? rowWrites : committed).get(key);
    if (digestOfRow(present) !== expected) throw changedError("a row that it has read");
    // An enclosing tool depends on that value too.
    run?.changes?.onRowRead(key, present);
  }
  transaction.writeRow(key, value);
}

function restoreSend(transaction: Transaction, { send, large }: SendChange): void {
  const call = send.message as Call;
  if (large !== undefined) {
    transaction.largeArguments ??= new Map();
    transaction.largeArguments.set(storedArgumentsOf(call) as string, large);
  }
  // The row of a named agent's coordinator changes with `maxActive`.
  const { topology } = transaction.cell.host.thread.view;
  const target = send.isTuple
    ? coordinatorOfName(topology, agentOf(call))
    : fromUserRef(topology, send.target);
  transaction.addSend({ ...send, target });
}

function restoreSchedule(
  transaction: Transaction,
  { added, cancelled, uncommitted = [] }: ScheduleChange,
): void {
  const { schedule } = transaction;
  const ids = new Set(schedule.calls.map(({ id }) => id));
  if (added.some(({ id }) => ids.has(id)) || !uncommitted.every((id) => ids.has(id)))
    throw changedError("the schedule");
  const gone = new Set(cancelled);
  const calls = schedule.calls.filter(({ id }) => !gone.has(id));
  transaction.schedule = added.reduce(withCall, { ...schedule, calls });
}

function digestOfRow(value: Uint8Array | undefined): string {
  return value === undefined ? "" : digestOf(value);
}
