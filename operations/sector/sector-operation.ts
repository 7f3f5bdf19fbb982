import type { ThreadView } from "../../actors/thread/memory.ts";
import { NO_TIMER, type TimerId } from "../../actors/thread/timer-wheel.ts";
import type { OperationTimes } from "../../actors/thread/wave-gate.ts";
import { mapWords } from "../../base/coordination/primitives/bitmap.ts";
import type { Registry } from "../../base/coordination/registry/registry.ts";
import { coordinatorOf, sectorOf } from "../../base/coordination/topology/topology.ts";
import { embargoUntil, NO_EMBARGO } from "../../mailbox/embargo.ts";
import { FRAME_BYTES } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_AUX, SLOT_FRAME } from "../../mailbox/layout.ts";
import {
  aheadMsOf,
  OPERATION_CLOSE_F64,
  OPERATION_FLAGS,
  OPERATION_GATE,
  OPERATION_MAP,
  OPERATION_READY_BY_F64,
  OPERATION_REQUIRES_HIGH,
  OPERATION_REQUIRES_LOW,
  OPERATION_ROOT_F64,
  OPERATION_WEIGHT_F64,
  OperationFlag,
  ROW_LEAD,
  ROW_READY_ERROR,
  ROW_RELEASE_ERROR,
  rowFloats,
} from "../../mailbox/operation-frame.ts";
import type { PriorOutcomes } from "./attempts.ts";
import { SectorProgress } from "./sector-progress.ts";
import type { TimedAction } from "./timed-action.ts";
import type { WorkMeter } from "./work-meter.ts";

/** An agent that makes a hedged attempt on behalf of a straggler. */
export interface Hedge {
  readonly straggler: number;
  /** It was READY, and acts for the straggler too. */
  acts: boolean;
}

/** One sector's part of an operation while this thread works on it, read from its frame in custody. */
export class SectorOperation {
  readonly slot: number;
  readonly operation: number;
  /** Number of the first attempt. */
  readonly root: number;
  readonly sector: number;
  readonly coordinator: number;
  readonly firstAgent: number;
  readonly agents: number;
  readonly priority: number;
  readonly createdMs: number;
  /** How long before T the acts run, ms. */
  readonly aheadMs: number;
  /** When the acts run: T less `aheadMs`, or 0 for as soon as possible. Only {@link moveTo} changes these three times. */
  arrivalMs: number;
  deadlineMs: number;
  /** When the sector sends its final report; 0 if there is no limit. */
  closeMs: number;
  /** If T is a date: this thread's offset of the wall clock when T was last set, ms. */
  wallOffsetMs: number | undefined;
  readonly readyBy: number;
  readonly weight: number;
  readonly flags: number;
  readonly gate: number;
  readonly requiresLow: number;
  readonly requiresHigh: number;
  readonly progress: SectorProgress;
  /** Timing rows by agent (`operation-frame.ts`); undefined until {@link allocateRows}, or if they were not requested. */
  rows: Float32Array | undefined = undefined;
  /** Floats per row. */
  readonly stride: number;
  /** Work outstanding at each agent when the message was sent to it. */
  loads: Float32Array | undefined = undefined;
  /** Entries of this operation in mailboxes, running turns of it included. */
  standing = 0;
  /** Agents whose send time is still to come. */
  scheduled = 0;
  /** Agents whose outcome is pending. */
  open = 0;
  /** Agents that are READY and have not acted. */
  holding = 0;
  /** READY agents whose devices act by themselves, so that their `act` turns only wait for a report. */
  devices = 0;
  /** The payload's weight, cached by behavior. */
  readonly weights: Map<object, number> = new Map();
  /** The action that the payload calls at named agents; null if there is none, undefined until it is read. */
  action: TimedAction | null | undefined;
  /** By row: what that action's `prepare` has returned. If a worker's death loses these, `prepare` runs again at T. */
  prepared: Map<number, unknown> | undefined = undefined;
  /** Measures the thread's work for the operation, from the planning of a part with a T until it closes. */
  meter: WorkMeter | undefined = undefined;
  /** The outcomes of all attempts; undefined while there is only one. */
  known: PriorOutcomes | undefined;
  /** Hedged attempts, by the bit of the agent that makes them. */
  readonly hedges: Map<number, Hedge> = new Map();
  /** Stragglers that have or had a hedged attempt. */
  readonly helped: Set<number> = new Set();
  /** It has started, and its acts run ahead of T. */
  isAhead = false;
  /** The final report has been sent. */
  closed = false;
  /** The part was handed off or aborted, so this thread sends no final report. */
  hasLeft = false;
  /** `mesh.operations.cancel` has ended it, so its messages that wait in mailboxes are dropped. */
  isWithdrawn = false;
  /** Something has changed since the final report. */
  late = false;
  /** When this thread received it, ms of the mesh clock. */
  takenMs = 0;
  /** When its leads had their parts, ms of the mesh clock; 0 until then. */
  plannedMs = 0;
  closeTimer: TimerId = NO_TIMER;
  arrivalTimer: TimerId = NO_TIMER;
  reportTimer: TimerId = NO_TIMER;
  /** Set while the part is postponed; see `postponed-parts.ts`. */
  postponeTimer: TimerId = NO_TIMER;
  /** The agents that have yet to finish an earlier, overdue operation. */
  stillBehind: Set<number> | undefined = undefined;
  /** See `routeBitsOf`; undefined until it is needed. */
  routeBits: readonly number[] | undefined = undefined;
  /** Timers of its scheduled sends, including those that have fired. */
  readonly releases: TimerId[] = [];
  /** The agent of each of these timers. */
  readonly releaseBits: number[] = [];
  /** Devices that are offline and may still return, by bit: whether their sends were due already. */
  absent: Map<number, boolean> | undefined;
  /** The fixed agents that were offline when they were planned. One that is still offline at its send is skipped. */
  offline: Set<number> | undefined;
  /** T has come, or there is none, so READY agents act. */
  arrived: boolean;
  /** `ActBatch` has the part, and settles it after the last act. */
  isInBatch = false;
  hedgeTimer: TimerId = NO_TIMER;
  /** The close time has passed; the part waits only for agents that were READY by then to act. */
  isOverdue = false;
  /** How often the close has been postponed for the acts that were running at the deadline. */
  abortWaits = 0;
  /** The agents whose acts wait for the node's lease; undefined if none ever has. */
  awaitingLease: number[] | undefined = undefined;
  readonly #words: Int32Array;
  readonly #doubles: Float64Array;
  readonly #waited: Int32Array;
  /** Bitmap of agents that are done but are not reported as done. */
  #leftOut: Int32Array | undefined;
  /** Agents that no longer hold, although their remote systems have not reported that they acted. */
  #unreported: Set<number> | undefined;
  /** By bit: what `receive` gave to `ctx.remote.actedAt`, ms; NaN for no report. These agents have no `act` turn. */
  actReports: Map<number, number> | undefined;

  /**
   * Reads the frame in `slot` of the view's custody. For another thread's custody pass `committed`: the part is then a
   * copy of the progress as of that cycle, without rows, which are not kept in custody.
   */
  constructor(view: Pick<ThreadView, "topology" | "custody">, slot: number, committed?: number) {
    const { topology, custody } = view;
    const { words, doubles } = custody;
    const at = slot + SLOT_FRAME;
    const double = (field: number): number => doubles[(at >>> 1) + field];
    this.#words = words;
    this.#doubles = doubles;
    this.slot = slot;
    this.operation = Frame.operation(doubles, at);
    this.root = double(OPERATION_ROOT_F64);
    this.sector = sectorOf(topology, Frame.target(words, at));
    this.coordinator = coordinatorOf(topology, this.sector);
    this.agents = topology.agentsPerSector;
    this.firstAgent = this.sector * this.agents;
    this.#waited = new Int32Array(mapWords(this.agents));
    this.priority = Frame.priority(words, at);
    this.createdMs = Frame.createdMs(doubles, at);
    this.flags = words[at + OPERATION_FLAGS];
    this.aheadMs = aheadMsOf(this.flags);
    this.arrivalMs = this.#actsMs(Frame.release(doubles, at));
    this.deadlineMs = Frame.deadlineMs(doubles, at);
    this.closeMs = double(OPERATION_CLOSE_F64);
    this.readyBy = double(OPERATION_READY_BY_F64);
    this.weight = double(OPERATION_WEIGHT_F64);
    this.arrived = this.arrivalMs === 0;
    this.gate = words[at + OPERATION_GATE];
    this.requiresLow = words[at + OPERATION_REQUIRES_LOW];
    this.requiresHigh = words[at + OPERATION_REQUIRES_HIGH];
    const progressAt = slot + words[slot + SLOT_AUX];
    const progress = new SectorProgress(words, doubles, progressAt, this.agents);
    this.progress = committed === undefined ? progress : progress.asOf(committed);
    this.stride = rowFloats(this.arrivalMs > 0);
  }

  #actsMs(arrivalMs: number): number {
    // A step of the wall clock can put T near the start of the mesh clock.
    return this.aheadMs === 0 ? arrivalMs : Math.max(Number.MIN_VALUE, arrivalMs - this.aheadMs);
  }

  /** T, at which the effects of its acts arrive, ms of the mesh clock; 0 for none. */
  get effectsMs(): number {
    return this.arrivalMs + this.aheadMs;
  }

  /** The embargo of those effects; see `mailbox/embargo.ts`. */
  get embargo(): number {
    return this.aheadMs === 0 ? NO_EMBARGO : embargoUntil(this.effectsMs);
  }

  /** Call it before the agents are planned. The rows are most of a part's memory. */
  allocateRows(): void {
    if (!this.has(OperationFlag.ROWS)) return;
    this.rows = new Float32Array(this.agents * this.stride).fill(Number.NaN);
    if (this.arrivalMs > 0) this.loads = new Float32Array(this.agents);
  }

  /** Whether agent `bit` has yet to get this part's message, to answer or to act. */
  isUnfinished(bit: number): boolean {
    return this.waitsFor(bit) || this.isHolding(bit) || this.stillBehind?.has(bit) === true;
  }

  /** Changes the times, also in the frame, from which turns and a replacement thread read them. */
  moveTo({ arrivalMs, closeMs, deadlineMs }: OperationTimes): void {
    const byMs = this.#actsMs(arrivalMs) - this.arrivalMs;
    const at = this.slot + SLOT_FRAME;
    this.arrivalMs = this.#actsMs(arrivalMs);
    this.deadlineMs = deadlineMs;
    Frame.setRelease(this.#doubles, at, arrivalMs);
    Frame.setDeadlineMs(this.#doubles, at, deadlineMs);
    this.#doubles[(at >>> 1) + OPERATION_CLOSE_F64] = this.closeMs = closeMs;
    // Rows count from T, and what has happened stays where it was.
    for (let bit = 0; bit < this.agents; bit++) {
      if (Number.isNaN(this.at(bit, ROW_RELEASE_ERROR))) continue;
      this.row(bit, ROW_LEAD, this.at(bit, ROW_LEAD) + byMs);
      this.row(bit, ROW_READY_ERROR, this.at(bit, ROW_READY_ERROR) - byMs);
    }
  }

  has(flag: number): boolean {
    return (this.flags & flag) !== 0;
  }

  /** Whether agent `bit` of the sector is addressed. */
  addresses(bit: number): boolean {
    return (this.mapWord(bit >>> 5) & (1 << (bit & 31))) !== 0;
  }

  /** The first addressed agent from `bit` on; at least `agents` if there is none. Named agents fill few of their rows. */
  nextBit(bit: number): number {
    let from = bit;
    while (from < this.agents) {
      const rest = this.mapWord(from >>> 5) >>> (from & 31);
      if (rest !== 0) return from + 31 - Math.clz32(rest & -rest);
      from = (from | 31) + 1;
    }
    return from;
  }

  /** Word `index` of the map of agents addressed. */
  mapWord(index: number): number {
    return this.#words[this.slot + SLOT_FRAME + OPERATION_MAP + index];
  }

  /** Rechecks the required capabilities at the recipient: they may have changed since the orchestrator's check. */
  hasRequiredCapabilities({ capabilitiesLow, capabilitiesHigh }: Registry, agent: number): boolean {
    return (
      (this.requiresLow & ~capabilitiesLow[agent]) === 0 &&
      (this.requiresHigh & ~capabilitiesHigh[agent]) === 0
    );
  }

  /** Whether agent `bit` is READY and has yet to act. */
  isHolding(bit: number): boolean {
    return this.holding > 0 && this.isYetToAct(bit);
  }

  /** A new bitmap of the agents that are READY and have yet to act. */
  holdingAgents(): Int32Array {
    const agents = new Int32Array(this.#waited.length);
    if (this.holding === 0) return agents;
    for (let i = 0; i < agents.length; i++)
      agents[i] = this.mapWord(i) & this.progress.holdingWord(i);
    // One that was READY before a restart acts when its turn has come.
    for (const bit of this.stillBehind ?? []) agents[bit >>> 5] &= ~(1 << (bit & 31));
    return agents;
  }

  /** {@link isHolding} by the progress alone, which is all that is known of another thread's part. */
  isYetToAct(bit: number): boolean {
    return this.progress.isHolding(bit) && this.#unreported?.has(bit) !== true;
  }

  /** Agent `bit` stays READY without having acted. */
  noteUnreported(bit: number): void {
    this.#unreported ??= new Set();
    this.#unreported.add(bit);
  }

  /** Whether the agent's turn is, or would be, an `act`: its own or a straggler's. */
  isActing(bit: number): boolean {
    return this.hedgeOf(bit)?.acts ?? this.isHolding(bit);
  }

  /** The hedged attempt that agent `bit` is making, if any. */
  hedgeOf(bit: number): Hedge | undefined {
    return this.hedges.size === 0 ? undefined : this.hedges.get(bit);
  }

  /** Whether the outcome of agent `bit` is pending. */
  waitsFor(bit: number): boolean {
    return (this.#waited[bit >>> 5] & (1 << (bit & 31))) !== 0;
  }

  waitFor(bit: number): void {
    this.#waited[bit >>> 5] |= 1 << (bit & 31);
    this.open++;
  }

  /** Stops waiting for agent `bit`: its outcome has arrived, or never will. */
  stopWaitingFor(bit: number): void {
    this.#waited[bit >>> 5] &= ~(1 << (bit & 31));
    this.open--;
  }

  /** Reports agent `bit` as not done: it finished too late, or was READY and never acts. */
  leaveOut(bit: number): void {
    this.#leftOut ??= new Int32Array(this.#waited.length);
    this.#leftOut[bit >>> 5] |= 1 << (bit & 31);
  }

  get leavesOut(): boolean {
    return this.#leftOut !== undefined;
  }

  isLeftOut(bit: number): boolean {
    return ((this.#leftOut?.[bit >>> 5] ?? 0) & (1 << (bit & 31))) !== 0;
  }

  /** Word `index` of a progress bitmap as it is reported, without the agents that are left out. */
  reportedWord(map: number, index: number): number {
    return this.progress.word(map, index) & ~(this.#leftOut?.[index] ?? 0);
  }

  /** Whether READY agents act: at T, or immediately if T has passed. */
  get holds(): boolean {
    return this.has(OperationFlag.HOLD);
  }

  /**
   * Whether each agent simply takes one turn as soon as it can: this is a first attempt without a T, and therefore
   * without hedging, that wants no `act`.
   */
  get isImmediate(): boolean {
    return this.arrivalMs === 0 && this.known === undefined && !this.holds;
  }

  /** True when nothing is left: no mailbox entry, no scheduled send and no holding agent. */
  get over(): boolean {
    return this.standing === 0 && this.scheduled === 0 && this.holding === 0 && !this.isInBatch;
  }

  /** Sets a column of an agent's row, if the part has rows. */
  row(bit: number, column: number, value: number): void {
    const { rows, stride } = this;
    if (rows === undefined) return;
    if (stride > 1) rows[bit * stride + column] = value;
    else if (column === ROW_READY_ERROR) rows[bit] = value;
  }

  /** A column of an agent's row; NaN for an operation without a T. */
  at(bit: number, column: number): number {
    return this.rows === undefined || this.stride === 1
      ? Number.NaN
      : this.rows[bit * this.stride + column];
  }
}

/** Bytes of an OPERATION frame for sectors of `agents` agents. */
export function operationBytes(agents: number): number {
  return FRAME_BYTES + (OPERATION_MAP - FRAME_BYTES / 4 + mapWords(agents)) * 4;
}
