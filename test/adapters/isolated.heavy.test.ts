// Untrusted agents that misbehave harm only themselves.
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { IsolatedProcess } from "../../features/network/adapters/isolated/isolated-process.ts";
import type { Envelope, Mesh } from "../../index.ts";
import { agentModule, call, createMesh, until } from "../support/mesh.ts";

const PUPPET = "sector-2/cluster-1/agent-1";
const hostile = (number: number): string => `sector-1/cluster-1/agent-${number}`;

let folder: string;
let mesh: Mesh;
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "mesh-isolated-"));
  process.env.MESH_SECRET_OF_TEST = "not for everybody";
  mesh = await createMesh({
    agent: (address) =>
      address.startsWith("sector-1/")
        ? {
            module: agentModule("hostile-stateful"),
            isolation: "process",
            // What namespaces hide from it is tested in isolated-reach.test.ts.
            allowWithoutNamespaces: true,
            capabilities: ["hostile"],
            memoryMb: 48,
            turnMs: 1_000,
          }
        : agentModule("commanded"),
    topology: { sectors: 2, clustersPerSector: 1, agentsPerCluster: 13, spawnCapacity: 0 },
    // The trusted agents are on the same thread.
    workers: 1,
    // All of them in one cluster, whose circuit would open.
    breakers: { clusterFailures: 1_000 },
    log: "silent",
  });
});
afterAll(async () => {
  await mesh.stop();
  await rm(folder, { recursive: true });
});

describe("an agent in a separate process", () => {
  test("replies, keeps state, tells and asks under its own identity, and is found by capability", async () => {
    expect(await call(mesh, hostile(1), { do: "count" })).toBe(1);
    expect(await call(mesh, hostile(1), { do: "count" })).toBe(2);
    expect(mesh.select("hostile")).toHaveLength(13);
    const message = { do: "envelope" };
    expect(await call(mesh, hostile(1), { do: "ask", to: PUPPET, message })).toMatchObject({
      state: 1,
      value: { sender: mesh.ref(hostile(1)) },
    });
    await call(mesh, hostile(1), { do: "tell", to: PUPPET, message: { do: "note", id: 5 } });
    await until("told", async () => ((await call(mesh, PUPPET, { do: "count" })) as number) === 1);
    await expect(call(mesh, hostile(1), { do: "fail" })).rejects.toThrow(/told to fail/);
  });

  test("draws new random numbers in each turn", async () => {
    const numbers = new Set<unknown>();
    for (let i = 0; i < 5; i++) numbers.add(await call(mesh, hostile(1), { do: "random" }));
    expect(numbers.size).toBe(5);
  });

  test("has an idempotency key and a Lamport timestamp for each message", async () => {
    const first = (await call(mesh, hostile(1), { do: "envelope" })) as Envelope;
    const second = (await call(mesh, hostile(1), { do: "envelope" })) as Envelope;
    expect(first.originId).toBeTypeOf("string");
    expect(second.originId).not.toBe(first.originId);
    expect(second.lamport).toBeGreaterThan(first.lamport);
  });

  test("gets a status when it awaits a receipt", async () => {
    expect(await call(mesh, hostile(1), { do: "awaitTell", to: PUPPET })).toBe("accepted");
  });

  test("has no environment, no files outside its directory, no child processes and no threads", async () => {
    expect(await call(mesh, hostile(2), { do: "env" })).toEqual({});
    const path = join(folder, "secret");
    const denied = "ERR_ACCESS_DENIED";
    expect(await call(mesh, hostile(2), { do: "files", path })).toEqual({
      read: denied,
      write: denied,
      passwords: denied,
      spawn: denied,
    });
    expect(await call(mesh, hostile(2), { do: "child" })).toBe(denied);
    expect(await call(mesh, hostile(2), { do: "thread" })).toBe(denied);
  });

  test("can log but not send after its turn has ended, and its process keeps running", async () => {
    const life = await call(mesh, hostile(1), { do: "life" });
    await call(mesh, hostile(1), { do: "lateWork", to: PUPPET });
    const said = (): Promise<unknown> => call(mesh, hostile(1), { do: "late" });
    await until("it was late", async () => (await said()) !== "nothing yet");
    expect(await said()).toBe("MESH_ISOLATED");
    expect(await call(mesh, hostile(1), { do: "life" })).toBe(life);
  });

  const worst: readonly (readonly [verb: string, why: RegExp])[] = [
    ["exit", /its process has ended: exit 3/],
    ["loop", /a turn of more than 1000 ms/],
    ["never", /a turn of more than 1000 ms/],
    ["heap", /its process has ended/],
    ["buffers", /MiB of memory|its process has ended/],
    ["garbage", /its process has ended/],
    ["bloat", /a frame of 8388604 bytes/],
    ["huge", /a frame of 2147483647 bytes/],
    ["forge", /it sent a message outside a turn/],
    [
      "flood",
      /more than 10000 protocol messages in a turn|a turn of more than 1000 ms|MiB of memory/,
    ],
  ];
  test.each(worst)(
    "that misbehaves (%s) fails like any agent, and others are still served",
    async (verb, why) => {
      const number = 3 + worst.findIndex(([name]) => name === verb);
      await call(mesh, hostile(13), { do: "count" });
      const before = (await call(mesh, hostile(13), { do: "count" })) as number;
      let over = false;
      const bad = mesh.ask(hostile(number), { do: verb }, { timeoutMs: 30_000 }).then(
        (answer) => `answered ${JSON.stringify(answer)}`,
        (error: Error) => error.message,
      );
      const ended = bad.then(() => {
        over = true;
      });
      let served = 0;
      for (; !over; served++) await call(mesh, PUPPET, { do: "echo", value: served }, 5_000);
      await ended;
      expect(await bad).toMatch(why);
      expect(served).toBeGreaterThan(0);
      // It restarts; its neighbour in that process has the state of its last turn.
      expect(await call(mesh, hostile(13), { do: "count" })).toBe(before + 1);
      await until("it is back", () =>
        mesh.ask(hostile(number), { do: "echo", value: "back" }).then(
          ({ state }) => state === 1,
          () => false,
        ),
      );
      expect(mesh.status().restarts.workers).toBe(0);
    },
  );

  test("ends with its mesh: no process is left", async () => {
    const name = fileURLToPath(
      new URL("../../dist/adapters/isolated/isolated-host.js", import.meta.url),
    );
    const own = async (): Promise<number> => {
      const children = await readFile(`/proc/${process.pid}/task/${process.pid}/children`, "utf8");
      const lines = await Promise.all(
        children
          .trim()
          .split(" ")
          .filter(Boolean)
          .map((pid) => readFile(`/proc/${pid}/cmdline`, "utf8").catch(() => "")),
      );
      return lines.filter((line) => line.includes(name)).length;
    };
    const one = await createMesh({
      agent: {
        module: agentModule("hostile"),
        isolation: "process",
        allowWithoutNamespaces: true,
      },
      topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 1, spawnCapacity: 0 },
      workers: 1,
      log: "silent",
    });
    expect(await call(one, hostile(1), { do: "count" })).toBe(1);
    const before = await own();
    await one.stop();
    await until("ended", async () => (await own()) === before - 1 || before === 0);
  });
});

test.each([
  [false, 2],
  [true, 3],
])(
  "priority 3 is limited to agents that are allowed to use it (critical: %s)",
  async (critical, priority) => {
    await using one = await createMesh({
      agent: {
        module: agentModule("hostile"),
        isolation: "process",
        allowWithoutNamespaces: true,
        critical,
      },
      topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2, spawnCapacity: 0 },
      workers: 1,
      log: "silent",
    });
    const question = { to: hostile(2), message: { do: "priority" }, options: { priority: 3 } };
    expect(await call(one, hostile(1), { do: "ask", ...question })).toMatchObject({
      value: priority,
    });
  },
);

test("output from a restarted agent's old turn is ignored, and does not affect its neighbours", async () => {
  await using one = await createMesh({
    agent: { module: agentModule("hostile"), isolation: "process", allowWithoutNamespaces: true },
    topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2, spawnCapacity: 0 },
    workers: 1,
    log: "silent",
  });
  const [agent, neighbour] = [hostile(1), hostile(2)];
  expect(await call(one, neighbour, { do: "count" })).toBe(1);
  const cutOff = expect(call(one, agent, { do: "hold", to: neighbour })).rejects.toThrow();
  await until("it is at it", () => call(one, neighbour, { do: "holds" }));
  await one.restart(agent);
  await cutOff;
  await call(one, neighbour, { do: "goOn" });
  const said = (): Promise<unknown> => call(one, neighbour, { do: "late" });
  await until("it has spoken", async () => (await said()) !== "nothing yet");
  expect(await said()).toBe("MESH_INCARNATION_ENDED");
  expect(await call(one, neighbour, { do: "count" })).toBe(2);
});

describe("an isolated agent's mistake spares a neighbour in mid-turn", () => {
  /** The answer to the message, or its error as text. */
  async function outcomeOf(message: object): Promise<unknown> {
    await using one = await createMesh({
      agent: {
        module: agentModule("careless"),
        isolation: "process",
        allowWithoutNamespaces: true,
        turnMs: 30_000,
      },
      topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 4, spawnCapacity: 0 },
      workers: 1,
      log: "silent",
    });
    const [agent, neighbour, receiver, other] = [1, 2, 3, 4].map(hostile);
    const held = call(one, neighbour, { do: "hold", to: other }, 30_000);
    await until("it is at it", () => call(one, other, { do: "holds" }));
    const outcome = await call(one, agent, { ...message, to: receiver }, 30_000).catch(String);
    await call(one, other, { do: "goOn" });
    await held;
    // Nothing has reached the receiver.
    expect(await call(one, receiver, { do: "count" })).toBe(1);
    return outcome;
  }

  test.each([
    ["ttl", "MESH_INVALID_OPTION"],
    ["priority", "MESH_INVALID_OPTION"],
    ["tellUndefined", "MESH_UNKNOWN_ACTOR"],
    ["askUndefined", "MESH_UNKNOWN_ACTOR"],
    ["longTell", "MESH_PAYLOAD_TOO_LARGE"],
    ["longAsk", "MESH_PAYLOAD_TOO_LARGE"],
    ["longLine", "no error"],
    ["manyLines", "MESH_ISOLATED"],
    ["manyParts", "RangeError"],
  ])("and its code goes on: %s", async (which, code) => {
    expect(await outcomeOf({ do: "mistake", which })).toBe(code);
  });

  test.each([
    ["tellNobodyFirst", /no actor .sector-9/],
    ["longAnswer", /raise maxPayloadBytes/],
    ["longRefusal", /raise maxPayloadBytes/],
  ])("and fails its own turn: %s", async (verb, why) => {
    expect(await outcomeOf({ do: verb })).toMatch(why);
  });
});

test("a process that bypasses its host to flood a turn is killed", async () => {
  // { kind: "abort", turn: 1, call: 1 } as a frame. A full pipe makes a write throw, and the loop tries again.
  const frame = Buffer.from("\x18\0\0\0\x83\xa4kind\xa5abort\xa4turn\x01\xa4call\x01", "latin1");
  const module = [
    "data:text/javascript,import{writeSync}from'node:fs';",
    `const frame=Buffer.from('${frame.toString("hex")}','hex');`,
    "export default{init(){for(;;)try{writeSync(3,frame)}catch{}},receive(){}}",
  ].join("");
  const reach = { read: [], network: false, allowWithoutNamespaces: true, dataDir: undefined };
  const limits = { memoryMb: 128, turnMs: 30_000, frameBytes: 1_024, reach };
  const one = new IsolatedProcess(module, undefined, limits);
  await one.ready();
  const who = { self: 0, address: "a", impedanceClass: "CLASS_A_EDGE", seed: 1 };
  const ended = new Promise((resolve, reject) =>
    one.begin((turn) => ({ kind: "init", turn, who }), { resolve, reject, say() {} }),
  );
  await expect(ended).rejects.toThrow(/has ended: more than 10000 protocol messages/);
});

test("invalid isolation options are rejected by name", async () => {
  const options = {
    topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 1 },
    log: "silent",
  } as const;
  const agent = { module: agentModule("hostile"), isolation: "thread" as "process" };
  await expect(createMesh({ agent, ...options })).rejects.toThrow(
    /agent.isolation: expected process/,
  );
});

test("a process that violates the protocol before it is ready is reported and restarted", async () => {
  const module = [
    `data:text/javascript,import{writeSync}from"node:fs";`,
    "writeSync(3,new Uint8Array(4).fill(255));await new Promise(()=>setInterval(()=>{},1e4));",
  ].join("");
  const reach = { read: [], network: false, allowWithoutNamespaces: true, dataDir: undefined };
  const limits = { memoryMb: 128, turnMs: 1_000, frameBytes: 1_024, reach };
  const one = new IsolatedProcess(module, undefined, limits);
  await expect(one.ready()).rejects.toThrow(/its process has ended: a frame of 4294967295 bytes/);
  await expect(one.ready()).rejects.toThrow(/its process has ended: a frame/);
  expect(one.generation).toBe(2);
});

test.each([
  ["export default {", /it cannot load its module: Unexpected end of input/],
  ["throw new Error('no key')", /it cannot load its module: no key/],
  ["export const init = 1", /it cannot load its module: its default export is not a behavior/],
])("a process whose module cannot be loaded reports why: %s", async (text, why) => {
  const reach = { read: [], network: false, allowWithoutNamespaces: true, dataDir: undefined };
  const limits = { memoryMb: 128, turnMs: 1_000, frameBytes: 1_024, reach };
  const one = new IsolatedProcess(`data:text/javascript,${text}`, undefined, limits);
  await expect(one.ready()).rejects.toThrow(why);
});

test("a turn started after a dead process's last message fails instead of hanging", async () => {
  // After its turn it bypasses its host and writes a one-byte frame, which is not a valid message.
  const module = [
    "data:text/javascript,import{writeSync}from'node:fs';",
    "const later=async()=>{for(let i=0;i<20;i++)await null;",
    "writeSync(3,Buffer.from([1,0,0,0,7]))};",
    "export default{init(){later()},receive(){}}",
  ].join("");
  const reach = { read: [], network: false, allowWithoutNamespaces: true, dataDir: undefined };
  const limits = { memoryMb: 128, turnMs: 1_000, frameBytes: 1_024, reach };
  const one = new IsolatedProcess(module, undefined, limits);
  await one.ready();
  const who = { self: 0, address: "a", impedanceClass: "CLASS_A_EDGE", nowMs: 0, seed: 1 } as const;
  const turn = (): Promise<unknown> =>
    new Promise((resolve, reject) =>
      one.begin((number) => ({ kind: "init", turn: number, who }), { resolve, reject, say() {} }),
    );
  const first = turn();
  // So that both of its messages arrive in one chunk.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500);
  await first;
  await expect(turn()).rejects.toThrow(/it sent an invalid protocol message/);
});
