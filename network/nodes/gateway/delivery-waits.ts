import { getOrCreate } from "../../../coordination/primitives/bounded-map.ts";

/** The longest that the acceptance of a one-way call waits for its agent's node, ms. */
export const MAX_DELIVERY_WAIT_MS = 2_000;

/**
 * Lets a one-way call count as accepted only when its agent's node has it. Otherwise the caller's next call, made
 * through another node, could arrive there first.
 */
export class DeliveryWaits {
  /** By sector: the id of the latest durable message that the gateway has held for it. */
  readonly latestIds: number[] = [];
  /** By message id. */
  readonly #waiting = new Map<number, (() => void)[]>();
  /** By node: since when a call has waited without any acknowledgement from that node, ms. */
  readonly #sinceMs = new Map<string, number>();

  /** Resolves when a message for `node` has ended here. Undefined if that node is silent, so that calls do not each wait. */
  wait(id: number, node: string, nowMs: number): Promise<void> | undefined {
    if (nowMs - getOrCreate(this.#sinceMs, node, () => nowMs) >= MAX_DELIVERY_WAIT_MS)
      return undefined;
    return new Promise((resolve) => getOrCreate(this.#waiting, id, () => []).push(resolve));
  }

  /** The gateway no longer holds this message. */
  onEnded(id: number): void {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return;
    this.#waiting.delete(id);
    for (const resolve of waiting) resolve();
  }

  /** The node has acknowledged or returned a message, or is gone. */
  resetSilence(node: string): void {
    this.#sinceMs.delete(node);
  }
}
