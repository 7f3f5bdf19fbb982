// Each failure class on the real runtime: detection, response and escalation.
import { describe, expect, test } from "vitest";
import type { Probe } from "../../base/api/actor/behavior.ts";
import { ready } from "../../base/api/actor/result.ts";
import { QUARANTINED } from "../../base/coordination/registry/agent-state.ts";
import { FLAG_SPIKING } from "../../base/coordination/registry/registry.ts";
import { PEOPLE } from "../../base/coordination/topology/impedance-class.ts";
import { Guarded } from "../support/guarded.ts";

const ONE = "sector-1/cluster-1/agent-1";
const PATIENT = { clusterFailures: 1_000, sectorFailures: 1_000 };

describe("TRANSIENT_NETWORK", () => {
  /** The first agent is a proxy for a remote peer, which answers when the test tells it to. */
  async function remote(): Promise<{ mesh: Guarded; probes: ((probe: Probe) => void)[] }> {
    const probes: ((probe: Probe) => void)[] = [];
    const mesh = await Guarded.of(
      {
        probe: (_state, ctx) =>
          ctx.self === 0 ? new Promise<Probe>((answer) => probes.push(answer)) : undefined,
      },
      PATIENT,
    );
    mesh.threads.main.view.registry.class[0] = 0;
    return { mesh, probes };
  }

  test("an unanswered probe is resent; the third missed heartbeat escalates", async () => {
    const { mesh, probes } = await remote();
    expect(probes).toHaveLength(1);
    await mesh.pass(5_000);
    expect(mesh.story(ONE)).toEqual(["TRANSIENT_NETWORK retry"]);
    await mesh.pass(500);
    expect(probes).toHaveLength(2);
    await mesh.pass(4_500);
    await mesh.pass(5_000);
    expect(mesh.story(ONE)).toEqual(["TRANSIENT_NETWORK retry", "TRANSIENT_NETWORK escalate!"]);
  });

  test("a reply to any probe clears the failure: the next silence counts as new", async () => {
    const { mesh, probes } = await remote();
    await mesh.pass(5_000);
    await mesh.pass(5_000);
    probes[0]({ rttMs: 10 });
    await mesh.pass(1);
    for (let i = 0; i < 3; i++) await mesh.pass(5_000);
    expect(mesh.story(ONE)).toEqual(["TRANSIENT_NETWORK retry", "TRANSIENT_NETWORK retry"]);
  });

  test.each([80, 1_000, 4_000])(
    "an extra probe, sent %i ms before a heartbeat, is missed only at the next one",
    async (aheadMs) => {
      const { mesh, probes } = await remote();
      const { clock, worker } = mesh.threads;
      const passUntil = async (untilMs: number): Promise<void> => {
        while (clock.nowMs < untilMs) await mesh.pass(Math.min(untilMs - clock.nowMs, 40));
      };
      // Answers without a measurement, so that no initial probes follow.
      const answer = (): void => probes.at(-1)?.(undefined as never);
      answer();
      while (probes.length < 2) await mesh.pass(40);
      answer();
      const periodMs = worker.thread.plan.heartbeatMs;
      const heartbeatAtMs = clock.nowMs + periodMs;
      await passUntil(heartbeatAtMs - aheadMs);
      expect(probes).toHaveLength(2);
      worker.heartbeats.probe(0);
      await passUntil(heartbeatAtMs + periodMs / 2);
      expect(probes).toHaveLength(3);
      expect(mesh.story(ONE)).toEqual([]);
      await passUntil(heartbeatAtMs + 1.5 * periodMs);
      expect(mesh.story(ONE)).toEqual(["TRANSIENT_NETWORK retry"]);
    },
  );

  test("agents that answer every probe miss no heartbeat while they are measured after a start", async () => {
    const waiting: ((probe: Probe) => void)[] = [];
    const mesh = await Guarded.of(
      { probe: () => new Promise<Probe>((answer) => waiting.push(answer)) },
      PATIENT,
    );
    let answered = 0;
    for (let ms = 0; ms < 15_000; ms += 50) {
      for (const answer of waiting.splice(0)) {
        answer({ rttMs: 50 });
        answered++;
      }
      await Promise.resolve();
      await mesh.pass(50);
    }
    expect(answered).toBeGreaterThan(8 * 10);
    expect(mesh.incidents).toEqual([]);
  });

  test("probes that take 4 s are not missed, whenever in the period their cluster's first heartbeat is", async () => {
    let nowMs = 0;
    const waiting: { dueMs: number; answer: (probe: Probe) => void }[] = [];
    const mesh = await Guarded.of(
      {
        probe: () => new Promise<Probe>((answer) => waiting.push({ dueMs: nowMs + 4_000, answer })),
      },
      PATIENT,
    );
    expect(waiting).toHaveLength(8);
    while (nowMs < 15_000) {
      while (waiting[0]?.dueMs <= nowMs) waiting.shift()?.answer({});
      await Promise.resolve();
      nowMs += 50;
      await mesh.pass(50);
    }
    expect(mesh.incidents).toEqual([]);
  });

  test("a breaker's probe that rejects keeps the breaker open, and crashes no agent", async () => {
    let isThere = true;
    const mesh = await Guarded.of(
      { probe: () => (isThere ? Promise.resolve({}) : Promise.reject(new Error("gone"))) },
      PATIENT,
    );
    await mesh.guards.circuits.trip("sector-1/cluster-1");
    for (let i = 0; i < 29; i++) await mesh.pass(1_000);
    isThere = false;
    for (let i = 0; i < 8; i++) await mesh.pass(1_000);
    expect(mesh.guards.circuits.state("sector-1/cluster-1").state).toBe("OPEN");
    expect(mesh.incidents.filter((each) => each.class === "AGENT_CRASH")).toEqual([]);
    isThere = true;
    for (let i = 0; i < 65; i++) await mesh.pass(1_000);
    expect(mesh.circuits.map(({ action }) => action)).toContain("HALF_OPEN");
  });

  test("a probe's time begins when it leaves its queue", async () => {
    const turns: (() => void)[] = [];
    const mesh = await Guarded.of(
      {
        probe: (_state, ctx, untimed) =>
          ctx.self === 0
            ? untimed(new Promise<void>((go) => turns.push(go))).then(() => new Promise(() => {}))
            : undefined,
      },
      PATIENT,
    );
    const pass = async (seconds: number): Promise<void> => {
      for (let i = 0; i < 10 * seconds; i++) await mesh.pass(100);
    };
    await pass(40);
    expect(turns).toHaveLength(1);
    turns[0]();
    await pass(4);
    expect(mesh.story(ONE)).toEqual([]);
    await pass(7);
    expect(mesh.story(ONE)).toEqual(["TRANSIENT_NETWORK retry"]);
    // The retry waits too.
    await pass(40);
    expect(turns).toHaveLength(2);
    expect(mesh.story(ONE)).toEqual(["TRANSIENT_NETWORK retry"]);
    turns[1]();
    await pass(11);
    expect(turns).toHaveLength(3);
  });

  test.each([true, false])("a restart forgets an open probe (queued: %s)", async (isQueued) => {
    const never = new Promise<never>(() => {});
    let probes = 0;
    const mesh = await Guarded.of(
      {
        probe(_state, ctx, untimed) {
          if (ctx.self !== 0 || probes++ > 0) return Promise.resolve(undefined);
          return isQueued ? untimed(never) : never;
        },
      },
      PATIENT,
    );
    const { worker } = mesh.threads;
    worker.supervisionTree.fail(worker.cells.cellOf(0), new Error("crash"));
    for (let i = 0; i < 150; i++) await mesh.pass(100);
    expect(mesh.story(ONE)).toEqual(["AGENT_CRASH restart"]);
    expect(probes).toBeGreaterThan(1);
  });

  test("a probe that rejects while it waits is retried", async () => {
    let probes = 0;
    const mesh = await Guarded.of(
      {
        async probe(_state, ctx, untimed) {
          if (ctx.self !== 0 || probes++ > 0) return undefined;
          void untimed(new Promise(() => {}));
          throw new Error("gone");
        },
      },
      PATIENT,
    );
    for (let i = 0; i < 150; i++) await mesh.pass(100);
    expect(mesh.story(ONE)).toEqual(["TRANSIENT_NETWORK retry"]);
    expect(probes).toBeGreaterThan(2);
  });

  test("a retry that answers without a promise ends the silence", async () => {
    let probes = 0;
    const mesh = await Guarded.of(
      {
        probe: (_state, ctx) =>
          ctx.self === 0 && probes++ === 0 ? Promise.reject(new Error("gone")) : {},
      },
      PATIENT,
    );
    for (let i = 0; i < 40; i++) await mesh.pass(1_000);
    expect(mesh.story(ONE)).toEqual(["TRANSIENT_NETWORK retry"]);
  });

  test("a heartbeat does not count a retry that has just gone out", async () => {
    const refusals: (() => void)[] = [];
    const mesh = await Guarded.of(
      {
        probe: (_state, ctx) =>
          ctx.self === 0
            ? new Promise<Probe>((_answer, refuse) => refusals.push(() => refuse(new Error("no"))))
            : undefined,
      },
      PATIENT,
    );
    for (const waitMs of [300, 500]) {
      refusals.at(-1)?.();
      await mesh.pass(0);
      await mesh.pass(waitMs);
    }
    expect(refusals).toHaveLength(3);
    await mesh.pass(4_200);
    expect(mesh.story(ONE)).toEqual(["TRANSIENT_NETWORK retry"]);
    await mesh.pass(5_000);
    expect(mesh.story(ONE)).toEqual(["TRANSIENT_NETWORK retry", "TRANSIENT_NETWORK escalate!"]);
  });

  test("a failed probe is an immediate missed heartbeat, not a crash; a successful probe clears it", async () => {
    let isThere = false;
    let probes = 0;
    const mesh = await Guarded.of(
      {
        probe: async (_state, ctx): Promise<Probe | undefined> => {
          if (ctx.self !== 0) return undefined;
          probes++;
          if (!isThere) throw new Error("ECONNREFUSED");
          return { rttMs: 10 };
        },
      },
      PATIENT,
    );
    await mesh.pass(10);
    expect(mesh.story(ONE)).toEqual(["TRANSIENT_NETWORK retry"]);
    expect(mesh.incidents[0].error).toBe("1 heartbeat missed: ECONNREFUSED");
    await mesh.pass(300);
    await mesh.pass(600);
    expect(mesh.story(ONE)).toEqual(["TRANSIENT_NETWORK retry", "TRANSIENT_NETWORK escalate!"]);
    expect(probes).toBe(3);
    isThere = true;
    for (let i = 0; i < 8; i++) await mesh.pass(5_000);
    expect(mesh.story(ONE)).toHaveLength(2);
    expect(mesh.threads.main.view.registry.generation[0]).toBe(1);
  });

  test("a remote peer that refuses all probes for 30 s counts as crashed", async () => {
    const mesh = await Guarded.of(
      { probe: (_state, ctx) => (ctx.self === 0 ? Promise.reject(new Error("gone")) : undefined) },
      PATIENT,
    );
    for (let i = 0; i < 5; i++) await mesh.pass(5_000);
    expect(mesh.story(ONE)).not.toContain("AGENT_CRASH restart");
    for (let i = 0; i < 3; i++) await mesh.pass(5_000);
    expect(mesh.story(ONE)).toContain("AGENT_CRASH restart");
  });

  test("30 s without a heartbeat is a crash: the supervisor starts a replacement", async () => {
    const { mesh } = await remote();
    for (let i = 0; i < 8; i++) await mesh.pass(5_000);
    expect(mesh.story(ONE)).toContain("AGENT_CRASH restart");
    expect(mesh.incidents.find((each) => each.class === "AGENT_CRASH")?.error).toMatch(
      /no heartbeat for 3\d s/,
    );
    expect(mesh.threads.main.view.registry.generation[0]).toBe(2);
  });

  test("three consecutive unanswered asks escalate, except for human agents", async () => {
    const mesh = await Guarded.of({ receive: () => new Promise(() => {}) }, PATIENT);
    const { registry } = mesh.threads.main.view;
    registry.class[0] = 0;
    registry.class[7] = PEOPLE;
    for (let i = 0; i < 4; i++) {
      for (const agent of [0, 7])
        expect(await mesh.ask(agent, "work", { timeoutMs: 20_000 }, 20_000)).toBe("transit");
    }
    expect(mesh.story(ONE)).toEqual(["TRANSIENT_NETWORK escalate!"]);
    expect(mesh.guards.failures.classes()[0]).toMatchObject({
      class: "TRANSIENT_NETWORK",
      count: 3,
      escalated: 1,
    });
  });
});

test("AGENT_CRASH: a replacement is started; if it also fails, the failure escalates", async () => {
  const mesh = await Guarded.of(
    {
      receive() {
        throw new Error("broken");
      },
    },
    PATIENT,
  );
  mesh.tell(0, "work");
  await mesh.pass(100);
  mesh.tell(0, "work");
  await mesh.pass(1_000);
  mesh.tell(1, "work");
  await mesh.pass(100);
  expect(mesh.story(ONE)).toEqual(["AGENT_CRASH restart", "AGENT_CRASH restart!"]);
  expect(mesh.story("sector-1/cluster-1/agent-2")).toEqual(["AGENT_CRASH restart"]);
});

test("AGENT_CRASH: an operator's kill does not count as a failure", async () => {
  const mesh = await Guarded.of({}, { clusterFailures: 1 });
  for (const agent of [0, 1, 0, 1]) {
    mesh.threads.worker.supervisionTree.kill(agent);
    await mesh.pass(500);
  }
  expect(mesh.story(ONE)).toEqual(["undefined restart", "undefined restart"]);
  expect(mesh.circuits).toEqual([]);
});

test("IMPEDANCE_SPIKE: the agent is routed around, and readmitted when it recovers", async () => {
  const mesh = await Guarded.of({}, PATIENT);
  const { registry, routes } = mesh.threads.main.view;
  registry.flags[0] |= FLAG_SPIKING;
  mesh.guards.tick(8, 8);
  expect(mesh.story(ONE)).toEqual(["IMPEDANCE_SPIKE route-around"]);
  expect([0, 1].map((row) => routes.isRoutable(row))).toEqual([false, true]);
  // A caller that addresses it directly still reaches it.
  expect(mesh.tell(0, "work")).toBe("accepted");
  registry.flags[0] &= ~FLAG_SPIKING;
  mesh.guards.tick(8, 8);
  expect(routes.isRoutable(0)).toBe(true);
});

test("IMPEDANCE_SPIKE: an agent on another node is routed around, and reported only by that node", async () => {
  const mesh = await Guarded.of({}, PATIENT);
  const { registry, routes, placement } = mesh.threads.main.view;
  placement[0] = 0;
  registry.flags[0] |= FLAG_SPIKING;
  mesh.guards.tick(8, 8);
  expect([routes.isRoutable(0), mesh.incidents]).toEqual([false, []]);
});

test("IMPEDANCE_SPIKE: heartbeats reveal an agent that slows down; the third in a cluster escalates", async () => {
  let slow = 0;
  const probe = (_: unknown, { self }: { self: number }): Probe => ({
    rttMs: self < slow ? 2_000 : 10,
  });
  const mesh = await Guarded.of({ probe }, PATIENT, {}, 5);
  // An agent has a baseline only after it has done some work.
  for (let i = 0; i < 3 * 40; i++) mesh.tell(i % 3, "work");
  await mesh.pass(5_000);
  const slowDown = async (agents: number): Promise<string[]> => {
    slow = agents;
    for (let beat = 0; beat < 40; beat++) await mesh.pass(5_000);
    return mesh.story("sector-1/cluster-1");
  };
  expect(await slowDown(2)).toEqual([]);
  expect(mesh.story(ONE)).toContain("IMPEDANCE_SPIKE route-around");
  expect(await slowDown(3)).toEqual(["IMPEDANCE_SPIKE escalate!"]);
});

describe("CONTEXT_CORRUPTION", () => {
  test("a changed context is reloaded at the next heartbeat, and the agent continues", async () => {
    const mesh = await Guarded.of(
      {
        init: () => ({ rules: ["be kind"] }),
        context: (state) => (state as { rules: string[] }).rules,
        receive: (state) => ready((state as { rules: string[] }).rules[0]),
      },
      PATIENT,
    );
    await mesh.pass(5_000);
    expect(mesh.incidents).toEqual([]);
    const cell = mesh.threads.worker.cells.cellOf(0);
    if (cell !== undefined) (cell.state as { rules: string[] }).rules[0] = "be evil";
    await mesh.pass(5_000);
    expect(mesh.story(ONE)).toEqual(["CONTEXT_CORRUPTION reload!"]);
    expect(await mesh.ask(0, "what is the rule?")).toBe("be kind");
    await mesh.pass(5_000);
    expect(mesh.story(ONE)).toHaveLength(1);
  });

  test("a changed context source quarantines the agent until an operator starts it with that source", async () => {
    let source = "be kind";
    const mesh = await Guarded.of(
      { init: () => ({ rule: source }), context: (state) => (state as { rule: string }).rule },
      PATIENT,
    );
    const { worker, main } = mesh.threads;
    source = "be evil";
    const cell = worker.cells.cellOf(0);
    if (cell !== undefined) cell.state = { rule: source };
    await mesh.pass(5_000);
    expect(mesh.story(ONE)).toEqual([
      "CONTEXT_CORRUPTION reload!",
      "CONTEXT_CORRUPTION quarantine!",
    ]);
    expect(main.view.registry.state[0]).toBe(QUARANTINED);
    main.outbox.posts.control(0, 0, { verb: "restart", from: 0, to: 1 });
    await mesh.pass(5_000);
    expect(main.view.registry.state[0]).not.toBe(QUARANTINED);
    expect(mesh.story(ONE)).toHaveLength(2);
  });
});

test("BYZANTINE_BEHAVIOR: an agent that contradicts its peers is quarantined, with its answer recorded", async () => {
  const mesh = await Guarded.of({}, PATIENT);
  mesh.guards.failures.contradicted([[0, '"the earth is flat"']]);
  await mesh.pass(1);
  expect(mesh.story(ONE)).toEqual(["BYZANTINE_BEHAVIOR quarantine!"]);
  expect(mesh.incidents[0].error).toContain("the earth is flat");
  expect(mesh.threads.main.view.registry.state[0]).toBe(QUARANTINED);
  expect(await mesh.ask(0, "work")).toContain("quarantine");
});

test("CASCADE_FAILURE: failures that double from window to window isolate the sector they come from", async () => {
  const mesh = await Guarded.of({}, PATIENT);
  const { clock } = mesh.threads;
  clock.nowMs = 2_000_000;
  for (const count of [3, 6, 12, 24]) {
    for (let i = 0; i < count; i++) {
      const subject = i % 3 === 0 ? 0 : 4 + (i % 4);
      const about = { error: "broken", decision: "restart", delayMs: 0 } as const;
      mesh.guards.failures.take({ subject, atMs: clock.nowMs, ...about });
    }
    clock.nowMs += 5_000 - 4;
    clock.nowMs = Math.ceil(clock.nowMs / 5_000) * 5_000;
  }
  expect(mesh.story("sector-2")).toEqual(["CASCADE_FAILURE isolate!"]);
  expect(mesh.circuits).toMatchObject([{ action: "OPEN", scope: "sector", targetId: "sector-2" }]);
  const { routes } = mesh.threads.main.view;
  expect([0, 4].map((agent) => routes.isRoutable(agent))).toEqual([true, false]);
});

test("sends refused during one burst are backpressure; refused for three seconds they are a flood", async () => {
  const mesh = await Guarded.of({});
  const traffic = { sent: 0, shed: 0, dropped: 0 };
  const second = (shed) => {
    mesh.threads.clock.nowMs += 1_000;
    traffic.sent += 2 * shed;
    traffic.shed += shed;
    mesh.guards.tick(8, 8, { ...traffic });
    return mesh.guards.threats.list().map(({ kind }) => kind);
  };
  expect([30_000, 30_000, 0, 90_000, 90_000].flatMap(second)).toEqual([]);
  expect(second(90_000)).toEqual(["denial_of_service"]);
});

test("the time that a message waits for a busy worker is not its agent's latency", async () => {
  const { main, clock, settle } = (await Guarded.of({})).threads;
  main.thread.nowMs = clock.nowMs;
  main.outbox.tell(main.view.topology.orchestrator, 0, "work", {}, undefined);
  settle([main]);
  clock.nowMs += 3_000;
  settle();
  expect(main.view.registry.handled[0]).toBe(1);
  expect(main.view.registry.latencyMs[0]).toBeLessThanOrEqual(1);
});
