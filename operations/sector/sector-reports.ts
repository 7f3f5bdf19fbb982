import type { Hooks } from "../../actors/hooks.ts";
import type { Outbox } from "../../actors/sending/outbox.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { mapWords } from "../../base/coordination/primitives/bitmap.ts";
import { FrameKind } from "../../mailbox/frame.ts";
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
  ROW_ACT_ERROR,
  ROW_CONFIDENCE,
  ROW_FLOATS,
  ROW_LEAD,
  ROW_READY_ERROR,
} from "../../mailbox/operation-frame.ts";
import type { SectorOperation } from "./sector-operation.ts";
import { PROGRESS_MAPS } from "./sector-progress.ts";

/** Where the body of an ACK begins, words. */
const BODY = REPORT_FLAGS;
const MAPS = REPORT_MAPS - BODY;

/** Encodes a sector's progress on an operation into ACK frames, and sends them to main. */
export class SectorReports {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "roles">;
  readonly #outbox: Outbox;
  readonly #words: Int32Array;
  readonly #doubles: Float64Array;
  readonly #floats: Float32Array;
  /** Maximum bitmap words that one frame covers. */
  readonly #wordsPerFrame: number;

  constructor(thread: ThreadContext, hooks: Pick<Hooks, "roles">, outbox: Outbox) {
    this.#thread = thread;
    this.#hooks = hooks;
    this.#outbox = outbox;
    const { maxPayloadBytes } = thread.plan;
    // Each bitmap word needs space in every progress map, and a row for each of its 32 agents.
    const bytesPerWord = 4 * (PROGRESS_MAPS + 32 * ROW_FLOATS);
    const fit = Math.floor((maxPayloadBytes - 4 * MAPS) / bytesPerWord);
    const all = mapWords(thread.view.topology.agentsPerSector);
    this.#wordsPerFrame = Math.max(1, Math.min(all, fit));
    const memory = new ArrayBuffer(4 * MAPS + this.#wordsPerFrame * bytesPerWord);
    this.#words = new Int32Array(memory);
    this.#doubles = new Float64Array(memory, 0, MAPS >>> 1);
    this.#floats = new Float32Array(memory);
  }

  /** Sends the whole progress of `part`, as its sector's coordinator in `term`. */
  send(
    part: SectorOperation,
    flags: number,
    term: number = this.#hooks.roles.termOf(part.sector),
  ): void {
    // Refresh the clock, so that the frame's timestamp is not earlier than the events it reports.
    this.#thread.refreshClock();
    this.#outbox.posts.sendResponses();
    const all = mapWords(part.agents);
    const clusters = part.has(OperationFlag.ROWS) ? this.#clustersReached(part) : 0;
    for (let first = 0; first < all; first += this.#wordsPerFrame) {
      const count = Math.min(this.#wordsPerFrame, all - first);
      const last = first + count === all ? ReportFlag.LAST : 0;
      const words = this.#words;
      words[REPORT_FLAGS - BODY] = flags | last | (part.awaitingLease ? ReportFlag.NO_LEASE : 0);
      words[REPORT_FIRST - BODY] = first;
      words[REPORT_MAP_WORDS - BODY] = count;
      words[REPORT_CLUSTERS - BODY] = clusters;
      words[REPORT_TERM - BODY] = term;
      this.#doubles[REPORT_PLANNED_F64 - BODY / 2] = part.plannedMs;
      this.#doubles[REPORT_TAKEN_F64 - BODY / 2] = part.takenMs;
      for (let map = 0; map < PROGRESS_MAPS; map++) {
        const at = MAPS + map * count;
        for (let i = 0; i < count; i++) words[at + i] = part.reportedWord(map, first + i);
      }
      // Rows are sent only with the final report, when they are complete.
      const rows = (flags & ReportFlag.FINAL) === 0 ? 0 : this.#writeRows(part, first, count);
      words[REPORT_ROWS - BODY] = rows;
      const length = MAPS + PROGRESS_MAPS * count + rows * part.stride;
      this.#outbox.posts.postWords(FrameKind.ACK, part.coordinator, part.operation, words, length);
    }
  }

  #writeRows(part: SectorOperation, first: number, count: number): number {
    const { rows, stride } = part;
    if (rows === undefined) return 0;
    const floats = this.#floats;
    let at = MAPS + PROGRESS_MAPS * count;
    let written = 0;
    const end = Math.min(part.agents, (first + count) * 32);
    for (let bit = part.nextBit(first * 32); bit < end; bit = part.nextBit(bit + 1)) {
      const from = bit * stride;
      for (let i = 0; i < stride; i++) floats[at + i] = rows[from + i];
      if (part.aheadMs > 0) countFromT(floats, at, part.aheadMs);
      if (part.isLeftOut(bit)) floats[at + (stride > 1 ? ROW_READY_ERROR : 0)] = Number.NaN;
      at += stride;
      written++;
    }
    return written;
  }

  #clustersReached(part: SectorOperation): number {
    const { agentsPerCluster } = this.#thread.view.topology;
    let reached = 0;
    for (let bit = part.nextBit(0); bit < part.agents;) {
      const isReached = !part.progress.isSkipped(bit);
      if (isReached) reached++;
      bit = part.nextBit(bit + (isReached ? agentsPerCluster - (bit % agentsPerCluster) : 1));
    }
    return reached;
  }
}

/** Converts the row at `at`, whose times count from that of the acts. An act that has ended by T is on time. */
function countFromT(floats: Float32Array, at: number, aheadMs: number): void {
  // A skipped agent has no confidence, and its lead time is the one that it would have needed.
  if (!Number.isNaN(floats[at + ROW_CONFIDENCE])) floats[at + ROW_LEAD] += aheadMs;
  floats[at + ROW_READY_ERROR] -= aheadMs;
  floats[at + ROW_ACT_ERROR] = Math.max(0, floats[at + ROW_ACT_ERROR] - aheadMs);
}
