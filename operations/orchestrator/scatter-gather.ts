import type { CellTable } from "../../actors/cell/cell-table.ts";
import type { Outbox } from "../../actors/sending/outbox.ts";
import { markPayloadEnded, operationIdOf } from "../../actors/sending/shared-payloads.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { idRange } from "../../actors/thread/epoch-ids.ts";
import { GateState, type OperationTimes } from "../../actors/thread/wave-gate.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { CutGather } from "../../base/api/mesh/cut.ts";
import { MARK_ACTED, markIn } from "../../base/coordination/registry/operation-mark.ts";
import { isVacantPlace } from "../../base/coordination/registry/place-departures.ts";
import { coordinatorOf } from "../../base/coordination/topology/topology.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import {
  aheadMsOf,
  OperationFlag,
  REPORT_FLAGS,
  ReportFlag,
} from "../../mailbox/operation-frame.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import { PendingActs } from "../sector/pending-acts.ts";
import { AddressedRows } from "./addressed-rows.ts";
import { AgentValues } from "./agent-values.ts";
import { Gather, type GatherEnd, type GatherPlan, type SectorShare } from "./gather.ts";
import type {
  GatherAbout,
  GatherListener,
  GatherRelay,
  GatherWatcher,
  UnconfirmedEnd,
} from "./gather-ports.ts";
import { carriedGather } from "./resumed-operation.ts";
import { SectorFrames } from "./sector-frames.ts";
import { sharesOf } from "./sector-shares.ts";
import { UnreportedProgress } from "./unreported-progress.ts";
import { isWaiting } from "./waiting.ts";

/** Time after the deadline for the sectors' reports to arrive, ms. */
const REPORT_GRACE_MS = 250;

/** How much longer to wait for reports of acts that are known to be on their way, ms. */
const QUEUED_REPORTS_MS = 1000;

/** How long a cancellation waits for the sectors' reports, ms. The progress of the others is then read from custody. */
const WITHDRAW_MS = 1000;

/** An operation whose acts ran ahead ends this long after T, so that its result does not delay their effects, ms. */
const EFFECTS_MS = 50;
/** A stop gives the receivers of those effects at least this long, ms. */
const LAST_EFFECTS_MS = 1000;

/** The least difference that a date can have, with some room, ms. */
const START_STEP_MS = 0.001;

/**
 * The orchestrator's side of scatter-gather. The payload is encoded and hashed once, and held in main's custody. Each
 * sector gets one frame with a bitmap of its addressed agents, and answers with reports.
 */
export class ScatterGather {
  readonly #thread: ThreadContext;
  readonly #frames: SectorFrames;
  readonly unreported: UnreportedProgress;
  readonly addressed: AddressedRows;
  readonly #gathers = new Map<number, { gather: Gather; listener: GatherListener }>();
  /** Finished cascade phases whose next phase has not begun, by the number of their first attempt. */
  readonly #before = new Map<number, { gather: Gather; about: GatherAbout }>();
  #operation = 0;
  /** Returns undefined on a mesh of one node. */
  readonly #relay: () => GatherRelay | undefined;
  readonly #watchers: GatherWatcher[] = [];
  #embargoEndMs = 0;
  #lastStartMs = 0;

  constructor(
    thread: ThreadContext,
    cells: CellTable,
    outbox: Outbox,
    relay: () => GatherRelay | undefined = () => undefined,
  ) {
    this.#relay = relay;
    this.#thread = thread;
    const isRunning = ({ operation }: Gather): boolean => this.#gathers.has(operation);
    this.#frames = new SectorFrames({ thread, outbox, relay, isRunning });
    const pendingActs = new PendingActs(thread, cells);
    this.unreported = new UnreportedProgress({ thread, relay, pendingActs });
    this.addressed = new AddressedRows(thread.view.topology.agentsPerSector, () =>
      this.#gathers.values().map(({ gather }) => gather),
    );
  }

  /** Reports all later operations to `watcher`. */
  watch(watcher: GatherWatcher): void {
    this.#watchers.push(watcher);
  }

  /** When the oldest operation began that does not only wait, ms of the mesh clock; Infinity if there is none. */
  get oldestMs(): number {
    const nowMs = this.#thread.ports.clock.nowMs();
    const running = this.all.filter((gather) => !isWaiting(gather, nowMs));
    return Math.min(...running.map(({ plan }) => plan.createdMs));
  }

  get size(): number {
    return this.#gathers.size;
  }

  /** The running operations. */
  get all(): Gather[] {
    return [...this.#gathers.values()].map(({ gather }) => gather);
  }

  /** The number of the next operation, unique in the mesh. */
  nextOperation(): number {
    // Main's first epoch is 1.
    const { base, offset } = idRange(this.#thread.epoch - 1);
    return base + offset + ++this.#operation;
  }

  /** See {@link sharesOf}. */
  sharesOf(agents: Int32Array, ready: readonly number[] = []): Map<number, SectorShare> {
    return sharesOf(this.#thread.view.topology, agents, ready);
  }

  /**
   * Sends an operation down the tree under the number `operation`. The listener is called for each report, and once at
   * the end. Throws PayloadTooLargeError, or MeshError if too many operations are running.
   */
  scatter(
    operation: number,
    plan: GatherPlan,
    shares: ReadonlyMap<number, SectorShare>,
    listener: GatherListener,
  ): Gather {
    const { wheel, view } = this.#thread;
    const stored = this.#frames.storePayload(plan, operation);
    const gate = view.gates.take(operation, plan.threshold);
    if (gate < 0) {
      this.#thread.giveBack(stored.slot);
      throw new MeshError("MESH_TOO_MANY_OPERATIONS", "too many operations are running at once");
    }
    const wantsValues = (plan.flags & OperationFlag.ANSWERS) !== 0;
    const values = wantsValues ? new AgentValues(view.topology.agentsPerSector) : undefined;
    const gather = new Gather(operation, plan, shares, stored, gate, values);
    gather.dueMs = plan.firstDueMs ?? plan.facts.request?.dateMs ?? this.#dueMsOf(plan);
    gather.departures = this.#thread.departures.count;
    this.#gathers.set(operation, { gather, listener });
    this.#keepHiddenClasses(gather, stored);
    this.#setTimeout(gather, 0);
    for (const watcher of this.#watchers) watcher.began?.(gather);
    this.#relay()?.began(gather, listener.about);
    this.#frames.send(
      gather,
      [...shares.values()].filter((share) => !share.final && !share.sent),
    );
    // All agents were skipped or had reported earlier. End in a later tick: the caller has no `gather` yet.
    if (gather.complete)
      wheel.schedule(this.#thread.nowMs, { onTimer: () => this.#finishAfterEffects(gather) }, 0);
    return gather;
  }

  #dueMsOf({ arrivalMs, createdMs }: GatherPlan): number {
    const offsetMs = wallOffsetMs(this.#thread.ports.clock);
    if (arrivalMs > 0) return arrivalMs + offsetMs;
    // Of two operations that start at one reading of the clock, the second is the later one.
    this.#lastStartMs = Math.max(createdMs, this.#lastStartMs + START_STEP_MS);
    return this.#lastStartMs + offsetMs;
  }

  /** Keeps a blank of the gather, because the real one has the payload and will have the answers. */
  #keepHiddenClasses(gather: Gather, stored: { slot: number; digest: Int32Array }): void {
    const { operation, plan, shares, gate } = gather;
    const blankPlan = { ...plan, payload: undefined };
    const blank = new Gather(operation, blankPlan, shares, stored, gate, new AgentValues(1));
    this.#thread.hiddenClasses.keep("gather", blank);
  }

  /** `leastMs` is the earliest time at which the sectors can close. */
  #setTimeout(gather: Gather, leastMs: number): void {
    const { closeMs, deadlineMs } = gather.plan;
    const { closeByMs = Number.POSITIVE_INFINITY } = gather.plan;
    const lastMs = Math.max(closeMs, deadlineMs, leastMs);
    const delayedMs = Math.min(closeByMs, lastMs + (this.#relay()?.reportDelayMs(gather) ?? 0));
    const endMs = Math.max(lastMs, delayedMs) + REPORT_GRACE_MS;
    gather.timer = this.#thread.wheel.schedule(endMs, { onTimer: () => this.#timeOut(gather) }, 0);
  }

  /** A worker reports thousands of acts after the last one. Giving up on those reports would leave them TRANSIT. */
  #timeOut(gather: Gather): void {
    const { wheel, view, nowMs } = this.#thread;
    const finish = { onTimer: () => this.#finish(gather, "timeout") };
    const hasActed = (agent: number): boolean =>
      markIn(view.registry.mark[agent], gather.operation) === MARK_ACTED;
    const endMs = Math.min(gather.plan.closeByMs ?? Infinity, nowMs + QUEUED_REPORTS_MS);
    if (endMs > nowMs && gather.awaitsReportOfAct(hasActed))
      gather.timer = wheel.schedule(endMs, finish, 0);
    else finish.onTimer();
  }

  /** Gives a running operation new times, on all threads and nodes. Sectors whose T has come keep theirs. */
  move(gather: Gather, times: OperationTimes): void {
    if (!this.#gathers.has(gather.operation)) return;
    const { wheel, view, nowMs } = this.#thread;
    gather.plan = { ...gather.plan, ...times };
    wheel.cancel(gather.timer);
    this.#setTimeout(gather, nowMs);
    view.gates.setTimes(gather.gate, times);
    view.lanes.wakeAll();
    this.#relay()?.timesMoved(gather);
  }

  /** The running operation with this number. */
  gatherOf(operation: number): Gather | undefined {
    return this.#gathers.get(operation)?.gather;
  }

  /** Forgets a finished phase, because the next one has begun or none remains. */
  leave(root: number): void {
    this.#before.delete(root);
  }

  /** For a cut: running operations that may still reach agents, and finished phases that others will follow. */
  snapshot(): CutGather[] {
    const { view, codec } = this.#thread;
    const { words, bytes } = view.custody;
    const before = Array.from(this.#before.values(), ({ gather, about }) => {
      const length = codec.encode([gather.plan.payload, gather.plan.facts]);
      return carriedGather(gather, about, true, codec.bytes.slice(0, length));
    });
    const out = [...this.#gathers.values()].flatMap(({ gather, listener: { about } }) => {
      const state = view.gates.state(gather.gate, gather.operation);
      const isAlive = state === GateState.OPEN || state === GateState.WAITING;
      if (about === undefined || !isAlive) return [];
      const at = gather.payload + SLOT_FRAME;
      const from = Frame.dataByte(at);
      const payload = bytes.slice(from, from + Frame.payload(words, at));
      return [carriedGather(gather, about, state === GateState.OPEN, payload)];
    });
    return [...before, ...out];
  }

  /** Resends a sector's part to its current host, with the progress reported so far. */
  resend(gather: Gather, share: SectorShare): void {
    if (!this.#gathers.has(gather.operation) || share.final) return;
    share.beginElsewhere();
    this.#frames.send(gather, [share]);
  }

  /** Handles an ACK frame: the progress report of a sector on this node. */
  onReport(ring: FrameMemory, word: number): void {
    const gather = this.gatherOf(Frame.operation(ring.doubles, word));
    const sector = Frame.source(ring.words, word) - coordinatorOf(this.#thread.view.topology, 0);
    if (gather === undefined || !this.#relay()?.deferReport(gather, sector, ring, word))
      this.countReport(ring, word);
  }

  /** Counts a sector's report, from any node. */
  countReport(ring: FrameMemory, word: number): void {
    const entry = this.#gathers.get(Frame.operation(ring.doubles, word));
    if (entry === undefined) return;
    const { topology } = this.#thread.view;
    const sector = Frame.source(ring.words, word) - coordinatorOf(topology, 0);
    entry.listener.onFrame?.(sector, ring, word);
    if ((ring.words[word + REPORT_FLAGS] & ReportFlag.QUEUED) !== 0) this.#waitLonger(entry.gather);
    if (entry.gather.report(sector, ring, word, this.#thread.refreshClock())) this.#reported(entry);
  }

  #waitLonger(gather: Gather): void {
    const { closeByMs = Number.POSITIVE_INFINITY } = gather.plan;
    this.#thread.wheel.cancel(gather.timer);
    this.#setTimeout(gather, Math.min(closeByMs, this.#thread.refreshClock() + QUEUED_REPORTS_MS));
  }

  /** Handles the progress of a remote part that was already running when this node took over the operation. */
  onRemoteProgress(operation: number, sector: number, maps: Int32Array, final: boolean): void {
    const entry = this.#gathers.get(operation);
    if (entry === undefined) return;
    entry.gather.mergeProgress(sector, maps, final);
    this.#reported(entry);
  }

  #reported({ gather, listener }: { gather: Gather; listener: GatherListener }): void {
    listener.onReport?.(gather);
    if (gather.complete) this.#finishAfterEffects(gather);
  }

  /** The result of acts that ran ahead follows their effects, as any other result does. */
  #finishAfterEffects(gather: Gather): void {
    const { wheel, nowMs } = this.#thread;
    const { arrivalMs, flags } = gather.plan;
    const isEarly =
      aheadMsOf(flags) > 0 && gather.counts.acted > 0 && nowMs < arrivalMs + EFFECTS_MS;
    if (!isEarly || gather.cancelled !== undefined) {
      this.#finish(gather, "reported");
      return;
    }
    const onTimer = (): void => this.#finish(gather, "reported");
    wheel.cancel(gather.timer);
    gather.timer = wheel.schedule(arrivalMs + EFFECTS_MS, { onTimer }, 0);
  }

  /** The latest T of acts that may have run ahead, ms of the mesh clock. Their effects wait until then. */
  get embargoEndMs(): number {
    for (const gather of this.all) this.#noteActsAhead(gather);
    return this.#embargoEndMs;
  }

  /** Notes that effects wait until `atMs` of the mesh clock, also those of an earlier process's acts. */
  noteEmbargo(atMs: number): void {
    this.#embargoEndMs = Math.max(this.#embargoEndMs, atMs);
  }

  #noteActsAhead({ plan: { arrivalMs, flags } }: Gather): void {
    const aheadMs = aheadMsOf(flags);
    if (aheadMs > 0 && arrivalMs - aheadMs <= this.#thread.ports.clock.nowMs())
      this.noteEmbargo(arrivalMs);
  }

  /**
   * Returns the time by which a stop with the deadline `endMs` has drained, ms of the mesh clock. That is later if acts have run
   * ahead. Acts whose T is after the deadline are left to the next start, unless they have begun.
   */
  prepareStop(endMs: number): number {
    let lastMs = 0;
    for (const gather of this.all) {
      const { arrivalMs, flags } = gather.plan;
      const aheadMs = aheadMsOf(flags);
      if (aheadMs === 0) continue;
      const hasBegun = arrivalMs - aheadMs <= this.#thread.refreshClock();
      if (hasBegun || arrivalMs <= endMs) lastMs = Math.max(lastMs, arrivalMs);
      else this.end(gather, "mesh-stopped");
    }
    lastMs = Math.max(lastMs, this.#embargoEndMs);
    return lastMs === 0 ? endMs : Math.max(endMs, lastMs + LAST_EFFECTS_MS);
  }

  /** Ends an operation that ran its course. A failed gate is the outcome even if a hung sector never reported. */
  #finish(gather: Gather, end: "reported" | "timeout"): void {
    if (!this.#gathers.has(gather.operation)) return;
    const state = this.#thread.view.gates.state(gather.gate, gather.operation);
    if (state === GateState.WITHDRAWN) {
      this.unreported.complete(gather);
      this.end(gather, "aborted");
    } else this.end(gather, state === GateState.FAILED ? "gate-failed" : end);
  }

  /** Handles a RESPONSE frame: one agent's answer. */
  onResponse(agent: number, operation: number, trinary: number, value: unknown): void {
    const entry = this.#gathers.get(operation);
    entry?.listener.onValue?.(agent, trinary, value);
    entry?.gather.respond(agent, trinary, value);
  }

  /** Lets an operation reach its agents. One that has ended is ignored, because its gate may be another's by now. */
  openGate(gather: Gather): void {
    const { view, nowMs } = this.#thread;
    if (this.#gathers.has(gather.operation) && view.gates.open(gather.gate, nowMs))
      view.lanes.wakeAll();
  }

  /** Gives up waiting for sectors to confirm; false when enough have. */
  failGate(gather: Gather): boolean {
    const { gates, lanes } = this.#thread.view;
    if (!this.#gathers.has(gather.operation) || !gates.fail(gather.gate)) return false;
    lanes.wakeAll();
    return true;
  }

  /** When enough sectors had confirmed, ms of the mesh clock, and how many have confirmed. */
  gateOf(gather: Gather): { readonly openedMs: number; readonly confirmed: number } {
    const { gates } = this.#thread.view;
    return { openedMs: gates.openedMs(gather.gate), confirmed: gates.confirmed(gather.gate) };
  }

  /** Ends an `all` that its caller has aborted. Without a T, its calls are aborted too. */
  abort(gather: Gather): void {
    if (!this.#gathers.has(gather.operation)) return;
    this.#thread.view.gates.noteAbort(gather.gate, gather.operation);
    this.end(gather, "aborted");
  }

  /** Cancels an operation at once, and ends it when the sectors have reported the agents for which that came too late. */
  withdraw(gather: Gather, reason: unknown): void {
    if (!this.#gathers.has(gather.operation) || gather.cancelled !== undefined) return;
    const { view, wheel } = this.#thread;
    gather.cancelled = reason;
    view.gates.noteAbort(gather.gate, gather.operation);
    view.gates.cancel(gather.gate, GateState.WITHDRAWN);
    view.lanes.wakeAll();
    this.#relay()?.withdrawn(gather);
    const onTimer = (): void => this.#finish(gather, "timeout");
    const waitMs = gather.complete ? 0 : WITHDRAW_MS + (this.#relay()?.reportDelayMs(gather) ?? 0);
    wheel.schedule(this.#thread.refreshClock() + waitMs, { onTimer }, 0);
    this.#thread.nudge();
  }

  /** Ends an operation with its current results; unsent messages are not sent. Idempotent. */
  end(gather: Gather, end: GatherEnd): void {
    const entry = this.#gathers.get(gather.operation);
    if (entry === undefined) return;
    this.#gathers.delete(gather.operation);
    const { wheel, view } = this.#thread;
    wheel.cancel(gather.timer);
    if (end !== "reported") {
      view.gates.cancel(gather.gate);
      view.lanes.wakeAll();
    }
    // After the gate has closed, so that no act begins that this does not know of.
    this.#noteActsAhead(gather);
    if (end === "timeout") this.unreported.complete(gather);
    // A place stays vacant while an operation addresses it.
    const mayLack = view.topology.tree?.members !== undefined || this.#thread.departures.count > 0;
    if (mayLack && (end === "reported" || end === "timeout"))
      gather.skipRemoved((agent) => isVacantPlace(view, agent));
    for (const watcher of this.#watchers) watcher.ended(gather, end);
    this.#relay()?.ended(gather, end);
    const { about } = entry.listener;
    const isFollowed = about?.next !== undefined && end !== "aborted" && end !== "mesh-stopped";
    if (isFollowed) this.#before.set(gather.plan.root ?? gather.operation, { gather, about });
    entry.listener.onEnd(gather, end);
    view.gates.release(gather.gate);
    markPayloadEnded(view.custody.words, gather.payload);
    this.#thread.giveBack(gather.payload);
  }

  /** See {@link GatherRelay.unconfirmedEndOf}. */
  unconfirmedEndOf(root: number): UnconfirmedEnd | undefined {
    return this.#relay()?.unconfirmedEndOf(root);
  }

  /** See {@link GatherRelay.roundTripMs}; 0 on one node. */
  get roundTripMs(): number {
    return this.#relay()?.roundTripMs ?? 0;
  }

  /** See {@link GatherRelay.isSuperseded}. */
  isSuperseded(gather: Gather): boolean {
    return this.#relay()?.isSuperseded(gather) === true;
  }

  /** Throws MESH_NODES_APART if another node may continue the operation of this ended attempt, whose counts are then stale. */
  assertCoordinated(gather: Gather): void {
    if (!this.isSuperseded(gather) && this.#relay()?.lacksLease !== true) return;
    throw new MeshError(
      "MESH_NODES_APART",
      `this node has lost its lease, so another node may have continued the operation ${operationIdOf(gather.plan.facts)}; see history for its result before you repeat it`,
    );
  }

  /** Cancels operations whose T has not come; their callers get `reason`. */
  cancelScheduled(reason: Error): void {
    const nowMs = this.#thread.refreshClock();
    for (const gather of this.all) {
      // A part of another node's operation ends when that operation does.
      const { arrivalMs, flags, isPart } = gather.plan;
      if (arrivalMs - aheadMsOf(flags) <= nowMs || isPart === true) continue;
      // It is being withdrawn already.
      if (gather.cancelled !== undefined) continue;
      gather.cancelled = reason;
      this.end(gather, "aborted");
    }
  }

  /** Ends all operations with their current results, because the mesh is stopping. */
  abandon(): void {
    for (const gather of this.all) this.end(gather, "mesh-stopped");
  }
}
