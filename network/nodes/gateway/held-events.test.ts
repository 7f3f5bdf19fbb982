import { expect, test } from "vitest";
import { HeldEvents, MAX_HELD_EVENT_BYTES } from "./held-events.ts";

function cutOffNode() {
  const node = { mustWait: true, lost: new Set<number>(), fates: [] as string[] };
  const timers: (() => void)[] = [];
  const held = new HeldEvents({
    mustWait: () => node.mustWait,
    isLost: (agent) => node.lost.has(agent),
    later: (_delayMs, act) => {
      timers.push(act);
      return () => {};
    },
  });
  function emit(agent: number, name: string, bytes = 1): void {
    if (held.admits(agent)) node.fates.push(`${name} passed`);
    else held.hold(agent, bytes, (fate) => node.fates.push(`${name} ${fate}`));
  }
  const poll = (): void => timers.shift()?.();
  return { node, held, emit, poll };
}

test("events wait for the journal's copy, and none overtakes them", () => {
  const { node, emit, poll } = cutOffNode();
  emit(1, "a");
  poll();
  node.mustWait = false;
  emit(1, "b");
  expect(node.fates).toEqual([]);
  poll();
  emit(1, "c");
  expect(node.fates).toEqual(["a confirmed", "b confirmed", "c passed"]);
});

test("only the events of a lost sector are void, also if it returns before they would leave", () => {
  const { node, held, emit, poll } = cutOffNode();
  emit(1, "a");
  emit(2, "b");
  node.lost.add(1);
  held.dropLost();
  emit(1, "c");
  node.lost.clear();
  node.mustWait = false;
  poll();
  expect(node.fates).toEqual(["a void", "c void", "b confirmed"]);
});

test("events stay unconfirmed beyond the limit, and at a stop", () => {
  const { node, held, emit } = cutOffNode();
  emit(1, "a", MAX_HELD_EVENT_BYTES);
  emit(1, "b");
  held.flush();
  expect(node.fates).toEqual(["b unconfirmed", "a unconfirmed"]);
});
