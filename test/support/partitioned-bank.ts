// The bank on three real nodes with PostgreSQL as their shared store, each behind proxies that can be stalled or cut.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Bank } from "./bank.ts";
import { BankClients } from "./bank-clients.ts";
import { Cable } from "./cable.ts";
import { pause, until } from "./mesh.ts";
import { freePort, NatsServer } from "./nats-server.ts";
import { OWNER, OWNER_PASSWORD, PostgresServer } from "./postgres-server.ts";

const LEASE_MS = 2000;
/** Long enough for a takeover, and for calls on both sides after it. */
const FAULT_MS = 3 * LEASE_MS;
const COUNTERS = 12;

/** `SERVERS HOW`, or a fault of a process. */
export const FAULTS = [
  ...["postgres", "nats", "nats+postgres"].flatMap((to) =>
    ["up", "down", "up+down", "cut"].map((how) => `${to} ${how}`),
  ),
  "kill",
  "pause",
  "database restart",
];

/**
 * Applies each `[fault, node]` in turn under load, with a backup at a random moment of it, and checks the history that
 * this process has recorded. `backMs` is the longest time until all agents answered while a node lacked a server.
 */
export async function partitionBank(
  plan,
  tell = (_line) => {},
  random = Math.random,
  hasNats = true,
) {
  const cleanUps = [];
  const bank = new Bank((end) => cleanUps.push(end));
  const history = { reads: 0, stale: [], highest: Array(COUNTERS).fill(0), isOver: false };
  const clients = new BankClients();
  const backups = [];
  let backMs = 0;
  let checked = "the mesh";
  let violation: string | undefined;
  try {
    const ports = { a: await freePort(), b: await freePort(), c: await freePort() };
    const { nodes, postgres } = await startNodes(cleanUps, async (options) => {
      if (!hasNats) options.nodes.join = undefined;
      const process = await bank.start({ ...options, clientPort: ports[options.nodes.name] });
      await process.transfer();
      return process;
    });
    await clients.start(Object.values(ports), cleanUps);
    const backUp = async (node) => {
      const before = { outcomes: new Map(bank.outcomes), calls: [...clients.acknowledged] };
      const startMs = performance.now();
      const { path, error } = await node.process.ask("backup").catch((error) => ({ error }));
      tell(
        `  backup on ${nodes.indexOf(node)}, ${Math.round(performance.now() - startMs)} ms: ${path ? "done" : error?.message}`,
      );
      if (path !== undefined) backups.push({ path, ...before });
    };
    const probes = nodes.flatMap((node) =>
      ["add", "read"].map((action) => probe(node, action, history)),
    );
    for (const [fault, victim] of plan) {
      await bank.progress();
      const backup = pause(random() * (FAULT_MS + LEASE_MS)).then(() =>
        backUp(nodes[Math.floor(random() * 3)]),
      );
      await inject(fault, nodes[victim], postgres, async () => {
        const [startMs, { process }] = [performance.now(), nodes[(victim + 1) % 3]];
        await until(`answers in ${fault}`, () => process.ask("read", 60).catch(() => {}), 90_000);
        backMs = Math.max(backMs, performance.now() - startMs);
        tell(`  all agents answered after ${Math.round(performance.now() - startMs)} ms`);
      });
      await backup;
      await until(`a sector after ${fault}`, () => nodes[victim].process.ask("sectors"), 90_000);
      tell(
        `${fault} of node ${victim}: ${bank.acknowledged} transfers, ${history.reads} reads, ${backups.length} backups`,
      );
    }
    await bank.progress();
    history.isOver = true;
    await Promise.all([
      clients.rest(),
      ...probes,
      ...nodes.map((node) => node.process.ask("rest")),
    ]);
    await bank.audit(nodes[0].process, ["MESH_STORE"]);
    assert.deepEqual(history.stale, []);
    assert.ok(history.reads > 0);
    await clients.audit(nodes[0].process);
    await Promise.all(nodes.map((node) => node.process.kill()));
    for (const { path, outcomes, calls } of backups) {
      checked = `the backup ${path}`;
      const from = join(path, "state.mesh");
      const copy = await bank.start({
        dataDir: join(path, "restored"),
        from,
        // Long after its clients could have resent anything.
        apartMs: 3_600_000,
        workers: 1,
        watchdogMs: 60_000,
      });
      await bank.audit(copy, ["MESH_STORE"], outcomes);
      await clients.audit(copy, { notInBackup: calls });
      await copy.kill();
    }
  } catch (error) {
    violation = `${checked}: ${error.message}`;
  }
  history.isOver = true;
  for (const cleanUp of cleanUps.reverse()) await cleanUp();
  const seen = {
    calls: clients.acknowledged.length,
    events: clients.events.length,
    backups: backups.length,
  };
  return { transfers: bank.acknowledged, reads: history.reads, ...seen, backMs, violation };
}

/** Three nodes behind proxies. `startProcess` gets the options of `createMesh`. */
export async function startNodes(cleanUps, startProcess) {
  const root = mkdtempSync(join(tmpdir(), "mesh-partitions-"));
  cleanUps.push(() => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));
  const postgres = await PostgresServer.start();
  cleanUps.push(() => postgres.stop());
  // With this, a kill of the server loses the last commits of a client that does not ask for more.
  postgres.sql("ALTER DATABASE postgres SET synchronous_commit = off");
  const nats = await NatsServer.start(["-js=false"]);
  cleanUps.push(() => nats.stop());
  const startNode = async (name) => {
    const cables = { nats: await Cable.to(nats.port), postgres: await Cable.to(postgres.port) };
    cleanUps.push(() => Promise.all([cables.nats.close(), cables.postgres.close()]));
    const url = `postgres://${OWNER}@127.0.0.1:${cables.postgres.port}/postgres`;
    const joining = { join: `nats://127.0.0.1:${cables.nats.port}`, secret: "s".repeat(32) };
    const start = async () => {
      node.process = await startProcess({
        maxActive: 48,
        workers: 1,
        watchdogMs: 60_000,
        dataDir: join(root, name),
        store: { url, password: OWNER_PASSWORD, node: name },
        nodes: { ...joining, name, expected: 3, leaseMs: LEASE_MS, drainMs: 200 },
      });
    };
    const node = { cables, start, process: undefined };
    await start();
    return node;
  };
  return { nodes: await Promise.all(["a", "b", "c"].map(startNode)), postgres };
}

/** Applies one of {@link FAULTS} to a node, and ends it. A server stays out of its reach until `meanwhile` is done. */
export async function inject(fault, node, postgres, meanwhile = async () => {}) {
  const [servers, how] = fault.split(" ");
  if (fault === "kill") {
    await node.process.kill();
    await pause(FAULT_MS / 2);
    await node.start();
  } else if (fault === "pause") {
    node.process.signal("SIGSTOP");
    await pause(FAULT_MS);
    node.process.signal("SIGCONT");
  } else if (fault === "database restart") {
    await postgres.kill();
    await pause(FAULT_MS / 2);
    await postgres.run();
  } else {
    const cables = servers.split("+").map((server) => node.cables[server]);
    for (const cable of cables)
      for (const each of how.split("+")) each === "cut" ? cable.cut() : cable.stall(each);
    await Promise.all([pause(FAULT_MS), meanwhile()]);
    for (const cable of cables) cable.reconnect();
  }
  await pause(LEASE_MS);
}

/** A call must see at least what any call had seen that ended before it began. */
async function probe(node, action, history) {
  const counters = history.highest.map(async (_, key) => {
    for (; !history.isOver; await pause(300)) {
      const least = history.highest[key] + Number(action === "add");
      const count = await node.process.ask("counter", String(key), action).catch(() => undefined);
      if (count === undefined) continue;
      if (count < least) history.stale.push({ key, action, count, least });
      history.highest[key] = Math.max(history.highest[key], count);
      history.reads += Number(action === "read");
    }
  });
  await Promise.all(counters);
}
