// Messages that are between three nodes when a worker dies, or a node stops or is lost. In virtual time.
import { expect, test, vi } from "vitest";
import { defineAgent } from "../../index.ts";
import { kill, servicesOf, stop, tell, threeNodes } from "../support/three-nodes.ts";

const DURABLE = { durable: true };

for (const [fault, end] of Object.entries({ "is lost": kill, stops: stop })) {
  test(`the app's plain and durable tells stay in order when their agent's node ${fault}`, async () => {
    const { hosts, heard, pass } = await threeNodes();
    tell(hosts[1], 0, "block");
    for (const n of [1, 2, 3, 4, 5]) tell(hosts[1], 0, n, n % 2 === 0 ? DURABLE : undefined);
    await pass(300);
    end(hosts[0]);
    await pass(4000);
    expect(heard).toEqual([1, 2, 3, 4, 5]);
  });

  test(`an agent's tells and asks stay in order when their agent's node ${fault}`, async () => {
    const { hosts, heard, pass } = await threeNodes({
      async send(ctx) {
        ctx.tell(0, 1);
        ctx.tell(0, 2, DURABLE);
        ctx.tell(0, 3);
        await ctx.ask(0, 4, { timeoutMs: 10_000 });
      },
    });
    tell(hosts[1], 0, "block");
    await pass(100);
    tell(hosts[1], 1, "send");
    await pass(300);
    end(hosts[0]);
    await pass(4000);
    expect(heard).toEqual([1, 2, 3, 4]);
  });
}

// A stop's deadline is 600 ms, and a move takes about 200 ms, so the deadline falls into each phase of the move.
test.each([400, 440, 480, 520, 560, 600, 640])(
  "a tell outlasts its node's stop, if its agent begins to move %i ms into that stop",
  async (afterMs) => {
    const { hosts, heard, pass } = await threeNodes();
    for (const message of ["block", 1, 2]) tell(hosts[1], 0, message);
    await pass(100);
    stop(hosts[1]);
    await pass(afterMs);
    stop(hosts[0]);
    await pass(4000);
    expect(heard).toEqual([1, 2]);
  },
);

test("no node keeps a control request that a worker has read just before its death", async () => {
  const { hosts, heard, pass } = await threeNodes({
    watch: (ctx) => ctx.watch(0),
    end: (ctx) => ctx.stop(),
  });
  const { threads, mainServices } = hosts[0].mesh;
  vi.spyOn(threads.dispatcherOf(1).deathWatch, "onRequest").mockImplementation(() =>
    threads.arm(1, "commit-begun", 50, true),
  );
  tell(hosts[1], 1, "watch");
  await pass(3000);
  expect(threads.restartsOf(1)).toBe(1);
  expect(hosts[1].member.status().held).toBe(0);
  expect(mainServices.nodes.gateway.unfinishedInbound).toBe(0);
  tell(hosts[0], 0, "end");
  await pass(500);
  expect(heard).toEqual(["terminated"]);
});

test("a cut-off node's plain and durable tells stay in order when it rejoins", async () => {
  const { hosts, heard, pass } = await threeNodes();
  hosts[1].line.cut();
  for (const n of [1, 2, 3, 4, 5]) tell(hosts[1], 0, n, n % 2 === 0 ? DURABLE : undefined);
  await pass(3000);
  hosts[1].line.reconnect();
  await pass(4000);
  expect(heard).toEqual([1, 2, 3, 4, 5]);
});

test("a cut-off node's plain tell does not follow the later one that a successor has sent", async () => {
  const { hosts, heard, pass } = await threeNodes();
  // The journal's copy gets the durable tell, and the agent's node gets none.
  hosts[0].line.cut();
  for (const n of [1, 2, 3]) tell(hosts[1], 0, n, n === 2 ? DURABLE : undefined);
  await pass(200);
  hosts[1].line.cut();
  hosts[0].line.reconnect();
  await pass(3000);
  hosts[1].line.reconnect();
  await pass(4000);
  expect(heard).toEqual([2, 3]);
  const letters = servicesOf(hosts[1]).deadLetters.list({ limit: 10 });
  expect(letters).toMatchObject([{ message: 1, reason: "overtaken" }]);
});

test("an ended agent's tell that waits on a lost node does not follow terminated", async () => {
  const { hosts, heard, pass } = await threeNodes({
    watch: (ctx) => ctx.watch(0),
    store() {},
    send: (ctx) => void ctx.tell(1, "last"),
    end: (ctx) => ctx.stop(),
  });
  tell(hosts[1], 1, "watch");
  // The first turn stores a state, so its tells would be journaled.
  tell(hosts[0], 0, "store");
  await pass(300);
  // Only the third node hears of the end.
  hosts[1].line.cut();
  tell(hosts[0], 0, "send");
  tell(hosts[0], 0, "end");
  await pass(300);
  hosts[0].line.cut();
  hosts[1].line.reconnect();
  await pass(3000);
  hosts[0].line.reconnect();
  await pass(4000);
  expect(heard).toEqual(["terminated"]);
  const letters = servicesOf(hosts[0]).deadLetters.list({ limit: 10 });
  expect(letters).toMatchObject([{ message: "last", reason: "overtaken" }]);
});

for (const [fault, end] of Object.entries({ "is lost": kill, stops: stop }))
  test.each(["plain", "stored"])(
    `a steady stream of %s tells stays in order when their agent's node ${fault}, and the agent moves to the sender's`,
    async (kind) => {
      const COUNT = 6000;
      const stream = (first) => async (ctx, state) => {
        for (let n = first; n < first + COUNT; n++) {
          if (kind === "stored") state.sent = n;
          ctx.tell(0, n);
          await ctx.timers.sleep(0.5);
        }
      };
      const { hosts, heard, pass } = await threeNodes({ one: stream(0), two: stream(COUNT) });
      tell(hosts[1], 1, "one");
      tell(hosts[2], 2, "two");
      await pass(300);
      end(hosts[0]);
      await pass(20_000);
      // A lost node's last messages are handled again.
      const first = [...new Set(heard)];
      const all = Array.from({ length: 2 * COUNT }, (_, n) => n);
      expect(first.toSorted((a, b) => Math.floor(a / COUNT) - Math.floor(b / COUNT))).toEqual(all);
    },
  );

test("a node that wakes after its lease passes no event of the agents that it has lost", async () => {
  const { hosts, pass } = await threeNodes({
    store() {},
    arm: (ctx) => void ctx.timers.once(50, "stale"),
    stale: (ctx) => ctx.emit("stale"),
    fresh: (ctx) => ctx.emit("fresh"),
  });
  const events = [];
  for (const host of hosts)
    servicesOf(host).events.on("emit", ({ name }) => void events.push(name));
  tell(hosts[0], 0, "store");
  await pass(500);
  tell(hosts[0], 0, "arm");
  await pass(20);
  for (const thread of [0, 1]) hosts[0].mesh.threads.stall(thread, 2500);
  tell(hosts[1], 0, "fresh");
  await pass(6000);
  expect(events).toEqual(["fresh"]);
});

test("the events of `stopped` hooks at a handover follow those that wait for a listener", async () => {
  const child = defineAgent({
    init: (ctx) => ctx.emit("started"),
    receive() {},
    stopped: (_, ctx) => ctx.emit("stopped"),
    cleanup: () => new Promise((resolve) => time.later(100, resolve)),
  });
  const { hosts, pass, time } = await threeNodes({
    spawn(ctx) {
      for (const name of ["older", "younger"]) ctx.spawn(child, { name });
    },
  });
  const events = [];
  let failures = 2;
  for (const host of hosts)
    servicesOf(host).events.on("emit", ({ agent, name }) => {
      if (failures-- > 0) throw new Error("the webhook is down");
      events.push(`${agent.split("/").at(-1)} ${name}`);
    });
  tell(hosts[0], 0, "spawn");
  await pass(100);
  stop(hosts[0]);
  await pass(6000);
  for (const name of ["older", "younger"])
    expect(events.filter((event) => event.startsWith(name))).toEqual([
      `${name} started`,
      `${name} stopped`,
    ]);
});

test("an agent's events wait on its next node for a call that is still open on the last one", async () => {
  const { hosts, pass, time, join } = await threeNodes({
    raise: (ctx) => ctx.emit("raised"),
    clear: (ctx) => ctx.emit("cleared"),
  });
  stop(hosts[0]);
  await pass(4000);
  const finished = [[], [], []];
  const listen = (node, delayMs) =>
    servicesOf(node).events.on("emit", async ({ agent, name }) => {
      if (name === "raised") await new Promise((resolve) => time.later(delayMs, resolve));
      finished[agent.match(/\d/)[0] - 1].push(name);
    });
  for (const host of hosts.slice(1)) listen(host, 20_000);
  for (const agent of [0, 1, 2]) for (const step of ["raise", "clear"]) tell(hosts[1], agent, step);
  await pass(500);
  const newcomer = join("d");
  listen(newcomer, 1);
  await pass(15_000);
  const moved = [0, 1, 2].filter((sector) => newcomer.runs(sector));
  expect([moved.length, finished.flat()]).toEqual([1, []]);
  await pass(10_000);
  expect(finished[moved[0]]).toEqual(["raised", "raised", "cleared"]);
});

test("a handover does not wait for asynchronous hooks if no event waits", async () => {
  const child = defineAgent({
    init() {},
    receive() {},
    stopped: () => new Promise((resolve) => time.later(4000, resolve)),
  });
  const { hosts, heard, pass, time } = await threeNodes({
    spawn: (ctx) => void ["older", "younger"].map((name) => ctx.spawn(child, { name })),
  });
  tell(hosts[0], 0, "spawn");
  await pass(100);
  stop(hosts[0]);
  await pass(50);
  tell(hosts[1], 0, "moved");
  await pass(500);
  expect(heard).toEqual(["moved"]);
});

test("a dead letter stays stored when its node takes over a lost sender's copy of the message", async () => {
  const { hosts, pass } = await threeNodes({
    fail() {
      throw new Error("told to fail");
    },
  });
  tell(hosts[1], 0, "fail", DURABLE);
  await pass(1000);
  const [{ origin, sequence, sender }] = servicesOf(hosts[0]).deadLetters.records();
  // A target on another node, as after a move: a local sector would know the message as finished.
  const copy = { origin, sequence, sender, target: 1, priority: 1, value: "copy", sent: [] };
  const times = { createdMs: 0, leftMs: Number.POSITIVE_INFINITY };
  void hosts[0].mesh.mainServices.nodes.inherit([{ ...copy, ...times }], 0);
  await pass(1000);
  kill(hosts[0]);
  await pass(5000);
  const letters = hosts.slice(1).flatMap((host) => servicesOf(host).deadLetters.list());
  expect(letters).toMatchObject([{ message: "fail", reason: "failed" }]);
});
