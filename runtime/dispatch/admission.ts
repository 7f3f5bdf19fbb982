import type { Priority } from "../../actors/context.ts";
import { FloodGate } from "../../coordination/flood-gate.ts";
import { CIRCUIT_MARKS, isSealed, isShut, RouteMark } from "../../coordination/routes.ts";
import { UrgentShare } from "../../coordination/urgent-share.ts";
import { FrameKind } from "../../mailbox/frame.ts";
import { Count } from "../../mailbox/layout.ts";
import { boundsAcrossNodes, type MailboxBounds } from "../../mailbox/overflow.ts";
import { DeadLetterCode } from "./dead-letter-code.ts";
import type { Dispatcher } from "./dispatcher.ts";
import { Suspicions } from "./suspicions.ts";

// Under a name of this module: V8 reads the constants of others from memory each time.
const { REVOKED } = RouteMark;

/** Priority 3 of agents finds room until a mailbox holds so many times its bounds. */
const URGENT_ROOM = 2;

/** Whether a thread takes a message to send: not what is too much of a flood, nor background work when that is off. */
export class Admission {
  readonly #dispatcher: Dispatcher;
  readonly #gate: FloodGate;
  readonly #urgent: UrgentShare;
  /** Of the mailboxes of other nodes' agents. */
  readonly #boundsOnMain: MailboxBounds;

  constructor(dispatcher: Dispatcher) {
    this.#dispatcher = dispatcher;
    const { rows, clusters, agentsPerCluster } = dispatcher.view.topology;
    this.#gate = new FloodGate(rows, clusters, agentsPerCluster);
    this.#urgent = new UrgentShare(rows);
    this.#boundsOnMain = boundsAcrossNodes(dispatcher.plan.bounds);
    // The sender is only named. Refusing its excess contains the flood, whose cause may be a busy worker.
    const floods = new Suspicions(dispatcher, undefined);
    this.#gate.onCutOff = (sender) =>
      floods.note(sender, "a flood, of which it sent more than its share");
  }

  /**
   * The priority at which a message of `source` travels: an agent's 3 beyond its share, or for a mailbox that is more
   * than full, is 2, for which there are bounds. Main's is what it says.
   */
  priorityOf(source: number, target: number, priority: Priority): Priority {
    if (priority !== 3) return priority;
    const { nowMs, plan, view } = this.#dispatcher;
    const { registry, routes, topology } = view;
    if (source < 0 || source === topology.orchestrator) return 3;
    const { maxMessages, maxBytes } =
      view.placement[target] === 0 ? this.#boundsOnMain : plan.bounds;
    if (registry.queueDepth[target] >= URGENT_ROOM * maxMessages) return 2;
    if (registry.queueBytes[target] >= URGENT_ROOM * maxBytes) return 2;
    // What its children send is its own: else it would have a share for each.
    return this.#urgent.takes(routes.homeOf(source), nowMs) ? 3 : 2;
  }

  /** `fill` is how full the backlog of sends is, 0 to 1. What is not taken is counted. */
  takes(source: number, target: number, priority: number, fill: number): boolean {
    if (priority >= 3) return true;
    const { nowMs, view, ledger } = this.#dispatcher;
    const sender = source === view.topology.orchestrator ? -1 : source;
    const isOff = priority === 0 && view.routes.mode > 0;
    if (!isOff && this.#gate.admits(sender, target, priority, nowMs, fill)) return true;
    ledger.counts[Count.SHED + priority]++;
    this.#dispatcher.touch();
    return false;
  }

  /** Whether the keys by which a sender of this thread speaks are revoked. */
  isRevoked(source: number): boolean {
    const { view, agents } = this.#dispatcher;
    const isChild = source >= view.topology.spawnBase;
    const identity = isChild ? (agents.cellOf(source)?.identity ?? source) : source;
    return identity >= 0 && (view.routes.marks[identity] & REVOKED) !== 0;
  }

  /** Why nothing goes from `source` to `target` now, a {@link DeadLetterCode}; −1 when it may. */
  bars(kind: number, source: number, target: number, priority: number): number {
    const { view, trust } = this.#dispatcher;
    const { routes, topology } = view;
    // One word that is 0 in a mesh of which nobody was ever avoided.
    if (routes.isClear || kind === FrameKind.SIGNAL) return -1;
    if (this.isRevoked(source)) {
      trust?.refusedRevoked();
      return DeadLetterCode.UNTRUSTED;
    }
    const isBarred =
      isSealed(routes, topology, source, target) ||
      (priority < 3 && isShut(routes, topology, source, target));
    return isBarred ? DeadLetterCode.CIRCUIT_OPEN : -1;
  }

  /** Why an ask was refused, for who asked. */
  refusalOf(source: number, target: number): string {
    const { routes, topology } = this.#dispatcher.view;
    if (this.isRevoked(source)) return "its sender is not trusted";
    if ((routes.marks[routes.homeOf(target)] & CIRCUIT_MARKS) !== 0) return "its circuit is open";
    if (isSealed(routes, topology, source, target)) return "its sender is isolated";
    return "its mailbox is full, or there is a flood of messages";
  }
}
