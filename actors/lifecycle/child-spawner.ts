import type { Behavior } from "../../base/api/actor/behavior.ts";
import { STOPPED } from "../../base/coordination/registry/agent-state.ts";
import { refOf } from "../../base/coordination/registry/child-ref.ts";
import { seedProfile } from "../../base/coordination/registry/profile.ts";
import { FLAG_LOST } from "../../base/coordination/registry/registry.ts";
import { RouteMark } from "../../base/coordination/routing/routes.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { CellTable } from "../cell/cell-table.ts";
import type { BootWaits } from "../thread/boot-waits.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { CellStarter } from "./cell-starter.ts";
import type { CellStopper } from "./cell-stopper.ts";
import type { ChildSlots } from "./child-slots.ts";
import type { ActorLifecycleHooks, ActorLifecycleParts } from "./lifecycle-parts.ts";

/** The marks that an operator gives one child, and that end with it. */
const CHILD_MARKS = RouteMark.FROZEN | RouteMark.AGENT;

/** The collaborators of {@link ChildSpawner}. */
export interface ChildSpawnerParts {
  readonly thread: ThreadContext;
  readonly hooks: ActorLifecycleHooks;
  readonly cells: CellTable;
  readonly parts: ActorLifecycleParts;
  readonly childSlots: ChildSlots;
  readonly stopper: CellStopper;
  readonly starter: CellStarter;
}

/** Starts the children of agents: new ones, and those that were saved with their parents. */
export class ChildSpawner {
  readonly #thread: ThreadContext;
  readonly #hooks: ActorLifecycleHooks;
  readonly #cells: CellTable;
  readonly #parts: ActorLifecycleParts;
  readonly #childSlots: ChildSlots;
  readonly #stopper: CellStopper;
  readonly #starter: CellStarter;

  constructor(parts: ChildSpawnerParts) {
    this.#thread = parts.thread;
    this.#hooks = parts.hooks;
    this.#cells = parts.cells;
    this.#parts = parts.parts;
    this.#childSlots = parts.childSlots;
    this.#stopper = parts.stopper;
    this.#starter = parts.starter;
  }

  /** Restarts the children that were saved with their parents, unless the parent has already spawned new ones. */
  async restoreChildren(waits: BootWaits): Promise<void> {
    const { resourceSnapshots, checkpoints } = this.#parts;
    const { view, ports } = this.#thread;
    const bereft = new Map<number, boolean>();
    const pending: Promise<void>[] = [];
    for (const resource of resourceSnapshots.children) {
      const { child, parent, name } = resource;
      if (!bereft.has(parent)) bereft.set(parent, !this.#cells.children.has(parent));
      const behavior = resourceSnapshots.behaviorOf(resource);
      if (behavior !== undefined && bereft.get(parent) && this.#cells.isAlive(parent)) {
        this.#cells.children.add(parent, child);
        this.#stopper.nameChild(child, resource.childName);
        const starting = this.#starter.start(child, behavior, parent);
        if (starting !== undefined) pending.push(waits.until(child, starting));
        continue;
      }
      ports.log.debug({ actor: child, parent, name }, "a child could not be restored");
      view.registry.state[child] = STOPPED;
      view.registry.flags[child] |= FLAG_LOST;
      checkpoints.forget(child);
      this.#childSlots.release(child);
    }
    resourceSnapshots.settle();
    await Promise.all(pending);
  }

  /** Starts a child and returns its ref. */
  spawn(parent: AgentCell, behavior: Behavior, name?: string): number {
    const { view } = this.#thread;
    const index = this.#childSlots.take(() => this.#stopper.stopQuarantinedChild());
    this.#cells.children.add(parent.self, index);
    parent.recordEffects()?.children.add(index);
    seedProfile(view.registry, index, view.registry.class[parent.self]);
    // The row's last child may have had another policy, failures of its own, a freeze and a route.
    this.#hooks.supervisor.clearFailures(index);
    view.lastErrors.clear(index);
    if ((view.routes.marks[index] & CHILD_MARKS) !== 0)
      Atomics.and(view.routes.marks, index, ~CHILD_MARKS);
    this.#starter.clearCounts(index);
    this.#stopper.nameChild(index, name);
    const bornIn = parent.isLoading ? Number.NaN : parent.turn || 0;
    this.#starter.start(index, behavior, parent.self, bornIn);
    return refOf(view.topology, view.registry, index);
  }
}
