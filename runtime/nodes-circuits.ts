import { sectorAddress } from "../coordination/address.ts";
import type { CircuitStatus, Circuits } from "./api/circuit-api.ts";
import type { Nodes } from "./api/node-api.ts";
import type { NewsDesk } from "./nodes/news-desk.ts";
import { type NodeAnswers, type OtherNodes, otherHostOf } from "./nodes/node-questions.ts";
import type { CircuitFailure, MeshCircuits } from "./recovery/circuits.ts";

/**
 * The circuit breakers of all nodes: those of a sector are where it runs, that of the mesh is the orchestrator's. All
 * nodes are told how they stand and keep traffic from what is open.
 */
export class NodesCircuits implements Circuits {
  readonly #own: MeshCircuits;
  readonly #news: NewsDesk;
  readonly #nodes: OtherNodes;

  constructor(own: MeshCircuits, news: NewsDesk, nodes: OtherNodes & Pick<Nodes, "status">) {
    this.#own = own;
    this.#news = news;
    this.#nodes = nodes;
    // Of a sector that nobody runs, or whose node cannot be reached, it is not the agents that fail.
    own.onElsewhere = (sector, failure) => {
      const host = otherHostOf(nodes, sectorAddress(sector));
      if (host === undefined || !nodes.status().connected) return;
      nodes.ask(host, "circuits.fail", [failure]).catch(() => {});
    };
  }

  /** What this node does for another one. */
  get answers(): NodeAnswers {
    return {
      "circuits.trip": (address: string, reason?: string) => this.#own.trip(address, reason),
      "circuits.fail": async (failure: CircuitFailure) => this.#own.take(failure),
      "circuits.reset": (address: string) => this.#own.reset(address),
    };
  }

  /** Follows what the others tell; called about once a second. `leads` says whether this node decides for the mesh. */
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

  /** Asks the node whose circuit it is; undefined when that is this one. */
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
    // Who has changed it finds it changed, and does not wait until that node tells all.
    this.#news.noteCircuit(host, circuit);
    return circuit;
  }
}
