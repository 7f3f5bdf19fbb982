import { MeshError } from "../../../base/api/actor/errors.ts";
import { type CallTicket, RESEND_WINDOW_MS } from "../../../base/api/named/client-port.ts";
import { type ResultRow, SessionResults } from "./session-results.ts";

/** Maximum number of results that an agent keeps for one client until the client acknowledges (settles) them. */
const MAX_UNSETTLED = 65_536;
/**
 * An agent remembers at least this many of one client's latest one-way calls, to recognize resends. A resend of an
 * older one becomes a dead letter, with MESH_CALL_UNCERTAIN.
 */
const KEPT_ONE_WAY = 4096;
/** Suffix of the id of the separate session that has a client's one-way calls. */
const ONE_WAY = " one-way";
/** Maximum number of expired rows that one call deletes. */
const PURGED = 4;
/**
 * No more results are added to a row once its packed results have this many characters, so that the row stays small.
 */
export const MAX_PACKED_LENGTH = 360;

/** A ticket, with the time that the mesh adds before it passes the call to the agent. */
export interface TimedTicket extends CallTicket {
  /** When the mesh received this copy of the call from the client, ms since the epoch. */
  readonly sentMs?: number;
}

/**
 * The time by which a call judges what has expired, ms since the epoch. That is when it was sent, not the present. Calls
 * that waited in a frozen mesh or a backup then still find the results of their earlier copies.
 */
export function sentMsOf({ sentMs }: TimedTicket, nowMs: number): number {
  return Math.min(sentMs ?? nowMs, nowMs);
}

/** Rows that a commit deletes or reuses. */
type Freed = [SessionResults, ResultRow][];

/** Each entry is its row, followed by its numbers. */
type SessionText = [id: string, settled: number, usedMs: number, entries: number[][]];

/** The changes to the table that store one call's result. */
export interface Booking {
  readonly row: number;
  /** The packed results of earlier calls that `row` must keep alongside the new result. */
  readonly earlier: string;
  /** The `settled` to store in `row`. Calls can arrive out of order, and `row` may be the only one with the highest. */
  readonly settled: number;
  /** The rows to delete. */
  readonly expired: readonly number[];
  /** The value of {@link TicketBook.forgottenMs} once the `expired` rows are deleted. */
  readonly forgottenMs: number;
  /** Updates the book. Call it when the call commits. */
  confirm(): void;
}

/**
 * An in-memory index of the table in which an agent stores the results of clients' calls, to answer resends. It has those
 * that do not fit into the record (`recent-results.ts`).
 *
 * A client "settles" a call when it will no longer resend that call. A new call reuses the row of a settled call, so a
 * client that awaits each call keeps rewriting one row, which never has to reach the store. Each commit includes all
 * unsaved rows, so the small results of concurrent calls are packed into one row.
 *
 * A client settles a one-way call as soon as the mesh accepts it, before it has run, and a resend may arrive before the
 * original. One-way calls therefore have a separate session, which settles a call only when it has no room to remember
 * it.
 */
export class TicketBook {
  /** A one-way call sent before this time may be a resend of a call that the book has forgotten, ms since the epoch. */
  forgottenMs = 0;
  /** The clients' sessions by id, least recently used first. */
  readonly #sessions = new Map<string, SessionResults>();
  #lastRow = 0;

  /** Records a committed result. Add results in time order, and add the results of one row consecutively. */
  add(row: number, { session: id, number, settled }: CallTicket, atMs: number, packed = ""): void {
    const session = this.#sessions.get(id) ?? new SessionResults(id);
    session.add(row, number);
    session.packed = packed.length < MAX_PACKED_LENGTH ? packed : "";
    session.settled = Math.max(session.settled, settled);
    session.usedMs = atMs;
    if (this.#sessions.size > 1) this.#sessions.delete(id);
    this.#sessions.set(id, session);
    this.#lastRow = Math.max(this.#lastRow, row);
  }

  /** The book in a short form, which {@link fromText} reads. */
  toText(): string {
    const sessions = Array.from(
      this.#sessions.values(),
      ({ id, settled, usedMs, entries }): SessionText => [
        id,
        settled,
        usedMs,
        entries.map(({ row, numbers }) => [row, ...numbers]),
      ],
    );
    return JSON.stringify([this.forgottenMs, ...sessions]);
  }

  /** The same book as the agent's table would give. */
  static fromText(text: string): TicketBook {
    const [forgottenMs, ...sessions] = JSON.parse(text) as [number, ...SessionText[]];
    const book = new TicketBook();
    book.forgottenMs = forgottenMs;
    for (const [session, settled, usedMs, entries] of sessions)
      for (const [row, ...numbers] of entries)
        for (const number of numbers) book.add(row, { session, number, settled }, usedMs);
    return book;
  }

  rowOf({ session, number }: CallTicket): number | undefined {
    return (
      this.#sessions.get(session)?.rowOf(number) ??
      this.#sessions.get(session + ONE_WAY)?.rowOf(number)
    );
  }

  /** Converts the ticket of a one-way call to a ticket in the client's separate session for one-way calls. */
  oneWay(ticket: CallTicket): CallTicket {
    const session = ticket.session + ONE_WAY;
    const own = this.#sessions.get(session);
    const oldest = own !== undefined && own.count >= KEPT_ONE_WAY ? own.entries[0].last : 0;
    const settled = Math.max(own?.settled ?? 0, Math.min(oldest, ticket.settled));
    return { ...ticket, session, settled };
  }

  /** Whether a later call of the client has reported that the client no longer waits for this call. */
  isSettled({ session, number }: CallTicket): boolean {
    return number <= (this.#sessions.get(session)?.settled ?? 0);
  }

  /**
   * Picks the row for a new call's result. If `packed` has the packed result, later calls may share that row. Throws
   * MESH_CLIENT_LIMIT if the client has too many unsettled results.
   */
  book(ticket: TimedTicket, packed: string, nowMs: number): Booking {
    const own = this.#sessions.get(ticket.session);
    const newest = own?.entries.at(-1) as ResultRow;
    const earlier = own !== undefined && newest.last > ticket.settled ? own.packed : "";
    const freed: Freed = [];
    if (own !== undefined && own.entries[0].last <= ticket.settled) {
      if (earlier === "") freed.push([own, own.entries[0]]);
    } else if (own !== undefined && own.count >= MAX_UNSETTLED) {
      const text = `this client has ${MAX_UNSETTLED} unfinished calls to one agent, which is the limit; await the earlier calls first`;
      throw new MeshError("MESH_CLIENT_LIMIT", text);
    }
    const forgottenMs = this.#addExpired(freed, sentMsOf(ticket, nowMs), own);
    const expired = freed.map((each) => each[1].row);
    const row = earlier === "" ? (expired.shift() ?? this.#lastRow + 1) : newest.row;
    const confirm = (): void => {
      this.#drop(freed, own);
      this.forgottenMs = forgottenMs;
      this.add(row, ticket, nowMs, packed && earlier + packed);
    };
    const settled = Math.max(own?.settled ?? 0, ticket.settled);
    return { row, earlier, settled, expired, forgottenMs, confirm };
  }

  /**
   * The expired rows that a call deletes if its own result needs no row. Undefined if it has to write one anyway, because
   * only a row can keep {@link forgottenMs}.
   */
  purge(sentMs: number): Pick<Booking, "expired" | "confirm"> | undefined {
    const freed: Freed = [];
    const forgottenMs = this.#addExpired(freed, sentMs, undefined);
    if (freed.length > 0 && forgottenMs > 0) return undefined;
    return {
      expired: freed.map((each) => each[1].row),
      confirm: () => this.#drop(freed, undefined),
    };
  }

  /** Adds a few rows of expired sessions other than `own`. Returns the value of {@link forgottenMs} without them. */
  #addExpired(freed: Freed, sentMs: number, own: SessionResults | undefined): number {
    let { forgottenMs } = this;
    for (const session of this.#sessions.values()) {
      // A client resends only within one resend window. A one-way call has no deadline and may arrive late, so its
      // session is kept for a second window.
      const lastCopyMs = session.usedMs + RESEND_WINDOW_MS;
      const isOneWay = session.id.endsWith(ONE_WAY);
      const isExpired = sentMs >= lastCopyMs + (isOneWay ? RESEND_WINDOW_MS : 0);
      if (session === own || !isExpired || freed.length > PURGED) break;
      if (isOneWay) forgottenMs = Math.max(forgottenMs, lastCopyMs);
      for (const entry of session.entries) if (freed.push([session, entry]) > PURGED) break;
    }
    return forgottenMs;
  }

  #drop(freed: Freed, own: SessionResults | undefined): void {
    for (const [session] of freed) {
      session.dropOldest();
      if (session !== own && session.entries.length === 0) this.#sessions.delete(session.id);
    }
  }
}
