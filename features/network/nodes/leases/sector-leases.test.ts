import * as fc from "fast-check";
import { assert, describe, test } from "vitest";
import type { LeaseChange } from "./lease-change.ts";
import type { LeaseRecord, LeaseWrite, LeaseWritten, NodeRecord } from "./lease-records.ts";
import { SectorLeases } from "./sector-leases.ts";

const LEASE_MS = 1_000;
const TICK_MS = 50;

/** The bucket: one record per key, written by compare-and-set. */
class Bucket {
  readonly records = new Map<string, { value?: NodeRecord | LeaseRecord; revision: number }>();
  readonly madeMs: number;
  #revision = 0;

  constructor(madeMs = 0) {
    this.madeMs = madeMs;
  }

  /** Overwrites a record as a client outside the mesh would. */
  spoil(key: string): void {
    this.records.set(key, { revision: ++this.#revision });
  }

  write({ key, value, revision }: LeaseWrite): LeaseWritten {
    if ((this.records.get(key)?.revision ?? 0) !== revision) return { ok: false, why: "conflict" };
    this.records.set(key, { value, revision: ++this.#revision });
    return { ok: true, revision: this.#revision };
  }
}

/** A node whose connection can be cut, and whose clock has an offset and drifts. */
class Node {
  readonly leases: SectorLeases;
  readonly changes: LeaseChange[] = [];
  readonly #offsetMs: number;
  cut = false;
  paused = false;
  gone = false;
  #bucket: Bucket | undefined;
  readonly #seen = new Map<string, number>();
  /** The leases that the node was told it holds, with their epochs. */
  readonly at = new Map<number, number>();

  constructor(
    name: string,
    sectors: number,
    offsetMs: number,
    expected: number,
    run = 1,
    leaseMs = LEASE_MS,
    code = undefined,
  ) {
    this.#offsetMs = offsetMs;
    this.leases = new SectorLeases({
      name,
      incarnation: `${name}${run}`,
      sectors,
      leaseMs,
      expected,
      patienceMs: 3_000,
      code,
    });
  }

  nowMs(atMs: number): number {
    return atMs + this.#offsetMs;
  }

  step(atMs: number, bucket: Bucket, isLost: () => boolean): void {
    if (this.gone || this.paused) return;
    const nowMs = this.nowMs(atMs);
    if (!this.cut) this.#read(bucket, nowMs);
    this.#obey();
    for (const write of this.leases.tick(nowMs)) this.#write(write, bucket, nowMs, isLost);
    this.#obey();
    for (const leaseId of [...this.#leaving]) {
      this.at.delete(leaseId);
      const write = this.leases.release(leaseId);
      // The write may have been lost, so it is retried until it takes effect.
      if (write !== undefined) this.#write(write, bucket, nowMs, isLost);
      else if (!this.leases.holds(leaseId)) this.#leaving.delete(leaseId);
    }
  }

  #read(bucket: Bucket, nowMs: number): void {
    if (bucket !== this.#bucket) {
      this.#bucket = bucket;
      this.#seen.clear();
      this.leases.onServerDataLoss(bucket.madeMs, nowMs);
    }
    for (const [key, { value, revision }] of bucket.records) {
      if (this.#seen.get(key) === revision) continue;
      this.#seen.set(key, revision);
      if (value === undefined) this.leases.onForeign(key, revision, nowMs);
      else this.leases.onEntry(key, value, revision, nowMs);
    }
  }

  #write(write: LeaseWrite, bucket: Bucket, nowMs: number, isLost: () => boolean): void {
    // Either the write or its reply may be lost.
    if (this.cut || isLost()) {
      this.leases.onWritten(write, { ok: false, why: "unknown" }, nowMs);
      return;
    }
    const written = bucket.write(write);
    this.leases.onWritten(write, isLost() ? { ok: false, why: "unknown" } : written, nowMs);
  }

  readonly #leaving = new Set<number>();

  #obey(): void {
    for (const change of this.leases.takeChanges()) {
      this.changes.push(change);
      if (change.kind === "gained" || change.kind === "renumbered")
        this.at.set(change.leaseId, change.epoch);
      else if (change.kind === "lost") this.at.delete(change.leaseId);
      else if (change.kind === "to-give-up") this.#leaving.add(change.leaseId);
    }
  }
}

/** The holders of each lease, with their epochs. */
function workers(nodes: readonly Node[], leaseId: number): number[] {
  return nodes
    .filter((node) => !node.gone && node.at.has(leaseId))
    .map((node) => node.at.get(leaseId) ?? 0);
}

function run(nodes: readonly Node[], bucket: Bucket, fromMs: number, toMs: number): void {
  for (let atMs = fromMs; atMs < toMs; atMs += TICK_MS)
    for (const node of nodes) node.step(atMs, bucket, () => false);
}

describe("sector leases", () => {
  test("a node that reconnects to an empty server waits before taking leases it has no record of", () => {
    const bucket = new Bucket();
    const node = new Node("a", 3, 0, 1);
    node.leases.isReturning = true;
    bucket.write({ key: "sector.2", value: { epoch: 7, states: 7 }, revision: 0 });
    run([node], bucket, 0, 2_500);
    assert.deepEqual([...node.at.keys()], [1, 3]);
    run([node], bucket, 2_500, 5_000);
    assert.equal(node.leases.held, 3);
  });

  test("two nodes that expect each other take half of the sectors each, and one becomes the orchestrator", () => {
    const bucket = new Bucket();
    const nodes = [new Node("a", 10, 0, 2), new Node("b", 10, 777, 2)];
    run(nodes, bucket, 0, 1_000);
    assert.deepEqual(
      nodes.map(({ leases }) => leases.held),
      [5, 5],
    );
    assert.lengthOf(workers(nodes, 10), 1);
  });

  test("a silent node's sectors fail over when its lease expires, under the next epoch", () => {
    const bucket = new Bucket();
    const [a, b] = [new Node("a", 6, 0, 2), new Node("b", 6, 0, 2)];
    run([a, b], bucket, 0, 1_000);
    b.gone = true;
    run([a, b], bucket, 1_000, 1_800);
    assert.equal(a.leases.held, 3, "not before its lease has ended");
    run([a, b], bucket, 1_800, 3_000);
    assert.equal(a.leases.held, 6);
    const epochs = a.changes.flatMap((change) => (change.kind === "gained" ? [change.epoch] : []));
    assert.equal(Math.max(...epochs), 2);
  });

  test("a node with a longer lease is declared lost only when its own lease expires", () => {
    const bucket = new Bucket();
    const [a, b] = [new Node("a", 6, 0, 2), new Node("b", 6, 0, 2, 1, 8 * LEASE_MS)];
    run([a, b], bucket, 0, 20_000);
    assert.deepEqual([a.leases.held, b.leases.held], [3, 3]);
    assert.isFalse(b.changes.some(({ kind }) => kind === "lost"));
    b.gone = true;
    run([a, b], bucket, 20_000, 27_000);
    assert.equal(a.leases.held, 3, "not before its lease has ended");
    run([a, b], bucket, 27_000, 32_000);
    assert.equal(a.leases.held, 6);
  });

  test("a node that joins one holding every lease gets its share through a graceful handover", () => {
    const bucket = new Bucket();
    const [a, b] = [new Node("a", 6, 0, 1), new Node("b", 6, 0, 1)];
    run([a], bucket, 0, 1_000);
    assert.equal(a.leases.held, 6);
    run([a, b], bucket, 1_000, 3_000);
    assert.deepEqual([a.leases.held, b.leases.held], [3, 3]);
    assert.isFalse(a.changes.some(({ kind }) => kind === "lost"));
  });

  test("a draining node hands all its leases to the others", () => {
    const bucket = new Bucket();
    const [a, b] = [new Node("a", 6, 0, 2), new Node("b", 6, 0, 2)];
    run([a, b], bucket, 0, 1_000);
    b.leases.drain();
    run([a, b], bucket, 1_000, 2_000);
    assert.deepEqual([a.leases.held, b.leases.held], [6, 0]);
    assert.equal(a.leases.hostOf(6)?.node, "a");
  });

  test("a node declared lost while paused finds out at its next renewal", () => {
    const bucket = new Bucket();
    const [a, b] = [new Node("a", 6, 0, 2), new Node("b", 6, 0, 2)];
    run([a, b], bucket, 0, 1_000);
    b.paused = true;
    run([a, b], bucket, 1_000, 4_000);
    b.paused = false;
    run([a, b], bucket, 4_000, 4_000 + TICK_MS);
    assert.isTrue(b.changes.some(({ kind }) => kind === "declared-dead"));
    assert.equal(b.changes.filter(({ kind }) => kind === "lost").length, 3);
    run([a, b], bucket, 4_050, 6_000);
    assert.equal(a.leases.held + b.leases.held, 6);
  });

  test("lease holders rewrite their records after the bucket is lost", () => {
    const bucket = new Bucket();
    const nodes = [new Node("a", 6, 0, 2), new Node("b", 6, 0, 2)];
    run(nodes, bucket, 0, 1_000);
    const empty = new Bucket(1_000);
    run(nodes, empty, 1_000, 3_000);
    assert.deepEqual(
      nodes.map(({ leases }) => leases.held),
      [3, 3],
    );
    assert.isFalse(nodes.some(({ changes }) => changes.some(({ kind }) => kind === "lost")));
    assert.equal(empty.records.size, 2 + 7);
  });

  test("records overwritten by an outsider are rewritten, and no lease changes holder", async () => {
    const seed = Number(process.env.SEED ?? 1);
    process.stdout.write(`seed ${seed}\n`);
    const keys = ["node.a", "node.b", "node.x", "orchestrator", "sector.1", "sector.4", "sector.6"];
    const fault = fc.record({ key: fc.constantFrom(...keys), atMs: fc.nat({ max: 4_000 }) });
    await fc.assert(
      fc.property(fc.array(fault, { maxLength: 30 }), fc.nat(99), (faults, loss) => {
        const bucket = new Bucket();
        const nodes = [new Node("a", 6, 0, 2), new Node("b", 6, 777, 2)];
        run(nodes, bucket, 0, 1_000);
        let thrown = 0;
        for (let atMs = 1_000; atMs < 7_000; atMs += TICK_MS) {
          for (const { key } of faults.filter((each) => Math.abs(each.atMs + 1_000 - atMs) < 25))
            bucket.spoil(key);
          const isLost = (): boolean => atMs < 5_000 && (thrown++ * 37) % 100 < loss / 5;
          for (const node of nodes) node.step(atMs, bucket, isLost);
        }
        for (const node of nodes) assert.equal(node.leases.held, 3);
        assert.isFalse(nodes.some(({ changes }) => changes.some(({ kind }) => kind === "lost")));
        for (const key of keys)
          if (key !== "node.x") assert.isDefined(bucket.records.get(key)?.value, key);
      }),
      { seed, numRuns: 40, endOnFailure: true },
    );
  });

  test("a node that joins while a record is overwritten leaves that lease with its holder", () => {
    const bucket = new Bucket();
    const [a, b] = [new Node("a", 6, 0, 1), new Node("b", 6, 0, 1)];
    run([a], bucket, 0, 1_000);
    bucket.spoil("sector.2");
    bucket.spoil("node.a");
    run([b], bucket, 1_000, 1_000 + TICK_MS);
    assert.deepEqual([b.leases.hasForeign, b.leases.untrusted], [true, []]);
    run([b, a], bucket, 1_000 + TICK_MS, 4_000);
    assert.deepEqual([a.leases.held, b.leases.held], [3, 3]);
    assert.isFalse(a.changes.some(({ kind }) => kind === "lost"));
    assert.isFalse(b.leases.hasForeign);
  });

  test("a node that joins after the bucket lost a partitioned node's records does not reuse its epochs", () => {
    const [a, b] = [new Node("a", 6, 0, 1), new Node("b", 6, 0, 1)];
    run([a], new Bucket(), 0, 1_000);
    const bucket = new Bucket(1_000);
    run([b], bucket, 1_000, 2_000);
    for (let leaseId = 0; leaseId < 6; leaseId++) {
      assert.isTrue(a.leases.holds(leaseId) && b.leases.holds(leaseId));
      assert.isAbove(b.leases.epochOf(leaseId), a.leases.epochOf(leaseId));
    }
    run([a, b], bucket, 2_000, 5_000);
    assert.deepEqual([a.leases.held, b.leases.held], [3, 3]);
  });

  test("a lease released just before the bucket lost its data is acquired again", () => {
    const bucket = new Bucket();
    const nodes = [new Node("a", 6, 0, 2), new Node("b", 6, 777, 2), new Node("c", 6, 41, 2)];
    const [a, b, c] = nodes;
    run([a, b], bucket, 0, 1_000);
    run([c], bucket, 1_000, 1_000 + TICK_MS);
    c.cut = true;
    run(nodes, bucket, 1_000 + TICK_MS, 1_500);
    assert.deepEqual([a.leases.held, b.leases.held], [2, 2]);
    c.cut = false;
    run(nodes, new Bucket(1_500), 1_500, 1_500 + 4 * LEASE_MS);
    for (let leaseId = 0; leaseId <= 6; leaseId++)
      assert.lengthOf(workers(nodes, leaseId), 1, `post ${leaseId}`);
  });

  test("a partitioned node has lost a lease that another node acquired and released meanwhile", () => {
    const node = new Node("a", 2, 0, 1);
    run([node], new Bucket(), 0, 1_000);
    const given = { epoch: node.leases.epochOf(0) + 1 };
    node.leases.onEntry("sector.1", given, 1_000, 1_000);
    assert.deepEqual(node.leases.takeChanges()[0], { kind: "lost", leaseId: 0 });
  });

  test("nodes agree on epochs after the server restarts with its clock behind", () => {
    const [a, b] = [new Node("a", 6, 0, 1), new Node("b", 6, 0, 1)];
    run([a], new Bucket(1_000_000), 0, 1_000);
    const bucket = new Bucket(1_000);
    run([b], bucket, 1_000, 2_000);
    run([a, b], bucket, 2_000, 5_000);
    for (let leaseId = 0; leaseId < 7; leaseId++)
      assert.deepEqual(a.leases.hostOf(leaseId), b.leases.hostOf(leaseId), `post ${leaseId}`);
  });

  test("a node that reconnects later than the others after an outage keeps its leases", () => {
    const bucket = new Bucket();
    const nodes = [new Node("a", 6, 0, 2), new Node("b", 6, 777, 2)];
    const [a, b] = nodes;
    run(nodes, bucket, 0, 1_000);
    for (const node of nodes) node.cut = true;
    run(nodes, bucket, 1_000, 6_000);
    a.cut = false;
    run(nodes, bucket, 6_000, 6_000 + 2 * LEASE_MS);
    b.cut = false;
    run(nodes, bucket, 6_000 + 2 * LEASE_MS, 12_000);
    assert.deepEqual([a.leases.held, b.leases.held], [3, 3]);
    assert.isFalse(nodes.some(({ changes }) => changes.some(({ kind }) => kind === "lost")));
  });

  test("an unanswered renewal is retried while the lease lasts", () => {
    const node = new Node("a", 2, 0, 1);
    const [first] = node.leases.tick(0);
    const times: number[] = [];
    for (let nowMs = TICK_MS; nowMs < LEASE_MS; nowMs += TICK_MS)
      if (node.leases.tick(nowMs).some(({ key }) => key === first.key)) times.push(nowMs);
    assert.deepEqual(times, [LEASE_MS / 2]);
  });

  test("a node that cannot renew its own lease acquires no others", () => {
    const node = new Node("a", 2, 0, 1);
    const writesAt = (nowMs: number): string[] => node.leases.tick(nowMs).map(({ key }) => key);
    assert.lengthOf(writesAt(0), 1);
    for (let nowMs = TICK_MS; nowMs < 3 * LEASE_MS; nowMs += TICK_MS)
      assert.notMatch(writesAt(nowMs).join(" "), /sector/);
  });

  test("under partitions, pauses, kills and data loss, each epoch has one holder, as does each lease afterwards", async () => {
    const seed = Number(process.env.SEED ?? 1);
    process.stdout.write(`seed ${seed}\n`);
    const fault = fc.record({
      node: fc.integer({ min: 0, max: 2 }),
      what: fc.constantFrom("cut", "pause", "kill", "lose", "forget"),
      atMs: fc.integer({ min: 0, max: 8_000 }),
      forMs: fc.integer({ min: 100, max: 4_000 }),
    });
    await fc.assert(
      fc.property(
        fc.array(fault, { maxLength: 8 }),
        fc.array(fc.integer({ min: 0, max: 99 }), { minLength: 8, maxLength: 64 }),
        fc.array(fc.integer({ min: -1e6, max: 1e6 }), { minLength: 3, maxLength: 3 }),
        (faults, dice, offsets) => {
          let bucket = new Bucket();
          const nodes = offsets.map((offset, i) => new Node(`n${i}`, 7, offset, 2));
          const holders = new Map<string, string>();
          let thrown = 0;
          for (let atMs = 0; atMs < 20_000; atMs += TICK_MS) {
            const now = faults.filter((each) => atMs >= each.atMs && atMs < each.atMs + each.forMs);
            const does = (node: number, what: string): boolean =>
              now.some((each) => each.node === node && each.what === what);
            // The server loses its data.
            if (now.some((each) => each.what === "forget" && atMs < each.atMs + TICK_MS))
              bucket = new Bucket(atMs);
            nodes.forEach((node, i) => {
              node.cut = does(i, "cut");
              node.paused = does(i, "pause");
              if (does(i, "kill")) node.gone = true;
              else if (node.gone) nodes[i] = new Node(`n${i}`, 7, offsets[i], 2, atMs);
              const isLost = (): boolean => does(i, "lose") && dice[thrown++ % dice.length] < 40;
              nodes[i].step(atMs, bucket, isLost);
            });
            for (const node of nodes)
              for (const [leaseId, epoch] of node.at) {
                const who = `${node.leases.incarnation}`;
                const key = `${leaseId} ${epoch}`;
                if (node.leases.holds(leaseId) && !holders.has(key)) holders.set(key, who);
                if (node.leases.holds(leaseId)) assert.equal(holders.get(key), who, key);
              }
          }
          for (let leaseId = 0; leaseId <= 7; leaseId++)
            assert.lengthOf(workers(nodes, leaseId), 1, `post ${leaseId}`);
        },
      ),
      { seed, numRuns: 60, endOnFailure: true },
    );
  });
});

describe("nodes with different code", () => {
  /** A node whose name starts with "new" has version 2 of a kind. */
  function nodeOf(name: string): Node {
    return new Node(name, 6, 0, 1, 1, LEASE_MS, {
      hasFeature: (node) => node.name.startsWith("new"),
      storedFeatures: () => (name.startsWith("new") ? ["account@2"] : []),
    });
  }
  const heldBy = (nodes: Node[]): number[] => nodes.map(({ leases }) => leases.held);

  test("sectors move to newer code, and do not move back while a node has it", () => {
    const bucket = new Bucket();
    const nodes = ["old", "new-1", "new-2"].map(nodeOf);
    run(nodes.slice(0, 1), bucket, 0, 1_000);
    run(nodes, bucket, 1_000, 4_000);
    assert.deepEqual(heldBy(nodes), [2, 2, 2]);
    nodes[2].gone = true;
    run(nodes, bucket, 4_000, 8_000);
    assert.deepEqual(heldBy(nodes.slice(0, 2)), [2, 4]);
  });

  test("an old node that joins gets no sector, until the last newer node leaves", () => {
    const bucket = new Bucket();
    const nodes = ["new", "old"].map(nodeOf);
    run(nodes.slice(0, 1), bucket, 0, 1_000);
    run(nodes, bucket, 1_000, 4_000);
    assert.deepEqual(heldBy(nodes), [6, 0]);
    nodes[0].leases.drain();
    run(nodes, bucket, 4_000, 6_000);
    assert.deepEqual(heldBy(nodes), [0, 6]);
  });
});
