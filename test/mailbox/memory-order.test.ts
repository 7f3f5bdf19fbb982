// The orders that the protocols in shared memory rely on, checked against arm64's rules on any machine.
import { afterEach, expect, test, vi } from "vitest";
import { markPayloadEnded, SharedPayloads } from "../../actors/sending/shared-payloads.ts";
import { gatesBytes, WaveGates } from "../../actors/thread/wave-gate.ts";
import { waitGraphBytes } from "../../base/coordination/deadlocks/wait-edges.ts";
import { WaitGraph } from "../../base/coordination/deadlocks/wait-graph.ts";
import {
  RECENT_LINES,
  RecentLog,
  recentLogMemory,
} from "../../base/platform/logging/recent-log.ts";
import { CycleCounters, readCounts } from "../../mailbox/cycle-counters.ts";
import { lieDown, ringDoorbell } from "../../mailbox/doorbell.ts";
import { FRAME_HASH, FRAME_LENGTH } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import * as Layout from "../../mailbox/layout.ts";
import { Ring, ringBytes } from "../../mailbox/ring.ts";
import { progressWords, SectorProgress } from "../../operations/sector/sector-progress.ts";
import { isQuiet } from "../../storage/freeze/freeze-barrier.ts";
import { MemoryTrace, reads, writes } from "../support/memory-order.ts";

afterEach(() => {
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

const END = Number.POSITIVE_INFINITY;

function traced(bytes: number) {
  const memory = new SharedArrayBuffer(8 * Math.ceil(bytes / 8));
  const trace = new MemoryTrace(memory);
  return { memory, trace, words: new Int32Array(memory), doubles: new Float64Array(memory) };
}

test("a ring's frames are complete when published, and read before their space is reused", () => {
  const { memory, trace } = traced(ringBytes(4096));
  const ring = new Ring(memory, 0, 4096);
  const [head, tail, cells] = [Layout.RING_HEAD * 4, Layout.RING_TAIL * 4, Layout.RING_CELLS * 4];
  const send = (): void => {
    ring.words[ring.tryClaim(2048) + FRAME_LENGTH] = 2048;
    ring.publish();
  };
  expect(trace.of(send)(writes(cells, END), writes(tail))).toBe(true);
  const drain = trace.of(() => ring.drain({ onFrame: () => true, onCorrupt() {} }, 1));
  expect(drain(reads(tail), reads(cells, END))).toBe(true);
  expect(drain(reads(cells, END), writes(head))).toBe(true);
  send();
  expect(trace.of(send)(reads(head), writes(cells, END))).toBe(true);
});

test("a thread that lies down sees a new frame, or the sender sees that it sleeps", () => {
  const { memory, trace, words } = traced(8192 + ringBytes(4096));
  const ring = new Ring(memory, 8192, 4096);
  const [parked, tail] = [Layout.CONTROL_PARKED * 4, 8192 + Layout.RING_TAIL * 4];
  expect(trace.of(() => [ring.publish(), ringDoorbell(words)])(writes(tail), reads(parked))).toBe(
    true,
  );
  expect(trace.of(() => [lieDown(words), ring.tail])(writes(parked), reads(tail))).toBe(true);
});

test("counters stay on their side of their cycle's number", () => {
  const { trace, doubles } = traced(8192);
  const counters = new CycleCounters(doubles);
  const [cycle, counts] = [Layout.CONTROL_COMMITTED_F64 * 8, Layout.CONTROL_COUNTS_F64 * 8];
  const commit = trace.of(() => [
    counters.prepare(),
    counters.commitCounters(),
    counters.prepare(),
  ]);
  expect(commit(writes(counts, END), writes(cycle))).toBe(true);
  expect(commit(writes(cycle), writes(counts, END))).toBe(true);
  const read = trace.of(() => readCounts(doubles, new Float64Array(Layout.COUNT_COUNT)));
  expect(read(reads(cycle), reads(counts, END))).toBe(true);
  expect(read(reads(counts, END), reads(cycle))).toBe(true);
});

test("a sector's progress stays on its side of its cycle's number", () => {
  const { trace, words, doubles } = traced(4 * progressWords(32));
  const progress = new SectorProgress(words, doubles, 0, 32);
  const note = trace.of(() => progress.note(3, 0, 1));
  expect(note(writes(8, END), writes(0))).toBe(true);
  expect(note(writes(0), writes(8, END))).toBe(true);
  const read = trace.of(() => progress.asOf(0));
  expect(read(reads(0), reads(8, END))).toBe(true);
  expect(read(reads(8, END), reads(0))).toBe(true);
});

test("a failed agent is never read as READY, wherever its thread is paused", () => {
  const words = new Int32Array(progressWords(32));
  const doubles = new Float64Array(words.buffer);
  const reader = new SectorProgress(words, doubles, 0, 32);
  const seen = new Set<number>();
  const watched = new Proxy(words, {
    set(_, index, value) {
      words[index] = value;
      seen.add(reader.asOf(0).trinary(3));
      return true;
    },
  });
  const writer = new SectorProgress(watched, doubles, 0, 32);
  writer.note(3, 0, 1);
  writer.note(4, 1, 2);
  expect([...seen]).toEqual([0]);
});

test("an ended operation sees neither the state nor the times of its gate's next operation", () => {
  const { memory, trace } = traced(gatesBytes(1));
  const gates = new WaveGates(memory, 1);
  const [operation, state, times] = [0, 8, [32, 56]] as const;
  const gate = gates.take(1, 0);
  const reuse = trace.of(() => {
    gates.release(gate);
    gates.setTimes(gate, { arrivalMs: 1, closeMs: 2, deadlineMs: 3 });
  });
  expect(reuse(writes(operation), writes(...times))).toBe(true);
  expect(trace.of(() => gates.state(gate, 1))(reads(state), reads(operation))).toBe(true);
  expect(trace.of(() => gates.timesOf(gate, 1))(reads(...times), reads(operation))).toBe(true);
});

test("a payload whose slot is reused is gone, not corrupted", () => {
  const { memory, trace, words } = traced(4096);
  const bytes = Buffer.from(memory);
  const view = { placement: [0], custodyWords: [words], custodyBytes: [bytes] };
  const frame = new Int32Array(64);
  Frame.setHash(frame, 0, 7);
  Frame.setHash(words, Layout.SLOT_FRAME, 7);
  const read = (): unknown => new SharedPayloads({ view }).messageAt(frame, 0);
  const [hash, data] = [(Layout.SLOT_FRAME + FRAME_HASH) * 4, Frame.dataByte(Layout.SLOT_FRAME)];
  const corrupted = trace.of(() => expect(read).toThrow("SHA-256"));
  expect(corrupted(reads(data), reads(hash))).toBe(true);
  const reuse = trace.of(() => [markPayloadEnded(words, 0), bytes.fill(1, data)]);
  expect(reuse(writes(hash), writes(data))).toBe(true);
  expect(read).toThrow("is gone");
});

test("custody is read after its thread was found quiet", () => {
  const { trace, words } = traced(8192);
  const read = trace.of(() => [isQuiet(words, 1), words[2000]]);
  expect(read(reads(Layout.CONTROL_QUIET * 4), reads(8000))).toBe(true);
});

test("a recent log line stays on its side of its stamp", () => {
  const { memory, trace } = traced(recentLogMemory().byteLength);
  const log = new RecentLog(memory);
  const [stamp, text] = [4, 4 * (1 + 2 * RECENT_LINES)];
  const add = trace.of(() => log.add("{}"));
  expect(add(writes(stamp), writes(text))).toBe(true);
  expect(add(writes(text), writes(stamp))).toBe(true);
  const read = trace.of(() => log.read());
  expect(read(reads(stamp), reads(text))).toBe(true);
  expect(read(reads(text), reads(stamp))).toBe(true);
});

test("a wait edge's target stays on its side of its version", () => {
  const size = { rows: 2, threads: 1, edgesPerThread: 1 };
  const { memory, trace } = traced(waitGraphBytes(size));
  const graph = new WaitGraph(memory, size, 0);
  const [version, target] = [8, 16];
  const reuse = trace.of(() => [graph.remove(0, graph.add(0, 1)), graph.add(0, 1)]);
  expect(reuse(writes(version), writes(target))).toBe(true);
  expect(reuse(writes(target), writes(version))).toBe(true);
});
