import { beforeEach, expect, test } from "vitest";
import type { JournalPart, JournalTail } from "../../../../storage/journal/journal-tail.ts";
import type { JournalPlace } from "../../../../storage/journal/journal-writer.ts";
import type { LogEntry, NodeBus } from "../transport/node-bus.ts";
import { JournalReplicator } from "./journal-replicator.ts";

const log = { debug() {}, info() {}, warn() {}, error() {} };

/** A journal with nothing to read. */
class Tail {
  readonly name = "journal";
  begin: JournalPlace = { segment: 0, offset: 0 };
  end: JournalPlace = { segment: 0, offset: 0 };
  isAwaited = false;
  reads = 0;
  readonly files = { list: (): string[] => [], replace(): void {} };

  read(): JournalPart | undefined {
    if (++this.reads > 100) throw new Error("it is read for ever");
    return undefined;
  }

  copied(isAwaited: boolean): void {
    this.isAwaited = isAwaited;
  }
}

let tail: Tail;
let copy: JournalReplicator;
let nowMs: number;
/** The server's reply to a query for the end of the log. */
let last: (entry: LogEntry | undefined) => void;
beforeEach(() => {
  tail = new Tail();
  nowMs = 0;
  const asked = new Promise<LogEntry | undefined>((resolve) => {
    last = resolve;
  });
  const bus = { isStoreUp: true, maxBytes: 1_024, last: () => asked };
  copy = new JournalReplicator({
    bus: bus as unknown as NodeBus,
    tail: tail as unknown as JournalTail,
    clock: { nowMs: () => nowMs },
    later: (ms, act) => {
      nowMs += ms;
      queueMicrotask(act);
      return () => {};
    },
    log,
    sealed: async () => {},
    vanished() {},
    hasLostSeal: () => false,
    mayCopy: () => true,
    renamed: async () => {},
    register: { has: () => true, enter: async () => {} },
  });
});

test("stopping does not hang when the server never reports the replica's position", async () => {
  const going = copy.replicate();
  await copy.close(false);
  last(undefined);
  await going;
  expect(tail.isAwaited).toBe(false);
});

test("a journal that is ahead of its known end is replicated once the end catches up", async () => {
  tail.begin = { segment: 5, offset: 0 };
  tail.end = { segment: 4, offset: 64 };
  last(undefined);
  await copy.replicate();
  expect(tail.reads).toBeLessThan(10);
  tail.end = { segment: 5, offset: 0 };
  await copy.replicate();
  expect(tail.isAwaited).toBe(true);
});

test("a node that is declared dead again while it opens its next log moves on from that one too", async () => {
  const reads: (() => void)[] = [];
  const bus = {
    isStoreUp: true,
    append: async () => ({ ok: true, revision: 1 }),
    last: (name: string) =>
      new Promise<void>((resolve) => (name === "journal-1" ? reads.push(resolve) : resolve())),
  };
  const twice = new JournalReplicator({
    bus: bus as unknown as NodeBus,
    tail: tail as unknown as JournalTail,
    clock: { nowMs: () => nowMs },
    later: (_ms, act) => {
      setImmediate(act);
      return () => {};
    },
    log,
    sealed: async () => {},
    vanished() {},
    hasLostSeal: () => false,
    // Until the lost sectors have stopped, which wait for the seal.
    mayCopy: () => false,
    renamed: async () => {},
    register: { has: () => true, enter: async () => {} },
  });
  void twice.seal();
  await expect.poll(() => reads.length).toBe(1);
  void twice.seal();
  await new Promise(setImmediate);
  reads[0]();
  try {
    await expect.poll(() => twice.name, { timeout: 5000 }).toBe("journal-2");
  } finally {
    await twice.close(false);
  }
});
