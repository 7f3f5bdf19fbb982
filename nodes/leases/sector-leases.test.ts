import * as fc from "fast-check";
import { assert, describe, test } from "vitest";
import type { LeaseChange } from "./lease-change.ts";
import type { LeaseRecord, LeaseWrite, LeaseWritten, NodeRecord } from "./lease-records.ts";
import { SectorLeases } from "./sector-leases.ts";

const LEASE_MS = 1_000;
const TICK_MS = 50;

/** The bucket: one record a key, written by compare-and-set. */
class Bucket {
  readonly records = new Map<string, { value?: NodeRecord | LeaseRecord; revision: number }>();
  readonly madeMs: number;
  #revision = 0;

  constructor(madeMs = 0) {
    this.madeMs = madeMs;
  }

  /** Somebody who is of no mesh writes over a record. */
  spoil(key: string): void {
    this.records.set(key, { revision: ++this.#revision });
  }

  write({ key, value, revision }: LeaseWrite): LeaseWritten {
    if ((this.records.get(key)?.revision ?? 0) !== revision) return { ok: false, why: "conflict" };
    this.records.set(key, { value, revision: ++this.#revision });
    return { ok: true, revision: this.#revision };
  }
}

/** A node with a connection that can be cut, and a clock that is off and runs at a rate of its own. */
class Node {
  readonly leases: SectorLeases;
  readonly changes: LeaseChange[] = [];
  readonly #offsetMs: number;
  cut = false;
  paused = false;
  gone = false;
  #bucket: Bucket | undefined;
  readonly #seen = new Map<string, number>();
  /** Posts that it works at, by what it was told, under which epoch. */
  readonly at = new Map<number, number>();

  constructor(
    name: string,
    sectors: number,
    offsetMs: number,
    expected: number,
    run = 1,
    leaseMs = LEASE_MS,
  ) {
    this.#offsetMs = offsetMs;
    this.leases = new SectorLeases({
      name,
      incarnation: `${name}${run}`,
      sectors,
      leaseMs,
      expected,
      patienceMs: 3_000,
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
      // Its word may have been lost: it is said until it holds.
      if (write !== undefined) this.#write(write, bucket, nowMs, isLost);
      else if (!this.leases.holds(leaseId)) this.#leaving.delete(leaseId);
    }
  }

  #read(bucket: Bucket, nowMs: number): void {
    if (bucket !== this.#bucket) {
      this.#bucket = bucket;
      this.#seen.clear();
      this.leases.onBucket(bucket.madeMs, nowMs);
    }
    for (const [key, { value, revision }] of bucket.records) {
      if (this.#seen.get(key) === revision) continue;
      this.#seen.set(key, revision);
      if (value === undefined) this.leases.onForeign(key, revision, nowMs);
      else this.leases.onEntry(key, value, revision, nowMs);
    }
  }

  #write(write: LeaseWrite, bucket: Bucket, nowMs: number, isLost: () => boolean): void {
    // The word may be lost on its way, or the answer to it.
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

/** Who works at each post, under which epoch. */
function workers(nodes: readonly Node[], leaseId: number): number[] {
  return nodes
    .filter((node) => !node.gone && node.at.has(leaseId))
    .map((node) => node.at.get(leaseId) ?? 0);
}

function run(nodes: readonly Node[], bucket: Bucket, fromMs: number, toMs: number): void {
  for (let atMs = fromMs; atMs < toMs; atMs += TICK_MS)
    for (const node of nodes) node.step(atMs, bucket, () => false);
}

describe("leases of sectors", () => {
  test("who comes back to a server without data leaves what it knows nothing of to others, for a while", () => {
    const bucket = new Bucket();
    const node = new Node("a", 3, 0, 1);
    node.leases.isReturning = true;
    bucket.write({ key: "sector.2", value: { epoch: 7, states: 7 }, revision: 0 });
    run([node], bucket, 0, 2_500);
    assert.deepEqual([...node.at.keys()], [1, 3]);
    run([node], bucket, 2_500, 5_000);
    assert.equal(node.leases.held, 3);
  });

  test("two nodes that expect each other have half of the sectors each, and one the orchestrator's role", () => {
    const bucket = new Bucket();
    const nodes = [new Node("a", 10, 0, 2), new Node("b", 10, 777, 2)];
    run(nodes, bucket, 0, 1_000);
    assert.deepEqual(
      nodes.map(({ leases }) => leases.held),
      [5, 5],
    );
    assert.lengthOf(workers(nodes, 10), 1);
  });

  test("the sectors of a node that is silent are another's after its lease, under the next epoch", () => {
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

  test("whose lease is longer is given up after that, whatever the others have", () => {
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

  test("a node that comes to one that has all gets its share, given up in good order", () => {
    const bucket = new Bucket();
    const [a, b] = [new Node("a", 6, 0, 1), new Node("b", 6, 0, 1)];
    run([a], bucket, 0, 1_000);
    assert.equal(a.leases.held, 6);
    run([a, b], bucket, 1_000, 3_000);
    assert.deepEqual([a.leases.held, b.leases.held], [3, 3]);
    assert.isFalse(a.changes.some(({ kind }) => kind === "lost"));
  });

  test("a node that drains gives all to the others", () => {
    const bucket = new Bucket();
    const [a, b] = [new Node("a", 6, 0, 2), new Node("b", 6, 0, 2)];
    run([a, b], bucket, 0, 1_000);
    b.leases.drain();
    run([a, b], bucket, 1_000, 2_000);
    assert.deepEqual([a.leases.held, b.leases.held], [6, 0]);
    assert.equal(a.leases.hostOf(6)?.node, "a");
  });

  test("a node that was given up while it was paused learns of it with its next renewal", () => {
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

  test("a bucket that is lost is written again by those who hold what was in it", () => {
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

  test("records that a stranger writes over are written again, and no post changes hands", () => {
    const seed = Number(process.env.SEED ?? 1);
    process.stdout.write(`seed ${seed}\n`);
    const keys = ["node.a", "node.b", "node.x", "orchestrator", "sector.1", "sector.4", "sector.6"];
    const deed = fc.record({ key: fc.constantFrom(...keys), atMs: fc.nat({ max: 4_000 }) });
    fc.assert(
      fc.property(fc.array(deed, { maxLength: 30 }), fc.nat(99), (deeds, loss) => {
        const bucket = new Bucket();
        const nodes = [new Node("a", 6, 0, 2), new Node("b", 6, 777, 2)];
        run(nodes, bucket, 0, 1_000);
        let thrown = 0;
        for (let atMs = 1_000; atMs < 7_000; atMs += TICK_MS) {
          for (const { key } of deeds.filter((each) => Math.abs(each.atMs + 1_000 - atMs) < 25))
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

  test("who comes while a record is a stranger's leaves its post to whose it is", () => {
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

  test("who comes to a bucket that has lost the word of a node which is cut off takes no epoch of its", () => {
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

  test("a post that was given up just before the bucket lost its memory is somebody's again", () => {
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

  test("who was cut off while its post was taken, and given up again, has lost it", () => {
    const node = new Node("a", 2, 0, 1);
    run([node], new Bucket(), 0, 1_000);
    const given = { epoch: node.leases.epochOf(0) + 1 };
    node.leases.onEntry("sector.1", given, 1_000, 1_000);
    assert.deepEqual(node.leases.takeChanges()[0], { kind: "lost", leaseId: 0 });
  });

  test("nodes agree on epochs, though the server came back with a clock that is behind", () => {
    const [a, b] = [new Node("a", 6, 0, 1), new Node("b", 6, 0, 1)];
    run([a], new Bucket(1_000_000), 0, 1_000);
    const bucket = new Bucket(1_000);
    run([b], bucket, 1_000, 2_000);
    run([a, b], bucket, 2_000, 5_000);
    for (let leaseId = 0; leaseId < 7; leaseId++)
      assert.deepEqual(a.leases.hostOf(leaseId), b.leases.hostOf(leaseId), `post ${leaseId}`);
  });

  test("who finds the way back later than others after an outage has lost nothing", () => {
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

  test("a renewal that nobody answers is made again while the lease lasts", () => {
    const node = new Node("a", 2, 0, 1);
    const [first] = node.leases.tick(0);
    const times: number[] = [];
    for (let nowMs = TICK_MS; nowMs < LEASE_MS; nowMs += TICK_MS)
      if (node.leases.tick(nowMs).some(({ key }) => key === first.key)) times.push(nowMs);
    assert.deepEqual(times, [LEASE_MS / 2]);
  });

  test("who cannot renew its own lease takes no post", () => {
    const node = new Node("a", 2, 0, 1);
    const writesAt = (nowMs: number): string[] => node.leases.tick(nowMs).map(({ key }) => key);
    assert.lengthOf(writesAt(0), 1);
    for (let nowMs = TICK_MS; nowMs < 3 * LEASE_MS; nowMs += TICK_MS)
      assert.notMatch(writesAt(nowMs).join(" "), /sector/);
  });

  test("whatever is cut, paused, killed, lost or forgotten, an epoch has one holder, as each post in quiet", () => {
    const seed = Number(process.env.SEED ?? 1);
    process.stdout.write(`seed ${seed}\n`);
    const deed = fc.record({
      node: fc.integer({ min: 0, max: 2 }),
      what: fc.constantFrom("cut", "pause", "kill", "lose", "forget"),
      atMs: fc.integer({ min: 0, max: 8_000 }),
      forMs: fc.integer({ min: 100, max: 4_000 }),
    });
    fc.assert(
      fc.property(
        fc.array(deed, { maxLength: 8 }),
        fc.array(fc.integer({ min: 0, max: 99 }), { minLength: 8, maxLength: 64 }),
        fc.array(fc.integer({ min: -1e6, max: 1e6 }), { minLength: 3, maxLength: 3 }),
        (deeds, dice, offsets) => {
          let bucket = new Bucket();
          const nodes = offsets.map((offset, i) => new Node(`n${i}`, 7, offset, 2));
          const holders = new Map<string, string>();
          let thrown = 0;
          for (let atMs = 0; atMs < 20_000; atMs += TICK_MS) {
            const now = deeds.filter((each) => atMs >= each.atMs && atMs < each.atMs + each.forMs);
            const does = (node: number, what: string): boolean =>
              now.some((each) => each.node === node && each.what === what);
            // The server loses its memory.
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
