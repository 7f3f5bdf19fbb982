import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, assert, beforeEach, describe, test } from "vitest";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import type { NodeEndpoint } from "../../features/network/nodes/gateway/node-endpoint.ts";
import type { SectorLeases } from "../../features/network/nodes/leases/sector-leases.ts";
import {
  decodeRecord,
  encodeRecord,
  JournalReplicator,
  previousDigestIn,
} from "../../features/network/nodes/replication/journal-replicator.ts";
import { OrphanedJournals } from "../../features/network/nodes/replication/orphaned-journals.ts";
import { SectorStates } from "../../features/network/nodes/replication/sector-states.ts";
import { SharedConfigStore } from "../../features/network/nodes/replication/shared-config-store.ts";
import { entryDigest } from "../../features/network/nodes/transport/signed-bus.ts";
import { JOURNAL_BATCHES, JOURNAL_CONTROL_WORDS, JOURNAL_COPIED } from "../../mailbox/layout.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import { openJournalFiles } from "../../storage/journal/journal-files.ts";
import { segmentName } from "../../storage/journal/journal-segments.ts";
import { isCopied, JournalTail } from "../../storage/journal/journal-tail.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";
import { VirtualTime } from "../../testing/simulator/virtual-time.ts";
import { JournalHarness } from "../support/journal-desk.ts";
import { type NodeLine, NodeServer } from "../support/node-network.ts";

const LOG = { debug() {}, info() {}, warn() {}, error() {} };
const DEAF = {
  sealed: async () => {},
  vanished() {},
  hasLostSeal: () => false,
  mayCopy: () => true,
  renamed: async () => {},
  register: { has: () => true, enter: async () => {} },
};
const codec = PayloadCodec.raw();

let folder: string;
let time: VirtualTime;
let server: NodeServer;
let line: NodeLine;
let control: Int32Array;
let tail: JournalTail;
let copy: JournalReplicator;
let batches: number;
let events: string[];
let registered: Set<string>;

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), "journal-copy-"));
  time = new VirtualTime();
  server = new NodeServer(time, new SeededRandom(1, "network"));
  line = server.line((act) => act());
  control = new Int32Array(new SharedArrayBuffer(JOURNAL_CONTROL_WORDS * 4));
  const files = openJournalFiles(folder);
  tail = new JournalTail("j", files, control, { segment: 0, offset: 0 });
  batches = 0;
  events = [];
  registered = new Set();
  copy = new JournalReplicator({
    bus: line,
    tail,
    clock: time,
    later: time.later,
    log: LOG,
    sealed: async (log) => void events.push(`sealed ${log}`),
    renamed: async () => void events.push(`renamed ${copy.name}`),
    mayCopy: () => true,
    hasLostSeal: () => false,
    vanished: (at) => void (at && events.push(`vanished at ${at.offset}`)),
    register: { has: (log) => registered.has(log), enter: async (log) => void registered.add(log) },
  });
  copy.replicate();
  await pass(10);
});

afterEach(() => rmSync(folder, { recursive: true, force: true }));

function orphansOf(isOwed = (): boolean => false): OrphanedJournals {
  return new OrphanedJournals({
    bus: line,
    clock: time,
    later: time.later,
    isNeeded: isOwed,
  });
}

/** Lets virtual time pass. */
async function pass(ms: number): Promise<void> {
  for (
    const endMs = time.currentMs + ms;
    time.currentMs < endMs;
    time.jumpTo(time.currentMs + 0.5)
  ) {
    time.runDueEvents();
    for (let i = 0; i < 8; i++) await undefined;
  }
}

const written = new Map<number, string>();

/** Appends to a segment, as the journal's writer does. */
function write(segment: number, text: string): void {
  appendFileSync(join(folder, segmentName(segment)), text);
  const before = segment === 1 && batches === 0 ? "" : (written.get(segment) ?? "");
  written.set(segment, before + text);
  Atomics.store(control, JOURNAL_BATCHES, batches + 1);
  tail.written({ segment, offset: (before + text).length, batches: ++batches });
}

/** The journal content in a log, up to its seal. */
function textOf(log: string): string {
  let text = "";
  for (const entry of server.logs.get(log) ?? []) {
    const record = decodeRecord(codec, entry);
    if (record.kind === "seal") return `${text}|`;
    text += Buffer.from(record.part.bytes).toString();
  }
  return text;
}

/** The number of batches that may be acknowledged so far, or −1 for all. */
function copied(): number {
  return Atomics.load(control, JOURNAL_COPIED);
}

describe("the copy of a journal", () => {
  beforeEach(() => written.clear());

  test("has every byte of all segments before a batch is acknowledged", async () => {
    write(1, "one ");
    await pass(10);
    assert.equal(copied(), 1);
    write(1, "two ");
    assert.equal(copied(), 1, "not before the server has it");
    write(2, "three");
    await pass(10);
    assert.deepEqual([textOf("j"), copied()], ["one two three", 3]);
  });

  test("stays confirmed when its count of batches wraps", async () => {
    for (let quarter = 0; quarter < 5; quarter++) {
      batches = (batches + 2 ** 30) | 0;
      write(1, "more ");
      await pass(10);
      assert.isTrue(tail.isConfirmed, `after ${quarter + 1} quarters of a lap`);
    }
  });

  test("has the digest of each entry in the next, as a stored copy has", async () => {
    for (const text of ["one ", "two"]) {
      write(1, text);
      await pass(10);
    }
    const fixture = readFileSync(new URL("../fixtures/chained-copy.json", import.meta.url), "utf8");
    const stored = JSON.parse(fixture).map((hex) => ({ bytes: Buffer.from(hex, "hex") }));
    for (const [{ bytes }, next] of [server.logs.get("j"), stored])
      assert.deepEqual([...previousDigestIn(codec, next)], [...entryDigest({ number: 0, bytes })]);
  });

  test("is recreated when the server has lost it", async () => {
    write(1, "one ");
    await pass(10);
    server.forget();
    write(1, "two");
    await pass(600);
    assert.deepEqual([textOf("j"), copied()], ["one two", 2]);
  });

  test("is also recreated for an idle journal, and reports how far it had got", async () => {
    write(1, "one ");
    await pass(10);
    server.forget();
    copy.recheck();
    await pass(20);
    assert.deepEqual([textOf("j"), events], ["one ", ["vanished at 4"]]);
  });

  test("catches up with a continuously growing journal", async () => {
    line.cut();
    write(1, "one ");
    await pass(10);
    line.reconnect();
    for (let i = 0; i < 100 && !copy.isCaughtUp; i++) {
      if (isCopied(control)) write(1, "more ");
      await pass(0.5);
    }
    assert.isTrue(copy.isCaughtUp);
  });

  test("is deleted completely at the end, even while an entry is in flight", async () => {
    write(1, "one ");
    await pass(10);
    write(1, "two");
    const closed = copy.close(true);
    await pass(100);
    await closed;
    assert.equal(textOf("j"), "");
  });

  test("blocks nothing while the server is down, and catches up", async () => {
    write(1, "one ");
    await pass(10);
    line.cut();
    write(1, "two");
    await pass(10);
    assert.equal(copied(), -1);
    line.reconnect();
    copy.replicate();
    await pass(600);
    assert.deepEqual([textOf("j"), copied()], ["one two", 2]);
  });

  test("accepts nothing once sealed: later acknowledgements wait for the next log", async () => {
    write(1, "one ");
    await pass(10);
    const seal = encodeRecord(codec, { kind: "seal", madeMs: 0 });
    server.append("j", seal, undefined);
    write(1, "two");
    await pass(600);
    assert.equal(textOf("j"), "one |");
    assert.equal(textOf("j-1"), "one two");
    assert.deepEqual(events, ["sealed j", "renamed j-1"]);
    assert.equal(copied(), 2);
    assert.deepEqual([...registered], ["j", "j-1"]);
    const ports = { bus: line, tail, clock: time, later: time.later, log: LOG };
    assert.equal(
      new JournalReplicator({ ...ports, ...DEAF }).name,
      "j-1",
      "also for the next start",
    );
  });

  test("continues after what an earlier run copied", async () => {
    write(1, "one ");
    await pass(10);
    const entries = server.logs.get("j")?.length;
    const files = openJournalFiles(folder);
    const again = new JournalTail("j", files, control, { segment: 1, offset: 4 });
    const ports = { bus: line, tail: again, clock: time, later: time.later, log: LOG };
    const next = new JournalReplicator({ ...ports, ...DEAF });
    next.replicate();
    await pass(10);
    assert.equal(server.logs.get("j")?.length, entries);
    assert.isTrue(next.isCaughtUp);
  });
});

test("a suspected node's log is prefetched, so only newer entries are read later", async () => {
  const desk = new JournalHarness(undefined, 1 << 20);
  let offset = 0;
  const grow = (sequence: number): void => {
    desk.accept(0, sequence);
    desk.publish(0);
    desk.pump();
    const bytes = desk.files.read(segmentName(1)).slice(offset);
    const part = { segment: 1, offset, bytes };
    server.append("ill", encodeRecord(codec, { kind: "part", madeMs: 0, part }), undefined);
    offset += bytes.length;
  };
  const asked: number[] = [];
  const entries = line.entries.bind(line);
  line.entries = async (log, from) => {
    const found = await entries(log, from);
    asked.push(found.length);
    return found;
  };
  for (const sequence of [1, 2, 3]) grow(sequence);
  const orphans = orphansOf();
  orphans.prefetch("ill");
  orphans.prefetch("ill");
  await pass(20);
  grow(4);
  const opened = orphans.open("ill");
  await pass(20);
  const { orphan } = await opened;
  const open = [1, 2, 3, 4, 5].filter((sequence) => orphan.isOpen(256, sequence));
  assert.deepEqual(open, [1, 2, 3, 4]);
  // The last known entry, the entries since then, and the seal.
  assert.deepEqual(asked, [3, 3]);
});

test("a segment that is compacted while half copied is not in what a successor reads", async () => {
  // Each batch fills a segment.
  const desk = new JournalHarness(undefined, 200);
  for (const sequence of [1, 2]) {
    desk.accept(0, sequence);
    desk.publish(0);
    desk.pump();
  }
  const [first, second] = [1, 2].map((segment) => desk.files.read(segmentName(segment)));
  writeFileSync(join(folder, segmentName(1)), first.subarray(0, 100));
  tail.written({ segment: 1, offset: 100, batches: 1 });
  await pass(20);
  line.cut();
  copy.replicate();
  await pass(20);
  rmSync(join(folder, segmentName(1)));
  writeFileSync(join(folder, segmentName(2)), second);
  line.reconnect();
  tail.written({ segment: 2, offset: second.length, batches: 2 });
  await pass(20);
  const opened = orphansOf().open("j");
  await pass(20);
  assert.isTrue((await opened).orphan.isOpen(256, 2));
});

test("a dead node's log is scanned before it is sealed, and not again", async () => {
  const desk = new JournalHarness(undefined, 1 << 20);
  desk.accept(0, 1);
  desk.publish(0);
  desk.pump();
  const part = { segment: 1, offset: 0, bytes: desk.files.read(segmentName(1)) };
  server.append("dead", encodeRecord(codec, { kind: "part", madeMs: 0, part }), undefined);
  const orphans = orphansOf();
  orphans.prefetch("dead");
  await pass(20);
  // A second scan would find nothing.
  const empty = { ...part, bytes: new Uint8Array() };
  const [entry] = server.logs.get("dead") ?? [];
  Object.assign(entry, { bytes: encodeRecord(codec, { kind: "part", madeMs: 0, part: empty }) });
  const opened = orphans.open("dead");
  await pass(20);
  assert.isTrue((await opened).orphan.isOpen(256, 1));
});

test("a lost node's data is deleted after ten minutes, except the marker that it was given up", async () => {
  const part = { segment: 1, offset: 0, bytes: Uint8Array.of(1, 2, 3) };
  server.append("lost", encodeRecord(codec, { kind: "part", madeMs: 0, part }), undefined);
  const orphans = orphansOf();
  const opened = orphans.open("lost");
  await pass(20);
  await opened;
  assert.lengthOf(server.logs.get("lost") ?? [], 2);
  time.jumpTo(time.currentMs + 600_000);
  await pass(20);
  assert.equal(textOf("lost"), "|");
});

test("but not before it has a successor", async () => {
  const part = { segment: 1, offset: 0, bytes: Buffer.from("open") };
  server.append("lost", encodeRecord(codec, { kind: "part", madeMs: 0, part }), undefined);
  let isOwed = true;
  orphansOf(() => isOwed).open("lost");
  for (const left of ["open|", "|"]) {
    await pass(20);
    time.jumpTo(time.currentMs + 600_000);
    await pass(20);
    assert.equal(textOf("lost"), left);
    isOwed = false;
  }
});

test("reading a log to its end after the node has stopped leaves no timer behind", async () => {
  const orphans = orphansOf();
  orphans.open("lost");
  orphans.close();
  await pass(20);
  assert.equal(time.nextMs, Number.POSITIVE_INFINITY);
});

test("a node that was partitioned until its log was gone reports only what it has done since", async () => {
  const desk = new JournalHarness(undefined, 1 << 20);
  const local = new JournalTail("own", openJournalFiles(folder), control, {
    segment: 1,
    offset: 0,
  });
  const handle = (sequence: number): void => {
    desk.accept(0, sequence, 1);
    desk.done(0, 256, sequence);
    desk.publish(0);
    desk.pump();
    const bytes = desk.files.read(segmentName(1));
    writeFileSync(join(folder, segmentName(1)), bytes);
    local.written({ segment: 1, offset: bytes.length, batches: ++batches });
  };
  const told: number[] = [];
  // The line learns which bucket it writes to.
  line.compare();
  await pass(10);
  const states = new SectorStates({
    bus: line,
    endpoint: {
      topology: createTopology({ sectors: 1, clustersPerSector: 1, agentsPerCluster: 5 }),
      isHere: () => false,
      gateway: {},
      storeFailure() {},
      events: { waitingSectors: [] },
      disown() {},
      learnOperations() {},
      discard() {},
      dropLetters() {},
      flushed: async () => {},
      inherit: async (...[handled]: Parameters<NodeEndpoint["inherit"]>) =>
        told.push(...handled.map(({ sequence }) => sequence)) > 0,
    } as unknown as NodeEndpoint,
    leases: {
      name: "own",
      incarnation: "own",
      nodes: [],
      validUntilMs: Number.POSITIVE_INFINITY,
      renewedMs: Number.POSITIVE_INFINITY,
      renewNow() {},
      holds: () => false,
      statesOf: () => 1,
    } as unknown as SectorLeases,
    config: new SharedConfigStore(
      line,
      async () => {},
      () => {},
    ),
    patienceMs: 0,
    cut: undefined,
    tail: local,
    write() {},
    clock: time,
    later: time.later,
    log: LOG,
  });
  states.journal?.copy.open();
  handle(1);
  await pass(40);
  states.poll();
  orphansOf().open("own");
  await pass(20);
  time.jumpTo(time.currentMs + 600_000);
  await pass(20);
  handle(2);
  await pass(600);
  states.reconcile(0, []);
  // The first poll rolls back, and the second finds the new log copied.
  states.poll();
  await pass(100);
  states.poll();
  await pass(600);
  assert.deepEqual(told, [2]);
});
