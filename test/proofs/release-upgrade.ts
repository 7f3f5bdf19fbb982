// A rolling upgrade from the last release and a rollback to it, under bank transfers. Needs a clone with its history.
import { execSync } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Bank } from "../support/bank.ts";
import { until } from "../support/mesh.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { count, type Proof } from "./proof.ts";

const RELEASE = "dcaacd7d";
const PROJECT = fileURLToPath(new URL("../../", import.meta.url));

async function roll(bank, root, cleanUps, tell) {
  execSync(`git archive ${RELEASE} | tar -x -C "$TARGET"`, {
    cwd: PROJECT,
    env: { ...process.env, TARGET: root },
  });
  symlinkSync(join(PROJECT, "node_modules"), join(root, "node_modules"));
  execSync(`node -e "import('./scripts/bundle.mjs').then(({ bundle }) => bundle())"`, {
    cwd: root,
  });
  const [nats, postgres] = [await NatsServer.start(), await PostgresServer.start()];
  cleanUps.push(() => Promise.all([nats.stop(), postgres.stop()]));
  const nodes = {};
  const steps = [root, PROJECT, root, PROJECT].flatMap((code) => [
    ["a", code],
    ["b", code],
  ]);
  for (const [name, code] of steps) {
    await nodes[name]?.ask("rest");
    await nodes[name]?.ask("stop");
    await nodes[name]?.kill();
    const options = {
      maxActive: 32,
      workers: 1,
      dataDir: join(root, `data-${name}`),
      store: { url: postgres.url(), password: OWNER_PASSWORD, node: name },
      nodes: { join: nats.url, secret: "s".repeat(32), name, leaseMs: 4000 },
    };
    nodes[name] = await bank.start(options, join(code, "test/support/bank-process.mjs"));
    // An older node gets sectors only when no newer one is left.
    const hasSectors = async () => (await nodes[name].ask("sectors")) > 0;
    if (code === PROJECT || name === "b") await until("a sector", hasSectors, 90_000);
    await nodes[name].transfer();
    await bank.progress(300);
    tell(`${name} runs ${code === root ? RELEASE : "this build"}`);
  }
  for (const node of Object.values(nodes)) await node.ask("rest");
  await bank.audit(nodes.a);
}

export const releaseUpgrade: Proof = {
  name: "release-upgrade",
  question: "Do nodes of the last release and of this one run one mesh without a loss?",
  run: async ({ tell }) => {
    const root = mkdtempSync(join(tmpdir(), "mesh-release-"));
    const cleanUps = [() => rmSync(root, { recursive: true, force: true, maxRetries: 5 })];
    const bank = new Bank((end) => cleanUps.push(end));
    const violation = await roll(bank, root, cleanUps, tell).catch((error) => error.message);
    for (const cleanUp of cleanUps.reverse()) await cleanUp();
    return [
      {
        fault: `two nodes upgraded from commit ${RELEASE}, rolled back and upgraded again, one at a time`,
        count: count(bank.acknowledged, "acknowledged transfers"),
        outcome: violation ?? "0 lost, 0 twice",
        holds: violation === undefined,
      },
    ];
  },
};
