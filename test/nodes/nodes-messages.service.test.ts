// Messages that are larger between nodes than between threads, bursts, and messages from spawned children.
import { afterAll, beforeAll, describe, expect } from "vitest";
import type { Answer, MeshStatus } from "../../index.ts";
import { type Counted, count, NodeProcess } from "../support/mesh-node.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

/** A row encoded with its keys is thirty times as long as one encoded by shape. */
const KEYS = Array.from({ length: 10 }, (_, i) => `a_rather_long_name_of_a_figure_${i}`);
const rows = (count: number): object[] =>
  Array.from({ length: count }, () => Object.fromEntries(KEYS.map((key, i) => [key, i])));

let server: NatsServer;
let a: NodeProcess;
let b: NodeProcess;
let inA = "";
let inB = "";

beforeAll(async () => {
  server = await NatsServer.start();
  [a, b] = ["a", "b"].map((name) => new NodeProcess(name, server.url));
  await Promise.all([a.ready, b.ready]);
  for (let sector = 1; sector <= 4; sector++) {
    const address = `sector-${sector}/cluster-1/agent-1`;
    if ((await a.do("hostOf", address)) === "b") inB = address;
    else inA = address;
  }
});

afterAll(async () => {
  await Promise.all([a?.kill(), b?.kill()]);
  await server?.stop();
});

/** The agent answers with the value repeated `times` times. */
function echo(value: unknown, times = 1): Promise<Answer> {
  return a.do<Answer>("ask", inB, { echo: value, times }, { timeoutMs: 8_000 });
}

async function deaths(): Promise<number> {
  const statuses = await Promise.all([a, b].map((node) => node.do<MeshStatus>("status", "node")));
  return statuses.reduce((sum, { restarts }) => sum + restarts.workers, 0);
}

describe("between two nodes", () => {
  test("all answers arrive, even if together they exceed the server's payload limit", async () => {
    const text = "x".repeat(3_000);
    const answers = await Promise.all(Array.from({ length: 900 }, () => echo(text)));
    expect(new Set(answers.map(({ state }) => state))).toEqual(new Set([1]));
  });

  test("a message that exceeds a thread's size limit only because of its keys is handled and answered", async () => {
    const table = rows(1_000);
    expect(await echo(table)).toMatchObject({ state: 1, value: [table] });
    expect(await deaths()).toBe(0);
  });

  test("a message or an answer that is too large for the server is rejected", async () => {
    await expect(echo(rows(4_000))).rejects.toThrow("could not be decoded");
    await expect(echo(rows(1)[0], 4_000)).rejects.toThrow("too long for another node");
    expect(await echo("still here")).toMatchObject({ state: 1, value: ["still here"] });
    expect(await deaths()).toBe(0);
  });

  test("an operation that is too large for the server leaves the other node's agents in TRANSIT", async () => {
    const operation = { payload: { rows: rows(4_000) }, at: "now" };
    const { ready, transit } = await a.do<Record<string, number>>("scatter", operation, {
      timeoutMs: 2_000,
    });
    expect(ready).toBe(20);
    // The agent that just sent the large answers may be routed around as slow.
    expect([19, 20]).toContain(transit);
    expect(await echo("still here")).toMatchObject({ state: 1 });
  });

  test("a spawned child gets an answer from an agent on the other node", async () => {
    const answer = await a.do<Counted>("ask", inA, { spawn: true, child: { ask: inB } });
    expect(answer).toMatchObject({ state: 1, value: { address: inB } });
  });

  test("a reply to a child on the other node is a dead letter, and does not reach its parent", async () => {
    const { total } = await count(a, inA);
    const letters = async () => (await b.do<MeshStatus>("status", "node")).messages.deadLettered;
    const before = await letters();
    await a.do("ask", inA, { spawn: true, child: { callBack: inB } });
    await expect.poll(letters).toBe(before + 1);
    expect(await count(a, inA)).toMatchObject({ total });
  });

  test("a spawned child has no more permissions than its parent at an agent on the other node", async () => {
    const { total } = await count(b, inB);
    const told = { tell: inB, add: 1, asGuarded: true };
    await a.do("ask", inA, told);
    await a.do("ask", inA, { spawn: true, child: told });
    // This ask arrives after both, because they take the same route.
    await a.do("ask", inA, { ask: inB });
    expect(await count(b, inB)).toMatchObject({ total });
  });

  test("an answer whose shape does not fit in a node's table is a failure, and nothing else is lost", async () => {
    // The table has room for 32.
    for (let i = 0; i < 40; i++) await a.do("ask", inA, { add: 0, [`other${i}`]: i });
    const answers = Array.from({ length: 20 }, (_, i) => echo(i));
    const other = Object.fromEntries(KEYS.map((key, i) => [`not_${key}`, i]));
    await expect(echo(other, 1_000)).rejects.toThrow("payload is");
    const states = (await Promise.all(answers)).map(({ state }) => state);
    expect(states).toEqual(states.map(() => 1));
  });
});
