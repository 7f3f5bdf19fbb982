import * as fc from "fast-check";
import { expect, test } from "vitest";
import { TicketBook } from "./ticket-book.ts";

test("a book that was read from its text knows the same calls, and books the next one alike", async () => {
  const call = fc.record({
    session: fc.constantFrom("a", "b", "é one-way"),
    unsettled: fc.nat(3),
    pauseMs: fc.constantFrom(0, 1000, 3_600_000),
  });
  await fc.assert(
    fc.property(fc.array(call, { minLength: 1, maxLength: 30 }), (calls) => {
      const book = new TicketBook();
      const tickets = [];
      let nowMs = 0;
      for (const { session, unsettled, pauseMs } of calls) {
        const number = tickets.length + 1;
        const ticket = { session, number, settled: Math.max(0, number - 1 - unsettled) };
        tickets.push(ticket);
        nowMs += pauseMs;
        const copy = TicketBook.fromText(book.toText());
        const known = (each) => tickets.map((it) => [each.rowOf(it), each.isSettled(it)]);
        expect([known(copy), copy.forgottenMs]).toEqual([known(book), book.forgottenMs]);
        const [booking, other] = [book, copy].map((each) => each.book(ticket, "", nowMs));
        expect(other.expired).toEqual(booking.expired);
        // A new row may get another number, but must not overwrite a result that is kept.
        other.confirm();
        const sharing = tickets.filter((it) => copy.rowOf(it) === other.row);
        expect(sharing).toEqual([ticket]);
        booking.confirm();
      }
    }),
  );
});

test("every unsettled call is found in its row, in whatever order the calls arrived", async () => {
  const numbers = Array.from({ length: 20 }, (_, i) => i + 1);
  await fc.assert(
    fc.property(fc.shuffledSubarray(numbers), fc.constantFrom("", "1: "), (order, packed) => {
      const book = new TicketBook();
      const rows = new Map();
      for (const [i, number] of order.entries()) {
        const ticket = { session: "a", number, settled: Math.min(...order.slice(i)) - 1 };
        expect(book.rowOf(ticket)).toBeUndefined();
        const { row, earlier, confirm } = book.book(ticket, packed, 0);
        confirm();
        for (const [old, oldRow] of rows) if (oldRow === row && earlier === "") rows.delete(old);
        rows.set(number, row);
        for (const each of order.slice(0, i + 1)) {
          expect(book.rowOf({ ...ticket, number: each })).toBe(rows.get(each));
          expect(rows.has(each) || each <= ticket.settled).toBe(true);
        }
      }
    }),
  );
});
