import { MeshError } from "../../api/actor/errors.ts";
import { type CallTicket, RESEND_WINDOW_MS } from "../../api/named/client-port.ts";

/** Results that an agent keeps for one client. */
const MAX_UNSETTLED = 65_536;
/** The latest one-way calls of one client that an agent remembers, at least. */
const KEPT_ONE_WAY = 4096;
/** Ends the id of the session that has a client's one-way calls. */
const ONE_WAY = " one-way";
/** Expired rows that each call deletes. */
const PURGED = 4;
/** A row whose packed results have this many characters takes no more. It then remains a small value. */
export const MAX_PACKED_LENGTH = 360;

/** A ticket as its agent gets it. */
export interface TimedTicket extends CallTicket {
  /** When the mesh took this copy, ms since the epoch. */
  readonly sentMs?: number;
}

/** The calls whose results are in one row. */
interface Entry {
  readonly row: number;
  readonly numbers: number[];
  /** The highest of them. */
  last: number;
}

interface Session {
  readonly id: string;
  /** By a call's number, the row of its result. */
  readonly rows: Map<number, number>;
  /** The oldest first. */
  readonly entries: Entry[];
  /** All results of the newest entry; empty if it takes no more. */
  packed: string;
  settled: number;
  usedMs: number;
}

/** A row's change for one call. */
export interface Booking {
  readonly row: number;
  /** The packed results that the row has to keep. */
  readonly earlier: string;
  /** The rows to delete. */
  readonly expired: readonly number[];
  /** {@link TicketBook.forgottenMs} without them. */
  readonly forgottenMs: number;
  /** Updates the book, when the call commits. */
  confirm(): void;
}

/**
 * Which row of an agent has the result of which client's call. A call takes a row that its client has settled, so a
 * client that awaits each call rewrites one row, which never has to reach the store. Each commit carries all such rows,
 * so the small results of concurrent calls share one.
 *
 * A client settles a one-way call when it is accepted, before it has run, and a copy may overtake it. So these calls
 * have a separate session, which settles only what it has no room to remember.
 */
export class TicketBook {
  /** A one-way call that was sent before this may be the copy of one whose session is gone, ms since the epoch. */
  forgottenMs = 0;
  /** The least recently used first. */
  readonly #sessions = new Map<string, Session>();
  #lastRow = 0;

  /** Notes a committed result. Add them in the order of their time, and those of one row together. */
  add(row: number, { session: id, number, settled }: CallTicket, atMs: number, packed = ""): void {
    const session: Session = this.#sessions.get(id) ?? {
      id,
      rows: new Map(),
      entries: [],
      packed,
      settled,
      usedMs: atMs,
    };
    const newest = session.entries.at(-1);
    if (newest?.row === row) {
      newest.numbers.push(number);
      newest.last = Math.max(newest.last, number);
    } else session.entries.push({ row, numbers: [number], last: number });
    session.rows.set(number, row);
    session.packed = packed.length < MAX_PACKED_LENGTH ? packed : "";
    session.settled = Math.max(session.settled, settled);
    session.usedMs = atMs;
    if (this.#sessions.size > 1) this.#sessions.delete(id);
    this.#sessions.set(id, session);
    this.#lastRow = Math.max(this.#lastRow, row);
  }

  rowOf({ session, number }: CallTicket): number | undefined {
    return (
      this.#sessions.get(session)?.rows.get(number) ??
      this.#sessions.get(session + ONE_WAY)?.rows.get(number)
    );
  }

  /** The ticket under which a one-way call is booked. */
  oneWay(ticket: CallTicket): CallTicket {
    const session = ticket.session + ONE_WAY;
    const own = this.#sessions.get(session);
    const oldest = own !== undefined && own.rows.size >= KEPT_ONE_WAY ? own.entries[0].last : 0;
    const settled = Math.max(own?.settled ?? 0, Math.min(oldest, ticket.settled));
    return { ...ticket, session, settled };
  }

  /** Whether the client has said since that it is done with this call. */
  isSettled({ session, number }: CallTicket): boolean {
    return number <= (this.#sessions.get(session)?.settled ?? 0);
  }

  /** Picks the row for a new call. With its result `packed`, later calls may share the row. Throws MESH_CLIENT_LIMIT. */
  book(ticket: TimedTicket, packed: string, nowMs: number): Booking {
    const own = this.#sessions.get(ticket.session);
    const newest = own?.entries.at(-1) as Entry;
    const earlier = own !== undefined && newest.last > ticket.settled ? own.packed : "";
    const freed: [Session, Entry][] = [];
    if (own !== undefined && own.entries[0].last <= ticket.settled) {
      if (earlier === "") freed.push([own, own.entries[0]]);
    } else if (own !== undefined && own.rows.size >= MAX_UNSETTLED) {
      const text = `an agent keeps the results of ${MAX_UNSETTLED} calls of one client; await its earlier calls first`;
      throw new MeshError("MESH_CLIENT_LIMIT", text);
    }
    let { forgottenMs } = this;
    // The calls of a backlog age together, however long it has waited in a frozen mesh or a backup.
    const sentMs = Math.min(ticket.sentMs ?? nowMs, nowMs);
    for (const session of this.#sessions.values()) {
      // Copies are sent within one window. One-way calls have no deadline, so a second one lets them be late.
      const lastCopyMs = session.usedMs + RESEND_WINDOW_MS;
      const isOneWay = session.id.endsWith(ONE_WAY);
      const isExpired = sentMs >= lastCopyMs + (isOneWay ? RESEND_WINDOW_MS : 0);
      if (session === own || !isExpired || freed.length > PURGED) break;
      if (isOneWay) forgottenMs = Math.max(forgottenMs, lastCopyMs);
      for (const entry of session.entries) if (freed.push([session, entry]) > PURGED) break;
    }
    const expired = freed.map((each) => each[1].row);
    const row = earlier === "" ? (expired.shift() ?? this.#lastRow + 1) : newest.row;
    const confirm = (): void => {
      for (const [session, { numbers }] of freed) {
        session.entries.shift();
        for (const number of numbers) session.rows.delete(number);
        if (session !== own && session.entries.length === 0) this.#sessions.delete(session.id);
      }
      this.forgottenMs = forgottenMs;
      this.add(row, ticket, nowMs, packed && earlier + packed);
    };
    return { row, earlier, expired, forgottenMs, confirm };
  }
}
