import { operationIdOf } from "../../actors/sending/shared-payloads.ts";
import type {
  CascadeResult,
  GatherResult,
  OpenOperation,
  OperationProgress,
} from "../../base/api/mesh/operation-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { Gather } from "./gather.ts";
import { progressOf } from "./gather-outcome.ts";
import type { Asked } from "./operation-request.ts";
import { type ShownRequest, shownRequest } from "./shown-request.ts";

/** What the callers of an operation get. */
export type OperationResult = GatherResult | CascadeResult;

/**
 * - `called`: the operating mode has yet to admit it.
 * - `waiting`: it is only a record.
 * - `recovering`: the journal has it, and it is about to be sent again.
 * - `running`: its sectors have it.
 * - `catching-up`: it is sent again to the agents that have missed it. Its first pass has another entry.
 */
export type OperationPhase = "called" | "waiting" | "recovering" | "running" | "catching-up";

/** What is known of an operation apart from its attempts in this process. Times are ms of the mesh clock. */
export interface KnownFacts {
  /** T; 0 if it has none, or if that follows the wall clock. */
  readonly arrivalMs: number;
  /** For a resumed operation: its first T, or without one its start. */
  readonly dueMs?: number;
  /** For a resumed operation: the id of its message. */
  readonly messageId?: string;
  readonly selected: number;
  readonly acted: number;
  readonly call?: OpenOperation["call"] | undefined;
}

/** One operation from its call to its end. */
export class OperationEntry {
  /** Undefined until the first attempt, if the caller chose none. */
  id: string | undefined;
  asked: Asked;
  phase: OperationPhase;
  known: KnownFacts = { arrivalMs: 0, selected: 0, acted: 0 };
  /** The fixed payload of its schedule, which `asked` has only once it has begun. */
  plannedPayload: unknown;
  /** The agents that have yet to catch up. */
  missing: { readonly size: number } | undefined;
  /** Whether it outlasts the process. */
  isStored = false;
  /** Whether the agenda's record with its id and date, if there is one, is its own. */
  isRecorded = false;
  /** False for the passes of catching up, whose result is not that of the operation. */
  isJoinable = true;
  /** It was cancelled by its id. */
  isWithdrawn = false;
  /** Whether it is not the work of a call to this process. */
  isResumed = false;
  /** What its callers get. */
  result!: Promise<OperationResult>;
  /** Its attempts so far, oldest first. */
  readonly gathers: Gather[] = [];
  /** Its attempts that have not ended. The people of a priority-first cascade outlast its result. */
  readonly running: Set<Promise<unknown>> = new Set();
  readonly controller: AbortController = new AbortController();
  /** Each rejects one caller before the {@link result}. */
  readonly callers: ((reason: Error) => void)[] = [];
  /** The `onProgress` of the calls that have joined it. */
  readonly followers: Set<(progress: OperationProgress) => void> = new Set();

  /** The list is read every second, so its texts are printed once for each `asked`. */
  #shown: { readonly asked: Asked; readonly texts: ShownRequest } | undefined;

  constructor(id: string | undefined, asked: Asked, phase: OperationPhase = "called") {
    this.id = id;
    this.asked = asked;
    this.phase = phase;
  }

  /** The entry of an operation that another process has begun. */
  static resumed(id: string, asked: Asked, phase: OperationPhase): OperationEntry {
    return Object.assign(new OperationEntry(id, asked, phase), {
      isResumed: true,
      isRecorded: true,
    });
  }

  /** Whether the agents that it skips get it later. */
  get catchesUp(): boolean {
    return this.isRecorded && this.asked.request?.options?.catchUp === true;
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
    if (this.phase !== "catching-up") this.phase = "running";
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
    return timed?.plan.arrivalMs ?? this.known.arrivalMs;
  }

  /** Its T, ms since the epoch; undefined for none. */
  dateMs(wallOffsetMs: number): number | undefined {
    const { arrivalMs } = this;
    const askedMs = this.isRecorded ? this.asked.request?.dateMs : undefined;
    if (arrivalMs === 0) return askedMs && Math.round(askedMs);
    const [dated] = this.gathers.flatMap(({ plan }) => plan.dated ?? []);
    return Math.round(arrivalMs + (dated?.wallOffsetMs ?? wallOffsetMs));
  }

  /** The agents that are READY. Once its attempts are withdrawn, those are the ones that have begun to act. */
  get ready(): number {
    return this.#earlierActs + this.sum(({ counts }) => counts.ready);
  }

  /** A resumed attempt counts the earlier acts itself. */
  get #earlierActs(): number {
    return this.phase === "running" ? 0 : this.known.acted;
  }

  /** Keeps only the number of acts of its attempts, which have all ended, and returns that. */
  foldAttempts(): number {
    this.known = { ...this.known, acted: this.ready };
    this.gathers.length = 0;
    return this.known.acted;
  }

  /** The sum of `count` over its attempts. */
  sum(count: (gather: Gather) => number): number {
    return this.gathers.reduce((total, gather) => total + count(gather), 0);
  }

  /** Its row in the list; undefined while the operating mode keeps it from starting. */
  describe(nowMs: number, wallOffsetMs: number): OpenOperation | undefined {
    const { id, asked, phase, gathers, known, isStored } = this;
    if (id === undefined || phase === "called") return undefined;
    const missing = this.missing?.size;
    const call = gathers[0]?.plan.call ?? known.call;
    if (this.#shown?.asked !== asked)
      this.#shown = { asked, texts: shownRequest(asked, this.plannedPayload) };
    const hasActsAhead = nowMs < this.arrivalMs - (asked.aheadMs ?? 0);
    return {
      id,
      ...defined({ schedule: asked.request?.schedule }),
      kind: asked.kind,
      verb: asked.verb,
      ...defined({ call }),
      ...this.#shown.texts,
      arrivalMs: this.dateMs(wallOffsetMs),
      ...defined({ aheadMs: asked.aheadMs }),
      state: phase === "waiting" || hasActsAhead ? "waiting" : "running",
      selected:
        phase === "running"
          ? this.sum((gather) => gather.selected + gather.leftOut)
          : known.selected,
      ready: this.ready,
      conflict: this.sum(({ counts }) => counts.conflict),
      skipped: missing ?? this.sum(({ counts, leftOut }) => counts.skipped + leftOut),
      acted: this.#earlierActs + this.sum(({ counts }) => counts.acted),
      ...defined({ missing }),
      isStored,
    };
  }
}
