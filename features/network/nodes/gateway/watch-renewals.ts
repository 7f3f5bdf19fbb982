import type { Outbox } from "../../../../actors/sending/outbox.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import type { NodeRpc } from "../transport/node-rpc.ts";
import type { InboundMessages } from "./inbound-messages.ts";

const RENEW = "watches.renew";

/**
 * A death watch is registered in the memory of the watched agent's worker. So when a sector gets another node or
 * worker, the watchers on all nodes register their watches again: see `actors/lifecycle/death-watch.ts`.
 */
export class WatchRenewals {
  /** The keys of the other live nodes. */
  nodes: () => readonly string[] = () => [];
  readonly #thread: ThreadContext;
  readonly #outbox: Outbox;
  readonly #rpc: NodeRpc;
  readonly #inbound: InboundMessages;

  constructor(thread: ThreadContext, outbox: Outbox, rpc: NodeRpc, inbound: InboundMessages) {
    this.#inbound = inbound;
    this.#thread = thread;
    this.#outbox = outbox;
    this.#rpc = rpc;
    rpc.handlers[RENEW] = (sectors: readonly number[]) => this.renewHere(sectors);
  }

  /** Has this node's agents renew their watches of the agents in these sectors. */
  renewHere(sectors: readonly number[]): void {
    const { view, plan } = this.#thread;
    for (let thread = 1; thread < plan.threads; thread++) {
      const coordinator = view.placement.indexOf(thread, view.topology.coordinatorBase);
      if (coordinator >= 0)
        this.#outbox.posts.control(coordinator, 0, { verb: "renew-sectors", sectors });
    }
    this.#thread.nudge();
  }

  /** Call when a sector has started on this node. */
  onArrival(sector: number): void {
    this.renewHere([sector]);
    this.#renewElsewhere([sector]);
  }

  /** Call when a worker has been replaced. The worker supervisor tells this node's other workers. */
  onWorkerBack(thread: number): void {
    this.#inbound.onWorkerBack(thread);
    const { placement, topology } = this.#thread.view;
    const all = Array.from({ length: topology.sectors }, (_, sector) => sector);
    this.#renewElsewhere(
      all.filter((sector) => placement[topology.coordinatorBase + sector] === thread),
    );
  }

  #renewElsewhere(sectors: readonly number[]): void {
    // The link retries for as long as the node lives.
    for (const node of this.nodes()) this.#rpc.ask(node, RENEW, [sectors]).catch(() => {});
  }
}
