import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, assert, beforeEach, describe, test } from "vitest";
import type { KeyOrder } from "../../api/services/trust-types.ts";
import { createTopology } from "../../coordination/topology/topology.ts";
import { systemClock } from "../../platform/clock.ts";
import { keyPaths } from "../keys/key-files.ts";
import { KeyStore } from "../keys/key-store.ts";
import { TrustMemory } from "../lanes/trust-plan.ts";
import { MeshTrust } from "./mesh-trust.ts";

const SHAPE = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 2 };
const X = { from: 0, to: 1 };
const topology = createTopology({ ...SHAPE, spawnCapacity: 0 });
const LOG = { debug() {}, info() {}, warn() {}, error() {} };

/** The key orders that nodes share on their server. */
let shared: readonly KeyOrder[];

/** A node that has a copy of the keys. */
class Node {
  readonly #dataDir: string;
  #trust: MeshTrust;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
    this.#trust = this.#start();
  }

  #start(): MeshTrust {
    const options = {
      level: "all",
      topology,
      threads: 2,
      dataDir: this.#dataDir,
      openKeys: KeyStore.open,
      env: {},
    } as const;
    return new MeshTrust({ ...options, nowMs: systemClock.nowMs() });
  }

  restart(): void {
    this.#trust = this.#start();
  }

  get store(): KeyStore {
    return KeyStore.open(this.#dataDir, {});
  }

  /** Reads the node's own keys, publishes the orders that others lack, and applies theirs. */
  meet(): void {
    const { revoked } = this.#trust.nodes;
    this.#trust.tick(systemClock.nowMs(), () => {}, LOG);
    revoked.applyKeyOrders(shared, systemClock.nowMs());
    if (revoked.isUnreported) shared = revoked.added(shared);
    revoked.applyKeyOrders(shared, systemClock.nowMs());
    this.#trust.tick(systemClock.nowMs(), () => {}, LOG);
  }

  get believesX(): boolean {
    return !new TrustMemory(this.#trust.plan.memory, 2, topology.rows).isRevoked(X.from);
  }
}

describe("nodes with copies of the same keys", () => {
  let folder: string;
  let a: Node;
  let b: Node;
  const believed = (): boolean[] => {
    for (const node of [a, b, a]) node.meet();
    return [a.believesX, b.believesX];
  };
  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), "mesh-revoked-"));
    const [one, other] = ["a", "b"].map((name) => join(folder, name));
    shared = [];
    await KeyStore.init(one, SHAPE, {});
    cpSync(one, other, { recursive: true });
    [a, b] = [new Node(one), new Node(other)];
    a.store.revoke(X);
    assert.deepEqual(believed(), [false, false]);
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  test("trust an agent again that was renewed while none of them was running", async () => {
    await a.store.rotate(X);
    a.restart();
    b.restart();
    assert.deepEqual(believed(), [true, true]);
  });

  test("trust an agent that was revoked on one node and renewed on another", async () => {
    await b.store.rotate(X);
    assert.deepEqual(believed(), [true, true]);
    // Its copy of the keys still has it revoked.
    a.restart();
    assert.deepEqual(believed(), [true, true]);
    b.store.revoke(X);
    assert.deepEqual(believed(), [false, false]);
  });

  test("keep an agent revoked when keys are renewed automatically, or for a wider scope", async () => {
    await b.store.renew({ from: 0, to: 4 }, () => {}, systemClock.nowMs());
    await b.store.rotate({ from: 0, to: 4 });
    assert.deepEqual(believed(), [false, false]);
  });

  test("keep an agent revoked when only one node is left, with no other to report the revocation", () => {
    shared = [];
    b.restart();
    assert.isFalse(b.believesX);
  });

  test("refuse to start with key orders that none of them signed", () => {
    const { orders } = keyPaths(join(folder, "b"));
    const bytes = readFileSync(orders);
    bytes[bytes.length - 3] ^= 1;
    writeFileSync(orders, bytes);
    assert.throws(() => b.restart(), /orders: expected key orders signed by a node of this mesh/);
  });
});
