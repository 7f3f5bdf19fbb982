import { isDeepStrictEqual } from "node:util";
import { serialize } from "node:v8";
import type { AgentCell } from "../../actors/cell/cell.ts";
import type { CellTable } from "../../actors/cell/cell-table.ts";
import type { ReplyRouter } from "../../actors/messaging/reply-router.ts";
import { digestOf } from "../../actors/sending/shared-payloads.ts";
import type { HealRequest, SharedContext } from "../../actors/thread/control-requests.ts";
import {
  ACTIVE,
  isUp,
  QUARANTINED,
  VACANT_SLOT,
} from "../../base/coordination/registry/agent-state.ts";
import { clusterOf } from "../../base/coordination/topology/topology.ts";
import type { OperatorRestartsParts } from "../operator-restarts.ts";

/** Why no context can be shared: the agent has none right now, or its module does not support it. */
export interface NoContext {
  readonly none: "now" | "ever";
}

/** Agent indices relative to `from`. The `misinformed` were repaired, but their context differs from the shared one. */
type Places = Readonly<Record<"restarted" | "replaced" | "informed" | "misinformed", number[]>>;

/** The repairs made. */
export interface Treated extends Places {
  readonly broughtHome: boolean;
  /** It was a child that its parent had replaced already, and has only been stopped. */
  readonly wasReplaced?: true;
}

/** The collaborators of {@link RepairHandler}. */
export interface RepairHandlerParts extends OperatorRestartsParts {
  readonly cells: CellTable;
  readonly replyRouter: ReplyRouter;
}

/** Repairs the agents of this thread that main names, and shares their contexts. */
export class RepairHandler {
  readonly #parts: RepairHandlerParts;

  constructor(parts: RepairHandlerParts) {
    this.#parts = parts;
  }

  /**
   * Restarts every agent of the range that is not up, with a clean failure record, and ends its cluster's adoption.
   * Resolves when each `init` has settled; the caller must check whether it succeeded.
   */
  async heal(request: HealRequest): Promise<Treated> {
    const { view, plan } = this.#parts.thread;
    const { from, to, module, shared } = request;
    const { state } = view.registry;
    const treated: Places = { restarted: [], replaced: [], informed: [], misinformed: [] };
    const isChild = from >= view.topology.spawnBase;
    if (isChild && state[from] !== QUARANTINED) return { ...treated, broughtHome: false };
    if (isChild && this.#hasSuccessor(from)) {
      this.#parts.lifecycle.stopper.stopIndex(from, "failed");
      return { ...treated, broughtHome: false, wasReplaced: true };
    }
    const starting: Promise<void>[] = [];
    for (let agent = from; agent < to; agent++) {
      if ((!isChild && (plan.moduleOf?.[agent] ?? 0) !== module) || isUp(state[agent])) continue;
      if (state[agent] === VACANT_SLOT) continue;
      (state[agent] === QUARANTINED ? treated.replaced : treated.restarted).push(agent - from);
      this.#parts.supervisionTree.clearFailures(agent);
      const expectedHash = view.registry.contextHash[agent];
      // The context that it loads or adopts now becomes the reference.
      this.#parts.contextIntegrity.forget(agent);
      const ready = this.#parts.lifecycle.restart(agent);
      const inform = (): void => this.#inform(agent, shared, expectedHash, agent - from, treated);
      const cell = this.#parts.cells.cellOf(agent);
      // Requests are handled between turns. After an `init` that awaits, a turn could come before `ready` resolves.
      if (ready === undefined || cell === undefined) inform();
      else cell.more.beforeFirstTurn = inform;
      if (ready !== undefined) starting.push(ready);
    }
    const broughtHome =
      !isChild && this.#parts.roles.restoreOwnLead(clusterOf(view.topology, from));
    await Promise.all(starting);
    return { ...treated, broughtHome };
  }

  /** Whether a quarantined child's parent has spawned another with its name, which is not quarantined too. */
  #hasSuccessor(child: number): boolean {
    const { cells, thread, lifecycle } = this.#parts;
    const name = lifecycle.stopper.childNameOf(child);
    const isSuccessor = (row: number): boolean =>
      lifecycle.stopper.childNameOf(row) === name &&
      thread.view.registry.state[row] !== QUARANTINED;
    const parent = cells.cellOf(child)?.parent ?? -1;
    return name !== undefined && cells.children.youngestFirst(parent).some(isSuccessor);
  }

  /** Returns a copy of an agent's context, or why there is none. */
  share(agent: number): SharedContext | NoContext {
    const { view } = this.#parts.thread;
    const cell = this.#parts.cells.cellOf(agent);
    const { context: contextOf, adoptContext } = cell?.behavior ?? {};
    if (cell !== undefined && (contextOf === undefined || adoptContext === undefined))
      return { none: "ever" };
    // In the middle of a turn, the state may be half changed.
    if (cell?.alive !== true || cell.busy || view.registry.state[agent] !== ACTIVE)
      return { none: "now" };
    const context = this.#parts.replyRouter.copyOf(cell.behavior.context?.(cell.state));
    if (context === undefined) return { none: "now" };
    return { context, hash: hashOf(context) };
  }

  #inform(
    agent: number,
    shared: SharedContext | undefined,
    expectedHash: number,
    place: number,
    treated: Places,
  ): void {
    const { view } = this.#parts.thread;
    const cell = this.#parts.cells.cellOf(agent);
    if (shared === undefined || cell?.behavior.adoptContext === undefined || !cell.alive) return;
    try {
      const outcome = this.#adopt(cell, shared);
      if (outcome !== "kept") treated[outcome].push(place);
      // It keeps its own context, which is a problem only if that is not the one it should have.
      else if (expectedHash !== 0 && view.registry.contextHash[agent] !== expectedHash)
        treated.misinformed.push(place);
    } catch (error) {
      this.#parts.supervisionTree.fail(cell, error);
      treated.misinformed.push(place);
    }
  }

  /**
   * `misinformed` if the agent's resulting context differs from the given one; `kept` if adopting it would have
   * overwritten stored state, and was undone.
   */
  #adopt(cell: AgentCell, { context, hash }: SharedContext): "informed" | "misinformed" | "kept" {
    const { checkpoints, replyRouter } = this.#parts;
    const { behavior } = cell;
    const isRestored = checkpoints.has(cell.self);
    const snapshot = (): unknown => replyRouter.copyOf(behavior.snapshot?.(cell.state));
    const stored = isRestored ? snapshot() : undefined;
    // Each agent gets its own copy.
    cell.state = behavior.adoptContext?.(cell.state, replyRouter.copyOf(context), cell.context);
    if (isRestored && !isDeepStrictEqual(snapshot(), stored)) {
      this.#parts.lifecycle.starter.reloadState(cell);
      return "kept";
    }
    const held = hashOf(replyRouter.copyOf(behavior.context?.(cell.state)));
    this.#parts.contextIntegrity.forget(cell.self);
    if (behavior.snapshot !== undefined) checkpoints.take(cell, false);
    return held === hash ? "informed" : "misinformed";
  }
}

/** Low word of the SHA-256 of a value that has been encoded and decoded. */
function hashOf(context: unknown): number {
  return digestOf(serialize(context))[0] >>> 0;
}
