/**
 * Calls that a client may resend after a reconnect. Each result is kept until the client has received it: in the
 * agent's record if there is room, and otherwise in a hidden table.
 */

import { MeshError } from "../../../base/api/actor/errors.ts";
import { isRefusal } from "../../../base/api/actor/refusal.ts";
import { isConflict } from "../../../base/api/actor/result.ts";
import type { CallTicket } from "../../../base/api/named/client-port.ts";
import { RESEND_WINDOW_MS } from "../../../base/api/named/client-port.ts";
import type { KindContext } from "../../../base/api/named/kind-context.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { retentionDateMs } from "../../../base/platform/dates.ts";
import { isThenable } from "../../../base/platform/promises.ts";
import type { Activation } from "../activation.ts";
import type { ActionFunction } from "../catalog.ts";
import { resultsIn } from "../state/record.ts";
import type { StateCodec } from "../state/state-codec.ts";
import { ActionScope } from "../tables/action-scope.ts";
import { AgentTable } from "../tables/agent-table.ts";
import type { Transaction } from "../transaction.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { startInRunQueue } from "./queued-start.ts";
import {
  keptBeside,
  MAX_RECENT_RESULT_BYTES,
  type RecentResult,
  readRecent,
  writeRecent,
} from "./recent-results.ts";
import { MAX_PACKED_LENGTH, sentMsOf, TicketBook, type TimedTicket } from "./ticket-book.ts";

const TABLE = "#tickets";

type Parts = Pick<WorkerParts, "thread" | "codec" | "store">;

interface TicketRow extends CallTicket {
  readonly atMs: number;
  readonly result: unknown;
  /** Results of earlier calls of the session, each made by {@link pack}. */
  readonly earlier?: string;
  /** See {@link TicketBook.forgottenMs}. */
  readonly forgottenMs?: number;
}

/**
 * Encodes a result as `number:base64 `, or returns "" if the result is too large to share a row. It is text because a
 * row without nested values is the fastest to encode.
 */
function pack(codec: StateCodec, number: number, result: unknown): string {
  const length = codec.encode(result, "result");
  if (length > MAX_PACKED_LENGTH / 2) return "";
  return `${number}:${Buffer.from(codec.view(length)).toString("base64")} `;
}

/** The earlier results of a row, in base64, by the numbers of their calls. */
function unpack({ earlier = "" }: TicketRow): Map<number, string> {
  return new Map(
    Array.from(earlier.matchAll(/(\d+):(\S*) /g), ([, number, text]) => [Number(number), text]),
  );
}

function resultIn(codec: StateCodec, row: TicketRow | undefined, number: number): unknown {
  const packed = row && unpack(row).get(number);
  return packed === undefined ? row?.result : codec.decode(Buffer.from(packed, "base64"));
}

async function readBook(table: AgentTable<number, TicketRow>): Promise<TicketBook> {
  const rows = await table.list();
  const book = new TicketBook();
  for (const [, { forgottenMs = 0 }] of rows)
    book.forgottenMs = Math.max(book.forgottenMs, forgottenMs);
  for (const [row, stored] of rows.sort((a, b) => a[1].atMs - b[1].atMs))
    for (const number of [...unpack(stored).keys(), stored.number])
      book.add(row, { ...stored, number }, stored.atMs);
  return book;
}

/** The agent's book, if it is in memory. */
function bookInMemory(activation: Activation): TicketBook | undefined {
  const { tickets } = activation;
  return typeof tickets === "string" ? TicketBook.fromText(tickets) : tickets;
}

function recentOf({ record }: Activation): RecentResult[] {
  return readRecent(record && resultsIn(record));
}

/** Whether the call with this ticket has committed. Rejects with MESH_STORE. */
export async function hasTicket(
  parts: Pick<WorkerParts, "codec" | "store">,
  activation: Activation,
  ticket: CallTicket,
): Promise<boolean> {
  const { session, number } = ticket;
  if (recentOf(activation).some((each) => each.session === session && each.number === number))
    return true;
  if (activation.rows === undefined) return false;
  const book =
    bookInMemory(activation) ?? (await readBook(new AgentTable(parts, { activation }, TABLE)));
  return book.rowOf(ticket) !== undefined;
}

/** Wraps `action` so that it runs once for `ticket`: a resent call returns the stored result. */
export function onceByTicket(
  parts: Parts,
  transaction: Transaction,
  ticket: CallTicket,
  isOneWay: boolean,
  action: ActionFunction,
): ActionFunction {
  return (ctx, ...args) =>
    new TicketedCall(parts, transaction, ticket, isOneWay).run(action, ctx, args);
}

/** One delivery of a call with a ticket. */
class TicketedCall {
  readonly #parts: Parts;
  readonly #transaction: Transaction;
  readonly #isOneWay: boolean;
  /** Once a one-way call is known to be new, this is its ticket in the session for one-way calls. */
  #ticket: TimedTicket;
  /** Undefined while the agent has no rows, so that most agents need no book. */
  #book: TicketBook | undefined = undefined;

  constructor(parts: Parts, transaction: Transaction, ticket: CallTicket, isOneWay: boolean) {
    this.#parts = parts;
    this.#transaction = transaction;
    this.#ticket = ticket;
    this.#isOneWay = isOneWay;
  }

  run(action: ActionFunction, ctx: KindContext, args: unknown[]): unknown {
    const { activation } = this.#transaction;
    this.#book = bookInMemory(activation);
    if (this.#book !== undefined || activation.rows === undefined)
      return this.#once(action, ctx, args);
    return readBook(this.#table()).then((book) => {
      this.#book = book;
      return startInRunQueue(this.#parts.thread, this.#transaction, () =>
        this.#once(action, ctx, args),
      );
    });
  }

  #once(action: ActionFunction, ctx: KindContext, args: unknown[]): unknown {
    const { codec } = this.#parts;
    const { activation, run } = this.#transaction;
    const { session, number } = this.#ticket;
    activation.tickets = this.#book;
    const recent = recentOf(activation);
    const latest = recent.find((each) => each.session === session);
    // A copy, because the result may keep views of its bytes, and the next commit overwrites the record.
    if (latest?.number === number) return codec.decode(Buffer.from(latest.result));
    const known = this.#book?.rowOf(this.#ticket);
    if (known !== undefined)
      return this.#table()
        .get(known)
        .then((row) => resultIn(codec, row, number));
    if (this.#isOneWay) this.#ticket = this.#openBook().oneWay(this.#ticket);
    if (run === undefined || run.isRepeat) this.#refuseIfLate(latest);
    const result = action(ctx, ...args);
    return isThenable(result)
      ? result.then((value) => this.#store(value, recent, ctx))
      : this.#store(result, recent, ctx);
  }

  /**
   * Throws if the call may be a resend whose stored result has already been deleted, because running it could repeat it.
   * A replayed dead letter has no `sentMs`, and is never refused.
   */
  #refuseIfLate(latest: RecentResult | undefined): void {
    const { number, sentMs } = this.#ticket;
    const isSettled = this.#book?.isSettled(this.#ticket) === true;
    if (!this.#isOneWay && (isSettled || number <= (latest?.settled ?? 0)))
      throw new MeshError(
        "MESH_TIMEOUT",
        "the call was not run, because its client no longer waits for the result",
      );
    if (
      this.#isOneWay &&
      sentMs !== undefined &&
      (isSettled || sentMs < this.#openBook().forgottenMs)
    )
      throw new MeshError(
        "MESH_CALL_UNCERTAIN",
        "this one-way call arrived so late that its agent cannot tell whether an earlier copy has run; check the agent's state, and replay the call if none has",
      );
  }

  #store(result: unknown, recent: readonly RecentResult[], ctx: KindContext): unknown {
    if (isRefusal(result) || isConflict(result)) return result;
    // A call that changed nothing is safe to run again, so its result is not stored.
    if (this.#transaction.hasOnlyRead(this.#parts.codec)) return result;
    const atMs = wallNowMs(ctx.clock);
    if (!this.#storeInRecord(result, recent, atMs))
      this.#storeInTable(this.#isOneWay ? undefined : result, atMs);
    return result;
  }

  /** Returns false, and changes nothing, if the result needs a row. */
  #storeInRecord(value: unknown, recent: readonly RecentResult[], atMs: number): boolean {
    const transaction = this.#transaction;
    const { codec } = this.#parts;
    // A run or a destroyed agent may commit rows in place of its record's contents.
    if (this.#isOneWay || transaction.run !== undefined || transaction.isDestroying) return false;
    const sentMs = this.#expiryDateMs();
    const entries = keptBeside(recent, this.#ticket, sentMs);
    if (entries === undefined) return false;
    const purge = this.#book?.purge(sentMs);
    if (this.#book !== undefined && purge === undefined) return false;
    const length = codec.encode(value, "result");
    if (length > MAX_RECENT_RESULT_BYTES) return false;
    const { session, number, settled } = this.#ticket;
    entries.push({ session, number, settled, atMs, result: codec.view(length) });
    transaction.recentResults = writeRecent(entries);
    if (purge !== undefined && purge.expired.length > 0) {
      const table = this.#table();
      for (const row of purge.expired) table.delete(row);
      transaction.whenCommitted(purge.confirm);
    }
    return true;
  }

  #storeInTable(result: unknown, atMs: number): void {
    const ticket = this.#ticket;
    const { session, number } = ticket;
    const packed = ticket.settled < number - 1 ? pack(this.#parts.codec, number, result) : "";
    const { row, earlier, settled, expired, forgottenMs, confirm } = this.#openBook().book(
      { ...ticket, sentMs: this.#expiryDateMs() },
      packed,
      atMs,
    );
    const table = this.#table();
    for (const old of expired) table.delete(old);
    const stored = { session, number, settled, atMs, result, earlier };
    table.set(row, forgottenMs === 0 ? stored : { ...stored, forgottenMs });
    if (!this.#transaction.isDestroying) this.#transaction.onCommit = confirm;
  }

  /** The date by which this call deletes other sessions' results. A one-way call's is kept for two windows. */
  #expiryDateMs(): number {
    const { clock } = this.#parts.thread.ports;
    return sentMsOf(this.#ticket, retentionDateMs(clock, 2 * RESEND_WINDOW_MS));
  }

  #openBook(): TicketBook {
    this.#book ??= new TicketBook();
    this.#transaction.activation.tickets = this.#book;
    return this.#book;
  }

  #table(): AgentTable<number, TicketRow> {
    return new AgentTable(
      this.#parts,
      new ActionScope(this.#parts.thread, this.#transaction),
      TABLE,
    );
  }
}
