// The order of tells when their sender or their receiver moves while earlier ones wait. In virtual time.
import { expect, test } from "vitest";
import { DEFAULT_BOUNDS } from "../../mailbox/overflow.ts";
import { kill, servicesOf, stop, tell, threeNodes } from "../support/three-nodes.ts";

const DURABLE = { durable: true };
/** A node has at most 32 tells on their way to one agent, and queues the others on their worker. */
const SMALL_MAILBOXES = { limits: { bounds: { ...DEFAULT_BOUNDS, maxMessages: 4 } } };
const SMALL_CUSTODY = { ...SMALL_MAILBOXES, custodyBytes: 2 ** 21 };

/** The numbers as runs of consecutive ones, each with its first and last, so that a failure is readable. */
function runsOf(numbers: readonly number[]): number[][] {
  const runs: number[][] = [];
  for (const n of numbers) {
    const last = runs.at(-1);
    if (last?.[1] === n - 1) last[1] = n;
    else runs.push([n, n]);
  }
  return runs;
}

/**
 * Three nodes, on which agent 1 has told agent 0 the numbers below `count`. When agent 1 starts on another node, it
 * tells `count` itself. Agent 0 takes none of them on its present node until `resume` is called.
 */
async function afterBurst(count: number, { options = {}, before = undefined } = {}) {
  const paused = Promise.withResolvers<void>();
  let isPaused = false;
  let next = 0;
  const steps = {
    store: (_, state) => void Object.assign(state, { isSender: true }),
    async pause() {
      if (isPaused) return;
      isPaused = true;
      await paused.promise;
    },
    burst(ctx) {
      // The worker queues tells only once main has counted the earlier ones, so the first burst is short.
      const end = next === 0 ? Math.min(50, count) : count;
      for (; next < end; next++) ctx.tell(0, next);
    },
    greet: (ctx) => void ctx.tell(2, "hello"),
  };
  const hooks = {
    restore(state, ctx) {
      if (state.isSender) ctx.tell(0, count);
      return {};
    },
  };
  const mesh = await threeNodes(steps, { hooks, options });
  const { hosts, pass } = mesh;
  // The burst's turn then changes nothing, so its tells are not journaled.
  tell(hosts[1], 1, "store");
  tell(hosts[0], 0, "pause");
  await pass(300);
  before?.(hosts);
  tell(hosts[1], 1, "burst");
  await pass(50);
  if (count > next) {
    tell(hosts[1], 1, "burst");
    await pass(1000);
    expect(hosts[1].mesh.threads.dispatcherOf(1).outbox.waiting).toBeGreaterThan(0);
  }
  return { ...mesh, resume: () => paused.resolve() };
}

const BACKLOGS = [
  ["a short backlog", 200, SMALL_MAILBOXES],
  ["a backlog under default limits", 45_000, {}],
  ["a backlog that exceeds custody", 30_000, SMALL_CUSTODY],
];

test.each(BACKLOGS)("a sender whose node stops does not overtake %s", async (_, count, options) => {
  const { hosts, heard, pass, resume } = await afterBurst(count, { options });
  stop(hosts[1]);
  await pass(3000);
  expect(hosts[1].isAlive).toBe(false);
  resume();
  await pass(3000);
  expect(runsOf(heard)).toEqual([[0, count]]);
});

/** Moves an agent's sector as a rebalancing does: its node hands it over, and keeps running. */
function handOver(node): void {
  void node.member.leave(60_000);
}

test.each(BACKLOGS)(
  "a sender that moves does not overtake %s, and does not wait for its receiver",
  async (_, count, options) => {
    const { hosts, heard, pass, resume } = await afterBurst(count, { options });
    handOver(hosts[1]);
    await pass(2000);
    tell(hosts[2], 1, "greet");
    await pass(200);
    // The last node still reaches other agents, however many tells it holds for the receiver.
    tell(hosts[1], 2, "from the last node");
    await pass(20);
    expect(heard.splice(0)).toEqual(["hello", "from the last node"]);
    resume();
    await pass(3000);
    expect(runsOf(heard)).toEqual([[0, count]]);
  },
);

test.each(BACKLOGS.slice(0, 2))(
  "%s stays in order when both agents move at once",
  async (_, count, options) => {
    const { hosts, heard, pass } = await afterBurst(count, { options });
    handOver(hosts[0]);
    handOver(hosts[1]);
    await pass(6000);
    expect(runsOf(heard)).toEqual([[0, count]]);
  },
);

test("a moved sender's backlog is resent in order if its receiver's node is lost", async () => {
  const { hosts, heard, pass } = await afterBurst(200, { options: SMALL_MAILBOXES });
  handOver(hosts[1]);
  await pass(2000);
  expect(hosts[2].runs(1)).toBe(true);
  kill(hosts[0]);
  await pass(6000);
  expect(runsOf(heard)).toEqual([[0, 200]]);
});

test("a sender's backlog stays in order if its last worker dies during the move", async () => {
  const { hosts, heard, pass, resume } = await afterBurst(8000, { options: SMALL_MAILBOXES });
  const { threads, mainServices } = hosts[1].mesh;
  handOver(hosts[1]);
  for (let ms = 0; ms < 2000 && mainServices.nodes.gateway.held < 3000; ms++) await pass(1);
  expect(hosts[1].runs(1)).toBe(false);
  threads.arm(1, "commit-begun", 1, true);
  await pass(15_000);
  expect(threads.restartsOf(1)).toBe(1);
  resume();
  await pass(3000);
  expect(runsOf(heard)).toEqual([[0, 8000]]);
});

/** Drops the messages from a node, which keeps its lease. Returns the function that ends that. */
function silence({ line }): () => void {
  const { publish } = line;
  let isSilent = true;
  line.publish = (...args) => isSilent || publish.apply(line, args);
  return () => {
    isSilent = false;
  };
}

test("a sender that moves does not overtake tells that are still on their way", async () => {
  let speak: () => void;
  const before = (hosts): void => {
    speak = silence(hosts[1]);
  };
  const { hosts, heard, pass, resume } = await afterBurst(10, { before });
  resume();
  handOver(hosts[1]);
  await pass(8000);
  speak();
  await pass(15_000);
  expect(runsOf(heard)).toEqual([[0, 10]]);
});

test("plain and durable tells stay in order when their receiver moves while their node is silent", async () => {
  const { hosts, heard, pass } = await threeNodes();
  tell(hosts[1], 0, "block");
  for (const n of [1, 2, 3, 4, 5]) tell(hosts[1], 0, n, n % 2 === 0 ? DURABLE : undefined);
  await pass(300);
  const speak = silence(hosts[1]);
  handOver(hosts[0]);
  await pass(8000);
  speak();
  await pass(15_000);
  expect(heard).toEqual([1, 2, 3, 4, 5]);
});

const cutOff = (hosts): void => hosts[1].line.cut();
const lettersOf = (node) => servicesOf(node).deadLetters;

test("the tells of a cut-off sender that was taken over are dead letters, and can be replayed", async () => {
  const { hosts, heard, pass, resume } = await afterBurst(10, { before: cutOff });
  resume();
  tell(hosts[1], 0, "from the app");
  await pass(3000);
  expect(heard).toEqual([10]);
  hosts[1].line.reconnect();
  await pass(4000);
  expect(heard.splice(0)).toEqual([10, "from the app"]);
  const letters = lettersOf(hosts[1])
    .list({ limit: 20 })
    .toSorted((a, b) => a.id - b.id);
  expect(letters.map(({ reason }) => reason)).toEqual(Array(10).fill("overtaken"));
  for (const { id } of letters) void lettersOf(hosts[1]).replay(id);
  await pass(1000);
  expect(runsOf(heard)).toEqual([[0, 9]]);
});

test.each(BACKLOGS)(
  "a sender that was taken over has %s counted as dead letters",
  async (_, count, options) => {
    const { hosts, heard, pass, resume } = await afterBurst(count, { options, before: cutOff });
    resume();
    await pass(3000);
    hosts[1].line.reconnect();
    await pass(4000);
    expect(runsOf(heard)).toEqual([[count, count]]);
    expect(lettersOf(hosts[1]).summary().total).toMatchObject({ overtaken: count });
  },
);

test("a sender's tells are dead letters if its last node is cut off during the move", async () => {
  const { hosts, heard, pass, resume } = await afterBurst(10, {
    before: (all) => void silence(all[1]),
  });
  resume();
  handOver(hosts[1]);
  await pass(1000);
  cutOff(hosts);
  await pass(3000);
  delete hosts[1].line.publish;
  hosts[1].line.reconnect();
  await pass(4000);
  expect(heard).toEqual([10]);
  expect(lettersOf(hosts[1]).summary().total).toMatchObject({ overtaken: 10 });
});

test("a sender's tells arrive in order if its node is declared dead, and takes its sector back", async () => {
  const { hosts, heard, pass, resume } = await afterBurst(10, { before: cutOff });
  resume();
  // The others declare the node dead, and cannot claim its sector.
  for (const { line } of [hosts[0], hosts[2]]) {
    const write = line.write.bind(line);
    line.write = async (request) =>
      "epoch" in request.value ? { ok: false, why: "conflict" } : write(request);
  }
  const { key } = hosts[1].member;
  await pass(3000);
  hosts[1].line.reconnect();
  await pass(4000);
  expect(hosts[1].member.key).not.toBe(key);
  expect(runsOf(heard)).toEqual([[0, 10]]);
  expect(lettersOf(hosts[1]).list({ limit: 20 })).toEqual([]);
});
