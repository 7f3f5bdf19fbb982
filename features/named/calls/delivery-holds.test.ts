import { expect, test } from "vitest";
import { turnOfEventLoop } from "../../../base/platform/scheduler.ts";
import type { NamedThread } from "../thread.ts";
import { DeliveryHolds, type DeliveryRequest } from "./delivery-holds.ts";

const ROW = 1;

test("answers leave in order, except one whose caller has given up", async () => {
  const thread = {
    view: { placement: new Uint8Array(10) },
    freezeBarrier: { whenRunning: (send: () => void) => send() },
    context: { nudge() {} },
  } as unknown as NamedThread;
  const waits: { request: DeliveryRequest; end(value?: unknown): void }[] = [];
  const holds = new DeliveryHolds(
    thread,
    (request) => new Promise((end) => waits.push({ request, end })),
  );
  const sent: string[] = [];
  function answer(name: string, target: number, deadlineMs: number): void {
    holds.onSends(ROW, [{ target }] as never);
    holds.take(ROW, deadlineMs)?.(() => sent.push(name));
  }
  answer("patient", 7, 30_000);
  answer("hurried", 8, 500);
  answer("last", 9, 30_000);
  expect(waits[1].request).toMatchObject({ targets: [7, 8], deadlineMs: 500 });

  waits[1].end(false);
  await turnOfEventLoop();
  expect(sent).toEqual(["hurried"]);
  for (const { end } of waits.toReversed()) end(true);
  await turnOfEventLoop();
  expect(sent).toEqual(["hurried", "patient", "last"]);
  expect(holds.has(ROW)).toBe(false);
});
