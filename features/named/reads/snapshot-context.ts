import { MeshError } from "../../../base/api/actor/errors.ts";
import { isThenable, withDeadline } from "../../../base/platform/promises.ts";
import type { Activation } from "../activation.ts";
import type { CallHeader } from "../calls/call-header.ts";
import type { ActionFunction } from "../catalog.ts";
import type { RowSnapshot } from "../tables/row-snapshots.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { CommittedContext, runRead } from "./read-context.ts";

type Parts = Pick<WorkerParts, "thread" | "codec" | "store" | "snapshots" | "progress">;

/** The outcome of a read whose agent was destroyed or moved while it awaited. It has to run again. */
export const COMMIT_LOST: unique symbol = Symbol("commit lost");

/** The `ctx` of a read that does not have its agent's turn. It keeps showing the commit at which the read began. */
export class SnapshotContext extends CommittedContext {
  readonly #parts: Parts;
  readonly #activation: Activation;
  #rows: RowSnapshot | undefined;

  constructor(parts: Parts, activation: Activation, header?: CallHeader) {
    super(parts, activation, header);
    this.#parts = parts;
    this.#activation = activation;
  }

  protected override get rows(): RowSnapshot {
    this.#rows ??= this.#parts.snapshots.open(this.#activation);
    return this.#rows;
  }

  /**
   * Runs a read, and returns its result. For an async read, returns a promise of the result or of {@link COMMIT_LOST}.
   * Throws what the read throws, and rejects with MESH_TIMEOUT after `limitMs`.
   */
  static run(
    ctx: SnapshotContext,
    read: ActionFunction,
    args: readonly unknown[],
    limitMs: number,
  ): unknown {
    let result: unknown;
    try {
      result = runRead(read, ctx, args);
      return isThenable(result) ? ctx.#outcomeOf(Promise.resolve(result), limitMs) : result;
    } finally {
      if (!isThenable(result)) ctx.#close();
    }
  }

  async #outcomeOf(result: Promise<unknown>, limitMs: number): Promise<unknown> {
    const late = (): Error =>
      new MeshError(
        "MESH_TIMEOUT",
        `a read of ${this.address} took more than ${limitMs} ms; move slow work into a plain action`,
      );
    const outcome = withDeadline(result, limitMs, late, this.#parts.thread.later);
    try {
      // Capture the state and tables now, so that the read cannot see a later commit when it looks at them after an
      // await.
      void this.state;
      if (this.#activation.kind?.definition.tables !== undefined) void this.rows;
      const value = await outcome;
      return this.#rows?.isLost ? COMMIT_LOST : value;
    } catch (error) {
      outcome.catch(() => {});
      if (this.#rows?.isLost) return COMMIT_LOST;
      throw error;
    } finally {
      this.#close();
    }
  }

  #close(): void {
    if (this.#rows !== undefined) this.#parts.snapshots.close(this.#rows);
  }
}
