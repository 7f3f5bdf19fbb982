/**
 * Starts a multi-node mesh from a cut, with a copy of the file on each node. The first node marks every sector's record
 * as starting from the cut, and each node then restores its share from its own file. This overrides the records of an
 * earlier run in the bucket. A running mesh is left untouched.
 */

import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Cut } from "../../../../base/api/mesh/cut.ts";
import type { MeshShape, SharedConfig } from "../../../../base/api/mesh/node-api.ts";
import { cutMarker, isCutMarker, type LeaseRecord, MARGIN } from "../leases/lease-records.ts";
import type { SectorLeases } from "../leases/sector-leases.ts";
import type { NodeParts } from "../node-parts.ts";

/** Polling interval, ms. */
const POLL_MS = 25;
/** Timeout for the whole procedure, ms. */
const TIMEOUT_MS = 60_000;

/** The cut that a mesh starts from. */
export interface CutStart {
  /** Identifies the cut; the same on all nodes. */
  readonly name: string;
  /** The shared configuration stored in the cut. */
  readonly config: Partial<SharedConfig>;
  /** The named agents that the store had when the cut was taken. */
  readonly stored?: Cut["stored"];
}

/** Dependencies for writing the sectors' initial records. */
export interface StartPorts extends NodeParts<"leases" | "config" | "clock" | "wait" | "write"> {
  /** The size of this node's mesh. */
  readonly size: MeshShape;
}

/** Resolves when all sectors are marked with the cut, or other nodes started from it. Rejects if another mesh runs. */
export async function beginFromCut(start: CutStart, ports: StartPorts): Promise<void> {
  const { config, size } = ports;
  const hosts = await initializeAll(cutMarker(start.name), ports);
  if (hosts.length > 0) {
    if (config.current.cut === start.name) return;
    throw new MeshError(
      "MESH_NOT_THAWED",
      `from: this mesh cannot start from the mesh snapshot: a mesh with this name is already running on ${hosts.join(", ")}; stop it, or use another name (nodes.mesh)`,
    );
  }
  const none = { frozen: null, passing: null, paused: [], seats: [], changes: [], journals: {} };
  await config.begin(({ number }) => ({
    ...none,
    ...start.config,
    cut: start.name,
    size,
    agendaGeneration: number + 1,
  }));
}

/**
 * Marks every sector as starting from the states named by `states`, or from none, overriding the bucket's old records.
 * Resolves with an empty list. If live nodes hold sectors, it instead stops and resolves with their names.
 */
export async function initializeAll(
  states: LeaseRecord["states"],
  { leases, size, clock, wait, write }: StartPorts,
): Promise<readonly string[]> {
  const beganMs = clock.nowMs();
  const sectors = Array.from({ length: size.sectors }, (_, sector) => sector);
  for (;;) {
    const nowMs = clock.nowMs();
    if (nowMs - beganMs > TIMEOUT_MS)
      throw new MeshError(
        "MESH_NODES_APART",
        `nodes.join: cannot write the sectors' lease records within ${TIMEOUT_MS} ms; check that the shared store is reachable and writable`,
      );
    const hosts = leases.nodes.filter(
      ({ name, sectors: held }) => name !== leases.name && held > 0,
    );
    if (hosts.some(({ changedMs }) => changedMs > beganMs)) return hosts.map(({ name }) => name);
    const isSure = nowMs - beganMs > leases.longestMs * MARGIN;
    const left = sectors.filter((sector) => leases.statesOf(sector) !== states);
    if (left.length === 0) return [];
    // A host's last record may be only a moment old, so wait a full lease before presuming it dead.
    if (hosts.length === 0 || isSure)
      for (const sector of left) {
        const record = leases.initialize(sector, states);
        if (record !== undefined) write(record);
      }
    await wait(POLL_MS);
  }
}

/** Throws MESH_CUT_WANTED while sectors still start from a cut: a node without the file cannot join yet. */
export function refuseWithoutCut(leases: SectorLeases, sectors: number): void {
  for (let sector = 0; sector < sectors; sector++)
    if (isCutMarker(leases.statesOf(sector)))
      throw new MeshError(
        "MESH_CUT_WANTED",
        "nodes.join: this mesh is starting from a frozen file; start this node from the same file (--thaw FILE), " +
          "or wait until the other nodes are ready",
      );
}
