import { cutEventAt } from "../../actors/events/event-frame.ts";
import { ownerStampAt } from "../../actors/messaging/owner-stamp.ts";
import { compareSequences } from "../../actors/thread/epoch-ids.ts";
import {
  type MeshPlan,
  openMessages,
  type ThreadView,
  viewMemory,
} from "../../actors/thread/memory.ts";
import type { CutEvent } from "../../base/api/mesh/cut.ts";
import {
  CUT_VERSION,
  type Cut,
  type CutCounts,
  type CutGuards,
  type CutMessage,
  type CutMessageKind,
  type CutOperation,
  type CutRegistry,
  type CutSnapshot,
} from "../../base/api/mesh/cut.ts";
import type { ArrivalShare } from "../../base/coordination/prediction/arrival-move.ts";
import { mapWords, popCount } from "../../base/coordination/primitives/bitmap.ts";
import {
  REGISTRY_COLUMNS,
  type Registry,
  rowsInUse,
} from "../../base/coordination/registry/registry.ts";
import { isRecordSubject } from "../../base/coordination/topology/member-record.ts";
import { defaultSpawnCapacity } from "../../base/coordination/topology/spawn-capacity.ts";
import {
  BASE_SPAWN_CAPACITY,
  isNamedRow,
  sectorOf,
  type Topology,
  topologySize,
} from "../../base/coordination/topology/topology.ts";
import { isLiveRow } from "../../base/coordination/topology/tree.ts";
import { type ActorResource, resourceIn } from "../../mailbox/actor-resource.ts";
import type { Custody } from "../../mailbox/custody.ts";
import { readCounts } from "../../mailbox/cycle-counters.ts";
import {
  FrameFlag,
  FrameKind,
  frameFlags,
  frameKind,
  framePriority,
  isMarkedTell,
} from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { readPayload } from "../../mailbox/header.ts";
import { originOf } from "../../mailbox/journal-entry.ts";
import { controlDoublesOf, highestEpoch } from "../../mailbox/lanes.ts";
import {
  CONTROL_COMMITTED_F64,
  COUNT_COUNT,
  Count,
  SLOT_DEATHS,
  SLOT_FRAME,
} from "../../mailbox/layout.ts";
import { OPERATION_FLAGS, OPERATION_MAP, OperationFlag } from "../../mailbox/operation-frame.ts";
import { broughtNameAt } from "../../mailbox/origin-id.ts";
import { FOR_JOURNAL, isOverflowed } from "../../mailbox/overflow-store.ts";
import { broughtNotesAt } from "../../mailbox/sent-digests.ts";
import { openPredictor } from "../../operations/sector/lead-times.ts";
import { SectorOperation } from "../../operations/sector/sector-operation.ts";
import { PROGRESS_MAPS } from "../../operations/sector/sector-progress.ts";
import { COUNTERS, cutCounts } from "./cut-counts.ts";
import { withMembers } from "./cut-members.ts";
import { withChildRows } from "./cut-rows.ts";

/** Registry columns left out of a cut: transient values, and those derived from behaviors or options. */
const PASSING: ReadonlySet<string> = new Set([
  "currentSinceMs",
  "abandonedSinceMs",
  "queuedWorkMs",
  "queueDepth",
  "queueBytes",
  "remoteQueueDepth",
  "presence",
  "waitsOn",
  "isQueued",
  "turnClass",
  "childRestarts",
  "currentMessage",
  "isProgram",
  "isUnclassified",
  "prepareMs",
  "capabilitiesLow",
  "capabilitiesHigh",
]);

/** The part of a cut that exists only in main's heap. */
export interface MainState
  extends Pick<Cut, "routes" | "gathers" | "agenda" | "deadLetters" | "events"> {
  readonly guards: CutGuards;
}

/**
 * Reads a mesh's cut from shared memory, on main. It sends no requests, but the other threads must be paused between
 * cycles, with nothing on the lanes between them.
 */
export function takeCut(
  plan: MeshPlan,
  view: ThreadView,
  { routes, gathers, guards, agenda = [], deadLetters = [], events = [] }: MainState,
  takenMs: number,
): Cut {
  const into: Collected = {
    plan,
    view,
    takenMs,
    snapshots: [],
    messages: [],
    operations: [],
    belongings: [],
    events: [...events],
    timerMessages: 0,
  };
  const { snapshots, messages, operations, belongings } = into;
  for (let thread = 1; thread < plan.threads; thread++) readThread(thread, into);
  // What follows was sent but not accepted, for lack of custody. The mesh that starts from the cut has space for it.
  const accepted = messages.length + operations.length;
  for (let thread = 1; thread < plan.threads; thread++) readLanes(thread, into);
  for (let thread = 1; thread < plan.threads; thread++) readOutgoing(thread, into);
  const waiting = messages.length + operations.length - accepted;
  const kept = messages.filter((message) => !isAwaitedCall(view.topology, message));
  const totals = readTotals(into, accepted, waiting);
  const dropped = messages.length - kept.length;
  const { classes } = plan.topology;
  const spawnCapacity = storedSpawnCapacity(plan, view);
  const cut = withChildRows({
    version: CUT_VERSION,
    takenMs,
    topology: {
      ...topologySize(view.topology),
      spawnCapacity,
      ...(classes !== undefined && { classes }),
    },
    epoch: highestEpoch(plan.memory.control, plan.threads, 0),
    shapes: view.shapes.read(),
    snapshots: snapshots
      .filter(({ agent }) => !isRecordSubject(agent))
      .sort((a, b) => a.agent - b.agent),
    messages: kept,
    ...(deadLetters.length > 0 && { deadLetters }),
    ...(into.events.length > 0 && { events: into.events }),
    belongings,
    operations,
    gathers,
    ...(agenda.length > 0 && { agenda }),
    registry: readRegistry(view.registry, view.topology.spawnBase + spawnCapacity),
    arrivals: { kind: plan.predictor, shares: readArrivals(plan, view) },
    routes,
    guards,
    counts: { ...totals, inFlight: totals.inFlight - dropped, expired: totals.expired + dropped },
  });
  return withMembers(cut, view.topology, snapshots);
}

/**
 * A cut leaves out the awaited calls of named agents, as a crash does. Their callers are not in it, their arguments must
 * not reach the disk, and an action that has begun would repeat its own calls. A run continues from its rows.
 */
function isAwaitedCall(topology: Topology, { kind, target }: CutMessage): boolean {
  const isOfSector = target >= topology.coordinatorBase && target < topology.orchestrator;
  return kind === "ask" && topology.named > 0 && (isOfSector || isNamedRow(topology, target));
}

/** A capacity that the user chose is kept. Of the default, which depends on the machine, only the used part is. */
function storedSpawnCapacity({ threads }: MeshPlan, { topology, registry }: ThreadView): number {
  if (topology.spawnCapacity !== defaultSpawnCapacity(threads - 1)) return topology.spawnCapacity;
  return Math.max(BASE_SPAWN_CAPACITY, rowsInUse(registry) - topology.spawnBase);
}

/** The mesh that is being read, and what has been found so far. */
interface Collected {
  readonly plan: MeshPlan;
  readonly view: ThreadView;
  readonly takenMs: number;
  readonly snapshots: CutSnapshot[];
  readonly messages: CutMessage[];
  readonly operations: CutOperation[];
  readonly belongings: ActorResource[];
  readonly events: CutEvent[];
  /** Waiting messages of timers. The cut has the timers instead, unless they were cancelled, and counts these as handled. */
  timerMessages: number;
}

function readThread(thread: number, into: Collected): void {
  const { plan, view, takenMs } = into;
  const committed = controlDoublesOf(plan.memory.control, thread)[CONTROL_COMMITTED_F64];
  const { topology } = view;
  const { custody, overflow } = openMessages(plan, thread, topology);
  const found = custody.survey(committed);
  const children = new Set<number>();
  for (const slot of found.belongings) {
    const resource = resourceIn(custody, slot);
    into.belongings.push(resource);
    if (resource.kind === "child") children.add(resource.child);
  }
  // These wait for the disk, and follow the events that main has.
  const staged = found.outgoing
    .filter((slot) => frameKind(custody.typeOf(slot)) === FrameKind.EVENT)
    .map((slot) => slot + SLOT_FRAME);
  const sequenceAt = (at: number): number => Frame.sequence(custody.doubles, at);
  for (const at of staged.sort((a, b) => compareSequences(sequenceAt(a), sequenceAt(b))))
    into.events.push(cutEventAt(custody, at, takenMs));
  for (const [agent, slot] of found.checkpoints) {
    // A child that cannot be recreated needs no state.
    if (agent >= topology.spawnBase && !children.has(agent) && !isRecordSubject(agent)) continue;
    into.snapshots.push({ agent, bytes: custody.snapshotIn(slot).slice() });
  }
  for (const entry of overflow.survey(committed, found).messages) {
    if (frameKind(overflow.typeOf(entry)) === FrameKind.OPERATION) {
      into.operations.push(readOperation({ ...view, custody }, entry, committed));
      continue;
    }
    if ((frameFlags(overflow.typeOf(entry)) & FrameFlag.TIMER) !== 0) {
      into.timerMessages++;
      continue;
    }
    const [memory, slot] = isOverflowed(entry) ? [overflow.read(entry), 0] : [custody, entry];
    const message = readMessage(memory, slot + SLOT_FRAME, topology, takenMs);
    // The origin that a marked tell gets at its flush.
    const origin = message.origin === 0 && { origin: originOf(plan.journal?.run ?? 0, thread) };
    into.belongings.push(...broughtNotesAt(memory, slot + SLOT_FRAME));
    into.messages.push({ ...message, ...origin, deaths: memory.words[slot + SLOT_DEATHS] });
  }
}

function readLanes(thread: number, into: Collected): void {
  const { plan, takenMs } = into;
  const { topology } = into.view;
  for (const { ring } of viewMemory(plan, thread, 0).lanes.incoming) {
    ring.peek((word) => {
      const kind = Frame.kind(ring.words, word);
      if (kind === FrameKind.TELL || kind === FrameKind.ASK || kind === FrameKind.SIGNAL)
        into.messages.push(readMessage(ring, word, topology, takenMs));
      else if (kind === FrameKind.OPERATION) into.operations.push(readFrame(ring, word, topology));
    });
  }
}

/** Messages from finished turns that wait for their lane. They come after everything on the lanes. */
function readOutgoing(thread: number, { plan, view, takenMs, messages }: Collected): void {
  const { topology } = view;
  const committed = controlDoublesOf(plan.memory.control, thread)[CONTROL_COMMITTED_F64];
  const { overflow } = openMessages(plan, thread, topology);
  // Custody has only events and replies, and the callers that wait for them are not in the cut.
  for (const ref of overflow.survey(committed, { messages: [], outgoing: [] }).outgoing)
    if (overflow.ownerOf(ref) !== FOR_JOURNAL)
      messages.push(readMessage(overflow.read(ref), SLOT_FRAME, topology, takenMs));
}

/** Views of a custody or a ring. */
type Memory = Pick<Custody, "words" | "doubles" | "bytes">;

function readMessage(memory: Memory, at: number, topology: Topology, takenMs: number): CutMessage {
  const { words, doubles } = memory;
  const firstName = broughtNameAt(memory, at);
  const type = Frame.type(words, at);
  const flags = frameFlags(type);
  const sender = Frame.source(words, at);
  const isForMember = isLiveRow(topology.tree, Frame.target(words, at));
  const deadlineMs = Frame.deadlineMs(doubles, at);
  return {
    kind: kindName(frameKind(type)),
    target: Frame.target(words, at),
    sender: sender === topology.orchestrator ? -1 : sender,
    priority: framePriority(type),
    sequence: Frame.sequence(doubles, at),
    createdMs: Frame.createdMs(doubles, at),
    leftMs: deadlineMs === 0 ? Number.POSITIVE_INFINITY : deadlineMs - takenMs,
    payload: readPayload(words, at),
    ...(isForMember && { stamp: ownerStampAt(words, doubles, at) }),
    redelivered: (flags & FrameFlag.REDELIVERED) !== 0,
    deaths: 0,
    ...(firstName !== undefined && { firstName }),
    ...(((flags & FrameFlag.DURABLE) !== 0 || isMarkedTell(type)) && {
      origin: Frame.operation(doubles, at),
    }),
  };
}

function kindName(kind: number): CutMessageKind {
  if (kind === FrameKind.ASK) return "ask";
  return kind === FrameKind.SIGNAL ? "signal" : "tell";
}

function readOperation(view: ThreadView, slot: number, committed: number): CutOperation {
  const part = new SectorOperation(view, slot, committed);
  const progress: number[] = [];
  for (let map = 0; map < PROGRESS_MAPS; map++)
    for (let i = 0; i < mapWords(part.agents); i++) progress.push(part.progress.word(map, i));
  let addressed = 0;
  let done = 0;
  for (let bit = 0; bit < part.agents; bit++) {
    if (!part.addresses(bit)) continue;
    addressed++;
    if (part.progress.isDone(bit)) done++;
  }
  const { operation, sector, arrivalMs, deadlineMs } = part;
  return { operation, sector, arrivalMs, deadlineMs, addressed, done, progress };
}

/** An operation's part that its sector's thread has not started. */
function readFrame({ words, doubles }: Memory, word: number, topology: Topology): CutOperation {
  let addressed = 0;
  const count = mapWords(topology.agentsPerSector);
  const map = word + OPERATION_MAP;
  for (let i = 0; i < count; i++) addressed += popCount(words[map + i]);
  const isCarried = (words[word + OPERATION_FLAGS] & OperationFlag.CARRIED) !== 0;
  const progress = words.slice(map + count, map + count + (isCarried ? PROGRESS_MAPS * count : 0));
  let done = 0;
  for (const bits of progress.subarray(0, count)) done += popCount(bits);
  return {
    operation: Frame.operation(doubles, word),
    sector: sectorOf(topology, Frame.target(words, word)),
    arrivalMs: Frame.release(doubles, word),
    deadlineMs: Frame.deadlineMs(doubles, word),
    addressed,
    done,
    progress: [...progress],
  };
}

function readRegistry(registry: Registry, rows: number): CutRegistry {
  const columns: Record<string, Uint8Array> = {};
  for (const name of REGISTRY_COLUMNS) {
    if (PASSING.has(name)) continue;
    const { buffer, byteOffset, byteLength } = registry[name].subarray(0, rows);
    columns[name] = new Uint8Array(buffer, byteOffset, byteLength).slice();
  }
  return { rows, columns };
}

function readArrivals(plan: MeshPlan, view: ThreadView): ArrivalShare[] {
  const shares: ArrivalShare[] = [];
  for (let thread = 1; thread < plan.threads; thread++) {
    const { from, to } = openPredictor(plan, view, thread);
    shares.push({ from, to, bytes: new Uint8Array(plan.memory.arrivals[thread]).slice() });
  }
  return shares;
}

function readTotals(
  { plan, timerMessages }: Collected,
  inCustody: number,
  onLanes: number,
): CutCounts {
  const threads = Array.from({ length: plan.threads }, (_, thread) => {
    const counts = new Float64Array(COUNT_COUNT);
    readCounts(controlDoublesOf(plan.memory.control, thread), counts);
    return counts;
  });
  const sums = cutCounts((name) => threads.reduce((sum, of) => sum + of[COUNTERS[name]], 0));
  // Messages that main holds for remote agents are in those nodes' cuts.
  const accepted = sums.accepted - threads[0][Count.IN_FLIGHT] + onLanes;
  const handled = sums.handled + timerMessages;
  return { ...sums, accepted, handled, inFlight: inCustody + onLanes };
}
