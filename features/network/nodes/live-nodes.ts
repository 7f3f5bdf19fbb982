import type { LostNode } from "../../../base/api/mesh/node-api.ts";
import type { PeerState } from "./gateway/part-faults.ts";
import type { NodeRecord } from "./leases/lease-records.ts";
import { keyOf, nodeKey } from "./leases/lease-records.ts";
import type { NodeParts } from "./node-parts.ts";
import type { NodePeers } from "./node-peers.ts";

/** Dependencies of {@link LiveNodes}. */
export interface LiveNodesPorts extends NodeParts<"name" | "leases" | "clock"> {
  readonly peers: NodePeers;
}

/** Keeps a link to each other node that has a lease, and remembers the nodes that were lost. */
export class LiveNodes {
  readonly #ports: LiveNodesPorts;
  /** The record keys of the nodes that are leaving gracefully. */
  readonly #leaving = new Set<string>();
  /** The lost nodes, by name. */
  readonly lost: Map<string, LostNode> = new Map();

  constructor(ports: LiveNodesPorts) {
    this.#ports = ports;
  }

  /** The keys of the linked nodes. */
  get keys(): string[] {
    return this.#ports.peers.all.map(({ key }) => key);
  }

  /** Whether the node with this key has a link. */
  isLinked(key: string): boolean {
    return this.#ports.peers.get(key) !== undefined;
  }

  /** By key: what is known about each linked node's lease and link. */
  states(): Map<string, PeerState> {
    const { leases, peers } = this.#ports;
    const seen = new Map(leases.nodes.map((node) => [node.name, node]));
    return new Map(
      peers.all.map(({ key, name: other, heardMs, link }) => {
        const { changedMs = 0, leaseMs = 0 } = seen.get(other) ?? {};
        const roundTripMs = 2 * (link.clock?.boundMs ?? 0);
        return [key, { heardMs, leaseEndMs: changedMs + leaseMs, roundTripMs }];
      }),
    );
  }

  /** Call with each value of a node's record. */
  onRecord(key: string, { state }: NodeRecord): void {
    if (state === "draining") this.#leaving.add(key);
    if (state === "alive") this.#leaving.delete(key);
  }

  /** Opens a link to each new node, and drops the links of those that are gone. */
  updateLinks(): void {
    const { name, leases, peers, clock } = this.#ports;
    const alive = new Set<string>();
    for (const node of leases.nodes) {
      if (node.name === name) continue;
      const key = keyOf({ node: node.name, incarnation: node.incarnation });
      alive.add(key);
      this.lost.delete(node.name);
      peers.openLink(key, node);
    }
    for (const peer of peers.all) {
      if (alive.has(peer.key)) continue;
      // A node that left gracefully is not reported as lost.
      if (!this.#leaving.delete(nodeKey(peer.name)))
        this.lost.set(peer.name, { name: peer.name, sinceMs: clock.nowMs(), isTakenOver: false });
      peers.dropPeer(peer.key);
    }
  }

  /** Marks the lost nodes as taken over if `isAllTakenOver`, which is asked only while one is not marked. */
  noteTakeovers(isAllTakenOver: () => boolean): void {
    const open = [...this.lost.values()].filter(({ isTakenOver }) => !isTakenOver);
    if (open.length === 0 || !isAllTakenOver()) return;
    for (const node of open) this.lost.set(node.name, { ...node, isTakenOver: true });
  }
}
