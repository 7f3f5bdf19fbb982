import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert, expect, test } from "vitest";
import { createTopology } from "../../coordination/topology/topology.ts";
import { systemClock } from "../../platform/clock.ts";
import { KeyStore } from "../keys/key-store.ts";
import { sessionKeys } from "../lanes/session-keys.ts";
import { SESSION_SLOTS, type Session, TrustMemory } from "../lanes/trust-plan.ts";
import { MeshTrust } from "./mesh-trust.ts";

const START_MS = 1_800_000_000_000;
const HOUR_MS = 3_600_000;

test("a session is found while it is valid, however often keys are revoked and renewed meanwhile", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "mesh-sessions-"));
  try {
    const shape = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 };
    const store = await KeyStore.init(dataDir, shape, {});
    const topology = createTopology(shape);
    const nowMs = Math.ceil(systemClock.nowMs());
    const trust = new MeshTrust({
      level: "all",
      topology,
      threads: 2,
      dataDir,
      openKeys: KeyStore.open,
      env: {},
      nowMs,
    });
    const memory = new TrustMemory(trust.plan.memory, 2, topology.rows);
    const first = trust.open(1, 1, nowMs);
    let last = first;
    const hand = (_thread: number, next: Session): void => {
      last = next;
    };
    const found = (session: Session, atMs: number): unknown =>
      sessionKeys(trust.plan, memory, 1)(session.number, 1, atMs);
    for (let times = 0; times < SESSION_SLOTS + 1; times++) {
      store.revoke({ from: 0, to: 1 });
      await store.rotate({ from: 0, to: 2 });
      trust.refresh(nowMs, hand);
    }
    expect(found(first, nowMs)).toMatchObject({ number: first.number });
    // When a conductor certificate expires, so do its sessions.
    const lateMs = nowMs + 30 * 24 * HOUR_MS - 1_000;
    trust.open(1, 1, lateMs);
    await store.renew({ from: 0, to: 2 }, () => {}, lateMs);
    trust.refresh(lateMs, hand);
    expect(found(last, lateMs + 2_000)).toMatchObject({ number: last.number });
  } finally {
    rmSync(dataDir, { recursive: true });
  }
});

test("a mesh without a key store trusts its threads for as long as it runs", () => {
  const topology = createTopology({ sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 });
  const plain = { topology, threads: 2, dataDir: undefined, env: {} };
  const trust = new MeshTrust({ ...plain, level: "all", nowMs: START_MS });
  let session = trust.open(1, 1, START_MS);
  const memory = new TrustMemory(trust.plan.memory, 2, topology.rows);
  for (let hours = 0; hours < 24 * 70; hours += 0.5) {
    const nowMs = START_MS + hours * HOUR_MS;
    trust.renew(nowMs, (_thread, next) => {
      session = next;
    });
    if (hours % 24 !== 0) continue;
    const found = sessionKeys(trust.plan, memory, 1)(session.number, 1, nowMs);
    assert.notTypeOf(found, "string", `after ${hours / 24} days: ${found}`);
  }
});
