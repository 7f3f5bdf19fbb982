import type { AgentCell } from "../../../actors/cell/cell.ts";
import { coordinatorOfName } from "../../../actors/thread/addresses.ts";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { withDeadline } from "../../../base/platform/promises.ts";
import type { Activation } from "../activation.ts";
import { unknownAction } from "../calls/stubs.ts";
import type { ActionFunction, KindEntry } from "../catalog.ts";
import { CommittedContext, runRead } from "../reads/read-context.ts";
import { thawed } from "../thread.ts";
import type { WorkerParts } from "../worker-parts.ts";

type Parts = Pick<WorkerParts, "thread" | "codec" | "store" | "progress">;

/** Maximum time to wait for `onLoad` or `onUnload`, ms. */
const HOOK_MS = 30_000;

/** Runs `onLoad` and `onUnload`. */
export class LoadHooks {
  readonly #parts: Parts;
  /** The agents whose `onLoad` has succeeded. */
  readonly #loaded = new Set<Activation>();
  /** The `onUnload` hooks in progress, by agent name. The agent's next `onLoad` waits for its `onUnload` to end. */
  readonly #unloading = new Map<string, Promise<void>>();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  has(activation: Activation): boolean {
    return this.#loaded.has(activation);
  }

  /** Runs the agent's `onLoad`. Rejects with what the hook throws. */
  async load(activation: Activation, kind: KindEntry, cell: AgentCell): Promise<void> {
    const { thread } = this.#parts;
    const { name } = activation;
    const send = (action: string, ...args: unknown[]): boolean => {
      if (!kind.actions.has(action)) throw unknownAction(kind.outline, action);
      if (!cell.alive) return false;
      const { status } = cell.tell(coordinatorOfName(thread.view.topology, name), [
        name,
        action,
        ...args,
      ]);
      thread.context.nudge();
      return status !== "rejected";
    };
    cell.waitsFor("onLoad");
    await this.#unloading.get(name);
    await this.#run("onLoad", activation, { send });
    this.#loaded.add(activation);
    if (!cell.alive) this.unload(activation);
  }

  /** Starts the agent's `onUnload` without waiting for it. An error of the hook is logged. */
  unload(activation: Activation): void {
    if (!this.#loaded.delete(activation)) return;
    const { thread } = this.#parts;
    const { name: actor } = activation;
    const ended = thawed(thread)
      .then(() => this.#run("onUnload", activation, {}))
      .catch((error) =>
        thread.ports.log.warn({ actor, error: thrownMessage(error, 500) }, "onUnload failed"),
      )
      .finally(() => this.#unloading.delete(actor));
    this.#unloading.set(actor, ended);
  }

  /** Resolves when every agent's `onUnload` has ended. */
  async unloadAll(): Promise<void> {
    for (const activation of this.#loaded) this.unload(activation);
    await Promise.all(this.#unloading.values());
  }

  async #run(which: "onLoad" | "onUnload", activation: Activation, more: object): Promise<void> {
    const hook = activation.kind?.definition[which] as ActionFunction | undefined;
    if (hook === undefined) return;
    const result = runRead(
      hook,
      Object.assign(new CommittedContext(this.#parts, activation), more),
      [],
    );
    const late = (): Error =>
      new MeshError("MESH_TIMEOUT", `${which} of ${activation.name} took more than ${HOOK_MS} ms`);
    await withDeadline(Promise.resolve(result), HOOK_MS, late, this.#parts.thread.later);
  }
}
