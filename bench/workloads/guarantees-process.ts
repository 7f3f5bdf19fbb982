// A token round 1,000 agents in one loop, with the runtime's own part for each guarantee. Answers with ns per hop.
import assert from "node:assert/strict";
import { observeOutcome, observeProcessing } from "../../coordination/registry/profile.ts";
import { createRegistry, registryBytes } from "../../coordination/registry/registry.ts";
import { Custody, custodyBytes } from "../../mailbox/custody.ts";
import {
  FRAME_BYTES,
  FRAME_DATA,
  FRAME_PAYLOAD,
  FRAME_SEQUENCE_F64,
  FRAME_SOURCE,
  FRAME_TARGET,
} from "../../mailbox/frame.ts";
import { SLOT_FRAME, SlotState } from "../../mailbox/layout.ts";
import { Mailboxes } from "../../mailbox/mailboxes.ts";
import { MessageTrace, TRACE_BYTES } from "../../mailbox/message-trace.ts";
import { DEFAULT_BOUNDS, hasRoom } from "../../mailbox/overflow.ts";
import { PayloadCodec } from "../../mailbox/payload.ts";
import { RunQueue } from "../../mailbox/run-queue.ts";
import { ShapeTable, shapesBytes } from "../../mailbox/shapes.ts";
import { copyFlat } from "../../named/state/flat-states.ts";
import { StateCodec } from "../../named/state/state-codec.ts";
import { systemClock } from "../../platform/clock.ts";
import { answer, question } from "../harness/processes.ts";
import { GUARANTEES, type GuaranteesQuestion } from "./guarantees.ts";

const AGENTS = 1_000;
const TURNS_PER_READING = 16;
const [SENT, ACCEPTED, IN_FLIGHT, HANDLED] = [0, 1, 2, 3];

const { last, hops } = question<GuaranteesQuestion>();
const level = GUARANTEES.indexOf(last);
const [
  ,
  anyValue,
  priorities,
  limits,
  recovery,
  counters,
  traces,
  timing,
  learning,
  transaction,
  snapshot,
] = GUARANTEES.map((_, i) => i <= level);

const registry = createRegistry(new SharedArrayBuffer(registryBytes(AGENTS)), AGENTS);
const custody = new Custody(new SharedArrayBuffer(custodyBytes(8 * 1024 * 1024)));
const codec = new PayloadCodec(new ShapeTable(new SharedArrayBuffer(shapesBytes(1)), 0));
const mailboxes = new Mailboxes(AGENTS, registry.queueDepth, registry.queueBytes);
const runQueue = new RunQueue(AGENTS, mailboxes);
const trace = new MessageTrace([new SharedArrayBuffer(TRACE_BYTES)], 0);
const counts = new Float64Array(4);
const stateCodec = new StateCodec();
const agents = Array.from({ length: AGENTS }, () => ({
  state: { hops: 0.5, x: 0.5, name: "a unit" },
  record: Buffer.allocUnsafeSlow(80),
  snapshot: 0,
}));
const { words, doubles, bytes } = custody;
const onlySlot = custody.allocate(2 * FRAME_BYTES, false);
const loop = { next: 0, sequence: 0, nowMs: systemClock.nowMs() };

function send(source: number, target: number, message: { type: string; left: number }): void {
  const length = anyValue ? codec.encode(message) : 4;
  const size = FRAME_BYTES + length;
  if (
    limits &&
    !hasRoom(DEFAULT_BOUNDS, mailboxes.depth[target], mailboxes.heldBytes[target], size)
  )
    throw new Error("a mailbox is full");
  const slot = recovery ? custody.allocate(size, false) : onlySlot;
  const word = slot + SLOT_FRAME;
  words[word + FRAME_SOURCE] = source;
  words[word + FRAME_TARGET] = target;
  words[word + FRAME_PAYLOAD] = length;
  doubles[(word >> 1) + FRAME_SEQUENCE_F64] = ++loop.sequence;
  if (anyValue) codec.copyTo(custody, word + FRAME_DATA, length);
  else words[word + FRAME_DATA] = message.left;
  if (recovery) {
    custody.describe(slot, target, -1, 0);
    custody.stamp(slot, SlotState.QUEUED, 1);
  }
  if (counters) {
    counts[SENT]++;
    counts[ACCEPTED]++;
    counts[IN_FLIGHT]++;
  }
  if (traces)
    trace.note(
      loop.sequence,
      source,
      target,
      loop.sequence,
      loop.nowMs,
      loop.sequence - 1,
      source,
      0,
    );
  if (priorities) {
    mailboxes.push(target, 1, slot, size);
    runQueue.push(target);
  } else loop.next = target;
}

function commit(row: number): void {
  const agent = agents[row];
  const length = stateCodec.encode(agent.state, "state");
  const at = agent.record.length - length;
  if (!stateCodec.equals(length, agent.record, at)) stateCodec.copyTo(length, agent.record, at);
  agent.state = copyFlat(agent.state) as typeof agent.state;
  if (!snapshot) return;
  const size = codec.encode(agent.record);
  const slot = custody.allocate(FRAME_BYTES + size, true);
  codec.copyTo(custody, slot + SLOT_FRAME + FRAME_DATA, size);
  custody.describe(slot, row, -1, 0);
  custody.stamp(slot, SlotState.CHECKPOINT, 1);
  if (agent.snapshot !== 0) custody.recycle(agent.snapshot);
  agent.snapshot = slot;
}

/** Returns the hops that are left. */
function turn(): number {
  const row = priorities ? runQueue.shift() : loop.next;
  const slot = priorities ? mailboxes.pop(row) : onlySlot;
  const word = slot + SLOT_FRAME;
  const left = anyValue
    ? (
        codec.decode(words, bytes, word + FRAME_DATA, words[word + FRAME_PAYLOAD]) as {
          left: number;
        }
      ).left
    : words[word + FRAME_DATA];
  agents[row].state.hops++;
  if (left > 0) send(row, (row + 1) % AGENTS, { type: "hop", left: left - 1 });
  if (transaction) commit(row);
  if (timing && left % TURNS_PER_READING === 0) {
    const sinceMs = loop.nowMs;
    loop.nowMs = systemClock.nowMs();
    if (learning) observeProcessing(registry, row, loop.nowMs - sinceMs);
  }
  if (learning) observeOutcome(registry, row, true);
  if (counters) {
    counts[HANDLED]++;
    counts[IN_FLIGHT]--;
  }
  if (recovery) custody.recycle(slot);
  return left;
}

const times = Array.from({ length: 7 }, () => {
  const fromMs = performance.now();
  send(0, 0, { type: "hop", left: hops - 1 });
  while (turn() > 0);
  return performance.now() - fromMs;
});
assert.equal(
  agents.reduce((sum, { state }) => sum + Math.floor(state.hops), 0),
  times.length * hops,
);
// The least, because the differences between steps are smaller than the noise of a median.
answer((Math.min(...times) * 1e6) / hops);
