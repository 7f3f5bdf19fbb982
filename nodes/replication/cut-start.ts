/**
 * Starts a multi-node mesh from a cut, with a copy of the file on each node. The first node marks every sector's record
 * as starting from the cut, and each node then restores its share from its own file. This overrides the records of an
 * earlier run in the bucket. A running mesh is left untouched.
 */
import { MeshError } from "../../api/actor/errors.ts";
import type { Clock } from "../../api/actor/ports.ts";
import type { MeshShape, SharedConfig } from "../../api/mesh/node-api.ts";
import {
  cutWord,
  isCutWord,
  type LeaseWrite,
  MARGIN,
  type PostRecord,
} from "../leases/lease-records.ts";
import type { SectorLeases } from "../leases/sector-leases.ts";
import type { SharedConfigStore } from "./shared-config-store.ts";

/** Polling interval, ms. */
const LOOK_MS = 25;
/** Timeout for the whole procedure, ms. */
const PATIENCE_MS = 60_000;

/** The cut that a mesh starts from. */
export interface CutStart {
  /** Identifies the cut; the same on all nodes. */
  readonly name: string;
  /** The shared configuration stored in the cut. */
  readonly orders: Partial<SharedConfig>;
}

/** Dependencies for writing the sectors' initial records. */
export interface StartPorts {
  readonly leases: SectorLeases;
  readonly orders: SharedConfigStore;
  /** The size of this node's mesh. */
  readonly size: MeshShape;
  readonly clock: Clock;
  readonly wait: (ms: number) => Promise<void>;
  readonly write: (write: LeaseWrite) => void;
}

/** Resolves when all sectors are marked with the cut, or other nodes started from it. Rejects if another mesh runs. */
export async function beginFromCut(start: CutStart, ports: StartPorts): Promise<void> {
  const { orders, size } = ports;
  const hosts = await layOutAll(cutWord(start.name), ports);
  if (hosts.length > 0) {
    if (orders.orders.cut === start.name) return;
    throw notNow(
      `one of its name runs already, at ${hosts.join(", ")}; stop it, or use another name (nodes.mesh)`,
    );
  }
  const { orders: said } = start;
  const none = { frozen: null, passing: null, paused: [], seats: [], changes: [], journals: {} };
  await orders.begin(() => ({ ...none, ...said, cut: start.name, size }));
}

/**
 * Marks all sectors as starting from the states named by `word`, or from none, overriding the bucket's old records. If
 * live nodes hold sectors, stops and returns their names. With `isSudden`, writes at once when no other host is on
 * record; otherwise waits a full lease for live nodes to show up.
 */
export async function layOutAll(
  word: PostRecord["states"],
  { leases, size, clock, wait, write }: StartPorts,
  isSudden = true,
): Promise<readonly string[]> {
  const beganMs = clock.nowMs();
  const posts = Array.from({ length: size.sectors }, (_, post) => post);
  for (;;) {
    const nowMs = clock.nowMs();
    if (nowMs - beganMs > PATIENCE_MS)
      throw new MeshError("MESH_NODES_APART", "nodes.join: records of sectors cannot be written");
    const hosts = leases.nodes.filter(({ name, posts: held }) => name !== leases.name && held > 0);
    if (hosts.some(({ changedMs }) => changedMs > beganMs)) return hosts.map(({ name }) => name);
    const isSure = nowMs - beganMs > leases.longestMs * MARGIN;
    const left = posts.filter((post) => leases.statesOf(post) !== word);
    if (left.length === 0 && (isSudden || isSure)) return [];
    // A host's last record may be only a moment old, so wait a full lease before presuming it dead.
    if ((isSudden && hosts.length === 0) || isSure)
      for (const post of left) {
        const record = leases.layOut(post, word);
        if (record !== undefined) write(record);
      }
    await wait(LOOK_MS);
  }
}

/** Throws MESH_CUT_WANTED while sectors still start from a cut: a node without the file cannot join yet. */
export function refuseWithoutCut(leases: SectorLeases, sectors: number): void {
  for (let post = 0; post < sectors; post++)
    if (isCutWord(leases.statesOf(post)))
      throw new MeshError(
        "MESH_CUT_WANTED",
        "nodes.join: this mesh is starting from a frozen one; start this node from the same file, too (--thaw FILE), " +
          "or when the others are ready",
      );
}

function notNow(why: string): MeshError {
  return new MeshError("MESH_NOT_THAWED", `from: this mesh cannot start from the cut: ${why}`);
}
