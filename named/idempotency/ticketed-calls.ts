/**
 * Calls that a client may resend after a reconnect. Each result is kept in a hidden table of the agent until the client
 * has received it.
 */

import { isThenable } from "../../actors/turns/awaiting-turns.ts";
import { MeshError } from "../../api/actor/errors.ts";
import { isRefusal } from "../../api/actor/refusal.ts";
import { isConflict } from "../../api/actor/result.ts";
import type { CallTicket } from "../../api/named/client-port.ts";
import type { KindContext } from "../../api/named/kind-context.ts";
import { wallNowMs } from "../../platform/clock.ts";
import type { Activation } from "../activation.ts";
import type { ActionFunction } from "../catalog.ts";
import type { StateCodec } from "../state/state-codec.ts";
import { ActionScope } from "../tables/action-scope.ts";
import { AgentTable } from "../tables/agent-table.ts";
import type { Transaction } from "../transaction.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { startInRunQueue } from "./queued-start.ts";
import { MAX_PACKED_LENGTH, TicketBook, type TimedTicket } from "./ticket-book.ts";

const TABLE = "#tickets";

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

/**
 * Throws if the call may be a resend whose stored result has already been deleted, because running it could repeat it.
 * A replayed dead letter has no `sentMs`, and is never refused.
 */
function refuseIfLate(book: TicketBook, ticket: TimedTicket, isOneWay: boolean): void {
  const { sentMs } = ticket;
  if (!isOneWay && book.isSettled(ticket))
    throw new MeshError(
      "MESH_TIMEOUT",
      "the call was not run, because its client no longer waits for the result",
    );
  if (isOneWay && sentMs !== undefined && (book.isSettled(ticket) || sentMs < book.forgottenMs))
    throw new MeshError(
      "MESH_CALL_UNCERTAIN",
      "this one-way call arrived so late that its agent cannot tell whether an earlier copy has run; check the agent's state, and replay the call if none has",
    );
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

/** The agent's book, unless it has to be read from the agent's table. */
function bookInMemory({ tickets, rows }: Activation): TicketBook | undefined {
  if (typeof tickets === "string") return TicketBook.fromText(tickets);
  return tickets ?? (rows === undefined ? new TicketBook() : undefined);
}

/** Whether the call with this ticket has committed. Rejects with MESH_STORE. */
export async function hasTicket(
  parts: Pick<WorkerParts, "codec" | "store">,
  activation: Activation,
  ticket: CallTicket,
): Promise<boolean> {
  if (activation.rows === undefined) return false;
  const book =
    bookInMemory(activation) ?? (await readBook(new AgentTable(parts, { activation }, TABLE)));
  return book.rowOf(ticket) !== undefined;
}

/** Wraps `action` so that it runs once for `ticket`: a resent call returns the stored result. */
export function onceByTicket(
  parts: Pick<WorkerParts, "thread" | "codec" | "store">,
  transaction: Transaction,
  ticket: CallTicket,
  isOneWay: boolean,
  action: ActionFunction,
): ActionFunction {
  const { activation } = transaction;
  const table = new AgentTable<number, TicketRow>(
    parts,
    new ActionScope(parts.thread, transaction),
    TABLE,
  );

  const once = (book: TicketBook, ctx: KindContext, args: unknown[]): unknown => {
    activation.tickets = book;
    const known = book.rowOf(ticket);
    if (known !== undefined)
      return table.get(known).then((row) => resultIn(parts.codec, row, ticket.number));
    const own = isOneWay ? book.oneWay(ticket) : ticket;
    const { run } = transaction;
    if (run === undefined || run.isRepeat) refuseIfLate(book, own, isOneWay);
    const { session, number } = own;
    const store = (result: unknown): unknown => {
      if (isRefusal(result) || isConflict(result)) return result;
      // A call that changed nothing is safe to run again, so its result is not stored.
      if (transaction.hasOnlyRead(parts.codec)) return result;
      const atMs = wallNowMs(ctx.clock);
      const kept = isOneWay ? undefined : result;
      const packed = own.settled < number - 1 ? pack(parts.codec, number, kept) : "";
      const { row, earlier, settled, expired, forgottenMs, confirm } = book.book(own, packed, atMs);
      for (const old of expired) table.delete(old);
      const stored = { session, number, settled, atMs, result: kept, earlier };
      table.set(row, forgottenMs === 0 ? stored : { ...stored, forgottenMs });
      if (!transaction.isDestroying) transaction.onCommit = confirm;
      return result;
    };
    const result = action(ctx, ...args);
    return isThenable(result) ? result.then(store) : store(result);
  };

  return (ctx, ...args) => {
    const known = bookInMemory(activation);
    if (known !== undefined) return once(known, ctx, args);
    return readBook(table).then((book) =>
      startInRunQueue(parts.thread, transaction, () => once(book, ctx, args)),
    );
  };
}
