// The ledger of stored accounts on two nodes, of which one is killed and stopped while both take payments.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished } from "vitest";
import { createMesh } from "../../dist/index.js";
import { pause, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";
import { Auditor, Teller, treeOf, WAYS } from "../support/stored-ledger.mjs";

const test = testWith("postgresql");
const PROGRAM = fileURLToPath(new URL("../support/ledger-process.mjs", import.meta.url));
const CODE = {
  agent: new URL("../agents/ledger-agents.mjs", import.meta.url),
  kinds: new URL("../agents/wallet-kinds.mjs", import.meta.url),
};
const tree = treeOf(4);
const PATIENCE_MS = 120_000;

test("the ledger holds through a node's death and its graceful stop", async () => {
  const postgres = await PostgresServer.start({ durable: false });
  onTestFinished(() => postgres.stop());
  postgres.sql("CREATE DATABASE bank");
  const root = temporaryDirectory();
  const optionsOf = (name) => ({
    ...{ workers: 1, checkpointMs: 100, watchdogMs: 60_000, log: "silent", maxActive: 600 },
    dataDir: join(root, name),
    store: { url: postgres.url("bank"), password: OWNER_PASSWORD },
    nodes: { name, leaseMs: 5000 },
  });
  const auditor = new Auditor();
  await using mesh = await createMesh({ ...CODE, tree, ...optionsOf("one") });
  const teller = new Teller(mesh, tree, Math.random, (...line) => auditor.note(...line));
  const hosts = () => [1, 2, 3, 4].map((cluster) => mesh.nodes.hostOf(`bank-${cluster}`));

  async function startOther() {
    const plan = JSON.stringify({ options: optionsOf("two"), tree, onlyServes: true });
    const child = spawn(process.execPath, [PROGRAM, plan], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    onTestFinished(() => void child.kill("SIGKILL"));
    createInterface(child.stdout).on("line", (line) => auditor.note(...JSON.parse(line)));
    await until(
      "its sectors",
      () => hosts().includes("two") && hosts().every(Boolean),
      PATIENCE_MS,
    );
    await teller.readSettledBooks();
    return child;
  }

  for (const signal of ["SIGKILL", "SIGTERM"]) {
    const other = await startOther();
    for (let round = 0; round < 40; round++) {
      for (const way of WAYS) teller.pay(way, 20);
      void teller.drawNumber();
      await pause(20);
    }
    other.kill(signal);
    await once(other, "close");
    await until("the takeover", () => hosts().every((host) => host === "one"), PATIENCE_MS);
  }
  // A node passes on the events of its own journal.
  await startOther();
  auditor.note("books", await teller.readSettledBooks());
  expect(auditor.violations).toEqual([]);
  for (const way of WAYS) expect(auditor.paid[way] > 0, way).toBe(way !== "thrown");
}, 600_000);
