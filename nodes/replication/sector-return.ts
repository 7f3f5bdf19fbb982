import type { Log } from "../../api/actor/ports.ts";
import type { Topology } from "../../coordination/topology.ts";
import type { JournalTail } from "../../persistence/journal/journal-tail.ts";
import { OrphanedJournal } from "../../persistence/journal/orphaned-journal.ts";
import type { StateChunk } from "../gateway/sector-migration.ts";
import { MARGIN } from "../leases/lease-records.ts";
import type { SectorLeases } from "../leases/sector-leases.ts";
import type { StartPorts } from "./cut-start.ts";
import type { DiskSectors } from "./disk-sectors.ts";
import { type HandoffState, isEmpty, type Parcel } from "./handoff-state.ts";

/** Polling interval for a record, ms. */
const LOOK_MS = 10;
/** Timeout for writing one record, ms. */
const PATIENCE_MS = 10_000;

interface SectorReturnPorts extends Pick<StartPorts, "leases" | "clock" | "wait" | "write"> {
  readonly disk: DiskSectors;
  readonly tail: JournalTail;
  readonly parcel: HandoffState;
  readonly topology: Topology;
  readonly log: Log;
}

/**
 * Restores sectors that the server lost while no node was running. A starting node stores the states from its disk as
 * if it had just released those sectors. If two nodes had the same sector, the later holder wins. Resolves with the
 * sectors that still have no record, whose states are on nodes yet to join, or lost.
 */
export async function returnSectors(ports: SectorReturnPorts): Promise<ReadonlySet<number>> {
  const { disk, leases, topology, clock, wait, log } = ports;
  if (disk.all.length === 0) return new Set();
  const posts = Array.from({ length: topology.sectors }, (_, post) => post);
  const isComplete = (): boolean => posts.every((post) => leases.isKnown(post));
  const endMs = clock.nowMs() + leases.longestMs * MARGIN;
  // A node that runs a sector rewrites its record at once.
  while (!isComplete() && clock.nowMs() < endMs) await wait(LOOK_MS);
  let estate: OrphanedJournal | undefined;
  for (const [post, { epoch, left }] of disk.all) {
    if (!(await isLost(post, epoch, ports))) continue;
    estate ??= new OrphanedJournal(ports.tail.files);
    const goods = left ?? parcelOf(estate, topology, post);
    log.warn(
      { sector: post + 1 },
      "the server has lost its states: they come from this node's disk",
    );
    await layOut(post, epoch, goods, ports);
  }
  return new Set(posts.filter((post) => !leases.isKnown(post)));
}

/** Whether the server lacks states as recent as `epoch`. */
async function isLost(
  post: number,
  epoch: number,
  { leases, parcel }: SectorReturnPorts,
): Promise<boolean> {
  if (isOlder(post, epoch, leases)) return true;
  // The sector's current holder may be waiting for this parcel.
  return leases.statesOf(post) === epoch && !(await parcel.has(post, epoch));
}

/** Whether the sector's record is missing, or predates `epoch` and has no holder. */
function isOlder(post: number, epoch: number, leases: SectorLeases): boolean {
  if (!leases.isKnown(post)) return true;
  const states = leases.statesOf(post);
  return typeof states === "number" && states < epoch && leases.hostOf(post) === undefined;
}

async function layOut(
  post: number,
  epoch: number,
  goods: Parcel,
  { parcel, leases, clock, wait, write }: SectorReturnPorts,
): Promise<void> {
  const hasAny = !isEmpty(goods);
  if (hasAny) await parcel.leave(post, epoch, goods);
  const endMs = clock.nowMs() + PATIENCE_MS;
  while (isOlder(post, epoch, leases) && clock.nowMs() < endMs) {
    const record = leases.layOut(post, hasAny ? epoch : undefined);
    if (record !== undefined) write(record);
    await wait(LOOK_MS);
  }
}

/** Builds a sector's handoff parcel from a journal. */
export function parcelOf(estate: OrphanedJournal, topology: Topology, post: number): Parcel {
  const from = post * topology.agentsPerSector;
  const finished = estate.finishedOf(from, from + topology.agentsPerSector);
  return { chunks: statesOf(estate, topology, post), finished };
}

/** The states of a sector's agents in a journal, in chunks that each fit into one message. */
export function statesOf(
  estate: OrphanedJournal,
  { clustersPerSector, agentsPerCluster }: Topology,
  post: number,
): StateChunk[] {
  return Array.from({ length: clustersPerSector }, (_, i) => {
    const from = (post * clustersPerSector + i) * agentsPerCluster;
    const to = from + agentsPerCluster;
    return { from, to, states: estate.statesOf(from, to) };
  });
}
