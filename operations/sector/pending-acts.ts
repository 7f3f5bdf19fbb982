import type { AgentCell } from "../../actors/cell/cell.ts";
import type { CellTable } from "../../actors/cell/cell-table.ts";
import type { Hooks } from "../../actors/hooks.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { NOT_STARTED, OFFLINE } from "../../base/coordination/registry/agent-state.ts";
import { FLAG_ACTS } from "../../base/coordination/registry/registry.ts";
import { actFetchesReport } from "../../base/coordination/registry/remote-signs.ts";
import { FROZEN_MARKS } from "../../base/coordination/routing/routes.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import { widenIntegerFields } from "../../base/platform/field-widening.ts";
import { CONTROL_LEASE_END_F64 } from "../../mailbox/layout.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** Minimum time after T in which agents that were READY by the deadline may begin to act, ms. */
const LEEWAY_MS = 100;
/** A turn that only fetches the report of an outside act may begin this much later, ms. Its worker may have thousands. */
const REPORTS_MS = 10_000;
/** How often acts that wait for the node's lease check it, ms. */
const LEASE_POLL_MS = 5;
/** A thread warms up in this many turns, after which V8 has optimized the code. */
const WARM_UP_TURNS = 15_000;

const GAVE_UP_LATE =
  "an act gave up after its operation had ended, so it may count as ready although it did not finish; raise windowMs (logged once for each operation and worker)";

/**
 * The pending `act` turns of READY agents. They get a minimum time however short the window is. An agent that cannot
 * begin by then, because its thread hangs or is frozen, never acts and counts as TRANSIT.
 */
export class PendingActs {
  readonly #thread: ThreadContext;
  readonly #cells: CellTable;
  readonly #hooks: Pick<Hooks, "devices">;
  /** The behaviors of which an agent has held for a T. */
  readonly #prepared = new WeakSet<object>();
  #warmUpsLeft = WARM_UP_TURNS;
  #warnedOperation: number | undefined;

  constructor(
    thread: ThreadContext,
    cells: CellTable,
    hooks: Pick<Hooks, "devices"> = { devices: undefined },
  ) {
    this.#thread = thread;
    this.#cells = cells;
    this.#hooks = hooks;
  }

  /** Agent `bit` is READY before T. Has V8 do now what it would otherwise do during the first acts. */
  prepare(part: SectorOperation, bit: number): void {
    const agent = part.firstAgent + bit;
    const cell = this.#cells.cellOf(agent);
    if (cell?.behavior.act === undefined || isNamedRow(this.#thread.view.topology, agent)) return;
    if (this.#warmUpsLeft > 0 && cell.slot === part.slot) this.#warmUpContext(cell);
    if (this.#prepared.has(cell.origin)) return;
    this.#prepared.add(cell.origin);
    // A first `act` often stores the first fraction in a state, in thousands at once.
    widenIntegerFields(cell.state);
  }

  /** Reads the envelope and the clock as an `act` does, so that this code is compiled by T even if `receive` reads neither. */
  #warmUpContext(cell: AgentCell): void {
    this.#warmUpsLeft--;
    cell.clock.nowMs();
    // It throws if the operation has ended during the turn, and then no act follows.
    attempt(() => cell.host.envelopeOf(cell));
  }

  /** Whether an agent, on any thread, has an `act`. One that has yet to start after a move may have one. */
  has(agent: number): boolean {
    const { view } = this.#thread;
    const cell = this.#cells.cellOf(agent);
    if (cell !== undefined) return cell.behavior.act !== undefined;
    // Every named agent has one, also if a crash has emptied its row since it was READY.
    if (isNamedRow(view.topology, agent)) return true;
    const { flags, state } = view.registry;
    // Another node reports an agent as offline before it has started there.
    const isArriving = state[agent] === OFFLINE && view.placement[agent] === 0;
    return state[agent] === NOT_STARTED || isArriving || (flags[agent] & FLAG_ACTS) !== 0;
  }

  /** What the agent's open turn gave to `ctx.remote.actedAt`, ms: NaN for no report, undefined without a call. */
  reportOf(agent: number): number | undefined {
    return this.#cells.cellOf(agent)?.extras?.remoteTurn?.actedMs;
  }

  /** Whether the holding agent `bit` may still begin to act. */
  mayBegin(part: SectorOperation, bit: number): boolean {
    if (part.closed || part.isLeftOut(bit)) return false;
    const extraMs = this.#onlyReports(part.firstAgent + bit) ? REPORTS_MS : 0;
    return this.#thread.nowMs < this.endMs(part) + extraMs;
  }

  /** Whether this node's lease has ended, so that another node may be running its agents. No act begins then. */
  get lacksLease(): boolean {
    const { view, ports } = this.#thread;
    const endMs = view.threadDoubles[0][CONTROL_LEASE_END_F64];
    // Not the cycle's time: the process may have been paused since.
    return endMs !== 0 && endMs <= ports.clock.nowMs();
  }

  /** Calls `resume` with the holding agent `bit` when the lease is back or the part has closed, if it still holds then. */
  awaitLease(part: SectorOperation, bit: number, resume: (bit: number) => void): void {
    part.awaitingLease ??= [];
    const { awaitingLease: bits } = part;
    const { wheel } = this.#thread;
    const onTimer = (): void => {
      if (this.lacksLease && !part.closed) poll();
      else for (const each of bits.splice(0)) if (part.isHolding(each)) resume(each);
    };
    const poll = (): unknown => wheel.schedule(this.#thread.nowMs + LEASE_POLL_MS, { onTimer }, 0);
    if (bits.push(bit) === 1) poll();
  }

  /** Whether the agent acts by its own clock, so that its `act` turn only fetches the report. */
  #onlyReports(agent: number): boolean {
    const { remoteSigns } = this.#thread.view;
    return actFetchesReport(remoteSigns, agent) || this.#hooks.devices?.has(agent) === true;
  }

  /** Whether the turn that fetches the report of agent `bit` waits only for the worker. */
  #awaitsWorker(part: SectorOperation, bit: number): boolean {
    const agent = part.firstAgent + bit;
    const { mailboxes, view } = this.#thread;
    const isFrozen = (view.routes.marks[agent] & FROZEN_MARKS) !== 0;
    const isIdle = this.#cells.cellOf(agent)?.slot === 0 && !isFrozen;
    const isQueued = isIdle && mailboxes.depth[agent] > 0 && this.#isPending(part, bit);
    return isQueued && this.#onlyReports(agent);
  }

  /**
   * If T is a date: how far the wall clock has jumped forward since T was last set, ms. After T that moves no timer, but
   * the time to begin acting is over so much sooner.
   */
  lostMs({ wallOffsetMs: knownMs }: SectorOperation): number {
    if (knownMs === undefined) return 0;
    return Math.max(0, wallOffsetMs(this.#thread.ports.clock) - knownMs);
  }

  /** Whether such a jump has ended the time to begin acting. */
  hasLapsed(part: SectorOperation): boolean {
    const lostMs = this.lostMs(part);
    return lostMs > 0 && this.#thread.nowMs + lostMs >= this.endMs(part);
  }

  /** The latest time to begin acting, ms of the mesh clock. */
  endMs({ effectsMs, deadlineMs }: SectorOperation): number {
    return Math.max(deadlineMs, effectsMs + LEEWAY_MS);
  }

  /** Whether any agent has yet to begin acting, and still may. */
  areDue(part: SectorOperation): boolean {
    return part.holding > 0 && this.#thread.nowMs < this.endMs(part) && this.#waiting(part) > 0;
  }

  /** Whether any agent is in the middle of its `act`. */
  areRunning(part: SectorOperation): boolean {
    if (part.holding === 0) return false;
    for (let bit = 0; bit < part.agents; bit++)
      if (this.#isPending(part, bit) && this.#isActing(part, bit)) return true;
    return false;
  }

  /**
   * The time until which reports of acts are awaited because their requests have queued and travelled, ms of the mesh
   * clock; 0 if none is open. It grows while a request still queues.
   */
  queuedReportsDueMs(part: SectorOperation): number {
    let dueMs = 0;
    for (
      let bit = part.nextBit(0);
      bit < part.agents && part.holding > 0;
      bit = part.nextBit(bit + 1)
    ) {
      const cell = this.#cells.cellOf(part.firstAgent + bit);
      if (cell?.slot === part.slot && this.#reportExtraMs(cell) > 0)
        dueMs = Math.max(dueMs, cell.deadlineMs);
      else if (this.#awaitsWorker(part, bit))
        dueMs = Math.max(dueMs, this.endMs(part) + REPORTS_MS);
    }
    return dueMs;
  }

  #reportExtraMs({ extras, host, self, slot }: AgentCell): number {
    return extras?.remoteTurn?.reportExtraMs(host.thread, self, slot) ?? 0;
  }

  /**
   * Leaves out agents that have not begun to act, or still wait for their remote system's report. For another thread's
   * part, leaves out all that have not acted.
   */
  giveUp(part: SectorOperation): void {
    if (!part.holds) return;
    for (let bit = 0; bit < part.agents; bit++)
      if (this.#isPending(part, bit) && !this.#isActing(part, bit)) part.leaveOut(bit);
  }

  /** Leaves out the holding agent `bit`, whose `act` will not finish. Warns if the final report has counted it as READY. */
  leaveOut(part: SectorOperation, bit: number): void {
    const wasReported = part.closed && !part.hasLeft && !part.isLeftOut(bit);
    part.leaveOut(bit);
    if (!wasReported || this.#warnedOperation === part.operation) return;
    this.#warnedOperation = part.operation;
    this.#cells.cellOf(part.firstAgent + bit)?.log.warn({}, GAVE_UP_LATE);
  }

  /** Whether the agent's `act` is running, and does not merely wait for its remote system's report. */
  #isActing(part: SectorOperation, bit: number): boolean {
    const agent = part.firstAgent + bit;
    return this.#isRunning(part, agent) && !Number.isNaN(this.reportOf(agent));
  }

  /** Counts the holding agents whose `act` is not running. */
  #waiting(part: SectorOperation): number {
    let count = 0;
    for (let bit = 0; bit < part.agents; bit++)
      if (this.#isPending(part, bit) && !this.#isRunning(part, part.firstAgent + bit)) count++;
    return count;
  }

  #isPending(part: SectorOperation, bit: number): boolean {
    return part.addresses(bit) && part.isYetToAct(bit) && this.has(part.firstAgent + bit);
  }

  #isRunning(part: SectorOperation, agent: number): boolean {
    return this.#cells.cellOf(agent)?.slot === part.slot;
  }
}
