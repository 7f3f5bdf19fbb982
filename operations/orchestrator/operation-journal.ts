import type { Hooks, JournalHooks } from "../../actors/hooks.ts";
import { operationIdOf } from "../../actors/sending/shared-payloads.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { PayloadTooLargeError } from "../../base/api/actor/errors.ts";
import type { AvoidedRoute } from "../../base/api/mesh/operation-api.ts";
import { bytesOfRows, rowsOfBytes } from "../../base/coordination/primitives/bitmap.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { isNamedRow, type Topology } from "../../base/coordination/topology/topology.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import { HELD, SKIPPED } from "../../mailbox/journal-entry.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import { countEarlier } from "./gather.ts";
import type { GatherRelay, UnconfirmedEnd } from "./gather-ports.ts";
import {
  dueMsOf,
  hasLapsed,
  type JournaledOperation,
  type RecoveredAttempt,
  recordOfPart,
  type StoredRecord,
  shifted,
  type UnfinishedOperation,
} from "./operation-record.ts";
import { outsideRecordOf, restoreClocks, withPresentRows } from "./outside-record.ts";
import type { DeviceLists } from "./place-devices.ts";

/** Delay before retrying an entry for which the journal had no space, ms. */
export const RETRY_MS = 1;

const EXPIRED =
  "an operation was cut off by the end of the process, and its window has passed, so it is not resumed; its unfinished agents do not act, except any outside the mesh that had been told T";

const COUNT_OF_OUTCOME: ReadonlyMap<number, "conflict" | "failed" | "skipped"> = new Map([
  [-1, "conflict"],
  [0, "failed"],
  [SKIPPED, "skipped"],
]);

/** See {@link OperationJournal.takeUnfinished}. */
export interface Unfinished {
  readonly operations: readonly UnfinishedOperation[];
  /** By the number of their record. */
  readonly routes: ReadonlyMap<number, readonly AvoidedRoute[]>;
  /** The encoded items of the agenda, by the number of their record. */
  readonly agenda: ReadonlyMap<number, Uint8Array>;
  /** Oldest first. It also has those that have nothing left to resume. */
  readonly attempts: readonly RecoveredAttempt[];
}

/** What {@link OperationJournal} needs from the mesh's journal. */
export interface OperationRecovery {
  /** Resolves when everything journaled so far is on disk. */
  flushed(): Promise<void>;
  /** Whether the agent has an `act` hook. */
  acts(agent: number): boolean;
  /** Returns the recovered operations by number and the recovered states by agent, once. */
  takeUnfinished(): {
    readonly operations: ReadonlyMap<number, RecoveredOperation>;
    readonly states: ReadonlyMap<number, unknown>;
  };
  /** Records the number of resumed operations. */
  resumed(operations: number): void;
}

interface RecoveredOperation {
  readonly opened: { readonly value?: unknown };
  /** By agent, the last outcome. */
  readonly outcomes: ReadonlyMap<number, number>;
}

/**
 * Journals operations with side effects. An operation is recorded before any agent receives it, closed when all its
 * agents' effects are on disk, and resumed if the process died in between.
 */
export class OperationJournal {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "journal">;
  readonly #mesh: OperationRecovery;
  readonly #codec = PayloadCodec.forwarding();
  readonly #relay: Pick<GatherRelay, "unconfirmedEndOf">;
  readonly #devices: () => Pick<DeviceLists, "rowsOfDevices"> | undefined;
  /** The ended operations whose outcomes are still in the journal. */
  readonly #retained = new Map<number, UnconfirmedEnd>();
  /** By number, oldest first: the entries that wait for space. Each returns false until it is written. */
  readonly #queued = new Map<number, () => boolean>();
  #isRetrying = false;

  constructor(
    thread: ThreadContext,
    hooks: Pick<Hooks, "journal">,
    mesh: OperationRecovery,
    relay: Pick<GatherRelay, "unconfirmedEndOf">,
    devices: () => Pick<DeviceLists, "rowsOfDevices"> | undefined,
  ) {
    this.#devices = devices;
    this.#relay = relay;
    this.#thread = thread;
    this.#hooks = hooks;
    this.#mesh = mesh;
  }

  /**
   * Records an operation in the current cycle; false if there is no space. Throws if the disk cannot be written or the
   * payload is too large.
   */
  open(operation: JournaledOperation): boolean {
    const { fault } = this.#journal;
    if (fault !== undefined) throw fault;
    // A retry has the number of its first attempt, and must not inherit that attempt's outcomes.
    if (this.#retained.has(operation.operation)) this.#remove(operation.operation);
    // It must not overtake the routes and records that it depends on.
    if (this.#queued.size > 0) return false;
    const { agents, ...rest } = shifted(operation, wallOffsetMs(this.#thread.ports.clock));
    const map = bytesOfRows(agents, this.#thread.view.topology.agents);
    // Store the payload as its agents get it.
    const { codec } = this.#thread;
    const payload = codec.decodeOwn(codec.encodeKeyed(rest.plan.payload, "payload"));
    const plan = { ...rest.plan, payload };
    const roomBytes = (): number => this.#thread.plan.maxPayloadBytes - this.#codec.encode(payload);
    const outside = outsideRecordOf(this.#thread.view, agents, roomBytes);
    const length = this.#codec.encode({
      ...rest,
      plan,
      map,
      ...(outside && { outside }),
    } satisfies StoredRecord);
    if (this.#journal.opened(operation.operation, this.#codec.bytes.subarray(0, length)))
      return true;
    // An oversized payload may never fit, so fail instead of letting the caller retry.
    const { maxPayloadBytes } = this.#thread.plan;
    const bytes = this.#codec.encode(payload);
    if (bytes > maxPayloadBytes) throw new PayloadTooLargeError(bytes, maxPayloadBytes);
    return false;
  }

  /** Writes or replaces a record that has no agents, as soon as there is space. {@link written} waits for it. */
  keep(number: number, record: Uint8Array): void {
    this.#write(number, () => this.#journal.opened(number, record));
  }

  /** Closes an operation without a flush: it did not begin, or is no longer needed. */
  forget(operation: number): void {
    // If this node were lost now, a node that has not heard of the end would resume the operation. Only the outcomes
    // keep it from asking this node's agents again. They stay under a record from which a restart resumes nothing.
    const end = this.#relay.unconfirmedEndOf(operation);
    if (end === undefined) {
      this.#remove(operation);
      return;
    }
    this.#write(operation, () => this.#journal.opened(operation, recordOfPart(end.messageId)));
    this.#retained.set(operation, end);
    void end.confirmed.then(() => {
      if (this.#retained.get(operation) === end) this.#remove(operation);
    });
  }

  #remove(operation: number): void {
    this.#retained.delete(operation);
    this.#write(operation, () => this.#journal.closed(operation));
  }

  #write(number: number, write: () => boolean): void {
    this.#queued.set(number, write);
    if (!this.#isRetrying) this.#writeQueued();
  }

  #writeQueued(): void {
    const thread = this.#thread;
    for (const [number, write] of this.#queued) {
      if (!write()) break;
      this.#queued.delete(number);
    }
    this.#isRetrying = this.#queued.size > 0;
    const onTimer = (): void => this.#writeQueued();
    if (this.#isRetrying) thread.wheel.schedule(thread.refreshClock() + RETRY_MS, { onTimer }, 0);
    thread.nudge();
  }

  /** Resolves when a restart finds what was kept so far, and nothing that was forgotten; rejects if the write fails. */
  async written(): Promise<void> {
    let isWaiting: boolean;
    do {
      isWaiting = this.#queued.size > 0;
      await new Promise<void>((resolve, reject) => {
        this.#journal.onDisk(resolve, reject);
        this.#thread.nudge();
      });
    } while (isWaiting);
  }

  /** Resolves when all outcomes of operations so far are on disk; rejects if the write fails. */
  flushed(): Promise<void> {
    return this.#mesh.flushed();
  }

  /** Runs an operation that is not journaled, and waits until the changes that its result may show are on disk. */
  async afterShownChanges<Result>(gather: () => Promise<Result>): Promise<Result> {
    const before = this.#hooks.journal?.shownCount;
    const result = await gather();
    if (this.#hooks.journal?.shownCount !== before) await this.flushed();
    return result;
  }

  /**
   * Waits for {@link flushed}, then closes the operation. Unless it `isComplete`, that also waits for the disk, because a
   * restart would make agents act that the result has left out.
   */
  async close(operation: number, isComplete: boolean): Promise<void> {
    await this.flushed();
    this.forget(operation);
    if (!isComplete) await this.written();
  }

  /**
   * What the previous process has left, once: its unfinished operations in the order of their T, and the routes. The
   * other operations are closed.
   */
  takeUnfinished(nowMs: number): Unfinished {
    const operations: UnfinishedOperation[] = [];
    const routes = new Map<number, readonly AvoidedRoute[]>();
    const agenda = new Map<number, Uint8Array>();
    const attempts: RecoveredAttempt[] = [];
    const { topology } = this.#thread.view;
    const { operations: records, states } = this.#mesh.takeUnfinished();
    for (const [number, { opened, outcomes }] of records) {
      const stored = this.#codec.decodeBytes(opened.value as Uint8Array) as StoredRecord;
      if (stored.routes !== undefined) {
        routes.set(number, stored.routes);
        continue;
      }
      if (stored.agenda !== undefined) {
        agenda.set(number, Uint8Array.from(opened.value as Uint8Array));
        continue;
      }
      const operation = this.#restOf(stored, outcomes, states, nowMs);
      // If all have acted ahead, it keeps its id until T, so that a call of it does not make them act again.
      const isOpen = operation.agents.length > 0 || operation.next || operation.arrivalMs > nowMs;
      const isLapsed = hasLapsed(operation, nowMs);
      // An occurrence has no caller, so only its resumed result can say what became of it.
      const isResumed =
        (Boolean(isOpen) && !isLapsed) || stored.plan?.request?.schedule !== undefined;
      const { next: _, ...ended } = operation;
      if (isResumed) operations.push(isLapsed ? ended : operation);
      else this.forget(number);
      attempts.push(...attemptIn(topology, stored, outcomes, isResumed ? undefined : operation));
    }
    this.#mesh.resumed(operations.length);
    operations.sort((a, b) => dueMsOf(a) - dueMsOf(b));
    return { operations, routes, agenda, attempts };
  }

  /** The operation with the rows that its devices have in this process. */
  async withDevices(operation: UnfinishedOperation): Promise<UnfinishedOperation> {
    const { messageId, plan, outside } = operation;
    if (outside !== undefined) restoreClocks(this.#thread.view, outside);
    if (!outside?.deviceMap) return operation;
    const rowsOf = async (names: readonly string[]) =>
      (await this.#devices()?.rowsOfDevices(names)) ?? [];
    const { agents, lost } = await withPresentRows(operation.agents, outside, rowsOf);
    if (lost > 0) {
      const text =
        "a resumed operation does not count these devices; those that had been told T still act";
      this.#thread.ports.log.warn({ operation: messageId, devices: lost }, text);
    }
    if (agents.length === 0 && operation.next === undefined) this.forget(operation.operation);
    return { ...operation, agents, plan: { ...plan, isRecovered: true } };
  }

  /** A stored operation with only the agents that have yet to finish. */
  #restOf(
    stored: StoredRecord,
    outcomes: RecoveredOperation["outcomes"],
    states: ReadonlyMap<number, unknown>,
    nowMs: number,
  ): UnfinishedOperation {
    const { map, ...rest } = shifted(stored, -wallOffsetMs(this.#thread.ports.clock));
    const agents: number[] = [];
    const ready: number[] = [];
    const earlier = { ready: 0, conflict: 0, failed: 0, skipped: 0, transit: 0, ...rest.earlier };
    let addressed = 0;
    let acted = 0;
    for (const agent of rowsOfBytes(map)) {
      addressed++;
      const outcome = outcomes.get(agent);
      const isHeld = outcome === HELD && this.#mesh.acts(agent);
      // Main's behavior of named agents and devices has no `act`, although each of them has one.
      const isHeldByName = outcome === HELD && isNamedRow(this.#thread.view.topology, agent);
      if (outcome === undefined || isHeld || isHeldByName) agents.push(agent);
      else earlier[COUNT_OF_OUTCOME.get(outcome) ?? "ready"]++;
      if (isHeld && states.has(agent)) ready.push(agent);
      if (outcome === 1) acted++;
    }
    const { log } = this.#thread.ports;
    const operation = operationIdOf({ ...rest.plan, messageId: rest.messageId });
    const losesClasses = rest.next !== undefined && hasLapsed(rest, nowMs);
    if (losesClasses || (rest.deadlineMs <= nowMs && agents.length > 0)) {
      log.warn({ operation, kind: rest.kind, addressed, unfinished: agents.length }, EXPIRED);
      earlier.transit += agents.length;
      agents.length = ready.length = 0;
    }
    return { ...rest, agents: Int32Array.from(agents), ready, earlier, hasActs: acted > 0 };
  }

  /** Main's own part of the journal. */
  get #journal(): JournalHooks {
    return this.#hooks.journal as JournalHooks;
  }
}

/** What the agenda needs to know of a record, if that is an attempt. `ended` is its operation, unless that is resumed. */
function attemptIn(
  topology: Topology,
  stored: StoredRecord,
  outcomes: RecoveredOperation["outcomes"],
  ended: UnfinishedOperation | undefined,
): RecoveredAttempt[] {
  const request = stored.plan?.request;
  if (request === undefined) return [];
  // Named agents have other rows now.
  const agents = rowsOfBytes(stored.map).filter((agent) => !isNamedRow(topology, agent));
  const sent = agents.filter((agent) => outcomes.get(agent) !== SKIPPED);
  const counts = ended && {
    selected: ended.agents.length + countEarlier(ended.earlier),
    acted: ended.earlier?.ready ?? 0,
  };
  const attempt = {
    messageId: stored.messageId,
    request,
    sent,
    skipped: agents.filter((agent) => outcomes.get(agent) === SKIPPED),
    reached: sent.filter((agent) => outcomes.has(agent) && outcomes.get(agent) !== HELD),
    dueMs: request.dateMs ?? stored.dueMs ?? stored.arrivalMs,
  };
  return [{ ...attempt, ...defined({ counts }) }];
}
