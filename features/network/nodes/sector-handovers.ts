/**
 * Hands this node's sectors to other nodes: when it stops, during an upgrade, or to balance the sectors among the
 * nodes.
 *
 * Before a sector runs on its next node, that node collects the accepted calls that wait for the sector on other nodes.
 * It waits for a silent node until that node answers or its lease ends, and then reads the calls from that node's
 * journal copy.
 */
import { backOffMs } from "../../../base/platform/back-off.ts";
import type { HandoverPhase, StateChunk } from "./gateway/sector-migration.ts";
import type { LeaseRecord } from "./leases/lease-records.ts";
import type { NodeParts } from "./node-parts.ts";
import type { SectorStates } from "./replication/sector-states.ts";

/** First and maximum retry delay after a failed handover, ms, and the consecutive failures that raise an incident. */
const RETAIN_BACK_OFF = { firstMs: 250, mostMs: 30_000 };
const RETAIN_TRIES = 3;
/** Extra time past the drain deadline for a node to store its states when it leaves a frozen mesh, ms. */
const STORE_MS = 5_000;
/** Polling interval while leases are being released, ms. */
const POLL_MS = 10;

/** Dependencies of {@link SectorHandovers}. */
export interface SectorHandoversPorts
  extends NodeParts<"bus" | "endpoint" | "leases" | "write" | "clock" | "wait" | "log"> {
  readonly sectorStates: SectorStates;
  /** Maximum time for a sector's agents to finish their messages, ms. */
  readonly drainMs: number;
  /** Reports an incident of a sector to operators. */
  readonly report: (sector: number, text: string) => void;
  /** Called when a departing sector's agents have halted, and their registry rows still show which had ended. */
  readonly onHalted: (sector: number) => void;
}

/**
 * A handover tests the shared store, drains the agents, reads and stores their states, points the lease at those
 * states, stops the agents, and releases the lease. Until the lease points at them, the journal's copy has every state,
 * so a handover can be abandoned at any moment.
 */
export class SectorHandovers {
  /** The deadline of this node's stop, ms; Infinity unless the node is stopping. */
  deadlineMs: number = Number.POSITIVE_INFINITY;
  readonly #ports: SectorHandoversPorts;
  /** Leases whose sectors have stopped here and await their release write, with the location of their agents' states. */
  readonly #released = new Map<number, LeaseRecord["states"]>();
  /** Sectors whose handover failed: the number of attempts and the time of the next (Infinity during one). */
  readonly #retained = new Map<number, { readonly tries: number; untilMs: number }>();
  /** Sectors of a frozen mesh whose states are stored. Their agents stay here, halted, until the node has stopped. */
  readonly #storedFrozen = new Set<number>();
  /** By sector: the phase of the handover in progress. */
  readonly #phases = new Map<number, HandoverPhase>();

  constructor(ports: SectorHandoversPorts) {
    this.#ports = ports;
  }

  /** Lets the handovers whose retry delay has passed be chosen again. */
  retryDue(nowMs: number): void {
    for (const [sector, retained] of this.#retained) {
      if (nowMs < retained.untilMs) continue;
      retained.untilMs = Number.POSITIVE_INFINITY;
      this.#ports.leases.retain(sector);
    }
  }

  /** Writes the releases of the finished handovers, until each has succeeded. */
  writeReleases(): void {
    const { leases, write } = this.#ports;
    for (const [leaseId, states] of [...this.#released]) {
      const release = leases.release(leaseId, states);
      if (release !== undefined) write(release);
      else if (!leases.holds(leaseId)) this.#released.delete(leaseId);
    }
  }

  /** Releases a lease that has no agents: the orchestrator role. */
  releaseRole(leaseId: number): void {
    this.#released.set(leaseId, undefined);
  }

  /** Another node has taken the sector. */
  onLost(sector: number): void {
    this.#released.delete(sector);
    this.#retained.delete(sector);
  }

  /** The phase that the handover has reached, for each sector whose agents are still on this node. */
  unfinished(): HandoverPhase[] {
    const { leases, endpoint } = this.#ports;
    return Array.from({ length: endpoint.topology.sectors }, (_, sector) => sector)
      .filter((sector) => endpoint.isHere(sector) || endpoint.rows.leaving.has(sector))
      .filter((sector) => leases.holds(sector) && !this.#released.has(sector))
      .filter((sector) => !this.#storedFrozen.has(sector))
      .map((sector) => this.#phases.get(sector) ?? "not begun");
  }

  /** Hands over one sector, or keeps it for a later attempt. Does nothing more once the node no longer `holds` it. */
  async handOver(sector: number, holds: () => boolean): Promise<void> {
    try {
      this.#phases.set(sector, "testing the store");
      if (holds() && (await this.#mayHandOver(sector, holds))) await this.#giveUp(sector, holds);
    } finally {
      this.#phases.delete(sector);
    }
  }

  /**
   * Whether the sector's states can be stored. If not, the sector keeps running here and the handover is retried later.
   */
  async #mayHandOver(sector: number, holds: () => boolean): Promise<boolean> {
    const { bus, sectorStates, clock, report } = this.#ports;
    let why =
      bus.sharedStore === "postgres"
        ? "the database does not store its states"
        : "the NATS server does not store its states; check the limits of JetStream";
    const canLeave = await sectorStates.canLeave(sector).catch((error) => {
      why = `its states cannot be read: ${String(error)}`;
    });
    if (!holds()) return false;
    if (canLeave === true) {
      this.#retained.delete(sector);
      return true;
    }
    const tries = (this.#retained.get(sector)?.tries ?? 0) + 1;
    const waitMs = backOffMs(RETAIN_BACK_OFF, tries);
    this.#retained.set(sector, { tries, untilMs: clock.nowMs() + waitMs });
    if (tries === RETAIN_TRIES)
      report(sector, `this sector cannot be handed over, and stays on this node: ${why}`);
    return false;
  }

  async #giveUp(sector: number, holds: () => boolean): Promise<void> {
    const { endpoint, leases, sectorStates, clock, report, onHalted } = this.#ports;
    // A sector that never started here passes on the states that it came with.
    let location = leases.statesOf(sector);
    let chunks: readonly StateChunk[];
    try {
      chunks = await endpoint.migration.giveUp(sector, {
        // Keep half of a stop's remaining time for storing the states.
        drainMs: Math.min(this.#ports.drainMs, (this.deadlineMs - clock.nowMs()) / 2),
        onPhase: (phase) => this.#phases.set(sector, phase),
        async keep(states) {
          if (holds()) onHalted(sector);
          location = await sectorStates.leave(sector, states, holds);
          if (!holds()) throw new Error("this node lost the sector's lease during the handover");
        },
      });
    } catch (error) {
      // If the lease was lost, the handling of that loss stops the agents, after it has closed the journal's copy.
      if (!holds()) return;
      // The sector's agents have halted, and only the server's copy of the journal is known to have all their states.
      report(
        sector,
        `this sector's handover failed, so this node rejoins as after a crash: ${String(error)}`,
      );
      leases.startNewIncarnation();
      return;
    }
    endpoint.store?.release(sector);
    // First, because the next holder continues operations from their progress.
    await endpoint.operations.handOver(sector);
    if (holds()) this.#released.set(sector, location);
    else if (sectorStates.outdated.has(sector)) sectorStates.reconcile(sector, chunks);
  }

  /** Stores the states of all sectors of a frozen mesh, which cannot drain. Waits for their release until `endMs`. */
  async handOverFrozen(endMs: number): Promise<void> {
    const { endpoint, leases, sectorStates, clock, wait, log } = this.#ports;
    const leave = async (sector: number): Promise<void> => {
      const isInTime = (): boolean => leases.holds(sector) && clock.nowMs() < endMs + STORE_MS;
      try {
        const states = await endpoint.migration.lastStates(sector);
        const location = await sectorStates.leave(sector, states, isInTime);
        if (!isInTime()) return;
        this.#storedFrozen.add(sector);
        this.#released.set(sector, location);
      } catch (error) {
        // The sector counts as unfinished, so the stop fails.
        log.error({ sector: sector + 1, error: String(error) }, "could not store a frozen sector");
      }
    };
    const all = Array.from({ length: endpoint.topology.sectors }, (_, sector) => sector);
    await Promise.all(all.filter((sector) => endpoint.isHere(sector)).map(leave));
    while (this.#released.size > 0 && clock.nowMs() < endMs) await wait(POLL_MS);
  }
}
