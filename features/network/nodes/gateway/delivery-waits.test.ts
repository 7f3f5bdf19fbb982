import { expect, test } from "vitest";
import { turnOfEventLoop } from "../../../../base/platform/scheduler.ts";
import { DeliveryWaits } from "./delivery-waits.ts";

const HOUR_MS = 3_600_000;
const outcomeOf = (wait) => Promise.race([wait, turnOfEventLoop().then(() => "waits")]);

/** Sector 0 has the unconfirmed messages 1 to 3. */
function waiting() {
  const unconfirmed = new Set([1, 2, 3]);
  const waits = new DeliveryWaits((id) => unconfirmed.has(id));
  for (const id of unconfirmed) waits.add(0, id);
  return { waits, unconfirmed };
}

test("a caller waits until all earlier messages are confirmed, however long that takes", async () => {
  const { waits, unconfirmed } = waiting();
  const wait = waits.wait(0, 0);
  for (const id of [3, 1, 2]) {
    waits.sweep(HOUR_MS);
    expect(await outcomeOf(wait)).toBe("waits");
    unconfirmed.delete(id);
    waits.advance(0);
  }
  expect([await wait, waits.wait(0, 0)]).toEqual([true, undefined]);
});

test("only the wait of a caller that has given up expires", async () => {
  const { waits } = waiting();
  const both = [waits.wait(0, HOUR_MS), waits.wait(0, 400)];
  waits.sweep(HOUR_MS);
  expect(await Promise.all(both.map(outcomeOf))).toEqual(["waits", false]);
});

test("a stop ends present and later waits", async () => {
  const { waits } = waiting();
  const earlier = waits.wait(0, 0);
  waits.close();
  expect([await earlier, await waits.wait(0, 0)]).toEqual([false, false]);
});
