import { expect, test } from "vitest";
import { HeldEvents, MAX_HELD_EVENT_BYTES } from "./held-events.ts";

const nameOf = (event: string) => ({ origin: 1, sequence: event.charCodeAt(0) });

function cutOffNode() {
  const node = {
    mustWait: true,
    knowsTakeovers: false,
    lost: new Set<number>(),
    fates: [] as string[],
  };
  const timers: (() => void)[] = [];
  const held = new HeldEvents({
    mustWait: () => node.mustWait,
    isLost: (agent) => node.lost.has(agent),
    later: (_delayMs, act) => {
      timers.push(act);
      return () => {};
    },
  });
  held.begin(() => node.knowsTakeovers);
  function emit(agent: number, name: string, bytes = 1): void {
    if (held.admits(agent)) node.fates.push(`${name} passed`);
    else held.hold(agent, nameOf(name), bytes, (fate) => node.fates.push(`${name} ${fate}`));
  }
  const redeliver = (name: string): void =>
    held.holdStored(nameOf(name), (fate) => node.fates.push(`${name} ${fate}`));
  const poll = (): void => timers.shift()?.();
  return { node, held, emit, redeliver, poll };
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
  held.onSectorLost();
  emit(1, "c");
  node.lost.clear();
  node.mustWait = false;
  poll();
  expect(node.fates).toEqual(["a void", "b confirmed", "c void"]);
});

test("events stay unconfirmed beyond the limit, and at a stop", () => {
  const { node, held, emit } = cutOffNode();
  emit(1, "a", MAX_HELD_EVENT_BYTES);
  emit(1, "b");
  held.flush();
  expect(node.fates).toEqual(["b unconfirmed", "a unconfirmed"]);
});

test.each(["before", "after"])(
  "a lost sector's event leaves if the copy has it, which ends %s the loss",
  (when) => {
    const { node, held, emit, poll } = cutOffNode();
    emit(1, "a");
    emit(1, "b");
    emit(2, "c");
    if (when === "before") held.onCopyEnded([nameOf("a")]);
    node.lost.add(1);
    held.onSectorLost();
    held.onCopyEnded(when === "after" ? [nameOf("a")] : [nameOf("a"), nameOf("b")]);
    expect(node.fates).toEqual(["b void"]);
    node.mustWait = false;
    poll();
    expect(node.fates).toEqual(["b void", "a confirmed", "c confirmed"]);
  },
);

test.each([
  ["all leave if no node has taken over", undefined, ["a confirmed", "b confirmed"]],
  ["only those in the copy leave after a takeover", [nameOf("a")], ["b void", "a confirmed"]],
])("of an earlier process's events, %s", (_, copied, fates) => {
  const { node, held, redeliver, poll } = cutOffNode();
  node.mustWait = false;
  redeliver("a");
  redeliver("b");
  poll();
  expect(node.fates).toEqual([]);
  if (copied) held.onCopyEnded(copied);
  node.knowsTakeovers = true;
  poll();
  expect(node.fates).toEqual(fates);
});

test("an earlier process's events stay in the journal if the node stops before it has joined", () => {
  const { node, held, redeliver } = cutOffNode();
  node.mustWait = false;
  redeliver("a");
  held.flush();
  expect(node.fates).toEqual(["a unconfirmed"]);
});
