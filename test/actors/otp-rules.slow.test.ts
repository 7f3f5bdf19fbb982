// OTP's and Akka's rules for timers, death watch, the order of hooks, policies and crash reports, on real threads.
import { describe, expect, onTestFinished, test } from "vitest";
import { call, pause, settled, startMesh, until } from "../support/mesh.ts";

const CLUSTER = "sector-1/cluster-1";
const [FIRST, SECOND, THIRD] = [1, 2, 3].map((n) => `${CLUSTER}/agent-${n}`);
/** On the same worker as those, and on the other one. */
const OBSERVER = "sector-1/cluster-2/agent-1";
const FAR = "sector-2/cluster-1/agent-1";
const TERMINATED = "terminated: type actor reason";
const note = (text) => [["note", text]];

const TOPOLOGY = { sectors: 2, clustersPerSector: 2, agentsPerCluster: 3, spawnCapacity: 64 };

async function start(options = {}) {
  const mesh = await startMesh("event-recording", { topology: TOPOLOGY, ...options });
  onTestFinished(() => mesh.stop({ deadlineMs: 100 }));
  const run = (agent, ...steps) => call(mesh, agent, steps);
  const events = (on = OBSERVER) => run(on, ["events"]);
  const clear = () => run(OBSERVER, ["takeEvents"]);
  if (options.from === undefined) await clear();
  return {
    mesh,
    run,
    events,
    clear,
    crash: (agent) => expect(run(agent, ["fail"])).rejects.toThrow("told to fail"),
    async eventsUpTo(last, on = OBSERVER) {
      await until(last, async () => (await events(on)).includes(last), 60_000);
      return events(on);
    },
    waiting: (agent, depth) =>
      until(`${depth} waiting`, async () => (await mesh.inspect(agent)).queue.depth >= depth),
    state: (agent, state) =>
      until(state, async () => (await mesh.inspect(agent)).impedance.operationalState === state),
  };
}

describe("timers", () => {
  test("a periodic timer has at most one message waiting, and continues afterwards", async () => {
    const { mesh, run, events, waiting } = await start();
    mesh.tell(FIRST, [
      ["every", 2, note("tick")],
      ["waitFor", "gate"],
    ]);
    await waiting(FIRST, 1);
    await pause(60);
    expect((await mesh.inspect(FIRST)).queue.depth).toBe(1);
    await run(OBSERVER, ["open", "gate"]);
    await until("more ticks", async () => (await events()).length > 3);
  });

  test("a stashed message of a timer counts as waiting, and is delivered later", async () => {
    const { run, eventsUpTo } = await start();
    const stashed = (text) => [["stashUntilReady"], ["note", text]];
    await run(FIRST, ["once", 0, stashed("once")], ["every", 2, stashed("tick")]);
    await until("the stash", async () => (await run(FIRST, ["stashed"])) >= 2);
    await pause(60);
    expect(await run(FIRST, ["stashed"])).toBe(2);
    await run(FIRST, ["unstash"]);
    expect((await eventsUpTo("tick")).slice(0, 2)).toEqual(["once", "tick"]);
  });

  test("a periodic timer continues after a full mailbox has dropped its message", async () => {
    const overflow = ["drop-oldest", "drop-oldest", "block", "block"];
    const { mesh, run, waiting, eventsUpTo } = await start({
      mailbox: { maxMessages: 1, overflow },
    });
    mesh.tell(FIRST, [
      ["every", 2, note("tick")],
      ["waitFor", "gate"],
    ]);
    await waiting(FIRST, 1);
    mesh.tell(FIRST, note("newer"));
    await until("both dropped", () => mesh.deadLetters.list().length >= 2);
    await run(OBSERVER, ["open", "gate"]);
    await eventsUpTo("tick");
  });

  test.each(["once", "every"])(
    "%s delivers nothing once cancelled, though it was due",
    async (kind) => {
      const { mesh, run, events, waiting } = await start();
      mesh.tell(FIRST, [[kind, 1, note("tick")], ["waitFor", "gate"], ["cancel"]]);
      await waiting(FIRST, 1);
      await run(OBSERVER, ["open", "gate"]);
      await run(FIRST, ["note", "last"]);
      expect(await events()).toEqual(["last"]);
      expect(mesh.deadLetters.list()).toEqual([]);
    },
  );

  test.each([FIRST, "worker-1"])(
    "a due timer delivers nothing after %s is killed",
    async (victim) => {
      const { mesh, run, events, waiting } = await start();
      await run(FIRST, ["once", 0, [["stashUntilReady"], ["note", "stashed"]]]);
      await until("the stash", async () => (await run(FIRST, ["stashed"])) === 1);
      await run(FIRST, [
        "once",
        0,
        [
          ["once", 0, note("due")],
          ["waitFor", "never"],
        ],
      ]);
      await waiting(FIRST, 1);
      await mesh.kill(victim);
      await run(FIRST, ["unstash"]);
      await settled(mesh);
      expect((await events()).filter((event) => !/^(init|cleanup)/.test(event))).toEqual([]);
    },
  );
});

describe("death watch", () => {
  test.each([
    ["the same worker", SECOND],
    ["another worker", FAR],
  ])("terminated follows messages of every priority from %s", async (_, watched) => {
    const { mesh, run, eventsUpTo, state } = await start({ mailbox: { maxMessages: 64 } });
    await run(FIRST, ["watch", mesh.ref(watched)]);
    mesh.tell(FIRST, [["waitFor", "gate"]]);
    const sends = [
      ["tell", FIRST, note("result"), 0, 5],
      ["tell", FIRST, note("result"), 3, 5],
      ["tell", FIRST, note("result"), 2, 5],
      // More than the mailbox holds, so the signal comes through the overflow.
      ["tell", FIRST, note("result"), 1, 3000],
    ];
    await run(watched, ...sends, ["tellWhenStopped", FIRST, note("result")], ["stop"]);
    await state(watched, "offline");
    await run(OBSERVER, ["open", "gate"]);
    await eventsUpTo(TERMINATED);
    await settled(mesh);
    const seen = (await eventsUpTo(TERMINATED)).filter((event) => /^(result|term)/.test(event));
    expect(seen).toEqual([...Array(3016).fill("result"), TERMINATED]);
  });

  test.each(["drop-newest", "drop-oldest", "reject"])(
    "%s does not lose terminated",
    async (policy) => {
      const mailbox = { maxMessages: 2, overflow: [policy, policy, policy, "block"] };
      const { mesh, run, eventsUpTo, state } = await start({ mailbox });
      mesh.tell(FIRST, [
        ["watch", mesh.ref(SECOND)],
        ["waitFor", "gate"],
      ]);
      await run(SECOND, ["tell", FIRST, note("filler"), 1, 4], ["stop"]);
      await state(SECOND, "offline");
      await run(THIRD, ["tell", FIRST, note("filler"), 1, 4]);
      await run(OBSERVER, ["open", "gate"]);
      await eventsUpTo(TERMINATED);
    },
  );

  test.each([SECOND, FAR])("none arrives after unwatch, though %s had ended", async (watched) => {
    const { mesh, run, events, waiting } = await start();
    const ref = mesh.ref(watched);
    mesh.tell(FIRST, [
      ["watch", ref],
      ["waitFor", "gate"],
      ["unwatch", ref],
    ]);
    await run(watched, ["stop"]);
    await waiting(FIRST, 1);
    await run(OBSERVER, ["open", "gate"]);
    await settled(mesh);
    expect(await events()).not.toContain(TERMINATED);
  });

  test("a restarted agent hears of neither its old children nor its old watches", async () => {
    const { mesh, run, crash, events } = await start();
    await run(FIRST, ["spawn", "child"], ["watch"], ["watch", mesh.ref(FAR)]);
    await crash(FIRST);
    await run(FAR, ["stop"]);
    await settled(mesh);
    expect(await events()).not.toContain(TERMINATED);
    expect(mesh.deadLetters.list()).toEqual([]);
  });

  test("a stashed terminated is delivered once when it is unstashed", async () => {
    const { mesh, run, events } = await start();
    await run(FIRST, ["stashSignals"], ["spawn", "child", [["stop"]]], ["watch"]);
    await until("the stash", async () => (await run(FIRST, ["stashed"])) === 1);
    await run(FIRST, ["unstash"]);
    await settled(mesh);
    expect((await events()).filter((event) => event === TERMINATED)).toHaveLength(1);
  });

  test("a result comes before the terminated of a child that dies with its worker", async () => {
    const { mesh, run, eventsUpTo, waiting } = await start();
    const child = await run(FAR, ["spawn", "child"]);
    mesh.tell(FIRST, [
      ["watch", child],
      ["waitFor", "gate"],
    ]);
    await run(child, ["tell", FIRST, note("result"), 0]);
    await mesh.kill("worker-2");
    await waiting(FIRST, 2);
    await run(OBSERVER, ["open", "gate"]);
    expect(await eventsUpTo(TERMINATED)).toEqual(["result", TERMINATED]);
  });
});

describe("a frozen mesh that continues in another process", () => {
  async function continued({ mesh }, options = {}) {
    await mesh.freeze();
    return start({ ...options, from: mesh.cut() });
  }

  test("keeps a timer that is due, and not one that was cancelled", async () => {
    const first = await start();
    const stashed = (text) => [["stashUntilReady"], ["note", text]];
    await first.run(FIRST, ["once", 0, stashed("due")], ["once", 0, stashed("cancelled")]);
    await until("the stash", async () => (await first.run(FIRST, ["stashed"])) === 2);
    await first.run(FIRST, ["cancel"]);
    const { mesh, run, eventsUpTo } = await continued(first);
    await run(FIRST, ["unstash"]);
    await eventsUpTo("due");
    await settled(mesh);
    expect((await eventsUpTo("due")).filter((event) => !event.startsWith("init"))).toEqual(["due"]);
  });

  test("keeps a waiting terminated, even of a child whose row has been reused", async () => {
    const topology = { ...TOPOLOGY, spawnCapacity: 2 };
    const first = await start({ topology });
    const child = await first.run(FIRST, ["stashSignals"], ["spawn", "child", [["stop"]]]);
    await first.run(FIRST, ["watch"]);
    await until("the stash", async () => (await first.run(FIRST, ["stashed"])) === 1);
    const next = await first.run(SECOND, ["spawn", "next", [["stop"]]]);
    expect(first.mesh.address(next)).toBe(first.mesh.address(child));
    await first.state(first.mesh.address(next), "offline");
    const { mesh, eventsUpTo } = await continued(first, { topology });
    await eventsUpTo(TERMINATED);
    await settled(mesh);
    expect((await eventsUpTo(TERMINATED)).filter((event) => event === TERMINATED)).toHaveLength(1);
  });
});

/** The events of hooks that wait, one after another. */
const inTurn = (...hooks) => hooks.flatMap((hook) => [hook, `${hook} done`]);
const ends = (...names) => names.flatMap((name) => [`stopped ${name}`, `cleanup ${name}`]);

describe("order", () => {
  async function family() {
    const world = await start();
    const older = await world.run(FIRST, ["spawn", "older"]);
    await world.run(older, ["spawn", "grandchild"]);
    await world.run(FIRST, ["spawn", "younger"]);
    await world.clear();
    return { ...world, older };
  }
  const NAMES = ["agent-1", "older", "grandchild", "younger"];

  test("children end before their parent, youngest first", async () => {
    const { run, eventsUpTo } = await family();
    await run(FIRST, ["stop"]);
    expect(await eventsUpTo("cleanup agent-1")).toEqual(
      ends("younger", "grandchild", "older", "agent-1"),
    );
  });

  test("each hook is awaited, and a restart begins after the last cleanup", async () => {
    const { run, crash, eventsUpTo } = await family();
    await run(FIRST, ["slowHooks", 10, NAMES]);
    await crash(FIRST);
    expect(await eventsUpTo("init agent-1 done")).toEqual(
      inTurn(...ends("younger", "grandchild", "older"), "cleanup agent-1", "init agent-1"),
    );
  });

  test("a restart also waits for a child that was stopped just before", async () => {
    const { run, eventsUpTo } = await start();
    await run(FIRST, ["spawn", "child"], ["slowHooks", 20, ["child"]], ["takeEvents"]);
    await expect(run(FIRST, ["stopChild"], ["fail"])).rejects.toThrow();
    expect(await eventsUpTo("init agent-1")).toEqual([
      ...inTurn(...ends("child")),
      "cleanup agent-1",
      "init agent-1",
    ]);
  });

  test("a stopped hook that had to wait can still send, before terminated", async () => {
    const { run, eventsUpTo, older } = await family();
    await run(older, ["tellWhenStopped", SECOND, note("goodbye")], ["slowHooks", 10, NAMES]);
    await run(SECOND, ["watch", older]);
    await run(FIRST, ["stop"]);
    const seen = (await eventsUpTo(TERMINATED)).filter(
      (event) => !/^(stopped|cleanup)/.test(event),
    );
    expect(seen).toEqual(["goodbye", TERMINATED]);
  });

  test.each([
    ["one-for-all", [1, 2, 3]],
    ["rest-for-one", [2, 3]],
  ])(
    "%s stops in reverse and starts in order, also after a back-off",
    async (strategy, numbers) => {
      const { run, crash, clear, eventsUpTo } = await start({ supervision: { strategy } });
      const names = numbers.map((n) => `agent-${n}`);
      await run(FIRST, ["slowHooks", 10, names]);
      for (let restart = 0; restart < 2; restart++) {
        await crash(SECOND);
        expect(await eventsUpTo("init agent-3 done")).toEqual(
          inTurn(
            ...names.toReversed().map((name) => `cleanup ${name}`),
            ...names.map((name) => `init ${name}`),
          ),
        );
        await clear();
      }
    },
  );

  test("the first start of a mesh and its stop are concurrent", async () => {
    const cleaned = [];
    const channel = new BroadcastChannel("barrier-agent");
    onTestFinished(() => channel.close());
    channel.onmessage = ({ data }) => cleaned.push(data);
    const mesh = await startMesh("barrier", {
      topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 3 },
      workers: 1,
      supervision: { strategy: "one-for-all" },
      log: "warn",
    });
    await mesh.stop();
    await until("the cleanups", () => cleaned.length === 3);
    expect(JSON.stringify(mesh.logs())).not.toContain("has not finished");
  });

  test("an init that hangs holds up the next agent only for the hooks' time limit", async () => {
    const { mesh, run, eventsUpTo } = await start({ supervision: { strategy: "rest-for-one" } });
    await run(FIRST, ["slowHooks", 3_600_000, ["agent-2"]]);
    await mesh.kill(SECOND);
    const expected = ["cleanup agent-3", "cleanup agent-2", "init agent-2", "init agent-3"];
    expect(await eventsUpTo("init agent-3")).toEqual(expected);
  }, 90_000);
});

describe("policies", () => {
  const supervision = {
    intensity: { maxRestarts: 10 },
    regions: {
      "sector-1/cluster-1": { strategy: "rest-for-one", intensity: { withinMs: 900_000 } },
      "sector-1": { restart: "permanent", intensity: { maxRestarts: 1 } },
    },
  };

  test("the narrower region wins, field by field", async () => {
    const { mesh, run, crash, state } = await start({ supervision });
    await crash(SECOND);
    await crash(FAR);
    const restarts = async (agent) => (await mesh.inspect(agent)).restarts;
    const agents = [FIRST, SECOND, THIRD, FAR, "sector-2/cluster-1/agent-2"];
    expect(await Promise.all(agents.map(restarts))).toEqual([0, 1, 1, 1, 0]);
    await crash(SECOND);
    await state(SECOND, "quarantined");
    await run(OBSERVER, ["stop"]);
    await until("a permanent agent's restart", async () => (await restarts(OBSERVER)) === 1);
    await run(FAR, ["stop"]);
    await state(FAR, "offline");
  });

  test("a child does not inherit the policy or the failures of its row's last child", async () => {
    const topology = { ...TOPOLOGY, spawnCapacity: 2 };
    const regions = { [CLUSTER]: { intensity: { maxRestarts: 1 } } };
    const { mesh, run, crash } = await start({ topology, supervision: { regions } });
    const first = await run(FIRST, ["spawn", "first"]);
    await crash(first);
    await run(FIRST, ["stopChild"]);
    const second = await run(OBSERVER, ["spawn", "second"]);
    expect(mesh.address(second)).toBe(mesh.address(first));
    for (let i = 0; i < 2; i++) await crash(second);
    await run(second, ["note", "alive"]);
    expect((await mesh.inspect(mesh.address(second))).restarts).toBe(2);
  });

  test("a child has its parent's policy", async () => {
    const { mesh, run, state } = await start({ supervision });
    const [permanent, transient] = [
      await run(FIRST, ["spawn", "a"]),
      await run(FAR, ["spawn", "b"]),
    ];
    for (const child of [permanent, transient]) await run(child, ["stop"]);
    await state(mesh.address(transient), "offline");
    await run(permanent, ["note", "alive"]);
  });

  test.each([
    [{ "sector-3": {} }, /supervision\.regions.*sector-2\/cluster-2.*sector-3/],
    [{ [FIRST]: {} }, /supervision\.regions.*agent-1/],
    [{ "sector-1": { strategy: "all" } }, /supervision\.regions\.sector-1\.strategy.*rest-for-one/],
    [{ "sector-1": { restart: "never" } }, /supervision\.regions\.sector-1\.restart.*temporary/],
    [{ "sector-1": { intensity: { max: 1 } } }, /sector-1\.intensity.*"max".*maxRestarts/],
    [{ "sector-1": null }, /supervision\.regions\.sector-1/],
  ])("%j is refused", async (regions, error) => {
    await expect(start({ supervision: { regions } })).rejects.toThrow(error);
  });
});

describe("crash reports", () => {
  test("an incident has the start of the message, which is neither logged nor a dead letter", async () => {
    const { mesh } = await start();
    mesh.tell(FIRST, [
      ["note", "order-b"],
      ["sleep", 1],
      ["fail", "x".repeat(50_000)],
    ]);
    await until("the incident", () => mesh.incidents().length === 1);
    const [{ message }] = mesh.incidents();
    expect(message).toContain("order-b");
    expect(message.length).toBeLessThanOrEqual(500);
    expect(JSON.stringify([mesh.logs(), mesh.deadLetters.list()])).not.toContain("order-b");
  });

  const never = { maxRestarts: 0 };
  test.each([
    ["a restart", { strategy: "rest-for-one" }],
    ["a quarantine", { strategy: "one-for-all", intensity: never }],
    ["an escalation", { regions: { [CLUSTER]: { intensity: never, whenExceeded: "escalate" } } }],
  ])("a sibling's turn that %s interrupts is an incident", async (_, supervision) => {
    const { mesh, crash, eventsUpTo } = await start({ supervision });
    mesh.tell(THIRD, [
      ["note", "order-c"],
      ["waitFor", "gate"],
    ]);
    await eventsUpTo("order-c");
    await crash(FIRST);
    const aborted = () => mesh.incidents().filter(({ decision }) => decision === "abort");
    await until("the incident", () => aborted().length > 0);
    expect(aborted()).toMatchObject([
      {
        subject: THIRD,
        error: expect.stringContaining(FIRST),
        message: expect.stringContaining("order-c"),
      },
    ]);
    expect(aborted()[0].class).toBeUndefined();
    expect(JSON.stringify(mesh.logs())).not.toContain("order-c");
  });

  test("it fits the smallest frame", async () => {
    const { mesh } = await start({ maxPayloadBytes: 1024 });
    mesh.tell(FIRST, [["fail", "€".repeat(300)]]);
    await until("the incident", () => mesh.incidents().length === 1);
    expect(mesh.incidents()[0]).toMatchObject({
      error: "Error: told to fail",
      message: expect.stringContaining("fail"),
    });
  });
});
