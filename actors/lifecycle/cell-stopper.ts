import type { Behavior, CleanupReason } from "../../base/api/actor/behavior.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import {
  isUnrestored,
  OFFLINE,
  QUARANTINED,
  STOPPED,
} from "../../base/coordination/registry/agent-state.ts";
import { rowOfRef } from "../../base/coordination/registry/child-ref.ts";
import { toUserRef } from "../../base/coordination/topology/tree-refs.ts";
import { FrameFlag, frameFlags, framePriority, isMarkedTell } from "../../mailbox/frame.ts";
import { EMPTY } from "../../mailbox/mailboxes.ts";
import type { MessageEntry } from "../../mailbox/overflow-store.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { CellTable } from "../cell/cell-table.ts";
import { DeadLetterCode } from "../sending/dead-letter-code.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { CellTerminator, Ending, EndReason } from "./cell-terminator.ts";
import type { ChildSlots } from "./child-slots.ts";
import type { ActorLifecycleHooks, ActorLifecycleParts } from "./lifecycle-parts.ts";

/** The collaborators of {@link CellStopper}. */
export interface CellStopperParts {
  readonly thread: ThreadContext;
  readonly hooks: ActorLifecycleHooks;
  readonly cells: CellTable;
  readonly parts: ActorLifecycleParts;
  readonly childSlots: ChildSlots;
  readonly terminator: CellTerminator;
}

/** Stops, suspends and quarantines agents, and deals with what they leave: messages, watchers, a snapshot and a child's row. */
export class CellStopper {
  readonly #thread: ThreadContext;
  readonly #hooks: ActorLifecycleHooks;
  readonly #cells: CellTable;
  readonly #parts: ActorLifecycleParts;
  readonly #childSlots: ChildSlots;
  readonly #terminator: CellTerminator;
  /** By row: the names of children, which outlast their incarnations. */
  readonly #childNames = new Map<number, string>();
  /** Rows of children that were quarantined, oldest first. An operator may have restarted some since. */
  readonly #quarantinedChildren = new Set<number>();

  constructor(parts: CellStopperParts) {
    this.#thread = parts.thread;
    this.#hooks = parts.hooks;
    this.#cells = parts.cells;
    this.#parts = parts.parts;
    this.#childSlots = parts.childSlots;
    this.#terminator = parts.terminator;
  }

  get stoppedCode(): number {
    return this.#terminator.isMeshStopping ? DeadLetterCode.MESH_STOPPING : DeadLetterCode.STOPPED;
  }

  /**
   * Keeps a durable message that was accepted before its agent's restore failed in the mailbox, and so in the journal:
   * the release that restores the state also gets the message. False for any other message.
   */
  holdForRestore(entry: MessageEntry): boolean {
    const { view, mailboxes } = this.#thread;
    const agent = view.overflow.targetOf(entry);
    const type = view.overflow.typeOf(entry);
    const isJournaled = (frameFlags(type) & FrameFlag.DURABLE) !== 0 || isMarkedTell(type);
    if (!isJournaled || !this.#isUnrestored(agent)) return false;
    mailboxes.push(agent, framePriority(type), entry, view.overflow.lengthOf(entry));
    return true;
  }

  #isUnrestored(agent: number): boolean {
    const { registry, topology } = this.#thread.view;
    return agent < topology.agents && isUnrestored(registry, agent);
  }

  /** Whether the snapshot of an agent that is not running waits for its next start. */
  keepsSnapshot(agent: number, behavior: Behavior): boolean {
    const { registry, topology } = this.#thread.view;
    if (agent < topology.agents)
      return this.#parts.checkpoints.isKept(behavior) || isUnrestored(registry, agent);
    // The next child in this place must not find it.
    return registry.state[agent] !== STOPPED && this.#parts.checkpoints.isKept(behavior);
  }

  /** Takes agents offline until their delayed restart, the last one first. Their mailboxes keep filling, within limits. */
  suspend(agents: readonly number[]): void {
    this.#terminator.endInReverse(agents, "restarting");
    for (const agent of agents)
      if (this.#cells.cellOf(agent) !== undefined)
        this.#thread.view.registry.state[agent] = OFFLINE;
  }

  /**
   * Halts an agent that is moving to another node. Its state no longer changes, and the message of an open turn waits
   * with the others for {@link leave}.
   */
  halt(agent: number): void {
    const cell = this.#cells.cellOf(agent);
    if (cell?.alive !== true) return;
    this.willEnd(cell, { reason: "moved" });
    this.#parts.stopHooks.noteEnd(cell, true);
    this.#parts.stopHooks.callStopped(cell);
    this.#hooks.turns.cutOff(cell, false);
    this.suspend([agent]);
  }

  /** Sets the reason that `cleanup` gets for an incarnation that is about to end. */
  willEnd(cell: AgentCell, why: CleanupReason): void {
    this.#terminator.willEnd(cell, why);
  }

  /** Ends the current incarnation: its turn, timers, watches, children and signal. The mailbox stays. */
  end(cell: AgentCell, reason: Ending): void {
    if (cell.alive) this.#terminator.end(cell, reason, undefined, false);
  }

  /** Stops an agent permanently: `stopped` runs, waiting messages become dead letters, and watchers are notified. */
  stop(cell: AgentCell, reason: EndReason): void {
    if (cell.alive) this.#terminator.end(cell, reason, undefined, true);
    else if (!this.#isDown(cell)) return;
    this.finishStop(cell, reason);
  }

  /** Whether an agent without an incarnation still has to be stopped: it has a mailbox and watchers, or a child's row. */
  #isDown({ self, parent }: AgentCell): boolean {
    const state = this.#thread.view.registry.state[self];
    return state === OFFLINE || (state === QUARANTINED && parent >= 0) || this.#isUnrestored(self);
  }

  /** Completes the stop of an agent whose incarnation has ended. */
  finishStop(cell: AgentCell, reason: EndReason): void {
    // A hook may have stopped the child meanwhile, and its row must be released only once.
    if (cell.parent >= 0 && this.#cells.cellOf(cell.self) !== cell) return;
    this.close(cell, STOPPED, this.stoppedCode, reason);
    if (cell.parent < 0) return;
    this.#quarantinedChildren.delete(cell.self);
    this.#childNames.delete(cell.self);
    this.#cells.children.remove(cell.parent, cell.self);
    this.#cells.set(cell.self, undefined);
    if (cell.extras?.remote !== undefined) this.#thread.remotes.reset(cell.self);
    this.#parts.stopHooks.addChild(this.#cells.cellOf(cell.parent), cell);
    // The row identifies the sender of what `stopped` sends.
    const begin = this.#terminator.hooksBeginOf(cell);
    if (begin === undefined) this.#childSlots.release(cell.self);
    else begin.then(() => this.#childSlots.release(cell.self));
  }

  /** Quarantines an agent until an operator releases it; its messages become dead letters. */
  quarantine(agent: number, reason: EndReason): void {
    const cell = this.#cells.cellOf(agent);
    if (cell === undefined) return;
    this.end(cell, "quarantined");
    this.close(cell, QUARANTINED, DeadLetterCode.QUARANTINED, reason);
    if (cell.parent >= 0) this.#quarantinedChildren.add(agent);
  }

  /** Like {@link stop}, by row. */
  stopIndex(agent: number, reason: EndReason): void {
    const cell = this.#cells.cellOf(agent);
    if (cell !== undefined) this.stop(cell, reason);
  }

  /** Puts an ended agent into `state`, and makes its waiting messages dead letters with `code`. */
  close(cell: AgentCell, state: number, code: number, reason: EndReason): void {
    const { view, mailboxes } = this.#thread;
    const { operations } = this.#hooks;
    const isElsewhere = view.placement[cell.self] !== view.thread;
    view.registry.state[cell.self] = state;
    // At shutdown the journal keeps the snapshot, so that the agent continues from it at the next start.
    if (!this.#terminator.isMeshStopping && !this.keepsSnapshot(cell.self, cell.behavior))
      this.#parts.checkpoints.forget(cell.self);
    for (let slot = mailboxes.pop(cell.self); slot !== EMPTY; slot = mailboxes.pop(cell.self)) {
      if (operations.has(slot)) operations.skip(slot, cell.self, isElsewhere);
      else if (isElsewhere && (frameFlags(view.overflow.typeOf(slot)) & FrameFlag.TIMER) === 0)
        this.#parts.inbox.closed.forward(slot);
      else this.#parts.inbox.closed.deadLetter(slot, code);
    }
    // An agent that moves to another node has not terminated, nor has one that other nodes take over from this one.
    const isLeftToOthers = this.#terminator.isMeshStopping && this.#thread.plan.hasNodes === true;
    if (!isElsewhere && !isLeftToOthers) this.#notifyWatchers(cell, reason);
    this.#thread.touch();
    if (!this.#terminator.isMeshStopping) this.#hooks.roles.ended(cell.self);
  }

  /** Watchers hear of an end after the children's hooks, and after what `stopped` has sent. */
  #notifyWatchers(cell: AgentCell, reason: EndReason): void {
    const { deathWatch } = this.#parts;
    const self = cell.parent < 0 ? toUserRef(this.#thread.view.topology, cell.self) : cell.ownRef;
    const begin = this.#terminator.hooksBeginOf(cell);
    if (begin === undefined) deathWatch.ended(self, reason);
    else {
      deathWatch.willEnd(self);
      begin.then(() => deathWatch.ended(self, reason));
    }
  }

  /** Stops after the current turn, or at once between turns. */
  stopSoon(cell: AgentCell): void {
    if (cell.slot === 0) this.#hooks.supervisor.ended(cell);
    else cell.more.stopping = true;
  }

  stopChild(parent: AgentCell, child: number): void {
    const cell = this.#cells.cellOf(rowOfRef(this.#thread.view.topology, child));
    if (cell?.parent !== parent.self || cell.ownRef !== child) {
      throw new MeshError(
        "MESH_NOT_A_CHILD",
        `${parent.label} did not spawn actor ${child}: only a parent stops a child`,
      );
    }
    this.stop(cell, "stopped");
  }

  /** The name with which the child in this row was spawned. */
  childNameOf(row: number): string | undefined {
    return this.#childNames.get(row);
  }

  /** Gives a child its name, which it keeps until it stops. */
  nameChild(row: number, name: string | undefined): void {
    if (name !== undefined) this.#childNames.set(row, name);
    this.#thread.view.childNames.set(row, name);
  }

  /** A quarantined child stays for an operator to look at, until its place is needed. False if there is none. */
  stopQuarantinedChild(): boolean {
    for (const child of this.#quarantinedChildren) {
      this.#quarantinedChildren.delete(child);
      if (this.#thread.view.registry.state[child] !== QUARANTINED) continue;
      this.stopIndex(child, "failed");
      return true;
    }
    return false;
  }

  /** Stops all agents in reverse order of start, concurrently. Resolves when the last hook has finished; main limits the wait. */
  async stopAll(): Promise<void> {
    this.#terminator.isMeshStopping = true;
    this.#hooks.partIntake.leaveToJournal();
    const { stopHooks, checkpoints } = this.#parts;
    const cells = [...this.#cells.reversed()];
    for (const cell of cells) this.stop(cell, "stopped");
    this.#thread.drops.flush();
    this.#hooks.cycle.commitCycle();
    // Twice, because a hook that hangs must not keep the other agents' states from the disk.
    await this.#hooks.journal?.flushAll();
    await stopHooks.through();
    await this.#hooks.journal?.flushAll();
    for (const { self } of cells) checkpoints.leave(self);
  }
}
