// Databases that killed nodes have left, opened by a node with an empty disk and without NATS.
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { expect, onTestFinished, vi } from "vitest";
import { createMesh } from "../../dist/index.js";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql");
const PATIENT = { timeout: 90_000 };
const fixture = (name: string): URL => new URL(`../fixtures/hosted/${name}`, import.meta.url);
vi.setConfig({ testTimeout: 300_000 });

/** Loads a dump into a new server, and starts a node on it. */
async function open(dump: string, { nodes, store = {}, ...options }) {
  const home = mkdtempSync(join(tmpdir(), "mesh-hosted-"));
  vi.stubEnv("HOME", home);
  vi.stubEnv("MESH_JOIN_SECRET", undefined);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(home, { recursive: true, force: true });
  });
  const postgres = await PostgresServer.start({ durable: false });
  onTestFinished(() => postgres.stop());
  postgres.sql(gunzipSync(readFileSync(fixture(dump))).toString());
  const mesh = await createMesh({
    kinds: fixture("kinds.mjs"),
    maxActive: 32,
    workers: 1,
    watchdogMs: 60_000,
    dataDir: join(home, "data"),
    store: { url: postgres.url(), password: OWNER_PASSWORD, ...store },
    nodes: { leaseMs: 4_000, ...nodes },
    log: "silent",
    ...options,
  });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  return mesh;
}

/** Both databases have the same state, dead letter and question. */
async function expectEverything(mesh): Promise<void> {
  const account = mesh.get("account", "a", { timeoutMs: PATIENT.timeout });
  expect(await account.entries()).toEqual(["stored", "only in the journal"]);
  await expect
    .poll(() => mesh.deadLetters.list(), PATIENT)
    .toMatchObject([{ target: "account:a" }]);
  expect(await mesh.deadLetters.replayAll()).toMatchObject({ replayed: 1 });
  await expect
    .poll(() => account.entries(), PATIENT)
    .toEqual(["stored", "only in the journal", "replayed"]);
  await expect.poll(() => mesh.inbox.list(), PATIENT).toMatchObject([{ text: "Ship it?" }]);
}

test("opens a database with a generated secret, a join token and a dead letter that has moved", async () => {
  const mesh = await open("without-nats.sql.gz", { nodes: {}, remoteKinds: { sensor: {} } });
  expect(mesh.devices.kinds.get("sensor").joinToken).toBe(
    "e5ba443888f033bba373645fb7c04e623ae0dcda36d78345",
  );
  await expectEverything(mesh);
});

test("opens the stored database of nodes that ran with NATS, with another maxActive", async () => {
  const nodes = { secret: "s".repeat(32) };
  // That release does not list its nodes' inboxes in the database, so only a node of the same name finds the question.
  const store = { node: "only" };
  await expectEverything(await open("with-nats.sql.gz", { nodes, store, maxActive: 64 }));
});

test("opens a directory with a mark: on its own database, and on one that lacks the mark", async () => {
  const marked = (name: string): URL =>
    new URL(`../fixtures/database-mark/${name}`, import.meta.url);
  const postgres = await PostgresServer.start({ durable: false });
  onTestFinished(() => postgres.stop());
  postgres.sql(gunzipSync(readFileSync(marked("database.sql.gz"))).toString());
  for (const isBehind of [false, true]) {
    const dataDir = mkdtempSync(join(tmpdir(), "mesh-marked-"));
    onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
    cpSync(marked("journal"), join(dataDir, "journal"), { recursive: true });
    if (isBehind)
      postgres.sql(
        "UPDATE mesh_30k_nodes.handoffs SET bytes = int8send(1) || substring(bytes FROM 9) WHERE name LIKE '#mark %'",
      );
    await using mesh = await createMesh({
      kinds: new URL("../agents/balance-kinds.mjs", import.meta.url),
      maxActive: 64,
      workers: 1,
      watchdogMs: 60_000,
      dataDir,
      store: { url: postgres.url(), password: OWNER_PASSWORD },
      nodes: { leaseMs: 4_000 },
      log: "silent",
    });
    expect(await mesh.get("account", "ada", { timeoutMs: PATIENT.timeout }).add(0)).toBe(100);
    expect(existsSync(join(dataDir, "journal.aside-1"))).toBe(isBehind);
  }
});
