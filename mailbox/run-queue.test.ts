import { expect, test } from "vitest";
import { Mailboxes } from "./mailboxes.ts";
import { RunQueue, WorkClass } from "./run-queue.ts";

const { TIMED, FOREGROUND, BACKGROUND } = WorkClass;
const ROWS = 3000;

/** A thread whose agents' turns take `msOf(agent)`. */
function thread(msOf) {
  const mailboxes = new Mailboxes(ROWS, new Int32Array(ROWS), new Int32Array(ROWS));
  const queue = new RunQueue(ROWS, mailboxes);
  function send(agent, workClass, priority = 1) {
    mailboxes.push(agent, priority, 1, 0);
    queue.noteMessage(agent, workClass);
    queue.push(agent);
  }
  function turn() {
    const agent = queue.peek();
    queue.take();
    mailboxes.pop(agent);
    queue.turnMs[agent] = msOf(agent);
    if (mailboxes.depth[agent] > 0) queue.pushBacklogged(agent);
    queue.charge(msOf(agent));
    return agent;
  }
  const turns = (count) => Array.from({ length: count }, turn);
  const flood = (from, workClass) => {
    for (let agent = from; agent < from + 1000; agent++) send(agent, workClass);
  };
  /** The time that the agents of each thousand get in the next turns. */
  function shares(count) {
    const ms = [0, 0, 0];
    for (const agent of turns(count)) ms[Math.floor(agent / 1000)] += msOf(agent);
    return ms;
  }
  return { queue, send, turns, flood, shares };
}

test.each([
  [1, 1],
  [20, 1],
  [1, 20],
])("turns of %d ms in the foreground and %d in the background share the time evenly", (...ms) => {
  const { flood, shares } = thread((agent) => ms[Number(agent >= 1000)]);
  flood(1000, BACKGROUND);
  flood(0, FOREGROUND);
  const [foreground, background] = shares(840);
  expect(foreground / background).toBeCloseTo(1, 1);
});

test("a class gets no more for having sparse agents too, or for having been idle", () => {
  const { queue, flood, turns, shares } = thread(() => 1);
  flood(2000, FOREGROUND);
  turns(500);
  queue.turnMs.fill(0.1, 0, 1000);
  flood(0, BACKGROUND);
  flood(1000, BACKGROUND);
  expect(shares(400)).toEqual([100, 100, 200]);
});

test("new agents do not wait for the one-way calls of a long turn as well as for that turn", () => {
  const { queue, send, turns, flood } = thread(() => 1);
  send(0, FOREGROUND);
  queue.peek();
  queue.take();
  flood(1000, BACKGROUND);
  queue.charge(300);
  send(1, FOREGROUND);
  expect(turns(20)).toContain(1);
});

test("operations with a T get most of the time, and the others still run", () => {
  const { flood, shares } = thread(() => 1);
  flood(0, BACKGROUND);
  flood(1000, TIMED);
  expect(shares(900)).toEqual([100, 800, 0]);
});

test("sparse agents all pass a heavy agent's backlog and a flood of their own class", () => {
  const { queue, send, turns, flood } = thread((agent) => (agent < 40 ? 0.05 : 20));
  queue.turnMs.fill(0.05, 0, 40);
  for (let call = 0; call < 200; call++) send(99, FOREGROUND);
  flood(1000, FOREGROUND);
  turns(3);
  const sparse = Array.from({ length: 40 }, (_, agent) => agent);
  for (const agent of sparse) send(agent, FOREGROUND);
  expect(turns(40)).toEqual(sparse);
});

test("an awaited call takes the calls ahead of it into the foreground, until the mailbox is empty", () => {
  const { queue, send, turns, flood } = thread(() => 1);
  flood(0, BACKGROUND);
  send(900, FOREGROUND);
  send(900, BACKGROUND);
  expect(turns(6).filter((agent) => agent === 900)).toHaveLength(3);
  send(900, BACKGROUND);
  expect(queue.classOf(900)).toBe(BACKGROUND);
});

test("a message of priority 3 passes a flood, also where the clock does not move", () => {
  const { send, turns, flood } = thread(() => 0);
  flood(0, FOREGROUND);
  turns(10);
  send(2000, BACKGROUND, 3);
  expect(turns(1)).toEqual([2000]);
});

test("a paused queue lets the others run, and an urgent one cannot be paused", () => {
  const { queue, send, turns } = thread(() => 1);
  send(1, FOREGROUND);
  send(2, BACKGROUND);
  expect([queue.peek(), queue.pause()]).toEqual([1, true]);
  expect([turns(1), queue.canRun, queue.length]).toEqual([[2], false, 1]);
  send(3, FOREGROUND, 3);
  expect([queue.peek(), queue.pause()]).toEqual([3, false]);
  queue.resume();
  expect(turns(2).sort()).toEqual([1, 3]);
});
