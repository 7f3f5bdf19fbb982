import { isDeepStrictEqual } from "node:util";
import { resumedEpoch } from "../../actors/thread/epoch-ids.ts";
import {
  type MeshPlan,
  openMessages,
  type ThreadView,
  viewMemory,
} from "../../actors/thread/memory.ts";
import { thrownMessage } from "../../base/api/actor/error-details.ts";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import {
  type Cut,
  type CutCounts,
  CutError,
  type CutMessage,
  type CutMessageKind,
  checkCut,
} from "../../base/api/mesh/cut.ts";
import { moveArrivals } from "../../base/coordination/prediction/arrival-move.ts";
import { NOT_STARTED } from "../../base/coordination/registry/agent-state.ts";
import { applyPriors } from "../../base/coordination/registry/profile.ts";
import {
  REGISTRY_COLUMNS,
  type Registry,
  useRows,
} from "../../base/coordination/registry/registry.ts";
import { RECORD_SUBJECTS } from "../../base/coordination/topology/member-record.ts";
import {
  createTopology,
  type Topology,
  topologySize,
} from "../../base/coordination/topology/topology.ts";
import { isLiveRow } from "../../base/coordination/topology/tree.ts";
import {
  describeMovedAgent,
  describeTreeChanges,
} from "../../base/coordination/topology/tree-changes.ts";
import { hasSameRefs } from "../../base/coordination/topology/tree-move.ts";
import { type ActorResource, keepResource } from "../../mailbox/actor-resource.ts";
import { type Custody, MAX_CUSTODY_FRAME_BYTES } from "../../mailbox/custody.ts";
import { embargoUntil, MAX_AHEAD_MS, NO_EMBARGO } from "../../mailbox/embargo.ts";
import { FRAME_BYTES, FrameFlag, FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { type Header, writeHeader } from "../../mailbox/header.ts";
import { controlDoublesOf, controlOf } from "../../mailbox/lanes.ts";
import {
  CONTROL_COUNTS_F64,
  CONTROL_EPOCH,
  SLOT_AUX,
  SLOT_DEATHS,
  SLOT_FRAME,
  SlotState,
} from "../../mailbox/layout.ts";
import { bytesOfFirstName, FIRST_NAME_BYTES } from "../../mailbox/origin-id.ts";
import { hasRoom } from "../../mailbox/overflow.ts";
import { FULL } from "../../mailbox/ring.ts";
import { ShapeTable } from "../../mailbox/values/shapes.ts";
import { openPredictor } from "../../operations/sector/lead-times.ts";
import { carriedOperations } from "./carried-operations.ts";
import { COUNTERS, countsOfHeld } from "./cut-counts.ts";
import { restoreMembers } from "./cut-members.ts";
import { ownerOf, spawnRowsNeeded } from "./cut-rows.ts";

/** Share of the custody not used by states that restored messages fill. The others go to the overflow. */
const RESTORED_SHARE = 1 / 2;

const KINDS: Readonly<Record<CutMessageKind, number>> = {
  tell: FrameKind.TELL,
  ask: FrameKind.ASK,
  signal: FrameKind.SIGNAL,
};

/**
 * The part of a shared cut that a node loads: its agents' data. It leaves out children, whose slots are per node;
 * counts, which would be summed across nodes; and operations, which a single node resumes.
 */
export function cutForNode(cut: Cut): Cut {
  const { spawnBase } = createTopology(cut.topology);
  const messages = cut.messages.filter(({ target }) => target < spawnBase);
  return {
    ...cut,
    snapshots: cut.snapshots.filter(({ agent }) => agent < spawnBase),
    messages,
    belongings: cut.belongings.filter((one) => isOfMessages(one) && one.agent < spawnBase),
    operations: [],
    gathers: [],
    counts: countsOfHeld(messages.length),
  };
}

/** A timer, or a send record of a message's open turn. Send records of operations are not resumed. */
function isOfMessages(
  one: ActorResource,
): one is Extract<ActorResource, { kind: "timer" | "sent" }> {
  return one.kind === "timer" || (one.kind === "sent" && one.createdMs !== 0);
}

/**
 * Loads a cut into the fresh shared memory of a mesh whose workers have not started, as if predecessors had left it
 * there. Each worker then recovers its part (`crash-recovery.ts`), however many workers there are. The plan must already
 * list the cut's children.
 *
 * States come back through `restore`, messages are delivered in order with the time that they had left, and agents get
 * their timers and children. The orchestrator resumes operations (`carried-operations.ts`); parts that it no longer
 * knows count as dead letters. `isShared` means that other nodes start from the same cut. `backlog` has further
 * messages, which a journal reads one by one.
 *
 * Throws CutError when the cut is invalid, and InvalidOptionError when it does not fit this mesh.
 */
export function restoreCut(
  plan: MeshPlan,
  whole: Cut,
  nowMs: number,
  isShared = false,
  backlog: Iterable<CutMessage> = [],
): void {
  const cut = isShared ? cutForNode(whole) : whole;
  checkCut(cut);
  checkTopology(plan, cut);
  const epoch = resumedEpoch(cut.epoch);
  const view = viewMemory(plan, 0, epoch + 1);
  for (let thread = 0; thread < plan.threads; thread++)
    controlOf(plan.memory.control, thread)[CONTROL_EPOCH] = epoch;
  // No other thread writes the table yet.
  if (
    cut.shapes.length > 0 &&
    !new ShapeTable(plan.memory.shapes, 0).replace(cut.shapes, () => true)
  )
    throw new CutError("shapes", `${cut.shapes.length} shapes do not fit into their table`);
  restoreRegistry(view.registry, cut, view.topology.spawnBase);
  restoreMembers(view.topology, view.registry, cut);
  if (cut.arrivals.kind === plan.predictor) restoreArrivals(plan, view, cut);
  const threads = plan.memory.custody.map((_, thread) => openMessages(plan, thread, view.topology));
  const custodies = threads.map(({ custody }) => custody);
  for (const { agent, bytes } of cut.snapshots)
    restoreSnapshot(plan, custodies[view.placement[agent]], agent, bytes);
  for (const { agent, bytes } of cut.members?.records ?? [])
    restoreSnapshot(plan, custodies[view.placement[agent]], RECORD_SUBJECTS + agent, bytes);
  const stateWords = custodies.map((custody) => custody.usedBytes / 4);
  for (const resource of cut.belongings) {
    const slot = keepResource(custodies[view.placement[ownerOf(resource)]], resource, 0);
    if (slot === FULL) throw noRoom(custodies[0].bytes.length);
  }
  // Recovery looks for the message of an open turn in custody.
  const open = new Set(
    cut.belongings.flatMap((one) => (one.kind === "sent" ? [one.sequence] : [])),
  );
  // Custody keeps the memory that it has once used, so it gets only what fits a mailbox, as it does while a mesh runs.
  const depths = new Uint32Array(view.topology.rows);
  const mailboxBytes = new Float64Array(view.topology.rows);
  let messages = 0;
  for (const list of [cut.messages, backlog])
    for (const message of list) {
      const { target } = message;
      const thread = view.placement[target];
      const { custody, overflow } = threads[thread];
      const slot = restoreMessage(plan, custody, message, view.topology, nowMs, isShared);
      messages++;
      const bytes = Frame.length(custody.words, slot + SLOT_FRAME);
      const isNext =
        list !== backlog || hasRoom(plan.bounds, depths[target]++, mailboxBytes[target], bytes);
      mailboxBytes[target] += bytes;
      const fits =
        custody.hasShareLeft(RESTORED_SHARE, stateWords[thread]) && !custody.isInReserve(slot);
      if ((fits && isNext) || open.has(message.sequence) || message.deaths > 0) continue;
      if (overflow.put(slot) === slot && !fits)
        throw noOverflow(view.gauge.limitBytes, overflow.fault);
    }
  restoreCounts(plan, cut, messages, carriedOperations(cut, view.topology).parts);
}

function restoreSnapshot(
  plan: MeshPlan,
  custody: Custody,
  subject: number,
  bytes: Uint8Array,
): void {
  checkPayload(plan, "snapshots", bytes.length);
  const slot = allocate(custody, bytes.length);
  custody.describe(slot, subject, -1, 0);
  custody.words[slot + SLOT_AUX] = bytes.length;
  custody.snapshotIn(slot).set(bytes);
  custody.stamp(slot, SlotState.CHECKPOINT, 0);
}

function checkTopology(plan: MeshPlan, cut: Cut): void {
  const current = createTopology(plan.topology);
  const stored = createTopology(cut.topology);
  // The cut of a journal has no registry. Its tree was checked when it was opened, and may differ where nothing is stored.
  if (cut.registry.columns.state !== undefined) checkTree(stored, current);
  for (const field of ["sectors", "clustersPerSector", "agentsPerCluster", "growth"] as const) {
    const [got, wanted] = [topologySize(current)[field], topologySize(stored)[field]];
    if (got !== wanted)
      throw new InvalidOptionError(
        `topology.${field}`,
        got,
        `${wanted}, as in the mesh snapshot that this mesh is to start from`,
      );
  }
  // The named rows are in every sector, so their number decides the rows of the fixed agents too.
  if (current.named !== stored.named)
    throw new InvalidOptionError(
      "maxActive",
      `${current.named} rows for named agents`,
      `${stored.named} rows, as in the mesh snapshot that this mesh is to start from`,
    );
  if (!hasSameRefs(stored, current))
    throw new InvalidOptionError(
      "topology.refs",
      "another table",
      "none, because the mesh snapshot has its own",
    );
  const needed = spawnRowsNeeded(cut, stored.spawnBase);
  if (current.spawnCapacity < needed)
    throw new InvalidOptionError(
      "topology.spawnCapacity",
      current.spawnCapacity,
      `at least ${needed}, for the children of the stored mesh`,
    );
  if (current.tree === undefined && !isDeepStrictEqual(current.classOf, stored.classOf))
    throw new InvalidOptionError(
      "topology.classes",
      plan.topology.classes,
      "the classes of the mesh snapshot that this mesh is to start from",
    );
}

function checkTree(stored: Topology, current: Topology): void {
  if (isDeepStrictEqual(stored.tree?.layout, current.tree?.layout)) return;
  const moved = describeMovedAgent(stored, current);
  const changes = describeTreeChanges(stored.tree?.layout, current.tree?.layout);
  const expected = `the tree of the mesh snapshot that this mesh is to start from (${changes})`;
  throw new InvalidOptionError(
    "tree",
    "another tree",
    moved === undefined ? expected : `${expected}, which has ${moved}`,
  );
}

/** Copies the rows that were in use. The spawn range of this mesh may be larger or smaller than the cut's. */
function restoreRegistry(registry: Registry, cut: Cut, spawnBase: number): void {
  const started = cut.registry.columns.state?.findLastIndex((state) => state !== NOT_STARTED) ?? -1;
  const used = Math.max(started + 1, spawnBase + spawnRowsNeeded(cut, spawnBase));
  const rows = Math.min(used, registry.rows);
  useRows(registry, rows);
  for (const name of REGISTRY_COLUMNS) {
    const bytes = cut.registry.columns[name];
    // A column that an older cut does not have keeps its zeros.
    if (bytes === undefined) continue;
    const { buffer, byteOffset, BYTES_PER_ELEMENT: width } = registry[name];
    const byteLength = cut.registry.rows * width;
    if (bytes.length !== byteLength)
      throw new CutError(
        "registry",
        `column ${name}: expected ${byteLength} bytes, got ${bytes.length}`,
      );
    new Uint8Array(buffer, byteOffset).set(bytes.subarray(0, rows * width));
  }
  // The mesh that took the cut may have given these agents a person's priors.
  for (let row = 0; row < rows; row++)
    if (registry.isProgram[row] !== 0 && registry.generation[row] > 0) applyPriors(registry, row);
}

function restoreArrivals(plan: MeshPlan, view: ThreadView, cut: Cut): void {
  const { shares, kind } = cut.arrivals;
  for (let thread = 1; thread < plan.threads; thread++) {
    const { from, to } = openPredictor(plan, view, thread);
    const target = plan.memory.arrivals[thread];
    const same = shares.find((share) => share.from === from && share.to === to);
    // Only the default predictor's memory layout is known well enough to redistribute among workers.
    if (kind === "arrival") moveArrivals(shares, target, from, to);
    else if (same?.bytes.length === target.byteLength) new Uint8Array(target).set(same.bytes);
  }
}

function checkPayload({ maxPayloadBytes }: MeshPlan, part: string, bytes: number): void {
  if (bytes > maxPayloadBytes)
    throw new CutError(part, `one is ${bytes} bytes, at most ${maxPayloadBytes} (maxPayloadBytes)`);
}

function allocate(custody: Custody, bytes: number): number {
  const slot = custody.allocate(Math.min(bytes, MAX_CUSTODY_FRAME_BYTES), true);
  if (slot === FULL) throw noRoom(custody.bytes.length);
  return slot;
}

function noRoom(custodyBytes: number): InvalidOptionError {
  const expected = "a larger size, because the contents of the mesh snapshot do not fit";
  return new InvalidOptionError("custodyBytes", custodyBytes, expected);
}

function noOverflow(limitBytes: number, fault: unknown): InvalidOptionError {
  const expected = `a larger size, or free disk space: the stored messages do not fit (${thrownMessage(fault, 200)})`;
  return new InvalidOptionError("overflowBytes", limitBytes, expected);
}

function restoreMessage(
  plan: MeshPlan,
  custody: Custody,
  message: CutMessage,
  { orchestrator: outside, tree }: Topology,
  nowMs: number,
  isShared: boolean,
): number {
  const { payload, priority, target, firstName } = message;
  // Without a journal no message is durable.
  const origin = plan.journal === undefined ? undefined : message.origin;
  const bytes = payload !== undefined && "bytes" in payload ? payload.bytes : undefined;
  const length = bytes?.length ?? 0;
  checkPayload(plan, "messages", length);
  const whole = length + (firstName === undefined ? 0 : FIRST_NAME_BYTES);
  const slot = allocate(custody, FRAME_BYTES + whole);
  const heldMs = Math.min(message.heldMs ?? 0, MAX_AHEAD_MS);
  const flags =
    (heldMs > 0 ? FrameFlag.EMBARGOED : 0) |
    (isShared ? FrameFlag.SHARED : 0) |
    (firstName === undefined ? 0 : FrameFlag.NAMED) |
    (payload === undefined ? FrameFlag.NOTHING : bytes === undefined ? FrameFlag.NUMBER : 0) |
    (message.redelivered ? FrameFlag.REDELIVERED : 0) |
    (origin !== undefined ? FrameFlag.DURABLE : 0);
  const isForMember = isLiveRow(tree, target) || target === tree?.members?.formerRow;
  const stamp = isForMember ? message.stamp || (tree?.members?.stampFor(target) as number) : 0;
  const header: Header = {
    kind: KINDS[message.kind],
    priority,
    flags,
    target,
    source: message.sender < 0 ? outside : message.sender,
    // The asker is gone. No ask has the id 0, so an answer cannot reach the wrong asker.
    operation: origin ?? 0,
    sequence: message.sequence,
    createdMs: message.createdMs,
    deadlineMs: message.leftMs === Number.POSITIVE_INFINITY ? 0 : nowMs + message.leftMs,
    release: payload !== undefined && "number" in payload ? payload.number : stamp,
    payload: length,
    hash: heldMs > 0 ? embargoUntil(nowMs + heldMs) : NO_EMBARGO,
  };
  const at = slot + SLOT_FRAME;
  writeHeader(custody.words, custody.doubles, at, FRAME_BYTES + whole, header);
  const from = Frame.dataByte(at);
  if (bytes !== undefined) custody.bytes.set(bytes, from);
  if (firstName !== undefined) custody.bytes.set(bytesOfFirstName(firstName), from + length);
  custody.describe(slot, target, -1, 0);
  custody.words[slot + SLOT_DEATHS] = message.deaths;
  custody.stamp(slot, SlotState.QUEUED, 0);
  return slot;
}

/**
 * The first worker carries on the counts of all threads. Messages in flight are left out, because the worker that
 * recovers them counts them as accepted. So do the sectors that are resent the `carried` parts.
 */
function restoreCounts(
  plan: MeshPlan,
  { counts, operations }: Cut,
  messages: number,
  carried: number,
): void {
  const doubles = controlDoublesOf(plan.memory.control, 1);
  const deadLettered = counts.deadLettered + operations.length - carried;
  const accepted = counts.handled + counts.expired + deadLettered;
  // Not the cut's `sent`, which may count frames that no thread will accept. The mesh would then never look idle.
  const sent = accepted + messages;
  const restored = { ...counts, accepted, deadLettered, sent, inFlight: 0 };
  for (const [name, counter] of Object.entries(COUNTERS))
    doubles[CONTROL_COUNTS_F64 + counter] = restored[name as keyof CutCounts];
}
