// An upgrade of two nodes from the last release by a full stop, under bank transfers and with operations that wait.
// Needs a clone with its history.
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Bank } from "../support/bank.ts";
import { until } from "../support/mesh.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { count, type Proof, type Row } from "./proof.ts";

const RELEASE = "ebd200d4";
const PROJECT = fileURLToPath(new URL("../../", import.meta.url));
const PROGRAM = "test/support/bank-process.mjs";
const PUMP = "test/agents/dosing-pump.mjs";
const PUMPS = [1, 2, 3, 4].flatMap((line) => [1, 2].map((n) => `line-${line}/pump-${n}`));
const COUNTERS = ["a", "b", "c", "d", "e", "f"];
/** How long the operations wait, ms. The old nodes stop within that time. */
const WAIT_MS = 30_000;
const PATIENCE_MS = 120_000;

interface Upgrade {
  readonly fault: string;
  readonly stop: (nodes) => Promise<unknown>;
  readonly sharedStore?: "jetstream";
  /**
   * As on a hosting platform: no NATS, and each start has a new name and an empty disk. The release keeps its waiting
   * operations on the disks, so they are issued again, as the upgrade notes say.
   */
  readonly isHosted?: true;
}

async function stopGracefully(node): Promise<void> {
  await node.ask("rest");
  await node.ask("stop");
  await node.kill();
}

async function stopInTurn(nodes): Promise<void> {
  for (const node of nodes) await stopGracefully(node);
}

const stopTogether = (nodes) => Promise.all(nodes.map(stopGracefully));

const UPGRADES: readonly Upgrade[] = [
  { fault: "stopped together", stop: stopTogether },
  { fault: "stopped in turn", stop: stopInTurn },
  { fault: "killed", stop: (nodes) => Promise.all(nodes.map((node) => node.kill())) },
  { fault: "stopped together, with JetStream", stop: stopTogether, sharedStore: "jetstream" },
  {
    fault: "stopped in turn, replaced without disks, and their operations issued again",
    stop: stopInTurn,
    isHosted: true,
  },
];

/** Builds the release in `directory`, with this commit's test program. */
function buildRelease(directory: string): void {
  mkdirSync(directory);
  execSync(`git archive ${RELEASE} | tar -x -C "$TARGET"`, {
    cwd: PROJECT,
    env: { ...process.env, TARGET: directory },
  });
  symlinkSync(join(PROJECT, "node_modules"), join(directory, "node_modules"));
  execSync(`node -e "import('./scripts/bundle.mjs').then(({ bundle }) => bundle())"`, {
    cwd: directory,
  });
  for (const file of [PROGRAM, PUMP]) copyFileSync(join(PROJECT, file), join(directory, file));
}

async function upgrade({ stop, sharedStore, isHosted }: Upgrade, release, root, bank, cleanUps) {
  const [nats, postgres] = [await NatsServer.start(), await PostgresServer.start()];
  cleanUps.push(() => Promise.all([nats.stop(), postgres.stop()]));
  const start = (name, code) =>
    bank.start(
      {
        agent: join(code, PUMP),
        tree: { line: { clusters: 4, agents: { pump: 2 } } },
        maxActive: 64,
        workers: 1,
        dataDir: join(root, name),
        store: { url: postgres.url(), password: OWNER_PASSWORD, node: name },
        nodes: {
          ...(!isHosted && { join: nats.url, sharedStore }),
          name,
          secret: "s".repeat(32),
          leaseMs: 4000,
          expected: 2,
        },
      },
      join(code, PROGRAM),
    );

  const old = await Promise.all(["a", "b"].map((name) => start(name, release)));
  for (const node of old) await node.transfer();
  await bank.progress(300);
  await assert.rejects(start("early", PROJECT), /MESH_NODE_PROTOCOL/);
  await bank.progress(300);
  for (const key of COUNTERS) await old[0].ask("counter", key, "add");
  await old[0].ask("planDose", "now", Date.now() + 1000);
  const doses = async (node) => new Set(await node.ask("doses", PUMPS));
  await until("the first dose", async () => !(await doses(old[0])).has(0), PATIENCE_MS);
  const atMs = Date.now() + WAIT_MS;
  const plan = async (nodes): Promise<void> => {
    for (const [i, node] of nodes.entries()) await node.ask("planDose", `dose-${i}`, atMs);
    await nodes[0].ask("planCount", atMs);
  };
  await plan(old);
  // A waiting operation confirms nothing to its caller, so the kill needs time for it to be stored.
  await bank.progress(300);
  await stop(old);
  assert.ok(Date.now() < atMs, "the nodes have stopped while the operations waited");

  const names = isHosted ? ["c", "d"] : ["a", "b"];
  const nodes = await Promise.all(names.map((name) => start(name, PROJECT)));
  if (isHosted) await plan(nodes);
  for (const node of nodes) await node.transfer();
  await bank.progress(300);
  for (const node of nodes) await node.ask("rest");
  await bank.audit(nodes[0]);
  const haveEnded = async () =>
    Date.now() > atMs &&
    (await Promise.all(nodes.map((node) => node.ask("operations")))).flat().length === 0;
  await until("the operations' end", haveEnded, PATIENCE_MS);
  assert.deepEqual(await doses(nodes[1]), new Set([3]));
  for (const key of COUNTERS) assert.equal(await nodes[1].ask("counter", key, "read"), 2);
}

export const releaseUpgrade: Proof = {
  name: "release-upgrade",
  question: "Does an upgrade of two nodes from the last release by a full stop lose nothing?",
  run: async ({ tell }) => {
    const root = mkdtempSync(join(tmpdir(), "mesh-release-"));
    const release = join(root, "release");
    const rows: Row[] = [];
    try {
      buildRelease(release);
      for (const [i, each] of UPGRADES.entries()) {
        const cleanUps = [];
        const bank = new Bank((end) => cleanUps.push(end));
        const violation = await upgrade(each, release, join(root, `${i}`), bank, cleanUps).catch(
          (error) => error.message,
        );
        for (const cleanUp of cleanUps.reverse()) await cleanUp();
        tell(`${each.fault}: ${violation ?? "nothing was lost"}`);
        rows.push({
          fault: `two nodes of commit ${RELEASE} ${each.fault}`,
          count: `${count(bank.acknowledged, "acknowledged transfers")}, 3 waiting operations`,
          outcome: violation ?? "0 lost, 0 twice",
          holds: violation === undefined,
        });
      }
    } finally {
      rmSync(root, { recursive: true, force: true, maxRetries: 5 });
    }
    return rows;
  },
};
