/** Named agents with PostgreSQL as the commit point. Both servers run on this machine. */
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { createMesh, type MeshOptions } from "../../index.ts";
import { NatsServer } from "../../test/support/nats-server.ts";
import { OWNER_PASSWORD, PostgresServer } from "../../test/support/postgres-server.ts";
import { type Bench, type Contestant, parameter } from "../harness/harness.ts";
import { moduleUrl } from "../harness/threads.ts";

const AGENTS = parameter("nodes agents", { smoke: 20, full: 1_000 });
const CALLS_EACH = parameter("nodes calls each", { smoke: 2, full: 100 });
const MAX_ACTIVE = parameter("nodes maxActive", { smoke: 64, full: 30_000 });
const KEYS = Array.from({ length: AGENTS }, (_, key) => String(key));

type OptionsOf = (name: string, expected: number) => MeshOptions & { readonly kinds: string };

/** `sqlite` is a single process, `postgres` has no NATS, and `nats` and `jetstream` have both servers. */
type Setup = "sqlite" | "postgres" | "nats" | "jetstream";

async function withServers(
  setup: Setup,
  run: (optionsOf: OptionsOf) => Promise<void>,
): Promise<void> {
  await using nats =
    setup === "nats" || setup === "jetstream" ? await NatsServer.start() : undefined;
  const postgres = setup === "sqlite" ? undefined : await PostgresServer.start();
  const sharedStore = setup === "jetstream" ? setup : "postgres";
  const root = mkdtempSync(join(tmpdir(), "mesh-bench-"));
  try {
    await run((name, expected) => ({
      kinds: fileURLToPath(moduleUrl("named/kinds")),
      dataDir: join(root, name),
      maxActive: MAX_ACTIVE,
      log: "silent",
      ...(postgres && {
        store: { url: postgres.url(), password: OWNER_PASSWORD, node: name },
        nodes: {
          ...(nats && { join: nats.url }),
          secret: "s".repeat(32),
          name,
          expected,
          sharedStore,
        },
      }),
    }));
  } finally {
    await postgres?.stop();
    rmSync(root, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** Runs a node in another process, until it is disposed. */
function forkNode(options: MeshOptions): { readonly started: Promise<unknown> } & AsyncDisposable {
  const child = fork(moduleUrl("nodes/node-process"), [JSON.stringify(options)]);
  const exited = once(child, "exit");
  return {
    started: once(child, "message"),
    async [Symbol.asyncDispose]() {
      child.kill("SIGKILL");
      await exited;
    },
  };
}

/** All calls begin on the first node, so with two nodes half of them cross. */
function calls(setup: Setup, nodes: 1 | 2 = 1): Contestant {
  return (measured) =>
    withServers(setup, async (optionsOf) => {
      await using other = nodes === 2 ? forkNode(optionsOf("two", nodes)) : undefined;
      await using mesh = await createMesh(optionsOf("one", nodes));
      await other?.started;
      const times: number[] = [];
      for (let round = 0; round < 4; round++) {
        const fromMs = performance.now();
        const lanes = KEYS.map(async (key) => {
          for (let i = 1; i <= CALLS_EACH; i++)
            assert.equal(await mesh.get("counter", key).add(1), round * CALLS_EACH + i);
        });
        await Promise.all(lanes);
        times.push(performance.now() - fromMs);
      }
      measured("perSecond", (AGENTS * CALLS_EACH * 1000) / times.slice(1).sort((a, b) => a - b)[1]);
    });
}

function failover(setup: Setup): Contestant {
  return (measured) =>
    withServers(setup, async (optionsOf) => {
      await using other = forkNode(optionsOf("two", 2));
      await using mesh = await createMesh(optionsOf("one", 2));
      await other.started;
      const addToAll = (idempotencyKey: string): Promise<unknown[]> =>
        Promise.all(KEYS.map((key) => mesh.get("counter", key, { idempotencyKey }).add(1)));
      await addToAll("before");
      const killedMs = performance.now();
      await other[Symbol.asyncDispose]();
      assert.deepEqual(new Set(await addToAll("after")), new Set([2]));
      measured("time", performance.now() - killedMs);
    });
}

/** They need `nats-server` and PostgreSQL. */
export const NODE_BENCHES: readonly Bench[] = [
  {
    name: "nodes.calls",
    question: "How many durable calls a second does one node commit to PostgreSQL?",
    metrics: { perSecond: { unit: "1/s", better: "more" } },
    ours: calls("postgres"),
    peers: { "with NATS": calls("nats"), SQLite: calls("sqlite") },
  },
  {
    name: "nodes.pair",
    question:
      "How many durable calls a second do two nodes commit, with their messages on PostgreSQL?",
    metrics: { perSecond: { unit: "1/s", better: "more" } },
    ours: calls("postgres", 2),
    peers: { "with NATS": calls("nats", 2) },
  },
  {
    name: "nodes.failover",
    question: "How long after a node's death do all agents answer again?",
    metrics: { time: { unit: "ms", better: "less" } },
    ours: failover("postgres"),
    peers: { "with NATS": failover("nats"), JetStream: failover("jetstream") },
  },
];
