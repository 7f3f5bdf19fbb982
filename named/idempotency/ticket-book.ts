import { MeshError } from "../../api/actor/errors.ts";
import { type CallTicket, RESEND_WINDOW_MS } from "../../api/named/client-port.ts";

/** Results that an agent keeps for one client. */
const MAX_UNSETTLED = 65_536;
/** Expired rows that each call deletes. */
const PURGED = 4;

interface Session {
  /** By a call's number, the row of its result; the oldest first. */
  readonly rows: Map<number, number>;
  settled: number;
  usedMs: number;
}

/** A row's change for one call. */
export interface Booking {
  readonly row: number;
  /** The rows to delete. */
  readonly expired: readonly number[];
  /** Updates the book, when the call commits. */
  confirm(): void;
}

/**
 * Which row of an agent has the result of which client's call. A call takes the row of one that its client has settled,
 * so a client that awaits each call rewrites one row, which never has to reach the store.
 */
export class TicketBook {
  /** The least recently used first. */
  readonly #sessions = new Map<string, Session>();
  #lastRow = 0;

  /** Notes a committed row. Add them in the order of their time. */
  add(row: number, { session: id, number, settled }: CallTicket, atMs: number): void {
    const session = this.#sessions.get(id) ?? { rows: new Map(), settled, usedMs: atMs };
    session.rows.set(number, row);
    session.settled = Math.max(session.settled, settled);
    session.usedMs = atMs;
    if (this.#sessions.size > 1) this.#sessions.delete(id);
    this.#sessions.set(id, session);
    this.#lastRow = Math.max(this.#lastRow, row);
  }

  rowOf({ session, number }: CallTicket): number | undefined {
    return this.#sessions.get(session)?.rows.get(number);
  }

  /** Whether the client has said since that it is done with this call. */
  isSettled({ session, number }: CallTicket): boolean {
    return number <= (this.#sessions.get(session)?.settled ?? 0);
  }

  /** Picks the row for a new call. Throws MESH_CLIENT_LIMIT. */
  book(ticket: CallTicket, nowMs: number): Booking {
    const own = this.#sessions.get(ticket.session);
    const freed: [id: string, number: number, row: number][] = [];
    const oldest = own?.rows.entries().next().value;
    if (oldest !== undefined && oldest[0] <= ticket.settled)
      freed.push([ticket.session, oldest[0], oldest[1]]);
    else if (own !== undefined && own.rows.size >= MAX_UNSETTLED) {
      const text = `an agent keeps the results of ${MAX_UNSETTLED} calls of one client; await its earlier calls first`;
      throw new MeshError("MESH_CLIENT_LIMIT", text);
    }
    for (const [id, session] of this.#sessions) {
      if (session === own || nowMs - session.usedMs < RESEND_WINDOW_MS || freed.length > PURGED)
        break;
      for (const [number, row] of session.rows) if (freed.push([id, number, row]) > PURGED) break;
    }
    const row = freed.length === 0 ? this.#lastRow + 1 : freed[0][2];
    const confirm = (): void => {
      this.add(row, ticket, nowMs);
      for (const [id, number] of freed) {
        const { rows } = this.#sessions.get(id) as Session;
        rows.delete(number);
        if (rows.size === 0) this.#sessions.delete(id);
      }
    };
    return { row, expired: freed.slice(1).map((each) => each[2]), confirm };
  }
}
