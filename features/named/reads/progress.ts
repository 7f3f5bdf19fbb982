import { sectorOfName } from "../../../actors/thread/names.ts";
import { UnsupportedValueError } from "../../../base/api/actor/unsupported-value.ts";
import { MAX_DEPTH } from "../../../mailbox/values/max-depth.ts";
import type { Activation } from "../activation.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { Transaction } from "../transaction.ts";

/**
 * Maximum bytes of progress values that a worker keeps for suspended runs, and the minimum that each value counts as.
 * Over the limit, the oldest value is dropped.
 */
const MAX_SUSPENDED_BYTES = 8 * 1024 * 1024;
const MIN_SUSPENDED_BYTES = 256;

interface Running {
  readonly transaction: Transaction;
  readonly value: unknown;
}

interface Suspended {
  readonly runId: string;
  readonly value: unknown;
  readonly bytes: number;
}

/**
 * The values of `ctx.progress` on one worker, by agent. They are kept only in memory.
 *
 * - A watch may skip values that are assigned in quick succession. An assignment runs a watch's read action again only
 *   if that read has used `ctx.progress`.
 * - An action that does not await anything shows no progress, because no read runs meanwhile.
 * - Operators see the last 1,000 characters of a text, and the first 1,000 of any other value.
 */
export class AgentProgress {
  readonly #codec: StateCodec;
  readonly #onChange: (agent: string) => void;
  readonly #running = new Map<string, Running>();
  /** A run that sleeps has not ended, so its progress outlasts its turn and the unloading of its agent. */
  readonly #suspended = new Map<string, Suspended>();
  #suspendedBytes = 0;

  constructor(codec: StateCodec, onChange: (agent: string) => void) {
    this.#codec = codec;
    this.#onChange = onChange;
  }

  /** The last value that the agent's running action or suspended run assigned to `ctx.progress`. It is frozen. */
  of({ name, runs }: Pick<Activation, "name" | "runs">): unknown {
    const running = this.#running.get(name);
    if (running !== undefined) return running.value;
    const suspended = this.#suspended.get(name);
    return suspended?.runId === runs?.open?.id ? suspended?.value : undefined;
  }

  /** Like {@link of}, but by name, so that an operator can inspect an agent that is not loaded. */
  ofName(name: string): unknown {
    return (this.#running.get(name) ?? this.#suspended.get(name))?.value;
  }

  /**
   * The value that this transaction itself has assigned. A replayed run starts with none, although reads still get the
   * earlier value.
   */
  ownOf(transaction: Transaction): unknown {
    const running = this.#running.get(transaction.activation.name);
    return running?.transaction === transaction ? running.value : undefined;
  }

  /**
   * Publishes a copy of `value` to reads and watches until the transaction commits or rolls back. Throws
   * UnsupportedValueError.
   */
  set(transaction: Transaction, value: unknown): void {
    const { name } = transaction.activation;
    const copy = this.#frozenCopy(value, this.ownOf(transaction), 0);
    this.#running.set(name, { transaction, value: copy });
    this.#forgetSuspended(name);
    transaction.progress = this;
    this.#onChange(name);
  }

  /**
   * Clears a transaction's progress. Call it in the cycle of the commit or rollback, so that watches get both changes
   * in one update.
   */
  end(transaction: Transaction): void {
    const { name } = transaction.activation;
    if (this.#running.get(name)?.transaction !== transaction) return;
    this.#running.delete(name);
    this.#onChange(name);
  }

  /** Keeps the value of a transaction whose run is being suspended. */
  suspend(transaction: Transaction, runId: string): void {
    const { name } = transaction.activation;
    const value = this.ownOf(transaction);
    const bytes = Math.max(MIN_SUSPENDED_BYTES, this.#codec.encode(value, "progress"));
    this.#running.delete(name);
    this.#suspended.set(name, { runId, value, bytes });
    this.#suspendedBytes += bytes;
    for (const oldest of this.#suspended.keys()) {
      if (this.#suspendedBytes <= MAX_SUSPENDED_BYTES) break;
      this.#forgetSuspended(oldest);
      this.#onChange(oldest);
    }
  }

  /**
   * Clears the progress of an agent that has restarted or lost its row, because its action will neither commit nor roll
   * back.
   */
  onEnd(activation: Activation): void {
    const transaction = this.#running.get(activation.name)?.transaction;
    if (transaction?.activation === activation) this.end(transaction);
  }

  /** Forgets the suspended runs of a sector that leaves, because they may continue elsewhere. */
  release(sector: number, sectors: number): void {
    for (const name of this.#suspended.keys())
      if (sectorOfName(name, sectors) === sector) this.#forgetSuspended(name);
  }

  #forgetSuspended(name: string): void {
    this.#suspendedBytes -= this.#suspended.get(name)?.bytes ?? 0;
    this.#suspended.delete(name);
  }

  /**
   * A deep, frozen copy. It avoids the codec, which would copy a growing string at every assignment. `previous` is the
   * last copy of the same member, which is kept if the action has passed it back.
   */
  #frozenCopy(value: unknown, previous: unknown, depth: number): unknown {
    if (typeof value === "function" || typeof value === "symbol")
      throw new UnsupportedValueError("progress", `has a ${typeof value}; assign only data`);
    if (typeof value !== "object" || value === null) return value;
    if (value === previous && Object.isFrozen(value)) return value;
    const before = previous as Record<string, unknown> | undefined;
    if (depth > MAX_DEPTH)
      throw new UnsupportedValueError("progress", "is circular, or nested too deeply");
    if (Array.isArray(value))
      return Object.freeze(
        Array.from(value, (item, i) => this.#frozenCopy(item, before?.[i], depth + 1)),
      );
    if (Object.getPrototypeOf(value) !== Object.prototype)
      return this.#codec.decode(this.#codec.copyOf(value, "progress"));
    const copy: Record<string, unknown> = { ...value };
    for (const key in copy) copy[key] = this.#frozenCopy(copy[key], before?.[key], depth + 1);
    return Object.freeze(copy);
  }
}
