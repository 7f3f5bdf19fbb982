import type { ThreadContext } from "../../../../actors/thread/context.ts";
import type { UnconfirmedEnd } from "../../../../operations/orchestrator/gather-ports.ts";
import type { NodeRpc } from "../transport/node-rpc.ts";
import type { Sent } from "./sent-operation.ts";

/** The longest delay that a timer accepts, ms. */
const MAX_TIMER_MS = 2 ** 31 - 1;

/** The ended operations whose end may not have reached their keepers, which would resume them if this node were lost. */
export class UnconfirmedEnds {
  readonly #thread: ThreadContext;
  readonly #rpc: Pick<NodeRpc, "ask">;
  /** By the number of the operation's first attempt. */
  readonly #ends = new Map<number, UnconfirmedEnd>();

  constructor(thread: ThreadContext, rpc: Pick<NodeRpc, "ask">) {
    this.#thread = thread;
    this.#rpc = rpc;
  }

  /** Finds out when the keepers have received the end. After the deadline, no resumed part reaches an agent anyway. */
  add({ gather: { operation, plan }, keepers, lostKeepers }: Sent): void {
    const nodes = [...keepers].filter((node) => !lostKeepers.has(node));
    const leftMs = Math.min(plan.deadlineMs - this.#thread.nowMs, MAX_TIMER_MS);
    if (nodes.length === 0 || leftMs <= 0) return;
    const { messageId } = plan.facts;
    const root = plan.root ?? operation;
    // Any answer will do, because the request follows the end on the same link.
    const answers = nodes.map((node) => this.#rpc.ask(node, "operations.had", [messageId], leftMs));
    const confirmed: Promise<void> = Promise.allSettled(answers).then(() => {
      if (this.#ends.get(root)?.confirmed === confirmed) this.#ends.delete(root);
    });
    this.#ends.set(root, { messageId, confirmed });
  }

  /** The end of the operation whose first attempt had this number; undefined once it is confirmed. */
  get(root: number): UnconfirmedEnd | undefined {
    return this.#ends.get(root);
  }
}
