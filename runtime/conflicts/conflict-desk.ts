import { MeshError } from "../../actors/errors.ts";
import type { Log } from "../../actors/ports.ts";
import { addressOf, indexOfAddress, sectorAddress } from "../../coordination/address.ts";
import {
  conflictPriority,
  dueMs,
  MESH_PRIORITY,
  REVIEW_ONLY,
  SECTOR_PRIORITY,
  suggestStrategy,
} from "../../coordination/conflict.ts";
import type { ConflictRecord, Resolution } from "../../coordination/conflict-entry.ts";
import { kindOf, sectorOf, type Topology } from "../../coordination/topology.ts";
import { readValue, writeValue } from "../../coordination/written-value.ts";
import {
  type ConflictCounts,
  type ConflictEvents,
  type Conflicts,
  decidingComment,
  type InboxItem,
  type ResolveOptions,
} from "../api/conflict-api.ts";
import type {
  Conflict,
  ConflictFilter,
  ConflictHistory,
  ConflictLog,
  LogExpectation,
  Verification,
} from "../api/conflict-log.ts";
import { Listeners } from "../api/listeners.ts";
import type { ConflictNewsItem } from "../dispatch/conflict-news.ts";
import type { Incidents } from "../inspection/incidents.ts";
import { isOutside, messageIdOf } from "../plan/message-id.ts";
import { ConflictQueue, MAX_QUEUED } from "./conflict-queue.ts";
import type { ConflictRecorder } from "./conflict-recorder.ts";
import { type ConflictReviews, reviewedConflict } from "./conflict-reviews.ts";
import {
  type Finding,
  ORDERED_PRIORITY,
  type SourceHolds,
  type Strategist,
} from "./conflict-strategist.ts";
import type { QuarantineStore } from "./quarantine-store.ts";
import { recordableDetail } from "./recordable.ts";

/** Strategies that run at the same time by themselves; as many more of those that the sector is told of. */
const AT_ONCE = 4;

/** What the desk needs of its mesh. */
export interface DeskPorts {
  readonly topology: Topology;
  readonly nowMs: () => number;
  readonly newId: () => string;
  readonly log: ConflictLog;
  readonly recorder: ConflictRecorder;
  readonly quarantine: QuarantineStore;
  readonly strategist: Strategist;
  readonly incidents: Incidents;
  readonly lines: Log;
  readonly reviews: ConflictReviews;
  readonly holds: SourceHolds;
  /** Whether the mesh may begin something of this priority by itself: it runs, and its mode allows it. */
  readonly mayBegin: (priority: number) => boolean;
}

/**
 * Where conflicts arrive (spec 5.1, `on_conflict_received`): recorded, their data quarantined, ranked, escalated, and
 * queued for the strategy that suits them. A strategy starts when the conflict is on disk, not before.
 */
export class ConflictDesk implements Conflicts {
  readonly #ports: DeskPorts;
  readonly #listeners = new Listeners<ConflictEvents>();
  readonly #queue = new ConflictQueue();
  /** Conflicts about which something is being done, each with the end of what was begun last. */
  readonly #working = new Map<string, Promise<void>>();
  /** The log could not be read: until the next tick nothing is begun. */
  #isBlind = false;
  #told = 0;
  #escalated = 0;

  constructor(ports: DeskPorts) {
    this.#ports = ports;
  }

  on<E extends keyof ConflictEvents>(
    event: E,
    listener: (detail: ConflictEvents[E]) => void,
  ): () => void {
    return this.#listeners.on(event, listener);
  }

  /** A shard tells of a turn that ended in conflict. Whatever its agent has said, this must not throw: it is main's. */
  receive(agent: number, item: ConflictNewsItem): void {
    this.#told += 1 + (item.unnamed ?? 0);
    const { quarantine, recorder } = this.#ports;
    const held = quarantine.take(item.detail, item.message, "message" in item);
    const { detail, leftOut } = recordableDetail(item.detail);
    const missing = [
      ...(item.missing === undefined ? [] : [item.missing]),
      ...leftOut,
      ...(held !== undefined && "missing" in held ? [held.missing] : []),
    ];
    const record: ConflictRecord = {
      ...this.#recordOf(agent, { ...item, detail }),
      ...(missing.length > 0 && { missing: missing.join("; ") }),
      // A strategy would take what is left for all there is.
      ...(leftOut.length > 0 && { strategy: REVIEW_ONLY }),
    };
    const data = held !== undefined && "data" in held ? { data: held.data } : {};
    recorder.add({ entry: { kind: "conflict", record }, ...data }, (error) => {
      if (error === undefined) this.#onRecorded(record);
    });
    if (record.priority >= SECTOR_PRIORITY) this.#escalate(record);
  }

  #recordOf(agent: number, item: ConflictNewsItem): ConflictRecord {
    const { topology, newId } = this.#ports;
    const { detail, atMs, source, sequence, operationId } = item;
    const messageId = operationId ?? messageIdOf(topology, source, sequence);
    const priority = conflictPriority(detail);
    const due = dueMs(priority, atMs);
    return {
      conflictId: `conflict-${newId()}`,
      atMs,
      agent: addressOf(topology, agent),
      messageId,
      via: item.via,
      priority,
      causationId: detail.causationId ?? item.causationId ?? messageId,
      lamport: detail.lamport ?? item.lamport,
      strategy: suggestStrategy(detail),
      ...valuesOf(item),
      ...(Number.isFinite(due) && { dueMs: due }),
      ...(!isOutside(topology, source) && { source: addressOf(topology, source) }),
      ...(operationId !== undefined && { operationId }),
      ...(item.unnamed !== undefined && { alsoUnnamed: item.unnamed }),
    };
  }

  #escalate(record: ConflictRecord): void {
    const { topology } = this.#ports;
    this.#escalated++;
    const sector = sectorOf(topology, indexOfAddress(topology, record.agent));
    if (sector >= 0) this.#putBefore(sectorAddress(sector), record);
    if (record.priority >= MESH_PRIORITY || sector < 0) this.#putBefore("orchestrator", record);
  }

  #putBefore(to: string, record: ConflictRecord): void {
    const { incidents } = this.#ports;
    const error = sentenceOf(record);
    incidents.add({ atMs: record.atMs, subject: to, error, decision: "escalate", delayMs: 0 });
    this.#listeners.emit("escalated", { record, to });
  }

  #onRecorded(record: ConflictRecord): void {
    this.#listeners.emit("recorded", record);
    if (isDamaged(record)) this.#ports.holds.hold(record.source, record.conflictId);
    this.#queue.push(record);
    this.goOn();
  }

  /**
   * Queues what the log holds open, left behind by a process that ended: the most urgent first, as many as can wait.
   * What its strategy had begun and not recorded is begun anew; what people had decided is carried out.
   */
  async adopt(): Promise<void> {
    const { log, reviews } = this.#ports;
    await this.#holdAgain();
    const reviewed = await log.list({ state: "review", own: true, limit: MAX_QUEUED });
    const left = [...reviewed, ...(await this.#queueOpen())];
    for (const item of await reviews.notCarriedOut(left)) this.onReviewed(item);
    for (const { record, resolution } of await reviews.resolvedInBetween(left))
      if (resolution !== undefined) await this.#settle(record, resolution);
  }

  /** Fills the queue from the log; gives what it has found there. */
  async #queueOpen(): Promise<readonly Conflict[]> {
    const found: Conflict[] = [];
    for (const priority of [4, 3, 2, 1, 0] as const) {
      const limit = MAX_QUEUED - this.#queue.size;
      if (limit <= 0) break;
      const open = await this.#ports.log.list({ state: "open", own: true, priority, limit });
      found.push(...open);
      // As they came; the log gives the newest first.
      for (const { record } of open.toReversed())
        if (!this.#working.has(record.conflictId)) this.#queue.push(record);
      if (open.length === limit) this.#queue.hasLeftOut = true;
    }
    return found;
  }

  /** Sources of conflicts that are not resolved stay held; who was spawned is not there any more. */
  async #holdAgain(): Promise<void> {
    const { log, holds, topology } = this.#ports;
    for (const state of ["review", "open"] as const) {
      const held = { type: "HASH_MISMATCH", state, own: true, limit: MAX_QUEUED } as const;
      for (const { record } of await log.list(held)) {
        if (!isDamaged(record)) continue;
        const index = indexOfAddress(topology, record.source);
        if (index >= 0 && kindOf(topology, index) === "agent")
          holds.hold(record.source, record.conflictId);
      }
    }
  }

  /** Takes up what is queued, as far as the mesh may: called when it begins to run, and about once a second. */
  goOn(): void {
    const { mayBegin } = this.#ports;
    // Tasks that others do for a strategy take up to a minute: what is urgent does not wait for them.
    const hasPlace = (priority: number): boolean =>
      this.#working.size < (priority >= SECTOR_PRIORITY ? 2 * AT_ONCE : AT_ONCE);
    while (!this.#isBlind) {
      const record = this.#queue.shift((priority) => hasPlace(priority) && mayBegin(priority));
      if (record === undefined) return;
      this.#inTurn(record.conflictId, () => this.#resolveByItself(record)).catch((error: Error) => {
        const { conflictId: conflict } = record;
        this.#ports.lines.warn({ conflict, error: error.message }, "not resolved");
      });
    }
  }

  /** What is done about one conflict follows on what was begun before, so that each word becomes an entry. */
  #inTurn<T>(conflictId: string, act: () => Promise<T>): Promise<T> {
    const turn = (this.#working.get(conflictId) ?? Promise.resolve()).then(act);
    const end = (): void => {
      if (this.#working.get(conflictId) === ended) this.#working.delete(conflictId);
      this.goOn();
    };
    const ended = turn.then(end, end);
    this.#working.set(conflictId, ended);
    return turn;
  }

  async #resolveByItself(record: ConflictRecord): Promise<void> {
    const { strategist, lines, mayBegin } = this.#ports;
    const { conflictId, strategy, priority } = record;
    try {
      if (await this.#isSpokenFor(record)) return;
    } catch {
      // Begun now, it might do again what people have done. Whoever keeps the log tells of its trouble.
      this.#isBlind = true;
      this.#queue.push(record);
      return;
    }
    const found = await strategist.run(record, strategy.method);
    if (found.state !== "resolved" && !mayBegin(priority)) {
      // Agents could not be asked, or told: that is no finding. It is begun anew when they can be.
      this.#queue.push(record);
      throw new MeshError("MESH_NOT_RUNNING", "its strategy was cut off, and will be begun anew");
    }
    // Here a word waits for its turn; at another node it does not.
    if (await this.#isSpokenFor(record).catch(() => false)) {
      const { outcome } = found;
      lines.warn({ conflict: conflictId, outcome }, "resolved at another node meanwhile");
      return;
    }
    await this.#conclude(record, { method: strategy.method, by: "mesh" }, found);
  }

  /** Whether the log has a word on a conflict that the mesh has in hand, of this node or another one: it counts. */
  async #isSpokenFor(record: ConflictRecord): Promise<boolean> {
    const { resolution } = (await this.get(record.conflictId)) ?? {};
    if (resolution?.state === "resolved") await this.#settle(record, resolution);
    return resolution !== undefined;
  }

  async #resolveAsTold({ record, state }: Conflict, options: ResolveOptions): Promise<Resolution> {
    const { conflictId, strategy } = record;
    const { by = "operator", outcome = "the operator chose the value" } = options;
    if (isWord(options)) {
      const { method = "HUMAN_REVIEW" } = options;
      const value = "value" in options && { value: options.value };
      return this.#conclude(
        record,
        { method, by },
        { state: "resolved", outcome, steps: [], ...value },
      );
    }
    const last = (await this.get(conflictId))?.resolution;
    // What a strategy has an agent do would be done twice.
    if (state !== "resolved" && last?.state === "resolved")
      throw new MeshError(
        "MESH_DECIDED",
        `${conflictId} was resolved meanwhile by ${last.by}: ${last.outcome}`,
      );
    const { method = strategy.method } = options;
    const found = await this.#ports.strategist.run(record, method, ORDERED_PRIORITY);
    return this.#conclude(record, { method, by }, found);
  }

  async #conclude(
    record: ConflictRecord,
    how: Pick<Resolution, "method" | "by">,
    finding: Finding,
  ): Promise<Resolution> {
    const { recorder, reviews, nowMs } = this.#ports;
    const { conflictId } = record;
    const found = finding.state === "review" ? await reviews.open(record, finding) : finding;
    const resolution: Resolution = { conflictId, atMs: nowMs(), ...how, ...found };
    await recorder.record({ entry: { kind: "resolution", resolution } });
    this.#queue.remove(conflictId);
    if (resolution.state === "resolved") await this.#settle(record, resolution);
    this.#listeners.emit("resolution", resolution);
    return resolution;
  }

  /** Nothing waits for a conflict any more that is resolved, however that came about. */
  async #settle(record: ConflictRecord, resolution: Resolution): Promise<void> {
    const { holds, reviews, lines } = this.#ports;
    const { conflictId, source } = record;
    if (source !== undefined) holds.release(source, conflictId);
    await reviews.close(resolution).catch((error: Error) => {
      lines.warn({ conflict: conflictId, error: error.message }, "its review stays in the inbox");
    });
  }

  list(filter: ConflictFilter = {}): Promise<readonly Conflict[]> {
    return this.#ports.log.list(filter);
  }

  get(conflictId: string): Promise<ConflictHistory | undefined> {
    return this.#ports.log.get(conflictId);
  }

  async resolve(conflictId: string, options: ResolveOptions = {}): Promise<Resolution> {
    const conflict = await this.get(conflictId);
    if (conflict === undefined)
      throw new MeshError("MESH_NO_CONFLICT", `no conflict has the id ${conflictId}`);
    if (conflict.elsewhere !== undefined && !isWord(options))
      throw new MeshError(
        "MESH_OTHER_NODE",
        `${conflictId} was recorded by node ${conflict.elsewhere}, whose agents a strategy asks: ` +
          "resolve it there, or say what holds (an outcome or a value)",
      );
    // As it would be read again: what is told and what is recorded are the same.
    const given = "value" in options ? { value: readValue(writeValue(options.value)) } : {};
    const order = { ...options, ...given };
    // One that runs by itself is let finish: the operator's word comes after it.
    return this.#inTurn(conflictId, () => this.#resolveAsTold(conflict, order));
  }

  /** A person has decided on a review: approved, what came is accepted; denied, what the agent held stands. */
  onReviewed(item: InboxItem): void {
    this.#carryOut(item).catch((error: Error) => {
      const { lines } = this.#ports;
      lines.warn({ item: item.itemId, error: error.message }, "a review was not recorded");
    });
  }

  async #carryOut(item: InboxItem): Promise<void> {
    const conflictId = item.state === "closed" ? undefined : reviewedConflict(item);
    const conflict = conflictId === undefined ? undefined : await this.get(conflictId);
    if (conflict === undefined) return;
    const { record } = conflict;
    const approved = item.state === "approved";
    const comment = decidingComment(item) || "no comment";
    const chosen = approved ? "received" : "expected";
    await this.resolve(record.conflictId, {
      method: "HUMAN_REVIEW",
      by: item.decidedBy ?? "operator",
      outcome: `${item.state}, the ${chosen} value stands: ${comment}`,
      ...(chosen in record && { value: record[chosen] }),
    });
  }

  verify(expected?: LogExpectation): Promise<Verification> {
    return this.#ports.log.verify(expected);
  }

  counts(): ConflictCounts {
    const queued = this.#queue.size;
    return { told: this.#told, ...this.#ports.recorder.counts, queued, escalated: this.#escalated };
  }

  async settled(): Promise<void> {
    await this.#ports.recorder.settle(Number.POSITIVE_INFINITY);
  }

  /** Goes on with what the mode lets begin by now, and says what is overdue; called by main's timer. */
  tick(): void {
    this.#isBlind = false;
    this.goOn();
    this.#tellOverdue();
    if (!this.#queue.hasLeftOut || this.#queue.size > 0) return;
    this.#queue.hasLeftOut = false;
    this.#queueOpen().catch(() => {
      // Whoever keeps the log tells of its trouble.
      this.#queue.hasLeftOut = true;
    });
  }

  /** Thousands may be at once: they are one incident. */
  #tellOverdue(): void {
    const atMs = this.#ports.nowMs();
    const overdue = this.#queue.overdue(atMs);
    if (overdue.length === 0) return;
    const more = overdue.length > 1 ? `, and so are ${overdue.length - 1} more` : "";
    const error = `${sentenceOf(overdue[0])} is overdue${more}: see \`conflicts list\``;
    this.#ports.incidents.add({
      atMs,
      subject: "orchestrator",
      error,
      decision: "escalate",
      delayMs: 0,
    });
    for (const record of overdue) this.#listeners.emit("overdue", record);
  }
}

function sentenceOf({ conflictId, type, priority, agent }: ConflictRecord): string {
  return `${type} of priority ${priority} at ${agent} (${conflictId})`;
}

/** Whether somebody has sent what came damaged; the payload of an operation is the mesh's own. */
function isDamaged(record: ConflictRecord): record is ConflictRecord & { readonly source: string } {
  const { type, source, operationId } = record;
  return type === "HASH_MISMATCH" && source !== undefined && operationId === undefined;
}

/** Whether the operator says what holds; else a strategy is to find out. */
function isWord(options: ResolveOptions): boolean {
  return options.outcome !== undefined || "value" in options;
}

/** What the detail says, as the record has it. */
function valuesOf({
  detail,
  requires,
}: ConflictNewsItem): Pick<
  ConflictRecord,
  | "type"
  | "about"
  | "expected"
  | "received"
  | "contextHash"
  | "divergenceDepth"
  | "affectsAgentCount"
  | "expectedFrom"
  | "receivedFrom"
  | "events"
> {
  const { type, expected, received, contextHash, divergenceDepth, affectsAgentCount } = detail;
  const { about, expectedFrom, receivedFrom, events } = detail;
  // The sector says only that something is lacking; what the operation required is known here.
  const needed = type === "CAPABILITY_MISMATCH" && requires?.length ? requires : undefined;
  return {
    type,
    ...(about !== undefined && { about }),
    ...(expected !== undefined && { expected: needed ?? expected }),
    ...(received !== undefined && { received }),
    ...(contextHash !== undefined && { contextHash }),
    ...(divergenceDepth !== undefined && { divergenceDepth }),
    ...(affectsAgentCount !== undefined && { affectsAgentCount }),
    ...(expectedFrom !== undefined && { expectedFrom }),
    ...(receivedFrom !== undefined && { receivedFrom }),
    ...(events !== undefined && { events }),
  };
}
