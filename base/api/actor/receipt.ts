/**
 * The status of a `tell` at its sender (docs/fixed-reference.md).
 *
 * - `accepted`: the mesh has the message and will deliver it. For an agent's send, this takes effect when the sender's
 *   cycle commits, unless its turn is rolled back.
 * - `waiting`: the receiver is behind. Await the receipt before sending more.
 * - `dropped`: the message became a dead letter, or it was waiting when its turn was rolled back.
 * - `rejected`: the message was refused.
 *
 * The mailbox limits of the `block` and `reject` policies are checked at the sender, so messages already on their way
 * can exceed them. A broadcast is not limited by the mailbox.
 */
export type ReceiptStatus = "accepted" | "waiting" | "dropped" | "rejected";

/**
 * Awaiting a receipt gives the final status: `accepted`, `dropped` or `rejected`. A durable message's receipt rejects
 * if the journal cannot be written (`MESH_JOURNAL_DISK`); the message is then never delivered.
 */
export interface Receipt extends PromiseLike<ReceiptStatus> {
  readonly status: ReceiptStatus;
}

function settled(status: Exclude<ReceiptStatus, "waiting">): Receipt {
  const promise = Promise.resolve(status);
  return Object.freeze({
    status,
    // biome-ignore lint/suspicious/noThenProperty: a receipt is awaitable by design
    then: promise.then.bind(promise),
  }) as Receipt;
}

/** Shared singletons: an accepted message allocates no receipt. */
export const ACCEPTED: Receipt = settled("accepted");
export const DROPPED: Receipt = settled("dropped");
export const REJECTED: Receipt = settled("rejected");

/** A receipt that is `waiting` until `settle` is called with the final status. */
export class WaitingReceipt implements Receipt {
  status: ReceiptStatus = "waiting";
  readonly #promise: Promise<ReceiptStatus>;
  #resolve!: (status: ReceiptStatus) => void;
  #reject!: (error: Error) => void;

  constructor() {
    this.#promise = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  /** Marks the send as rejected; awaiting the receipt throws `error`. */
  fail(error: Error): void {
    this.status = "rejected";
    // An ignored receipt must not cause an unhandled rejection.
    this.#promise.catch(() => {});
    this.#reject(error);
  }

  settle(status: Exclude<ReceiptStatus, "waiting">): void {
    this.status = status;
    this.#resolve(status);
  }

  // biome-ignore lint/suspicious/noThenProperty: a receipt is awaitable by design
  then<R = ReceiptStatus, E = never>(
    fulfilled?: ((status: ReceiptStatus) => R | PromiseLike<R>) | null,
    rejected?: ((reason: unknown) => E | PromiseLike<E>) | null,
  ): Promise<R | E> {
    return this.#promise.then(fulfilled, rejected);
  }
}
