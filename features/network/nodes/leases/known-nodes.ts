import {
  type LeaseWrite,
  MARGIN,
  NODE_PROTOCOL,
  type NodeRecord,
  nodeKey,
} from "./lease-records.ts";

/** The latest record of a node. */
export interface NodeEntry {
  readonly record: NodeRecord;
  revision: number;
  changedMs: number;
  /** The node has written again since its record was first read. A crashed node leaves a record too. */
  readonly hasRenewed: boolean;
}

/** A node of another protocol that is not declared dead. */
export interface IncompatibleNode extends Pick<NodeRecord, "leaseMs"> {
  readonly name: string;
  /** Whether it is known to be alive. */
  readonly hasRenewed: boolean;
}

/** A node whose records fail authentication. */
interface Stranger {
  readonly revision: number;
  /** How often the node's record has changed. More than once means that the node is alive. */
  readonly changes: number;
}

function isCompatible({ protocol }: NodeRecord): boolean {
  return protocol === NODE_PROTOCOL;
}

/** One node's view of the node records in the bucket: which nodes are alive, and which must be declared dead. */
export class KnownNodes {
  readonly #ownName: string;
  readonly #nodes = new Map<string, NodeEntry>();
  readonly #untrusted = new Map<string, Stranger>();
  /** The nodes for which a write that declares them dead is in flight. */
  readonly #declared = new Set<string>();

  constructor(ownName: string) {
    this.#ownName = ownName;
  }

  get(name: string): Readonly<NodeEntry> | undefined {
    return this.#nodes.get(name);
  }

  /** The revision that a write of the node's record must replace; 0 if it has none. */
  revisionOf(name: string): number {
    return (this.#nodes.get(name) ?? this.#untrusted.get(name))?.revision ?? 0;
  }

  /** The nodes of this node's protocol that are not dead. */
  get live(): [name: string, entry: Readonly<NodeEntry>][] {
    return [...this.#nodes].filter(
      ([, { record }]) => record.state !== "dead" && isCompatible(record),
    );
  }

  /** The nodes of another protocol that are not dead. */
  get incompatible(): readonly IncompatibleNode[] {
    return [...this.#nodes]
      .filter(([, { record }]) => record.state !== "dead" && !isCompatible(record))
      .map(([name, { record, hasRenewed }]) => ({ name, leaseMs: record.leaseMs, hasRenewed }));
  }

  /** Whether the node is known to have another protocol. */
  isIncompatible(name: string): boolean {
    const record = this.#nodes.get(name)?.record;
    return record !== undefined && !isCompatible(record);
  }

  /** Whether the bucket has node records that fail authentication. Those nodes may be gone. */
  get hasForeign(): boolean {
    return this.#untrusted.size > 0;
  }

  /** The unauthenticated nodes that are alive. */
  get untrusted(): readonly string[] {
    return [...this.#untrusted].filter(([, { changes }]) => changes > 1).map(([name]) => name);
  }

  /** Whether this incarnation of another node is alive. */
  isUp(name: string, incarnation: string): boolean {
    const seen = this.#nodes.get(name);
    // Assume that an unknown holder is alive until its own record has been read.
    if (seen === undefined) return true;
    return seen.record.incarnation === incarnation && seen.record.state !== "dead";
  }

  /** Enters a node's newer record. */
  set(name: string, record: NodeRecord, revision: number, nowMs: number): void {
    const seen = this.#nodes.get(name);
    this.#untrusted.delete(name);
    const hasRenewed =
      seen !== undefined &&
      (seen.hasRenewed ||
        seen.record.beat !== record.beat ||
        seen.record.incarnation !== record.incarnation);
    this.#nodes.set(name, { record, revision, changedMs: nowMs, hasRenewed });
  }

  /** A node's record was deleted or overwritten with something else. */
  onForeign(node: string, revision: number): void {
    const seen = this.#nodes.get(node);
    const changes = (this.#untrusted.get(node)?.changes ?? 0) + 1;
    if (seen === undefined) this.#untrusted.set(node, { revision, changes });
    else seen.revision = Math.max(seen.revision, revision);
  }

  /** The bucket was replaced, so each node gets a whole lease to write its record again. */
  onServerDataLoss(nowMs: number): void {
    for (const seen of this.#nodes.values()) {
      seen.revision = 0;
      seen.changedMs = nowMs;
    }
    this.#untrusted.clear();
    this.#declared.clear();
  }

  /** A write of the node's record has succeeded or failed. */
  onAnswered(node: string): void {
    this.#declared.delete(node);
  }

  /** Declares dead the nodes whose leases have expired. This node declares none after `validUntilMs`, the end of its own lease. */
  declarations(nowMs: number, validUntilMs: number): LeaseWrite[] {
    const wasValid = validUntilMs > Number.NEGATIVE_INFINITY;
    const writes: LeaseWrite[] = [];
    for (const [name, seen] of this.#nodes) {
      const { record, revision } = seen;
      const { leaseMs } = record;
      // The server may have been down for everyone. After it returns, give all nodes an extra lease to renew, because
      // they may still have to find a working server.
      if (nowMs >= validUntilMs) seen.changedMs = nowMs + (wasValid ? leaseMs : 0);
      if (name === this.#ownName || record.state === "dead" || this.#declared.has(name)) continue;
      if (nowMs - seen.changedMs < leaseMs * MARGIN) continue;
      this.#declared.add(name);
      writes.push({ key: nodeKey(name), value: { ...record, state: "dead" }, revision });
    }
    return writes;
  }
}
