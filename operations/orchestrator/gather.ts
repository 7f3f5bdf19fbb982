import type { OperationFacts } from "../../actors/sending/shared-payloads.ts";
import type { OperationTimes } from "../../actors/thread/wave-gate.ts";
import type { SentRefusal } from "../../base/api/actor/refusal.ts";
import type { ConflictDetail, Trinary } from "../../base/api/actor/result.ts";
import type { SkipCounts, SkipReason } from "../../base/api/mesh/operation-api.ts";
import type { LiveOperation } from "../../base/api/services/live-api.ts";
import type { OperationKind } from "../../base/coordination/kpis/operation-record.ts";
import { mapWords, popCount } from "../../base/coordination/primitives/bitmap.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import {
  OperationFlag,
  REPORT_CLUSTERS,
  REPORT_FIRST,
  REPORT_FLAGS,
  REPORT_MAP_WORDS,
  REPORT_MAPS,
  REPORT_PLANNED_F64,
  REPORT_ROWS,
  REPORT_TAKEN_F64,
  REPORT_TERM,
  ReportFlag,
  ROW_READY_ERROR,
  rowFloats,
} from "../../mailbox/operation-frame.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import type { SectorOperation } from "../sector/sector-operation.ts";
import { PROGRESS_MAPS, ProgressMap } from "../sector/sector-progress.ts";
import type { AgentValues } from "./agent-values.ts";
import type { DatedTime } from "./operation-times.ts";

/** Conflict details, and refusal messages, that an operation keeps. Further ones are only counted. */
const MAX_CONFLICTS = 10_000;

/** Agents that finished an operation before the process ended. Those that are `ready` have acted. */
export type EarlierOutcomes = Readonly<
  Pick<GatherCounts, "ready" | "conflict" | "failed"> &
    Partial<Record<"skipped" | "transit", number>>
>;

/** The number of agents in {@link EarlierOutcomes}; 0 without any. */
export function countEarlier(earlier: EarlierOutcomes | undefined): number {
  if (earlier === undefined) return 0;
  const { ready, conflict, failed, skipped = 0, transit = 0 } = earlier;
  return ready + conflict + failed + skipped + transit;
}

/** The outcomes of all of `parts`. */
export function sumEarlier(parts: readonly EarlierOutcomes[]): Required<EarlierOutcomes> {
  const sum = { ready: 0, conflict: 0, failed: 0, skipped: 0, transit: 0 };
  for (const part of parts)
    for (const key of Object.keys(sum) as (keyof EarlierOutcomes)[]) sum[key] += part[key] ?? 0;
  return sum;
}

/** The parameters of an operation, as its frames carry them. Times are ms of the mesh clock; a T of 0 means as soon as possible. */
export interface GatherPlan extends OperationTimes {
  readonly payload: unknown;
  readonly facts: OperationFacts;
  /** For a retry: the number of the first attempt. */
  readonly root: number | undefined;
  readonly createdMs: number;
  /** For a retry: the `dueMs` of the attempt before it. */
  readonly firstDueMs?: number;
  /** Set if T follows the wall clock. */
  readonly dated?: DatedTime;
  /** The end of the caller's own timeout, if there is one. */
  readonly closeByMs?: number;
  readonly readyBy: number;
  readonly priority: number;
  /** `OperationFlag`s. */
  readonly flags: number;
  /** Sectors that must confirm before any agent gets the message; 0 for none. */
  readonly threshold: number;
  readonly requiresLow: number;
  readonly requiresHigh: number;
  /** Agents that were selected and are in no share, because the routes exclude them; absent when there are none. */
  readonly leftOut?: SkipCounts;
  /** After a crash: the agents that had finished. They count in the result, and are in no share. */
  readonly earlier?: EarlierOutcomes;
  /** Another node began the operation and counts the total; this gather covers only this node's sectors. */
  readonly isPart?: boolean;
  /** What `all` or `every` calls, for the dashboard and for spans. */
  readonly call?: { readonly kind: string; readonly action: string } | undefined;
}

/** One sector's share of an operation, as its coordinator last reported it. */
export class SectorShare {
  readonly sector: number;
  /** Agents of the sector. */
  readonly agents: number;
  /** A bit for each agent addressed. */
  readonly map: Int32Array;
  /** Number of agents addressed. */
  selected = 0;
  /** Concatenated bitmaps: done, conflict, failed, skipped, acted. */
  readonly maps: Int32Array;
  /** Timing rows (`ROW_…`) of the addressed agents, in index order. */
  rows: Float32Array | undefined;
  clusters = 0;
  /** When its leads had their parts, ms of the mesh clock; 0 while unknown. */
  plannedMs = 0;
  /** When its coordinator received it; 0 while unknown. */
  takenMs = 0;
  /** When its final report was sent, and when main received it; 0 until then. */
  reportedMs = 0;
  arrivedMs = 0;
  final = false;
  /** Its frame is on the sector's lane, or another node has it. */
  sent = false;
  /** The sector has earlier progress, so `maps` is sent along with its frame. */
  carried = false;
  /** Agents that were READY and missed T, because their sector had no host or its thread hung. */
  readonly late: number[] = [];
  /** Why all of its agents were skipped, if the sector was not asked. */
  skipReason: SkipReason | undefined;
  /** Another node may have run some of its acts. */
  mayRepeat = false;
  /** The fault that has held up its agents: their node was lost, or a node's lease had ended. */
  fault: "node" | "lease" | undefined;
  /** The highest term of a coordinator that has reported. */
  #term = 0;
  /** Rows received so far. */
  #received = 0;

  constructor(sector: number, agents: number) {
    this.sector = sector;
    this.agents = agents;
    this.map = new Int32Array(mapWords(agents));
    this.maps = new Int32Array(PROGRESS_MAPS * this.map.length);
  }

  /** Addresses all agents of the sector. */
  addAll(agents: number): void {
    this.map.fill(-1);
    if ((agents & 31) !== 0) this.map[this.map.length - 1] = (1 << (agents & 31)) - 1;
    this.selected = agents;
  }

  /** Addresses agent `bit` of the sector. Idempotent. */
  add(bit: number): void {
    if (this.addresses(bit)) return;
    this.map[bit >>> 5] |= 1 << (bit & 31);
    this.selected++;
  }

  /** Skips all its agents, so that no frame is sent to the sector. */
  skipAll(reason: SkipReason): void {
    this.skipReason = reason;
    this.maps.set(this.map, ProgressMap.SKIPPED * this.map.length);
    this.final = true;
  }

  /** Restores the addressed agents and their progress from another process's share. */
  adopt(map: readonly number[], maps: readonly number[]): void {
    this.map.set(map.slice(0, this.map.length));
    this.maps.set(maps.slice(0, this.maps.length));
    this.selected = 0;
    for (const word of this.map) this.selected += popCount(word);
  }

  addresses(bit: number): boolean {
    return (this.map[bit >>> 5] & (1 << (bit & 31))) !== 0;
  }

  /** Sets an agent's bit in one of the progress bitmaps. */
  note(map: number, bit: number): void {
    this.maps[map * this.map.length + (bit >>> 5)] |= 1 << (bit & 31);
  }

  /** Merges progress bitmaps from another source. */
  learn(maps: Int32Array): void {
    for (let i = 0; i < this.maps.length; i++) this.maps[i] |= maps[i] ?? 0;
  }

  /** Prepares the share to be resent to a new coordinator, with the progress so far. */
  beginElsewhere(): void {
    this.carried = true;
    this.sent = false;
    this.#term = 0;
    this.rows = undefined;
    this.#received = 0;
  }

  /** The rows of the agents that its sector has skipped. */
  skippedRows(): number[] {
    const from = ProgressMap.SKIPPED * this.map.length;
    const bits = bitsOf(this.maps.subarray(from, from + this.map.length));
    return Array.from(bits, (bit) => this.sector * this.agents + bit);
  }

  has(map: number, bit: number): boolean {
    return (this.maps[map * this.map.length + (bit >>> 5)] & (1 << (bit & 31))) !== 0;
  }

  /** An agent's outcome; a failed agent is TRANSIT. */
  stateOf(bit: number): Trinary {
    if (this.has(ProgressMap.CONFLICT, bit)) return -1;
    return this.has(ProgressMap.DONE, bit) && !this.has(ProgressMap.FAILED, bit) ? 1 : 0;
  }

  count(map: number): number {
    let bits = 0;
    const from = map * this.map.length;
    for (let i = from; i < from + this.map.length; i++) bits += popCount(this.maps[i]);
    return bits;
  }

  /** Records that agent `bit` was READY and missed its `act`. */
  leaveOut(bit: number): void {
    this.maps[ProgressMap.DONE * this.map.length + (bit >>> 5)] &= ~(1 << (bit & 31));
    this.late.push(bit);
  }

  /**
   * Skips the agents that `isRemoved` and have not finished. A removal fails the turn that it interrupts, so a failure does not count
   * as finished, and neither does READY without an act.
   */
  skipRemoved({ flags, arrivalMs }: GatherPlan, isRemoved: (agent: number) => boolean): void {
    const { DONE, CONFLICT, FAILED, SKIPPED, ACTED } = ProgressMap;
    const finished = (flags & OperationFlag.HOLD) === 0 ? DONE : ACTED;
    const [stride, column] = [rowFloats(arrivalMs > 0), arrivalMs > 0 ? ROW_READY_ERROR : 0];
    let place = -1;
    for (const bit of this.bits()) {
      place++;
      if (this.has(finished, bit) && !this.has(FAILED, bit)) continue;
      if (this.has(CONFLICT, bit) || !isRemoved(this.sector * this.agents + bit)) continue;
      for (const map of [DONE, FAILED])
        this.maps[map * this.map.length + (bit >>> 5)] &= ~(1 << (bit & 31));
      this.note(SKIPPED, bit);
      if (this.rows !== undefined) this.rows[place * stride + column] = Number.NaN;
    }
  }

  /** Reads the progress directly from custody, for a sector that has not sent its final report. */
  hedge(part: SectorOperation): void {
    for (let map = 0; map < PROGRESS_MAPS; map++) {
      for (let i = 0; i < this.map.length; i++)
        this.maps[map * this.map.length + i] = part.reportedWord(map, i);
    }
  }

  /** Applies a report frame; `timed` if the operation has a T. Ignores reports of a replaced coordinator. */
  read({ words, doubles }: FrameMemory, word: number, timed: boolean, nowMs: number): void {
    if (words[word + REPORT_TERM] < this.#term) return;
    this.#term = words[word + REPORT_TERM];
    const first = words[word + REPORT_FIRST];
    const count = words[word + REPORT_MAP_WORDS];
    if (first < 0 || count < 0 || first + count > this.map.length) return;
    for (let map = 0; map < PROGRESS_MAPS; map++) {
      const from = word + REPORT_MAPS + map * count;
      const to = map * this.map.length + first;
      for (let i = 0; i < count; i++) this.maps[to + i] = words[from + i];
    }
    this.clusters = words[word + REPORT_CLUSTERS];
    const rows = words[word + REPORT_ROWS];
    if (rows > 0 && first === 0) this.#received = 0;
    if (rows > 0 && this.#received + rows <= this.selected) {
      const stride = rowFloats(timed);
      const from = words.byteOffset + (word + REPORT_MAPS + PROGRESS_MAPS * count) * 4;
      this.rows ??= new Float32Array(this.selected * stride);
      this.rows.set(new Float32Array(words.buffer, from, rows * stride), this.#received * stride);
      this.#received += rows;
    }
    this.plannedMs = doubles[(word >>> 1) + REPORT_PLANNED_F64];
    this.takenMs = doubles[(word >>> 1) + REPORT_TAKEN_F64];
    const flags = words[word + REPORT_FLAGS];
    if ((flags & ReportFlag.NO_LEASE) !== 0) this.fault = "lease";
    if ((flags & ReportFlag.LAST) === 0 || (flags & ReportFlag.FINAL) === 0) return;
    this.final = true;
    this.reportedMs = Frame.createdMs(doubles, word);
    this.arrivedMs = nowMs;
  }

  /** Bit positions of the addressed agents, ascending. */
  bits(): Iterable<number> {
    return bitsOf(this.map);
  }
}

/** The positions of the set bits, ascending. */
export function* bitsOf(map: Int32Array): Iterable<number> {
  for (let word = 0; word < map.length; word++) {
    for (let left = map[word]; left !== 0; left &= left - 1)
      yield word * 32 + 31 - Math.clz32(left & -left);
  }
}

/** Counts over all agents selected. */
export interface GatherCounts {
  ready: number;
  conflict: number;
  /** The handler threw, so there is no answer. */
  failed: number;
  /** Not sent the message because they could not be READY in time. */
  skipped: number;
  /** READY, and acted. */
  acted: number;
}

/** Why a gather has ended. */
export type GatherEnd = "reported" | "timeout" | "gate-failed" | "aborted" | "mesh-stopped";

/** The orchestrator's state of a running operation: what its sectors have reported. */
export class Gather {
  readonly operation: number;
  /** Replaced when T moves. */
  plan: GatherPlan;
  readonly shares: ReadonlyMap<number, SectorShare>;
  /** Agents in its shares, and those of `plan.earlier`. */
  readonly selected: number;
  /** Agents that were selected too and are in no share: the sum of `plan.leftOut`. */
  readonly leftOut: number;
  readonly digest: Int32Array;
  /** Slot of the payload in main's custody. */
  readonly payload: number;
  readonly gate: number;
  readonly counts: GatherCounts = { ready: 0, conflict: 0, failed: 0, skipped: 0, acted: 0 };
  readonly conflicts: { readonly agent: number; readonly detail: ConflictDetail }[] = [];
  /** By agent. */
  readonly refusals: Map<number, SentRefusal> = new Map();
  /** Undefined unless answers are gathered. */
  readonly values: AgentValues | undefined;
  /** Sectors whose final report is in. */
  finals = 0;
  timer = 0;
  /** Its place in the order of operations: its T, or without one its start, ms since the epoch. */
  dueMs = 0;
  /** `PlaceDepartures.count` when it was sent. */
  departures = 0;
  /** The reason, if the caller or the mesh has aborted the operation. */
  cancelled: unknown;
  /** What was called, and the selected agents that are in no share. Undefined for a part of another node's operation. */
  request: { readonly kind: OperationKind; readonly shut: Int32Array } | undefined;

  constructor(
    operation: number,
    plan: GatherPlan,
    shares: ReadonlyMap<number, SectorShare>,
    held: { readonly slot: number; readonly digest: Int32Array },
    gate: number,
    values: AgentValues | undefined,
  ) {
    this.operation = operation;
    this.plan = plan;
    this.shares = shares;
    this.payload = held.slot;
    this.digest = held.digest;
    this.gate = gate;
    this.values = values;
    const { earlier } = plan;
    if (earlier !== undefined) {
      const { ready, conflict, failed, skipped = 0 } = earlier;
      Object.assign(this.counts, { ready, conflict, failed, skipped, acted: ready });
    }
    let selected = countEarlier(earlier);
    for (const share of shares.values()) {
      selected += share.selected;
      this.#count(share, 1);
    }
    this.selected = selected;
    this.leftOut = Object.values(plan.leftOut ?? {}).reduce((sum, count) => sum + count, 0);
  }

  /** All sectors have sent their final report. */
  get complete(): boolean {
    return this.finals === this.shares.size;
  }

  /** Agents that it was sent to. */
  get addressed(): number {
    return this.selected - this.counts.skipped;
  }

  /** The agents of its shares. */
  *rows(): Iterable<number> {
    for (const share of this.shares.values())
      for (const bit of share.bits()) yield share.sector * share.agents + bit;
  }

  /** Whether the agent's answer is still awaited. Valid only if answers are gathered. */
  isPending(agent: number, agentsPerSector: number): boolean {
    const share = this.shares.get(Math.floor(agent / agentsPerSector));
    const bit = agent % agentsPerSector;
    if (share === undefined || share.final || !share.addresses(bit)) return false;
    if (this.values?.has(agent) === true || this.refusals.has(agent)) return false;
    const { SKIPPED, FAILED, CONFLICT, ACTED } = ProgressMap;
    return ![SKIPPED, FAILED, CONFLICT, ACTED].some((map) => share.has(map, bit));
  }

  /** Applies a frame of a sector's report, received at `nowMs`. False if the sector has no share. */
  report(sector: number, ring: FrameMemory, word: number, nowMs: number): boolean {
    const share = this.shares.get(sector);
    if (share === undefined) return false;
    this.#update(share, () => share.read(ring, word, this.plan.arrivalMs > 0, nowMs));
    return true;
  }

  /** Merges another node's progress on a part that was already running when this node took over the operation. */
  mergeProgress(sector: number, maps: Int32Array, final: boolean): void {
    const share = this.shares.get(sector);
    if (share === undefined || share.final) return;
    this.#update(share, () => {
      share.learn(maps);
      share.final = final;
    });
  }

  /** Counts the progress in custody of a sector whose final report will not arrive in time. */
  hedge(part: SectorOperation): void {
    const share = this.shares.get(part.sector);
    if (share?.final === false) this.#update(share, () => share.hedge(part));
  }

  /** Whether an agent that `hasActed` is in a sector which has not reported that yet. */
  awaitsReportOfAct(hasActed: (agent: number) => boolean): boolean {
    for (const share of this.shares.values()) {
      if (share.final) continue;
      const from = share.sector * share.agents;
      for (const bit of share.bits())
        if (!share.has(ProgressMap.ACTED, bit) && hasActed(from + bit)) return true;
    }
    return false;
  }

  /** At the timeout, marks as late each agent that was READY, `has` an action, and is not known to have acted. */
  giveUpHeld(has: (agent: number) => boolean): void {
    if ((this.plan.flags & OperationFlag.HOLD) === 0) return;
    for (const share of this.shares.values()) {
      if (share.final) continue;
      const from = share.sector * share.agents;
      this.#update(share, () => {
        for (const bit of share.bits())
          if (share.stateOf(bit) === 1 && !share.has(ProgressMap.ACTED, bit) && has(from + bit))
            share.leaveOut(bit);
      });
    }
  }

  /** At the timeout: skips those of `agents` of which their sectors have reported nothing. */
  skipUnreported(agents: Iterable<number>, agentsPerSector: number): void {
    for (const agent of agents) {
      const share = this.shares.get(Math.floor(agent / agentsPerSector));
      const bit = agent % agentsPerSector;
      if (share === undefined || share.final || !share.addresses(bit)) continue;
      const isKnown = share.has(ProgressMap.DONE, bit) || share.has(ProgressMap.SKIPPED, bit);
      if (isKnown || share.late.includes(bit)) continue;
      share.note(ProgressMap.SKIPPED, bit);
      this.counts.skipped++;
    }
  }

  /** At the end: skips the agents that were removed before they had finished, whatever their sectors have reported. */
  skipRemoved(isRemoved: (agent: number) => boolean): void {
    const holds = (this.plan.flags & OperationFlag.HOLD) !== 0;
    if ((holds ? this.counts.acted : this.counts.ready) === this.addressed) return;
    for (const share of this.shares.values())
      this.#update(share, () => share.skipRemoved(this.plan, isRemoved));
  }

  /** Changes a share, and with it the totals. */
  #update(share: SectorShare, change: () => void): void {
    this.#count(share, -1);
    change();
    this.#count(share, 1);
  }

  #count(share: SectorShare, sign: number): void {
    const { counts } = this;
    if (share.final) this.finals += sign;
    const conflict = share.count(ProgressMap.CONFLICT);
    const failed = share.count(ProgressMap.FAILED);
    counts.conflict += sign * conflict;
    counts.failed += sign * failed;
    counts.ready += sign * (share.count(ProgressMap.DONE) - conflict - failed);
    counts.skipped += sign * share.count(ProgressMap.SKIPPED);
    counts.acted += sign * share.count(ProgressMap.ACTED);
  }

  /** Records one agent's answer; `trinary` 0 is a refusal. */
  respond(agent: number, trinary: number, value: unknown): void {
    if (trinary === 1) this.values?.set(agent, value);
    else if (trinary === 0) {
      const reason = value as SentRefusal;
      this.refusals.set(
        agent,
        this.refusals.size < MAX_CONFLICTS ? reason : { code: reason.code, message: "" },
      );
    } else if (this.conflicts.length < MAX_CONFLICTS)
      this.conflicts.push({ agent, detail: value as ConflictDetail });
  }
}

/** The name of the strategy by which an operation is distributed. */
export function strategyOf({ flags, facts }: GatherPlan): LiveOperation["strategy"] {
  if ((flags & OperationFlag.WAVE) !== 0) return "wave";
  return facts.strategy === "broadcast" ? "broadcast" : "scatter-gather";
}
