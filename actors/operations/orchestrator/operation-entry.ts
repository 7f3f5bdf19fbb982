import type {
  CascadeResult,
  GatherResult,
  OpenOperation,
  OperationProgress,
} from "../../../api/mesh/operation-api.ts";
import { defined } from "../../../coordination/primitives/values.ts";
import { OperationFlag } from "../../../mailbox/operation-frame.ts";
import { operationIdOf } from "../../sending/shared-payloads.ts";
import type { Gather } from "./gather.ts";
import { progressOf } from "./gather-outcome.ts";
import type { Asked } from "./operation-request.ts";

/** What the callers of an operation get. */
export type OperationResult = GatherResult | CascadeResult;

/** What a restart knows of an operation before its first attempt. T is in ms of the mesh clock; 0 for none. */
export interface Recovered {
  readonly arrivalMs: number;
  readonly selected: number;
  readonly acted: number;
}

/** One operation from its call to its end, through all its phases. */
export class OperationEntry {
  /** Undefined until the first attempt, if the caller chose none. */
  id: string | undefined;
  readonly asked: Asked;
  /** Whether the journal has, or had, a record of it. */
  isStored: boolean;
  /** It was cancelled by its id. */
  isWithdrawn = false;
  /** Whether another process began it. */
  isResumed: boolean;
  /** What its callers get. */
  result!: Promise<OperationResult>;
  /** Its attempts so far, oldest first. */
  readonly gathers: Gather[] = [];
  /** Its attempts that have not ended. The people of a priority-first cascade outlast its result. */
  readonly running: Set<Promise<unknown>> = new Set();
  readonly controller: AbortController = new AbortController();
  /** The `onProgress` of the calls that have joined it. */
  readonly followers: Set<(progress: OperationProgress) => void> = new Set();
  readonly #recovered: Recovered | undefined;

  constructor(id: string | undefined, asked: Asked, recovered?: Recovered) {
    this.id = id;
    this.asked = asked;
    this.isStored = recovered !== undefined;
    this.isResumed = recovered !== undefined;
    this.#recovered = recovered;
  }

  /** Keeps the entry until `attempt` has ended. */
  track<T>(attempt: Promise<T>): Promise<T> {
    const forget = (): unknown => this.running.delete(attempt);
    this.running.add(attempt);
    attempt.then(forget, forget);
    return attempt;
  }

  /** Called when an attempt is sent. */
  add(gather: Gather): void {
    this.gathers.push(gather);
    this.id ??= operationIdOf(gather.plan.facts);
    this.isStored ||= (gather.plan.flags & OperationFlag.JOURNALED) !== 0;
  }

  /** Called when a sector has reported on an attempt. */
  report(gather: Gather): void {
    for (const follower of this.followers) follower(progressOf(gather));
  }

  /** Its first T, ms of the mesh clock; 0 for none. */
  get arrivalMs(): number {
    const timed = this.gathers.find(({ plan }) => plan.arrivalMs > 0);
    return timed?.plan.arrivalMs ?? this.#recovered?.arrivalMs ?? 0;
  }

  /** Its T, ms since the epoch; undefined for none. */
  dateMs(wallOffsetMs: number): number | undefined {
    const { arrivalMs } = this;
    if (arrivalMs === 0) return undefined;
    const [dated] = this.gathers.flatMap(({ plan }) => plan.dated ?? []);
    return Math.round(arrivalMs + (dated?.wallOffsetMs ?? wallOffsetMs));
  }

  /** The agents that are READY. Once its attempts are withdrawn, those are the ones that have begun to act. */
  get ready(): number {
    if (this.gathers.length === 0) return this.#recovered?.acted ?? 0;
    return this.sum(({ counts }) => counts.ready);
  }

  /** The sum of `count` over its attempts. */
  sum(count: (gather: Gather) => number): number {
    return this.gathers.reduce((total, gather) => total + count(gather), 0);
  }

  /** Its row in the list; undefined while the operating mode keeps it from starting. */
  describe(nowMs: number, wallOffsetMs: number): OpenOperation | undefined {
    const { id, asked, gathers, isStored } = this;
    if (id === undefined || (gathers.length === 0 && this.#recovered === undefined))
      return undefined;
    const selected = this.sum((gather) => gather.selected + gather.leftOut);
    return {
      id,
      kind: asked.kind,
      verb: asked.verb,
      ...defined({ call: gathers[0]?.plan.call }),
      arrivalMs: this.dateMs(wallOffsetMs),
      ...defined({ aheadMs: asked.aheadMs }),
      state: nowMs < this.arrivalMs - (asked.aheadMs ?? 0) ? "waiting" : "running",
      selected: gathers.length === 0 ? (this.#recovered?.selected ?? 0) : selected,
      ready: this.ready,
      conflict: this.sum(({ counts }) => counts.conflict),
      skipped: this.sum(({ counts, leftOut }) => counts.skipped + leftOut),
      acted: this.sum(({ counts }) => counts.acted),
      isStored,
    };
  }
}
