import { expect, test } from "vitest";
import { GATEWAY_IDS } from "../messaging/gateway.ts";
import { PendingAsks } from "../messaging/pending-asks.ts";
import { compareSequences, epochCovering, resumedEpoch, sequenceBase } from "./epoch-ids.ts";
import { TimerWheel } from "./timer-wheel.ts";

const EPOCHS = [1, 4094, 4095, 4096, 8001, 65_535, 65_536, 131_072, 2 ** 30 - 1];

function firstAsk(epoch) {
  const asks = new PendingAsks(new TimerWheel(0), epoch, { onAskEnd() {} });
  const ignore = () => {};
  return { asks, id: asks.open(-1, -1, 0, 0, ignore, ignore) };
}

test.each(EPOCHS)("in epoch %d, only its own answer ends an ask", (epoch) => {
  const { asks, id } = firstAsk(epoch);
  expect(id).toBeGreaterThan(0);
  expect(id).toBeLessThan(GATEWAY_IDS);
  for (const later of [1, 4095, 4096, 2 * 4095])
    expect(firstAsk(epoch + later).asks.resolve(id, { state: 1 })).toBe(false);
  expect(asks.resolve(id, { state: 1 })).toBe(true);
});

test.each(EPOCHS)("the messages of epoch %d precede those of the next", (epoch) => {
  const [own, next] = [sequenceBase(epoch) + 5, sequenceBase(epoch + 1) + 1];
  expect(Number.isSafeInteger(own)).toBe(true);
  expect(compareSequences(own, next)).toBeLessThan(0);
  expect(compareSequences(next, own)).toBeGreaterThan(0);
  expect(epochCovering(epoch, next)).toBe(epoch + 1);
  expect(epochCovering(epoch + 1, own)).toBe(epoch + 1);
});

test("a start leaves room for a billion worker deaths in the epoch's word", () => {
  expect(resumedEpoch(8001)).toBe(8001);
  expect(resumedEpoch(2 ** 31 - 1)).toBeLessThan(2 ** 30);
});
