import { isOutside, messageIdOf } from "../../actors/thread/message-id.ts";
import type { Priority } from "../../base/api/actor/context.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import { Listeners } from "../../base/api/mesh/listeners.ts";
import {
  type ConflictCounts,
  type ConflictEvents,
  type Conflicts,
  decidingComment,
  type InboxItem,
  type ResolveOptions,
} from "../../base/api/services/conflict-api.ts";
import type {
  Conflict,
  ConflictFilter,
  ConflictHistory,
  LogExpectation,
  Verification,
} from "../../base/api/services/conflict-log.ts";
import {
  conflictPriority,
  dueMs,
  MESH_PRIORITY,
  type ResolutionMethod,
  SECTOR_PRIORITY,
  STRATEGIES,
  suggestStrategy,
} from "../../base/coordination/conflicts/conflict.ts";
import type {
  ConflictRecord,
  Resolution,
} from "../../base/coordination/conflicts/conflict-entry.ts";
import { readValue, writeValue } from "../../base/coordination/conflicts/written-value.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import {
  addressOf,
  indexOfAddress,
  sectorAddress,
} from "../../base/coordination/topology/address.ts";
import { kindOf, sectorOf, type Topology } from "../../base/coordination/topology/topology.ts";
import type { ConflictPorts } from "./conflict-facade.ts";
import type { ConflictParties } from "./conflict-parties.ts";
import { ConflictQueue, MAX_QUEUED } from "./conflict-queue.ts";
import type { ConflictReport } from "./conflict-reporter.ts";
import { type ConflictReviews, reviewedConflict } from "./conflict-reviews.ts";
import type { InboxPorts } from "./human-inbox.ts";
import type { QuarantineStore } from "./quarantine-store.ts";
import { recordableDetail, withoutValues } from "./recordable.ts";
import { type Finding, ORDERED_PRIORITY } from "./strategies/conflict-resolver.ts";

/** Maximum concurrent automatic strategies. Conflicts escalated to the sector may use twice as many. */
const AT_ONCE = 4;
/** The `by` of a resolution that no person has made. */
const BY_MESH = "mesh";

/** Dependencies of {@link ConflictService}. */
export interface ConflictServicePorts
  extends InboxPorts,
    Pick<ConflictPorts, "holds" | "incidents" | "lines" | "mayBegin"> {
  readonly topology: Topology;
  readonly parties: Pick<ConflictParties, "note" | "hasSenderLeft" | "hasLeft">;
  readonly quarantine: QuarantineStore;
  readonly runStrategy: (
    record: ConflictRecord,
    method: ResolutionMethod,
    priority?: Priority,
  ) => Promise<Finding>;
  readonly reviews: ConflictReviews;
}

/**
 * Receives conflicts. Each is recorded, its data quarantined, and it is prioritized, escalated and queued for a
 * suitable strategy. A strategy starts only after the conflict is on disk.
 */
export class ConflictService implements Conflicts {
  readonly #ports: ConflictServicePorts;
  readonly #listeners = new Listeners<ConflictEvents>();
  readonly #queue = new ConflictQueue();
  /** Conflicts being worked on, each with the promise of its last queued action. */
  readonly #working = new Map<string, Promise<void>>();
  /** The log could not be read, so nothing starts until the next tick. */
  #isLogUnreadable = false;
  #reported = 0;
  #escalated = 0;

  constructor(ports: ConflictServicePorts) {
    this.#ports = ports;
  }

  on<E extends keyof ConflictEvents>(
    event: E,
    listener: (detail: ConflictEvents[E]) => void,
  ): () => void {
    return this.#listeners.on(event, listener);
  }

  /** Handles a worker's report of a turn that ended in conflict. Runs on main, so no agent input may make it throw. */
  receive(agent: number, item: ConflictReport): void {
    this.#reported += 1 + (item.unnamed ?? 0);
    const { quarantine, recorder } = this.#ports;
    const { name } = item;
    const isErasable = name !== undefined;
    const held = quarantine.take(item.detail, item.message, "message" in item, isErasable);
    const { detail, leftOut } = recordableDetail(
      isErasable ? withoutValues(item.detail) : item.detail,
    );
    const missing = [
      ...(item.missing === undefined ? [] : [item.missing]),
      ...leftOut,
      ...(held !== undefined && "missing" in held ? [held.missing] : []),
    ];
    const record: ConflictRecord = {
      ...this.#recordOf(agent, { ...item, detail }),
      ...(missing.length > 0 && { missing: missing.join("; ") }),
      // A strategy would mistake the truncated data for the whole, or repeat a call whose caller has the answer.
      ...((leftOut.length > 0 || isErasable) && { strategy: STRATEGIES.HUMAN_REVIEW }),
    };
    const data = held !== undefined && "data" in held ? { data: held.data } : {};
    recorder.add({ entry: { kind: "conflict", record }, ...data }, (error) => {
      if (error === undefined) this.#onRecorded(record);
    });
    if (record.priority >= SECTOR_PRIORITY) this.#escalate(record, agent);
  }

  #recordOf(agent: number, item: ConflictReport): ConflictRecord {
    const { topology, parties, newId } = this.#ports;
    const { detail, atMs, source, sequence, operationId, requires = [] } = item;
    const { type, expected, received, contextHash, divergenceDepth, affectsAgentCount } = detail;
    const { about, expectedFrom, receivedFrom, events } = detail;
    const isUnmet = type === "CAPABILITY_MISMATCH" && requires.length > 0;
    const messageId = operationId ?? messageIdOf(topology, source, sequence);
    const priority = conflictPriority(detail);
    const due = dueMs(priority, atMs);
    return {
      ...parties.note(`conflict-${newId()}`),
      atMs,
      agent: item.name ?? addressOf(topology, agent),
      messageId,
      via: item.via,
      priority,
      causationId: detail.causationId ?? item.causationId ?? messageId,
      lamport: detail.lamport ?? item.lamport,
      strategy: suggestStrategy(detail),
      type,
      // The sector reports only that a capability is missing. The operation's requirements are known here.
      ...defined({ about, expected: isUnmet && expected !== undefined ? requires : expected }),
      ...defined({ received, contextHash, divergenceDepth, affectsAgentCount }),
      ...defined({ expectedFrom, receivedFrom, events }),
      ...(Number.isFinite(due) && { dueMs: due }),
      // The row's present agent is not to blame for a message of the last one.
      ...(!isOutside(topology, source) &&
        !parties.hasSenderLeft(source, item.createdMs) && {
          source: addressOf(topology, source),
        }),
      ...defined({ operationId, alsoUnnamed: item.unnamed }),
    };
  }

  #escalate(record: ConflictRecord, agent: number): void {
    const { topology, incidents } = this.#ports;
    this.#escalated++;
    const sector = sectorOf(topology, agent);
    const recipients = sector >= 0 ? [sectorAddress(sector)] : [];
    if (record.priority >= MESH_PRIORITY || sector < 0) recipients.push("orchestrator");
    for (const to of recipients) {
      incidents.raise(record.atMs, to, "escalate", summaryOf(record));
      this.#listeners.emit("escalated", { record, to });
    }
  }

  #onRecorded(record: ConflictRecord): void {
    this.#listeners.emit("recorded", record);
    if (isDamaged(record) && !this.#ports.parties.hasLeft(record.source, record))
      this.#ports.holds.hold(record.source, record.conflictId);
    this.#queue.push(record);
    this.resumePending();
  }

  /**
   * Queues the open conflicts that an earlier process left in the log, most urgent first, up to the queue's limit.
   * Strategies without a recorded result restart, and recorded human decisions are carried out.
   */
  async adopt(): Promise<void> {
    const { log, reviews } = this.#ports;
    await this.#restoreHolds();
    const reviewed = await log.list({ state: "review", own: true, limit: MAX_QUEUED });
    const left = [...reviewed, ...(await this.#queueOpen())];
    for (const item of await reviews.notCarriedOut(left))
      void this.decideItem(item, async () => item);
    for (const { record, resolution } of await reviews.resolvedInBetween(left))
      if (resolution !== undefined) await this.#settle(record, resolution);
  }

  /** Fills the queue from the log, and returns the conflicts found. */
  async #queueOpen(): Promise<readonly Conflict[]> {
    const found: Conflict[] = [];
    for (const priority of [4, 3, 2, 1, 0] as const) {
      const limit = MAX_QUEUED - this.#queue.size;
      if (limit <= 0) break;
      const open = await this.#ports.log.list({ state: "open", own: true, priority, limit });
      found.push(...open);
      // Oldest first; the log lists the newest first.
      for (const { record } of open.toReversed())
        if (!this.#working.has(record.conflictId)) this.#queue.push(record);
      if (open.length === limit) this.#queue.hasLeftOut = true;
    }
    return found;
  }

  /** Holds the sources of unresolved conflicts again. Spawned children no longer exist, so they are skipped. */
  async #restoreHolds(): Promise<void> {
    const { log, lines, holds, topology } = this.#ports;
    for (const state of ["review", "open"] as const) {
      const held = { type: "HASH_MISMATCH", state, own: true, limit: MAX_QUEUED } as const;
      for (const { record } of await log.list(held)) {
        if (!isDamaged(record)) continue;
        const index = indexOfAddress(topology, record.source);
        // After a change of the tree, a numeric address may be the place of another agent.
        if (index < 0 || addressOf(topology, index) !== record.source)
          lines.warn(
            { conflictId: record.conflictId, source: record.source },
            "the source of an open conflict no longer has that address, so it is not routed around",
          );
        else if (
          kindOf(topology, index) === "agent" &&
          !this.#ports.parties.hasLeft(record.source, record)
        )
          holds.hold(record.source, record.conflictId);
      }
    }
  }

  /**
   * Starts queued strategies as far as the mode allows. Called when the mesh starts to run, and about once a second.
   */
  resumePending(): void {
    const { mayBegin } = this.#ports;
    // A strategy's delegated tasks can take a minute, so urgent conflicts get extra slots.
    const hasPlace = (priority: number): boolean =>
      this.#working.size < (priority >= SECTOR_PRIORITY ? 2 * AT_ONCE : AT_ONCE);
    while (!this.#isLogUnreadable) {
      const record = this.#queue.shift((priority) => hasPlace(priority) && mayBegin(priority));
      if (record === undefined) return;
      const conflict = record.conflictId;
      this.#inTurn(conflict, () => this.#resolveAutomatically(record)).catch((error: Error) => {
        this.#ports.lines.warn({ conflict, error: error.message }, "not resolved");
      });
    }
  }

  /** Serializes the actions on one conflict, so that each resolution becomes a log entry. */
  #inTurn<T>(conflictId: string, act: () => Promise<T>): Promise<T> {
    const turn = (this.#working.get(conflictId) ?? Promise.resolve()).then(act);
    const end = (): void => {
      if (this.#working.get(conflictId) === ended) this.#working.delete(conflictId);
      this.resumePending();
    };
    const ended = turn.then(end, end);
    this.#working.set(conflictId, ended);
    return turn;
  }

  async #resolveAutomatically(record: ConflictRecord): Promise<void> {
    const { runStrategy, lines, mayBegin } = this.#ports;
    const { conflictId, strategy, priority } = record;
    try {
      if (await this.#hasResolution(record)) return;
    } catch {
      // Starting now might repeat what an operator has done. The log's owner reports the failure.
      this.#isLogUnreadable = true;
      this.#queue.push(record);
      return;
    }
    const found = await runStrategy(record, strategy.method);
    if (found.state !== "resolved" && !mayBegin(priority)) {
      // The agents were unreachable, so this result is not valid. Retry when they can be reached.
      this.#queue.push(record);
      throw new MeshError(
        "MESH_NOT_RUNNING",
        "its resolution strategy was interrupted and will be restarted",
      );
    }
    // Local resolutions are serialized with this one, but another node's are not.
    if (await this.#hasResolution(record).catch(() => false)) {
      const { outcome } = found;
      lines.warn({ conflict: conflictId, outcome }, "resolved at another node meanwhile");
      return;
    }
    await this.#conclude(record, { method: strategy.method, by: BY_MESH }, found);
  }

  /** Whether the log already has a resolution from any node. That takes precedence over the automatic strategy. */
  async #hasResolution(record: ConflictRecord): Promise<boolean> {
    const { resolution } = (await this.get(record.conflictId)) ?? {};
    if (resolution?.state === "resolved") await this.#settle(record, resolution);
    return resolution !== undefined;
  }

  /** `conflict` is as it was when the request was made. */
  async #resolveManually(conflict: Conflict, options: ResolveOptions): Promise<Resolution> {
    const { record } = conflict;
    const { conflictId, strategy } = record;
    const { by = "operator", outcome = "the operator chose the value" } = options;
    const last = (await this.get(conflictId))?.resolution;
    if (last?.state === "resolved" && !mayReplace(last, conflict, options))
      throw new MeshError(
        "MESH_DECIDED",
        `${conflictId} is already decided, by ${last.by}: ${last.outcome}. To review it again, resolve it with the method HUMAN_REVIEW`,
      );
    if (isWord(options)) {
      const { method = "HUMAN_REVIEW" } = options;
      const value = "value" in options && { value: options.value };
      const finding: Finding = { state: "resolved", outcome, steps: [], ...value };
      return this.#conclude(record, { method, by }, finding);
    }
    const { method = strategy.method } = options;
    const found = await this.#ports.runStrategy(record, method, ORDERED_PRIORITY);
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

  /** Releases the source and closes the review of a conflict, however it was resolved. */
  async #settle(record: ConflictRecord, resolution: Resolution): Promise<void> {
    const { holds, reviews, lines, quarantine } = this.#ports;
    const { conflictId, source } = record;
    quarantine.onResolved();
    if (source !== undefined) holds.release(source, conflictId);
    await reviews.close(resolution).catch((error: Error) => {
      lines.warn({ conflict: conflictId, error: error.message }, "its review stays in the inbox");
    });
  }

  list(filter: ConflictFilter = {}): Promise<readonly Conflict[]> {
    return this.#ports.log.list(filter);
  }

  total(filter: ConflictFilter = {}): Promise<number> {
    return this.#ports.log.total(filter);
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
        `${conflictId} was recorded by node ${conflict.elsewhere}, whose agents the strategy must query: ` +
          "resolve it there, or give an outcome or a value",
      );
    // Round-trip the value, so that the returned and the recorded resolution are identical.
    const given = "value" in options ? { value: readValue(writeValue(options.value)) } : {};
    const order = { ...options, ...given };
    // An automatic strategy in progress finishes first, then the operator's resolution follows.
    return this.#inTurn(conflictId, () => this.#resolveManually(conflict, order));
  }

  /**
   * Decides an inbox item with `decide`. A review is decided and applied in one turn of its conflict, so that of a review and a
   * {@link resolve} at the same moment only one succeeds.
   */
  decideItem(item: InboxItem, decide: () => Promise<InboxItem>): Promise<InboxItem> {
    const conflictId = reviewedConflict(item);
    if (conflictId === undefined) return decide();
    return this.#inTurn(conflictId, async () => {
      const decided = await decide();
      await this.#applyReview(conflictId, decided);
      return decided;
    });
  }

  /** Approval accepts the received value, and denial keeps the expected one. Never rejects: the next start applies it again. */
  async #applyReview(conflictId: string, item: InboxItem): Promise<void> {
    const chosen = item.state === "approved" ? "received" : "expected";
    const comment = decidingComment(item) || "no comment";
    try {
      const conflict = await this.get(conflictId);
      if (conflict === undefined) return;
      await this.#resolveManually(conflict, {
        by: item.decidedBy ?? "operator",
        outcome: `${item.state}, the ${chosen} value is kept: ${comment}`,
        ...(chosen in conflict.record && { value: conflict.record[chosen] }),
      });
    } catch (error) {
      const fields = { item: item.itemId, error: (error as Error).message };
      this.#ports.lines.warn(fields, "a review was not recorded");
    }
  }

  verify(expected?: LogExpectation): Promise<Verification> {
    return this.#ports.log.verify(expected);
  }

  counts(): ConflictCounts {
    const { counts } = this.#ports.recorder;
    return {
      told: this.#reported,
      ...counts,
      queued: this.#queue.size,
      escalated: this.#escalated,
    };
  }

  async settled(): Promise<void> {
    await this.#ports.recorder.settle(Number.POSITIVE_INFINITY);
  }

  /** Starts the strategies that the mode now allows, and reports overdue conflicts. Called by main's timer. */
  tick(): void {
    this.#isLogUnreadable = false;
    this.resumePending();
    this.#reportOverdue();
    if (!this.#queue.hasLeftOut || this.#queue.size > 0) return;
    this.#queue.hasLeftOut = false;
    this.#queueOpen().catch(() => {
      // The log's owner reports the failure.
      this.#queue.hasLeftOut = true;
    });
  }

  /** Thousands may become overdue at once, so they share one incident. */
  #reportOverdue(): void {
    const atMs = this.#ports.nowMs();
    const overdue = this.#queue.overdue(atMs);
    if (overdue.length === 0) return;
    const more = overdue.length > 1 ? `, and so are ${overdue.length - 1} more` : "";
    const error = `${summaryOf(overdue[0])} is overdue${more}: see \`conflicts list\``;
    this.#ports.incidents.raise(atMs, "orchestrator", "escalate", error);
    for (const record of overdue) this.#listeners.emit("overdue", record);
  }
}

function summaryOf({ conflictId, type, priority, agent }: ConflictRecord): string {
  return `${type} of priority ${priority} at ${agent} (${conflictId})`;
}

/**
 * Whether a conflict is a corrupt message from an agent. An operation's payload comes from the mesh itself, and the
 * answer of an action is no evidence against its caller.
 */
function isDamaged(record: ConflictRecord): record is ConflictRecord & { readonly source: string } {
  const { type, agent, source, operationId } = record;
  if (agent.includes(":")) return false;
  return type === "HASH_MISMATCH" && source !== undefined && operationId === undefined;
}

/**
 * Whether a request may follow the `last` resolution of a resolved conflict. A person's decision is final unless a new review is
 * requested. `conflict` is as it was when the request was made.
 */
function mayReplace(last: Resolution, conflict: Conflict, options: ResolveOptions): boolean {
  if (isWord(options)) return last.by === BY_MESH;
  // A strategy that was requested for an open conflict would make its agent act twice.
  if (conflict.state !== "resolved" || options.method === undefined) return false;
  return last.by === BY_MESH || options.method === "HUMAN_REVIEW";
}

/** Whether the operator supplied the outcome or value. Otherwise a strategy determines it. */
function isWord(options: ResolveOptions): boolean {
  return options.outcome !== undefined || "value" in options;
}
