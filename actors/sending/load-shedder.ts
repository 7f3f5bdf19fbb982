import type { Priority } from "../../base/api/actor/context.ts";
import { isSealed, RouteMark, SEAL_MARKS } from "../../base/coordination/routing/routes.ts";
import { FloodGate } from "../../base/coordination/safeguards/flood-gate.ts";
import { UrgentShare } from "../../base/coordination/safeguards/urgent-share.ts";
import { FrameKind } from "../../mailbox/frame.ts";
import { Count } from "../../mailbox/layout.ts";
import { boundsAcrossNodes, type MailboxBounds } from "../../mailbox/overflow.ts";
import type { CellTable } from "../cell/cell-table.ts";
import type { Hooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";
import { AbuseCounter } from "./abuse-counter.ts";
import { DeadLetterCode } from "./dead-letter-code.ts";

// A local copy: V8 reloads imported constants from memory on each use.
const { REVOKED } = RouteMark;

/** Agents' priority-3 messages are admitted until a mailbox holds this multiple of its limits. */
const URGENT_ROOM = 2;

/** Load shedding at the sender: refuses the excess of a flood, and background messages in degraded modes. */
export class LoadShedder {
  readonly #thread: ThreadContext;
  readonly #cells: CellTable;
  readonly #gate: FloodGate;
  readonly #urgent: UrgentShare;
  /** Mailbox limits for other nodes' agents. */
  readonly #boundsOnMain: MailboxBounds;

  constructor(thread: ThreadContext, hooks: Pick<Hooks, "supervisor">, cells: CellTable) {
    this.#thread = thread;
    this.#cells = cells;
    const { rows, clusters, agentsPerCluster } = thread.view.topology;
    this.#gate = new FloodGate(rows, clusters, agentsPerCluster);
    this.#urgent = new UrgentShare(rows);
    thread.departures.onAgent((agent) => {
      this.#gate.forget(agent);
      this.#urgent.forget(agent);
    });
    this.#boundsOnMain = boundsAcrossNodes(thread.plan.bounds);
    // The sender is only reported. Refusing its excess contains the flood, whose cause may be a busy worker.
    const floods = new AbuseCounter(thread, hooks, undefined);
    this.#gate.onCutOff = (sender) =>
      floods.note(sender, "its sender exceeded its share during a message flood");
  }

  /**
   * The effective priority of a message from `source`. An agent's priority 3 is lowered to 2, where limits apply, once
   * it exceeds its rate limit or the mailbox is overfull. Main's priority is never changed.
   */
  priorityOf(source: number, target: number, priority: Priority): Priority {
    if (priority !== 3) return priority;
    const { nowMs, plan, view } = this.#thread;
    const { registry, routes, topology } = view;
    if (source < 0 || source === topology.orchestrator) return 3;
    const { maxMessages, maxBytes } =
      view.placement[target] === 0 ? this.#boundsOnMain : plan.bounds;
    if (registry.queueDepth[target] >= URGENT_ROOM * maxMessages) return 2;
    if (registry.queueBytes[target] >= URGENT_ROOM * maxBytes) return 2;
    // Children count against their parent's limit; otherwise spawning would multiply it.
    return this.#urgent.takes(routes.homeOf(source), nowMs) ? 3 : 2;
  }

  /** Whether to admit a send; refused ones are counted. `fill` is how full the send backlog is, 0 to 1. */
  takes(source: number, target: number, priority: number, fill: number): boolean {
    if (priority >= 3) return true;
    const { nowMs, view, counters } = this.#thread;
    const sender = source === view.topology.orchestrator ? -1 : source;
    const isOff = priority === 0 && view.routes.mode > 0;
    if (!isOff && this.#gate.admits(sender, target, priority, nowMs, fill)) return true;
    counters.counts[Count.SHED + priority]++;
    this.#thread.touch();
    return false;
  }

  /** Counts sends that were made while nothing waited, so that the gate learns the usual rate. */
  countAdmitted(sends: number): void {
    this.#gate.countAdmitted(sends, this.#thread.nowMs);
  }

  /** Whether the keys that identify a sender on this thread are revoked. */
  isRevoked(source: number): boolean {
    const { view } = this.#thread;
    const isChild = source >= view.topology.spawnBase;
    const identity = isChild ? (this.#cells.cellOf(source)?.identity ?? source) : source;
    return identity >= 0 && (view.routes.marks[identity] & REVOKED) !== 0;
  }

  /** The {@link DeadLetterCode} that blocks messages from `source` to `target` now; −1 if none does. */
  blockingCode(kind: number, source: number, target: number, priority: number): number {
    const { view, trust } = this.#thread;
    // Fast path: a single word that is 0 if no route was ever restricted.
    if (view.routes.isClear || kind === FrameKind.SIGNAL) return -1;
    if (this.isRevoked(source)) {
      trust?.refusedRevoked();
      return DeadLetterCode.UNTRUSTED;
    }
    return this.isBarred(source, target, priority) ? DeadLetterCode.CIRCUIT_OPEN : -1;
  }

  /** Like {@link blockingCode} for a message, but counts no refusal. */
  isBarred(source: number, target: number, priority: number): boolean {
    const { routes, topology } = this.#thread.view;
    return this.isRevoked(source) || isSealed(routes, topology, source, target, priority);
  }

  /** The reason for refusing an ask, for the caller's error message. */
  refusalOf(source: number, target: number): string {
    const { routes, topology } = this.#thread.view;
    if (this.isRevoked(source)) return "its sender is not trusted";
    if (isSealed(routes, topology, source, target, 0))
      return (routes.marks[routes.homeOf(target)] & SEAL_MARKS) !== 0
        ? "it is isolated because of a threat"
        : "its sender is isolated";
    return "its mailbox is full, or there is a flood of messages";
  }
}
