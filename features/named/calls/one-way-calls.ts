import { MeshStoppedError, UndeliverableError } from "../../../base/api/actor/errors.ts";
import type { Receipt } from "../../../base/api/actor/receipt.ts";
import { agentOf, type Call } from "../../../base/api/named/call.ts";
import type { OneWayOptions } from "../../../base/api/named/handle.ts";
import type { NamedMain } from "../main.ts";
import { fieldsOf, headerOf } from "./call-header.ts";

const LETTERS_FULL =
  "earlier calls to it have failed, and the dead letters are full; replay or discard them";

/** The calls that wait for acceptance under one signal. They share a listener, because there may be thousands. */
interface Abortable {
  readonly receipts: Set<Receipt>;
  readonly withdrawn: WeakSet<Receipt>;
  readonly onAbort: () => void;
}

/** Resolves when the call has been accepted, and with a journal when it is on disk. */
export type SendOneWay = (
  target: number,
  call: Call,
  options: Omit<OneWayOptions, "oneWay">,
) => Promise<void>;

/** One-way calls from outside the mesh. */
export function oneWaySender(main: NamedMain): SendOneWay {
  const bySignal = new Map<AbortSignal, Abortable>();

  function whyRejected(): string {
    return main.thread.view.gauge.fill >= 1
      ? "the agent has a backlog, and the overflow is full; try again later, or raise overflowBytes"
      : "the mesh is overloaded; await each call before sending many more";
  }

  async function untilSettled(receipt: Receipt, signal: AbortSignal): Promise<void> {
    const { receipts, withdrawn, onAbort } = bySignal.get(signal) ?? listenTo(signal);
    receipts.add(receipt);
    try {
      await receipt;
    } finally {
      receipts.delete(receipt);
      if (receipts.size === 0) {
        signal.removeEventListener("abort", onAbort);
        bySignal.delete(signal);
      }
    }
    if (withdrawn.has(receipt)) throw signal.reason;
  }

  function listenTo(signal: AbortSignal): Abortable {
    const receipts = new Set<Receipt>();
    const withdrawn = new WeakSet<Receipt>();
    const onAbort = (): void => {
      for (const receipt of receipts)
        if (main.dispatcher.outbox.unsent.withdraw(receipt)) withdrawn.add(receipt);
    };
    signal.addEventListener("abort", onAbort, { once: true });
    const abortable = { receipts, withdrawn, onAbort };
    bySignal.set(signal, abortable);
    return abortable;
  }

  /** Resolves when the call is accepted. Rejects with the signal's reason, MESH_STOPPED or MESH_UNDELIVERABLE. */
  return async function send(target, call, { priority = 1, signal }) {
    signal?.throwIfAborted();
    // An operator's command to a run is how its letter ends.
    if (main.deadLetterStore.isFullFor(agentOf(call)) && fieldsOf(headerOf(call)).run === undefined)
      throw new UndeliverableError(agentOf(call), LETTERS_FULL);
    const durable = main.thread.plan.journal !== undefined;
    const receipt = main.tell(target, call, { priority, durable });
    if (signal !== undefined && receipt.status === "waiting") await untilSettled(receipt, signal);
    const status = await receipt;
    if (status === "accepted") return;
    if (!main.isRunning) throw new MeshStoppedError();
    throw new UndeliverableError(
      agentOf(call),
      status === "dropped" ? "the call was dropped, and is a dead letter" : whyRejected(),
    );
  };
}
