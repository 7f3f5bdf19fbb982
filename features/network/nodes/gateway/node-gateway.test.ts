import { expect, test } from "vitest";
import type { Behavior } from "../../../../base/api/actor/behavior.ts";
import { ACCEPTED } from "../../../../base/api/actor/receipt.ts";
import { turnOfEventLoop } from "../../../../base/platform/scheduler.ts";
import { FRAME_TYPE, framePriority } from "../../../../mailbox/frame.ts";
import { DEFAULT_BOUNDS } from "../../../../mailbox/overflow.ts";
import { isUncertain } from "../../../../operations/tasks/task-outcomes.ts";
import { twoThreads } from "../../../../test/support/two-threads.ts";
import { MessageBlock } from "../transport/message-block.ts";
import { NodeKind, type NodeMessage } from "../transport/node-message.ts";
import { NodeGateway } from "./node-gateway.ts";
import { RemoteRows } from "./remote-rows.ts";
import { SectorMap } from "./sector-map.ts";

const SECTOR = 1;
/** An agent in the sector. */
const AGENT = 5;
/** A row in the sector that counts as a service. */
const SERVICE = 6;

/** A node that hosts the sector itself, unless `other` names the node that does. */
async function node(behavior: Partial<Behavior>, other?: string) {
  const threads = await twoThreads(behavior);
  const { main } = threads;
  const map = new SectorMap(main.view, main.plan.threads);
  const rows = new RemoteRows(main.plan, main.view, map, () => {});
  const said: string[] = [];
  const gateway = new NodeGateway(
    {
      thread: main.thread,
      hooks: main.hooks,
      payloadReader: main.payloadReader,
      outbox: main.outbox,
      replyRouter: main.replyRouter,
      asks: main.asks,
      deadLetterRouter: main.deadLetterRouter,
      later: () => () => {},
      isService: (row) => row === SERVICE,
    },
    map,
    rows,
    {
      wanted: () => said.push("at once"),
      onAcksPending: () => said.push("soon"),
      losses: () => undefined,
    },
  );
  main.hooks.bind({ gateway });
  map.place(SECTOR, other === undefined);
  map.setHost(SECTOR, { node: other, epoch: 1 });
  const next = (to: string): readonly NodeMessage[] =>
    structuredClone(gateway.next(to, 1_024, 512 * 1024));
  const receive = (from: string, messages: readonly NodeMessage[]): void => {
    for (const message of messages) {
      if (message[0] === NodeKind.MESSAGES) gateway.inbound.take(from, message[1], 0);
      if (message[0] === NodeKind.DONE) gateway.reports.done(from, message[1]);
    }
    main.commitCycle();
    threads.settle();
  };
  return { ...threads, map, rows, gateway, said, next, receive };
}

test("completions are acknowledged at once while a sector migrates, so the new host does not repeat them", async () => {
  const handled: unknown[] = [];
  const one = await node({}, "node.two 1");
  const two = await node({ receive: (_state, message) => void handled.push(message) });
  for (const isLeaving of [false, true]) {
    two.rows.leaving[isLeaving ? "add" : "delete"](0);
    one.main.outbox.tell(0, AGENT, { isLeaving }, undefined, undefined);
    one.settle();
    two.receive("node.one 1", one.next("node.two 1"));
    one.receive("node.two 1", two.next("node.one 1"));
    expect(one.gateway.held).toBe(0);
  }
  expect(handled).toEqual([{ isLeaving: false }, { isLeaving: true }]);
  expect(two.said).toEqual(["soon", "at once"]);
});

test("an ask that expires before its turn leaves no acknowledgement pending forever", async () => {
  let end = (): void => {};
  const takesLong = new Promise<void>((resolve) => {
    end = resolve;
  });
  const one = await node({}, "node.two 1");
  const two = await node({ receive: () => takesLong });
  const { main } = one;
  main.outbox.tell(0, AGENT, "first", undefined, undefined);
  const deadlineMs = main.thread.nowMs + 100;
  main.outbox.ask(0, AGENT, "second", 1, 1, deadlineMs, undefined, -1);
  one.settle();
  two.receive("node.one 1", one.next("node.two 1"));
  expect(two.gateway.unfinishedInbound).toBe(2);
  two.clock.nowMs += 200;
  end();
  await turnOfEventLoop();
  two.settle();
  expect(two.gateway.unfinishedInbound).toBe(0);
});

test("an urgent message keeps its priority when the in-flight limit for a remote agent is reached", async () => {
  const { main, worker, settle, next } = await node({}, "node.two 1");
  const open = 3 * DEFAULT_BOUNDS.maxMessages;
  for (let i = 0; i < open; i++) {
    expect(worker.outbox.tell(0, AGENT, i, undefined, undefined)).toBe(ACCEPTED);
    if (i % 100 === 0) settle();
  }
  settle();
  expect(main.view.registry.queueDepth[AGENT]).toBe(open);
  worker.outbox.tell(0, AGENT, "urgent", { priority: 3 }, undefined);
  settle();
  const priorities: number[] = [];
  for (let messages = next("node.two 1"); messages.length > 0; messages = next("node.two 1")) {
    const block = new MessageBlock();
    block.read(messages[0][1] as Uint8Array);
    for (let word = block.first; word !== undefined; word = block.next(word))
      priorities.push(framePriority(block.words[word + FRAME_TYPE]));
  }
  expect(priorities.filter((priority) => priority === 3)).toHaveLength(1);
  expect(priorities).toHaveLength(open + 1);
});

test("a queued message is sent once, even if its sector briefly had no host", async () => {
  const handled: unknown[] = [];
  const one = await node({}, "node.two 1");
  const two = await node({ receive: (_state, message) => void handled.push(message) });
  one.main.outbox.tell(0, AGENT, "once", undefined, undefined);
  one.settle();
  for (const host of [undefined, "node.two 1"]) {
    one.map.setHost(SECTOR, { node: host, epoch: 1 });
    one.gateway.moved(SECTOR);
  }
  two.receive("node.one 1", one.next("node.two 1"));
  expect(handled).toEqual(["once"]);
});

test("messages waiting for lane capacity arrive once and in order, except those returned to the sender", async () => {
  const handled: number[] = [];
  const one = await node({}, "node.two 1");
  const two = await node({
    receive: (_state, message) => void handled.push((message as { number: number }).number),
  });
  // In a sector that the first node wrongly believes the second one hosts.
  const stray = 0;
  one.map.place(0, false);
  one.map.setHost(0, { node: "node.two 1", epoch: 1 });
  two.map.place(0, false);
  two.map.setHost(0, { node: "node.three 1", epoch: 2 });
  const text = "x".repeat(8_000);
  const meant: number[] = [];
  const strayIds: number[] = [];
  // The second round uses blocks that have already been queued once.
  for (let round = 0, number = 0; round < 2; round++) {
    for (let block = 0; block < 12; block++) {
      for (let i = 0; i < 40; i++, number++) {
        const target = number % 7 === 3 ? stray : AGENT;
        if (target === AGENT) meant.push(number);
        else strayIds.push(number + 1);
        one.main.outbox.tell(0, target, { number, text }, undefined, undefined);
      }
      one.settle();
      for (const [, messages] of one.next("node.two 1"))
        two.gateway.inbound.take("node.one 1", messages as Uint8Array, 0);
      // Its custody is no larger than the lane that the test fills.
      one.receive("node.two 1", [[NodeKind.DONE, [1, number]]]);
    }
    expect(two.gateway.isSettled).toBe(false);
    for (let ms = 0; ms < 1_000; ms++) {
      two.clock.nowMs++;
      two.settle();
    }
    expect(handled).toEqual(meant);
    expect(two.gateway.held).toBe(0);
    const back = two.next("node.one 1").filter(([kind]) => kind === NodeKind.BACK);
    expect(back.map(([, ids]) => ids)).toEqual(strayIds.splice(0).map((id) => [id]));
  }
});

test("the messages that waited for a sector on several nodes are handled oldest first", async () => {
  const handled: unknown[] = [];
  const one = await node({}, "node.two 1");
  const two = await node({ receive: (_state, message) => void handled.push(message) });
  two.map.place(SECTOR, false);
  two.map.setHost(SECTOR, { node: undefined, epoch: 0 });
  for (const [number, sender] of [one, two, one, two].entries()) {
    for (const each of [one, two]) each.clock.nowMs++;
    sender.main.thread.refreshClock();
    sender.main.outbox.tell(0, AGENT, { number }, undefined, undefined);
    sender.settle();
  }
  const unsent = one.gateway.watchUnsent(SECTOR);
  expect(unsent().all).toBe(2);
  two.receive("node.one 1", one.next("node.two 1"));
  expect(unsent().all).toBe(0);
  expect(two.next("node.one 1")).toEqual([]);
  two.map.setHost(SECTOR, { node: undefined, epoch: 1 });
  two.map.place(SECTOR, true);
  two.gateway.moved(SECTOR);
  two.receive("node.one 1", []);
  expect(handled).toEqual([0, 1, 2, 3].map((number) => ({ number })));
});

test("a service's task that a lost node had is uncertain, and the next node does not get it", async () => {
  const { main, map, gateway, settle, next } = await node({}, "b");
  const { orchestrator } = main.view.topology;
  const options = { isTask: true };
  const answer = main.askSender.open(orchestrator, SERVICE, "work", options, undefined, undefined);
  settle();
  expect(next("b")).toHaveLength(1);
  map.setHost(SECTOR, { node: "c", epoch: 2 });
  gateway.moved(SECTOR);
  gateway.onNodeGone("b");
  settle();
  expect(next("c")).toEqual([]);
  expect(isUncertain(await answer)).toBe(true);
});
