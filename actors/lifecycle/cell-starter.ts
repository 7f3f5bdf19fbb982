import type { Behavior } from "../../base/api/actor/behavior.ts";
import { ACTIVE, STARTING, STOPPED } from "../../base/coordination/registry/agent-state.ts";
import { setCapabilities } from "../../base/coordination/registry/capability.ts";
import { FLAG_UNRESTORED } from "../../base/coordination/registry/registry.ts";
import {
  CONTROL_BOOTED,
  CONTROL_CURRENT,
  CONTROL_CURRENT_SLOT,
  CONTROL_SINCE_F64,
} from "../../mailbox/layout.ts";
import { EMPTY } from "../../mailbox/mailboxes.ts";
import { AgentCell } from "../cell/cell.ts";
import type { CellTable } from "../cell/cell-table.ts";
import { DeadLetterCode } from "../sending/dead-letter-code.ts";
import type { ThreadContext } from "../thread/context.ts";
import { noteActs } from "./behavior-swap.ts";
import type { CellStopper } from "./cell-stopper.ts";
import type { CellTerminator } from "./cell-terminator.ts";
import { FirstStarts } from "./first-starts.ts";
import { markStarts, replaceEarlierStarts } from "./hook-starts.ts";
import type { ActorLifecycleHooks, ActorLifecycleParts } from "./lifecycle-parts.ts";
import type { SectorArrivals } from "./sector-arrivals.ts";
import { endStartTells, type StartTells } from "./start-tells.ts";

/** The collaborators of {@link CellStarter}. */
export interface CellStarterParts {
  readonly thread: ThreadContext;
  readonly hooks: ActorLifecycleHooks;
  readonly cells: CellTable;
  readonly parts: ActorLifecycleParts;
  readonly terminator: CellTerminator;
  readonly stopper: CellStopper;
  readonly startTells: StartTells;
  readonly arrivals: SectorArrivals;
}

/** Makes a cell, which is one incarnation on an agent's mailbox, and gives it its state from `init` or `restore`. */
export class CellStarter {
  readonly firstStarts: FirstStarts = new FirstStarts();
  readonly #thread: ThreadContext;
  readonly #hooks: ActorLifecycleHooks;
  readonly #cells: CellTable;
  readonly #parts: ActorLifecycleParts;
  readonly #terminator: CellTerminator;
  readonly #stopper: CellStopper;
  readonly #startTells: StartTells;
  readonly #arrivals: SectorArrivals;

  constructor(parts: CellStarterParts) {
    this.#thread = parts.thread;
    this.#hooks = parts.hooks;
    this.#cells = parts.cells;
    this.#parts = parts.parts;
    this.#terminator = parts.terminator;
    this.#stopper = parts.stopper;
    this.#startTells = parts.startTells;
    this.#arrivals = parts.arrivals;
  }

  /** Creates a new incarnation. Undefined if it is ready immediately, else a promise that never rejects. */
  start(
    agent: number,
    behavior: Behavior,
    parent = -1,
    bornIn: number = Number.NaN,
  ): Promise<void> | undefined {
    const cleaning = this.#parts.stopHooks.pendingOf(this.#cells.cellOf(agent));
    const cell = this.createCell(agent, behavior, parent, bornIn);
    return cleaning === undefined && this.#arrivals.whenDelivered(agent) === undefined
      ? this.#initialise(cell)
      : this.initialiseInOrder([cell], cleaning);
  }

  /** Makes the next incarnation of an agent, which has no state yet. */
  createCell(
    agent: number,
    behavior: Behavior,
    parent = -1,
    bornIn: number = Number.NaN,
  ): AgentCell {
    const { registry, routes } = this.#thread.view;
    const cell = new AgentCell(this.#hooks.cellHost, agent, behavior);
    cell.parent = parent;
    if (parent >= 0) routes.setParent(agent, parent);
    cell.bornIn = bornIn;
    const childName = parent >= 0 ? this.#stopper.childNameOf(agent) : undefined;
    if (childName !== undefined) cell.more.childName = childName;
    this.#cells.set(agent, cell);
    this.#parts.taps.attach(cell);
    registry.generation[agent]++;
    registry.currentSinceMs[agent] = 0;
    registry.waitsOn[agent] = -1;
    registry.state[agent] = STARTING;
    if (parent < 0) registry.flags[agent] &= ~FLAG_UNRESTORED;
    noteActs(registry, agent, behavior);
    const { capabilities } = this.#parts;
    if (parent >= 0) {
      // Only the names of the mesh have bits. `CapabilityGuard` finds a child's others in its behavior.
      const known = behavior.capabilities?.filter((name) => capabilities.bitOf(name) >= 0);
      setCapabilities(registry, agent, capabilities, known ?? []);
    } else this.declareCapabilities(agent, behavior);
    return cell;
  }

  /** Writes the capabilities of a topology agent's behavior into its registry row. */
  declareCapabilities(agent: number, { capabilities }: Behavior): void {
    if (capabilities !== undefined)
      setCapabilities(this.#thread.view.registry, agent, this.#parts.capabilities, capabilities);
  }

  #initialise(cell: AgentCell): Promise<void> | undefined {
    const { behaviorSwap } = this.#parts;
    let state: unknown;
    const named = this.#name(cell.self);
    try {
      state = behaviorSwap.isOwed(cell.self) ? behaviorSwap.owed(cell) : this.#load(cell);
    } catch (error) {
      if (named) this.#thread.view.control[CONTROL_CURRENT] = 0;
      this.#failedToStart(cell, error);
      return undefined;
    }
    if (named) this.#thread.view.control[CONTROL_CURRENT] = 0;
    if (state instanceof Promise)
      return this.#await(cell, state, (value) => this.#ready(cell, value));
    this.#ready(cell, state);
    return undefined;
  }

  /**
   * Initialises each cell when the one before it is ready. The first waits for `cleaning`, because the last incarnations
   * may still hold what the new ones open, such as a port or a lock. Each also waits while its sector arrives.
   */
  async initialiseInOrder(
    cells: readonly AgentCell[],
    cleaning: Promise<void> | undefined,
  ): Promise<void> {
    const { stopHooks } = this.#parts;
    for (const cell of cells) {
      cell.busy = true;
      this.#terminator.stateless.add(cell);
      // If it ends while it waits, its successor has to wait too.
      stopHooks.waitFor(cell, cleaning);
    }
    let before = cleaning;
    for (const cell of cells) {
      const delivered = this.#arrivals.whenDelivered(cell.self);
      if (before !== undefined || delivered !== undefined) {
        await before;
        await delivered;
        await new Promise<void>((resolve) => this.#hooks.freezeGate.whenRunning(resolve));
      }
      if (!cell.alive) continue;
      cell.busy = false;
      this.#terminator.stateless.delete(cell);
      before = this.#initialise(cell);
      this.#thread.nudge();
      if (before !== undefined && cell !== cells.at(-1))
        before = stopHooks.limit(cell, "init", before);
    }
    await before;
  }

  #load(cell: AgentCell): unknown {
    return this.#hasSnapshot(cell)
      ? this.#parts.checkpoints.restore(cell)
      : cell.behavior.init(cell.context);
  }

  #hasSnapshot({ behavior, self }: AgentCell): boolean {
    return behavior.restore !== undefined && this.#parts.checkpoints.has(self);
  }

  /**
   * Replaces the state of a running agent, between turns, by its last snapshot, or by `init` before the first one. The
   * incarnation continues: its timers and children stay, apart from those that the hook replaces.
   */
  reloadState(cell: AgentCell): void {
    const mark = markStarts(cell);
    const finish = (state: unknown): void => {
      cell.state = state;
      replaceEarlierStarts(this.#cells, cell, mark, "behavior");
    };
    const named = this.#name(cell.self);
    this.#parts.stopHooks.cleanUp(cell, cell.behavior, cell.state, { reason: "rolled-back" });
    try {
      const state = cell.replaceState(() => this.#load(cell));
      if (!(state instanceof Promise)) finish(state);
      else
        this.#await(cell, state, (value) => {
          finish(value);
          this.#parts.behaviorSwap.late(cell);
          this.#hooks.turns.wake(cell.self);
        });
    } catch (error) {
      this.#failedToLoad(cell, error);
    }
    if (named) this.#thread.view.control[CONTROL_CURRENT] = 0;
  }

  /**
   * Tells the watchdog whose `init` is running. False inside a turn: that turn's agent is responsible for what it
   * spawns and for the restarts that its failure causes.
   */
  #name(agent: number): boolean {
    const { view, ports } = this.#thread;
    if (view.control[CONTROL_CURRENT] !== 0) return false;
    view.controlDoubles[CONTROL_SINCE_F64] = ports.clock.nowMs();
    view.control[CONTROL_CURRENT_SLOT] = 0;
    view.control[CONTROL_CURRENT] = agent + 1;
    return true;
  }

  /** Blocks the agent's turns until its `init` or `restore` has settled. */
  #await(cell: AgentCell, state: Promise<unknown>, then: (value: unknown) => void): Promise<void> {
    cell.busy = true;
    this.#terminator.stateless.add(cell);
    return state.then(
      (value) => {
        if (!cell.alive) {
          this.#terminator.cleanUpLate(cell, value);
          return;
        }
        this.#terminator.stateless.delete(cell);
        cell.busy = false;
        then(value);
        this.#thread.nudge();
      },
      (error) => {
        this.#hooks.freezeGate.whenRunning(() => {
          if (cell.alive) this.#failedToStart(cell, error);
        });
      },
    );
  }

  #ready(cell: AgentCell, state: unknown): void {
    const { view, mailboxes, runQueue } = this.#thread;
    cell.state = state;
    endStartTells(cell);
    this.#parts.behaviorSwap.late(cell);
    view.registry.state[cell.self] = ACTIVE;
    cell.endWaits();
    view.control[CONTROL_BOOTED]++;
    this.firstStarts.succeed(cell.self);
    this.#parts.resourceSnapshots.onReady(cell, this.#startTells.toldBy(cell));
    if (!this.#parts.contextIntegrity.isWhole(cell)) return;
    this.#hooks.roles.started(cell.self);
    if (mailboxes.depth[cell.self] > 0) runQueue.push(cell.self);
    cell.extras?.beforeFirstTurn?.();
  }

  #failedToStart(cell: AgentCell, error: unknown): void {
    this.#thread.view.control[CONTROL_BOOTED]++;
    if (!this.firstStarts.fail(cell.self, error)) {
      this.#failedToLoad(cell, error);
      return;
    }
    this.#terminator.stateless.add(cell);
    this.#stopper.stop(cell, "failed");
  }

  /**
   * A snapshot that cannot be restored is kept and its agent stopped; a child's failure is for its parent to handle.
   */
  #failedToLoad(cell: AgentCell, error: unknown): void {
    this.#terminator.stateless.add(cell);
    if (cell.parent >= 0 || !this.#hasSnapshot(cell)) {
      this.#hooks.supervisor.fail(cell, error);
      return;
    }
    this.#stopper.end(cell, "stopped");
    this.#thread.view.registry.flags[cell.self] |= FLAG_UNRESTORED;
    const { mailboxes } = this.#thread;
    const { operations } = this.#hooks;
    const waiting: number[] = [];
    for (let slot = mailboxes.pop(cell.self); slot !== EMPTY; slot = mailboxes.pop(cell.self))
      waiting.push(slot);
    this.#stopper.close(cell, STOPPED, DeadLetterCode.STOPPED, "failed");
    for (const slot of waiting) {
      if (operations.has(slot)) operations.skip(slot, cell.self);
      else if (!this.#stopper.holdForRestore(slot))
        this.#parts.inbox.closed.deadLetter(slot, DeadLetterCode.STOPPED);
    }
    this.#hooks.supervisor.restoreFailed(cell, error);
    this.#thread.nudge();
  }

  /** A row's new occupant does not inherit the restarts or the processor time of the last one. */
  clearCounts(agent: number): void {
    const { restarts, childRestarts } = this.#thread.view.registry;
    restarts[agent] = 0;
    childRestarts[agent] = 0;
    this.#thread.view.processorMs[agent] = 0;
  }
}
