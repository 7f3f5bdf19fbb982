import type { CircuitStatus, Circuits } from "../../api/mesh/circuit-api.ts";
import type { Nodes } from "../../api/mesh/node-api.ts";
import { sectorAddress } from "../../coordination/address.ts";
import type { CircuitFailure, MeshCircuits } from "../../supervisors/safeguards/circuits.ts";
import type { Gossip } from "../gateway/gossip.ts";
import { type OtherNodes, otherHostOf, type RpcHandlers } from "../transport/node-rpc.ts";

/**
 * The circuit breakers of all nodes. A sector's breaker is on the node that runs it, and the global breaker is on the
 * orchestrator's node. Their states are gossiped, so that every node blocks traffic to open ones.
 */
export class DistributedCircuits implements Circuits {
  readonly #own: MeshCircuits;
  readonly #news: Gossip;
  readonly #nodes: OtherNodes;

  constructor(own: MeshCircuits, news: Gossip, nodes: OtherNodes & Pick<Nodes, "status">) {
    this.#own = own;
    this.#news = news;
    this.#nodes = nodes;
    // If the sector has no host or the host is unreachable, the failure is not the agents' fault.
    own.onElsewhere = (sector, failure) => {
      const host = otherHostOf(nodes, sectorAddress(sector));
      if (host === undefined || !nodes.status().connected) return;
      nodes.ask(host, "circuits.fail", [failure]).catch(() => {});
    };
  }

  /** Handlers for requests from other nodes. */
  get answers(): RpcHandlers {
    return {
      "circuits.trip": (address: string, reason?: string) => this.#own.trip(address, reason),
      "circuits.fail": async (failure: CircuitFailure) => this.#own.take(failure),
      "circuits.reset": (address: string) => this.#own.reset(address),
    };
  }

  /** Applies the other nodes' breaker states, about once a second. `leads`: this node controls the global breaker. */
  tick(leads: boolean): void {
    const others = this.#news.circuits();
    const open = others.filter(({ level, state }) => level === "sector" && state === "OPEN");
    this.#own.setElsewhere(open.length);
    this.#own.follow(leads ? undefined : others.find(({ level }) => level === "global"));
  }

  list(): readonly CircuitStatus[] {
    return [...this.#own.list(), ...this.#news.circuits()];
  }

  state(address: string): CircuitStatus {
    const own = this.#own.state(address);
    return this.#news.circuits().find(({ target }) => target === own.target) ?? own;
  }

  async trip(address: string, reason?: string): Promise<CircuitStatus> {
    return this.#at(address, "circuits.trip", [address, reason]) ?? this.#own.trip(address, reason);
  }

  async reset(address: string): Promise<CircuitStatus> {
    return this.#at(address, "circuits.reset", [address]) ?? this.#own.reset(address);
  }

  /** Forwards a request to the node that owns the breaker; undefined if that is this node. */
  #at(
    address: string,
    question: string,
    words: readonly unknown[],
  ): Promise<CircuitStatus> | undefined {
    const host = otherHostOf(this.#nodes, address);
    return host === undefined ? undefined : this.#asked(host, question, words);
  }

  async #asked(host: string, question: string, words: readonly unknown[]): Promise<CircuitStatus> {
    const circuit = (await this.#nodes.ask(host, question, words)) as CircuitStatus;
    // Cache the result, so that the caller sees its change before the next gossip.
    this.#news.noteCircuit(host, circuit);
    return circuit;
  }
}
