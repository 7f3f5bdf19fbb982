import { expect, test } from "vitest";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import { SectorShare } from "../../../../operations/orchestrator/gather.ts";
import { RelayedOperations } from "./relayed-operations.ts";

test("a node that was declared dead sends no more parts of an operation that another can resume", () => {
  const timers = [];
  const thread = {
    nowMs: 0,
    codec: new PayloadCodec(),
    wheel: { schedule: (_atMs, target) => timers.push(target) },
  };
  const map = { hostOf: () => ({ node: "b-1", epoch: 1 }), isStarting: () => false };
  const relay = new RelayedOperations(
    thread,
    { nextOperation: () => 3 },
    { send() {} },
    map,
    {},
    {},
  );
  const shares = new Map([0, 1].map((sector) => [sector, new SectorShare(sector, 32)]));
  const begin = (operation) => {
    const gather = {
      operation,
      shares,
      plan: { threshold: 0, arrivalMs: 0, facts: { messageId: "m" } },
    };
    relay.began(gather, { kind: "scatter-gather" });
    return gather;
  };

  const shared = begin(1);
  expect(relay.send(shared, shares.get(0))).toBe(true);
  for (const timer of timers.splice(0)) timer.onTimer();
  const unknownToOthers = begin(2);
  relay.onDeclaredDead();

  const open = shares.get(1);
  expect([relay.send(shared, open), relay.admit(shared, open)]).toEqual([false, false]);
  for (const gather of [unknownToOthers, begin(4)])
    expect([relay.send(gather, open), relay.admit(gather, open)]).toEqual([true, true]);
});
