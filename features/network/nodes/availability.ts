import type { NodeOutage } from "../../../base/api/mesh/node-api.ts";
import type { ArrivingStates } from "./arriving-states.ts";
import type { NodeEndpoint } from "./gateway/node-endpoint.ts";
import type { SectorLeases } from "./leases/sector-leases.ts";
import type { NodeParts } from "./node-parts.ts";

/** How long a node is without its lease, or is refused by its store, before it counts as an outage, ms. */
const LAPSE_MS = 1_000;
/** How long other nodes must do better before a fault counts as this node's, ms. Nodes notice an outage at different times. */
const GRACE_MS = 3_000;

/** Dependencies of {@link Availability}. */
export interface AvailabilityPorts extends NodeParts<"bus" | "log"> {
  readonly endpoint: Pick<NodeEndpoint, "store" | "storeFailure">;
  readonly arrivingStates: Pick<ArrivingStates, "isFailing" | "hasWithdrawn">;
  readonly onOutage?: (outage: NodeOutage | undefined) => void;
}

/**
 * Decides whether this node can serve, and whether an outage affects only this node. With PostgreSQL, each server shows
 * whether the other nodes still reach the other server: their database writes are announced over NATS, and their
 * database records say whether they are connected to NATS.
 */
export class Availability {
  /** The current outage; undefined while this node can serve. */
  outage: NodeOutage | undefined;
  readonly #ports: AvailabilityPorts;
  readonly #leases: SectorLeases;
  /**
   * Set while this node has no valid lease. `sinceMs` is when the lease lapsed, and `othersMs` is when other nodes
   * first seemed to be serving despite that. `isLocal` says that only this node is affected.
   */
  #lapse: { readonly sinceMs: number; othersMs?: number; isLocal?: boolean } | undefined;
  /** When the store began to refuse this node, for example its login, ms. Undefined while the store accepts it. */
  #refusedSinceMs: number | undefined;
  #writesHeard: number | undefined;
  /**
   * Used while this node is disconnected from NATS. By node name: when that node was first seen to be connected, and
   * its lease renewal counter (`beat`) at that time.
   */
  readonly #connected = new Map<string, { readonly sinceMs: number; readonly beat: number }>();

  constructor(ports: AvailabilityPorts, leases: SectorLeases) {
    this.#ports = ports;
    this.#leases = leases;
  }

  /** Called several times per lease. */
  poll(nowMs: number): void {
    const { bus, endpoint, log, onOutage } = this.#ports;
    const hasDatabase = bus.sharedStore === "postgres";
    // With JetStream, fixed agents continue without the store.
    const needsStore = hasDatabase || endpoint.store !== undefined;
    const failure = endpoint.storeFailure();
    if (failure !== undefined) {
      this.#endService(failure);
      return;
    }
    const refusal = bus.refusal?.() ?? endpoint.store?.refusal;
    this.#refusedSinceMs = refusal === undefined ? undefined : (this.#refusedSinceMs ?? nowMs);
    const outage =
      (hasDatabase ? this.#checkMessaging(nowMs) : undefined) ??
      (needsStore ? (this.#checkStore(nowMs) ?? this.#checkRefusal(nowMs)) : undefined) ??
      this.#checkRestores();
    if (outage?.of === this.outage?.of && outage?.isLocal === this.outage?.isLocal) return;
    this.outage = outage;
    if (outage === undefined) log.info({}, "this node serves again");
    else log.warn({ ...outage, error: refusal }, "this node cannot serve");
    onOutage?.(outage);
  }

  #endService({ message }: Error): void {
    if (this.outage?.needsRestart) return;
    this.outage = { of: "store", isLocal: true, needsRestart: true };
    this.#ports.log.error({ error: message }, "this node cannot serve: restart the process");
    this.#ports.onOutage?.(this.outage);
  }

  #checkRestores(): NodeOutage | undefined {
    const { isFailing, hasWithdrawn } = this.#ports.arrivingStates;
    return isFailing ? { of: "restore", isLocal: hasWithdrawn } : undefined;
  }

  #checkMessaging(nowMs: number): NodeOutage | undefined {
    const leases = this.#leases;
    const { connected, messaging } = this.#ports.bus;
    leases.setConnected(connected);
    if (connected) {
      this.#connected.clear();
      return undefined;
    }
    for (const { name, state, beat, connected: hasNats } of leases.nodes) {
      const first = this.#connected.get(name) ?? { sinceMs: nowMs, beat };
      if (name === leases.name || state !== "alive" || hasNats !== true)
        this.#connected.delete(name);
      else if (nowMs - first.sinceMs >= GRACE_MS && beat >= first.beat + 2) leases.resign();
      else this.#connected.set(name, first);
    }
    if (!leases.hasResigned) return undefined;
    this.#lapse = undefined;
    return { of: messaging === "postgres" ? "store" : "nats", isLocal: true };
  }

  /**
   * Reports an outage if the store keeps refusing this node. The lease does not reveal that, because the lease's
   * connection stays open when a password changes. The node keeps its sectors and clients: the other nodes usually
   * share its login, and a handover needs the store.
   */
  #checkRefusal(nowMs: number): NodeOutage | undefined {
    if (this.#refusedSinceMs === undefined) return undefined;
    if (nowMs - this.#refusedSinceMs < LAPSE_MS && this.outage === undefined) return undefined;
    return { of: "store", isLocal: false };
  }

  #checkStore(nowMs: number): NodeOutage | undefined {
    const { connected, messaging, writesHeard } = this.#ports.bus;
    // Without messages, this node cannot tell whether others serve. Assume that they do, so that its clients try them.
    const isOnlyNode = messaging === "postgres" && !this.#leases.hasSuccessor;
    const othersMayServe = (!connected && !isOnlyNode) || writesHeard !== this.#writesHeard;
    this.#writesHeard = writesHeard;
    if (nowMs < this.#leases.validUntilMs) {
      this.#lapse = undefined;
      return undefined;
    }
    this.#lapse ??= { sinceMs: nowMs };
    const lapse = this.#lapse;
    if (othersMayServe) {
      lapse.othersMs ??= nowMs;
      lapse.isLocal = nowMs - lapse.othersMs >= GRACE_MS;
    }
    if (nowMs - lapse.sinceMs < LAPSE_MS && this.outage === undefined) return undefined;
    return { of: "store", isLocal: lapse.isLocal === true };
  }
}
