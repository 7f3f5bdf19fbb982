import { MeshStoppedError, UndeliverableError } from "../../api/actor/errors.ts";
import type { Receipt } from "../../api/actor/receipt.ts";
import { agentOf, type Call } from "../../api/named/call.ts";
import type { OneWayOptions } from "../../api/named/handle.ts";
import type { NamedMain } from "../main.ts";

/** The calls that wait for acceptance under one signal. They share a listener, because there may be thousands. */
interface Abortable {
  readonly receipts: Set<Receipt>;
  readonly withdrawn: WeakSet<Receipt>;
  readonly onAbort: () => void;
}

/** One-way calls from outside the mesh. */
export class OneWayCalls {
  readonly #main: NamedMain;
  readonly #abortable = new Map<AbortSignal, Abortable>();

  constructor(main: NamedMain) {
    this.#main = main;
  }

  /** Resolves when the call is accepted. Rejects with the signal's reason, MESH_STOPPED or MESH_UNDELIVERABLE. */
  async send(
    target: number,
    call: Call,
    { priority = 1, signal }: Omit<OneWayOptions, "oneWay">,
  ): Promise<void> {
    signal?.throwIfAborted();
    const durable = this.#main.thread.plan.journal !== undefined;
    const receipt = this.#main.tell(target, call, { priority, durable });
    if (signal !== undefined && receipt.status === "waiting")
      await this.#untilSettled(receipt, signal);
    const status = await receipt;
    if (status === "accepted") return;
    if (!this.#main.isRunning) throw new MeshStoppedError();
    throw new UndeliverableError(
      agentOf(call),
      status === "dropped" ? "it is a dead letter" : this.#whyRejected(),
    );
  }

  #whyRejected(): string {
    return this.#main.thread.view.gauge.fill >= 1
      ? "it is behind, and the overflow is full; try again later, or raise overflowBytes"
      : "the mesh is overloaded; await each call before sending many more";
  }

  async #untilSettled(receipt: Receipt, signal: AbortSignal): Promise<void> {
    const { receipts, withdrawn, onAbort } = this.#abortable.get(signal) ?? this.#listenTo(signal);
    receipts.add(receipt);
    try {
      await receipt;
    } finally {
      receipts.delete(receipt);
      if (receipts.size === 0) {
        signal.removeEventListener("abort", onAbort);
        this.#abortable.delete(signal);
      }
    }
    if (withdrawn.has(receipt)) throw signal.reason;
  }

  #listenTo(signal: AbortSignal): Abortable {
    const receipts = new Set<Receipt>();
    const withdrawn = new WeakSet<Receipt>();
    const onAbort = (): void => {
      for (const receipt of receipts)
        if (this.#main.dispatcher.outbox.unsent.withdraw(receipt)) withdrawn.add(receipt);
    };
    signal.addEventListener("abort", onAbort, { once: true });
    const abortable = { receipts, withdrawn, onAbort };
    this.#abortable.set(signal, abortable);
    return abortable;
  }
}
