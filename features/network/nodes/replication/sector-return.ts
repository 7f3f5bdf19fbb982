import { MeshError } from "../../../../base/api/actor/errors.ts";
import { coordinatorOf, type Topology } from "../../../../base/coordination/topology/topology.ts";
import { wallNowMs } from "../../../../base/platform/clock.ts";
import { OrphanedJournal } from "../../../../storage/journal/orphaned-journal.ts";
import { clustersOf, type StateChunk } from "../gateway/sector-migration.ts";
import { MARGIN } from "../leases/lease-records.ts";
import type { SectorLeases } from "../leases/sector-leases.ts";
import type { NodeParts } from "../node-parts.ts";
import type { DiskSectors } from "./disk-sectors.ts";
import { type Handoff, type HandoffState, isEmpty } from "./handoff-state.ts";

/** Polling interval for a record, ms. */
const POLL_MS = 10;
/** Retry delay for storing a sector's states, ms. */
const RETRY_MS = 250;
/** Timeout for writing one record, or one sector's states, ms. */
const TIMEOUT_MS = 10_000;

interface SectorReturnPorts
  extends NodeParts<"leases" | "tail" | "clock" | "wait" | "write" | "log"> {
  readonly disk: DiskSectors;
  readonly handoff: HandoffState;
  readonly topology: Topology;
}

/**
 * Restores the sectors whose states the server lost while no node was running. A starting node stores the states from
 * its disk as if it had just released those sectors. If two nodes had the same sector, the later holder wins.
 *
 * Resolves with the sectors that still have no lease record. Their states are on nodes that have yet to join, or are
 * lost.
 */
export async function returnSectors(ports: SectorReturnPorts): Promise<ReadonlySet<number>> {
  const { disk, leases, topology, clock, wait, log } = ports;
  if (disk.all.length === 0) return new Set();
  const sectors = Array.from({ length: topology.sectors }, (_, sector) => sector);
  const isComplete = (): boolean => sectors.every((sector) => leases.isKnown(sector));
  const endMs = clock.nowMs() + leases.longestMs * MARGIN;
  // Wait for missing lease records: a running node rewrites those of its sectors at once.
  while (!isComplete() && clock.nowMs() < endMs) await wait(POLL_MS);
  let orphan: OrphanedJournal | undefined;
  for (const [sector, { epoch, left }] of disk.all) {
    if (!(await isLost(sector, epoch, ports))) continue;
    orphan ??= new OrphanedJournal(ports.tail.files);
    const contents = left ?? handoffOf(orphan, topology, sector, wallNowMs(clock));
    log.warn(
      { sector: sector + 1 },
      "the server lost a sector's states: restoring them from this node's disk",
    );
    await initialize(sector, epoch, contents, ports);
  }
  return new Set(sectors.filter((sector) => !leases.isKnown(sector)));
}

/** Whether the server lacks states as recent as `epoch`. */
async function isLost(
  sector: number,
  epoch: number,
  { leases, handoff }: SectorReturnPorts,
): Promise<boolean> {
  if (isOlder(sector, epoch, leases)) return true;
  // The sector's current holder may be waiting for this handoff.
  return leases.statesOf(sector) === epoch && !(await handoff.has(sector, epoch));
}

/** Whether the sector's record is missing, or predates `epoch` and has no holder. */
function isOlder(sector: number, epoch: number, leases: SectorLeases): boolean {
  if (!leases.isKnown(sector)) return true;
  const states = leases.statesOf(sector);
  return typeof states === "number" && states < epoch && leases.hostOf(sector) === undefined;
}

async function initialize(
  sector: number,
  epoch: number,
  contents: Handoff,
  { handoff, leases, clock, wait, write }: SectorReturnPorts,
): Promise<void> {
  const hasAny = !isEmpty(contents);
  const storeUntilMs = clock.nowMs() + TIMEOUT_MS;
  // A record must not name a handoff that the server lacks, or the sector would start without its states.
  while (hasAny && !(await handoff.leave(sector, epoch, contents))) {
    if (clock.nowMs() > storeUntilMs)
      throw new MeshError(
        "MESH_JOIN",
        `nodes.join: the shared store has lost the states of sector-${sector + 1}, and does not accept them from this ` +
          "node's disk; check that the store is writable and has room, then start this node again",
      );
    await wait(RETRY_MS);
  }
  const endMs = clock.nowMs() + TIMEOUT_MS;
  while (isOlder(sector, epoch, leases) && clock.nowMs() < endMs) {
    const record = leases.initialize(sector, hasAny ? epoch : undefined);
    if (record !== undefined) write(record);
    await wait(POLL_MS);
  }
}

/** Builds a sector's handoff from a journal. `nowMs` is the date. */
export function handoffOf(
  orphan: OrphanedJournal,
  topology: Topology,
  sector: number,
  nowMs: number,
): Handoff {
  const finished = orphan.finishedOf(...targetsOf(topology, sector));
  const events = orphan.eventsOf(sector, nowMs);
  return { chunks: statesOf(orphan, topology, sector), finished, events };
}

/** The rows that a sector's messages are addressed to: its agents, and for calls its coordinator. */
export function targetsOf(
  topology: Topology,
  sector: number,
): [from: number, to: number, coordinator: number] {
  const from = sector * topology.agentsPerSector;
  return [from, from + topology.agentsPerSector, coordinatorOf(topology, sector)];
}

/** The states of a sector's agents in a journal, in chunks that each fit into one message. */
export function statesOf(
  orphan: OrphanedJournal,
  topology: Topology,
  sector: number,
): StateChunk[] {
  return clustersOf(topology, sector).map(({ from, to }) => ({
    from,
    to,
    states: orphan.statesOf(from, to),
  }));
}
