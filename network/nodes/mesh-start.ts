/** Node startup: joins the mesh found on the server if the shape matches, and otherwise starts a new one. */
import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { MeshError } from "../../api/actor/errors.ts";
import { INITIAL_CONFIG, type MeshShape, type SharedConfig } from "../../api/mesh/node-api.ts";
import { isSameSize } from "../../coordination/topology/spawn-capacity.ts";
import { sizeInWords, type Topology, topologySize } from "../../coordination/topology/topology.ts";
import { MARGIN } from "./leases/lease-records.ts";
import {
  beginFromCut,
  type CutStart,
  initializeAll,
  refuseWithoutCut,
  type StartPorts,
} from "./replication/cut-start.ts";
import { resetStore, type StoreFencePorts } from "./replication/store-fences.ts";

/** Polling interval, ms. */
const POLL_MS = 25;

export interface MeshStartPorts extends StartPorts, StoreFencePorts {
  /** The cut that the mesh starts from. */
  readonly cut: CutStart | undefined;
  /** Start fresh, ignoring the state of any earlier run. */
  readonly isFresh: boolean;
  /** Reports an incident to operators. `subject` is a sector or `nodes`. */
  readonly onLoss: (subject: string, text: string) => void;
}

/** The shape of a mesh: its size and a hash of its agents' classes. */
export function shapeOf(topology: Topology): MeshShape {
  const classes = createHash("sha256").update(topology.classOf).digest("base64url");
  return { ...topologySize(topology), classes };
}

/**
 * Resolves when the mesh on the server has this node's shape. Rejects with MESH_OTHER_SIZE if a mesh of another shape
 * is running there, because agents are identified by index and the nodes would confuse them.
 */
export async function beginMesh(ports: MeshStartPorts): Promise<void> {
  const { cut, leases, config, size, isFresh } = ports;
  if (cut !== undefined) {
    await beginFromCut(cut, ports);
    return resetStore(ports, cut);
  }
  refuseWithoutCut(leases, size.sectors);
  await untilConfigRestored(ports);
  for (;;) {
    const { size: theirs } = await config.begin((stored) => (stored.size ? undefined : { size }));
    if (theirs === null || isSameSize(theirs, size)) break;
    await replace(theirs, ports);
  }
  if (isFresh) await beginAgain(ports);
}

/** If the server lost its data, waits for a running node to rewrite the shared configuration. */
async function untilConfigRestored({ leases, config, clock, wait }: StartPorts): Promise<void> {
  const endMs = clock.nowMs() + leases.longestMs * MARGIN;
  const hasOthers = (): boolean => leases.nodes.some(({ name }) => name !== leases.name);
  while (!config.current.size && hasOthers() && clock.nowMs() < endMs) await wait(POLL_MS);
}

/** Discards the records left by a mesh of another shape. */
async function replace(theirs: MeshShape, ports: MeshStartPorts): Promise<void> {
  const { config, size } = ports;
  // The node that wrote the other shape may be about to start, so wait a full lease to see whether it is alive.
  const hosts = await initializeAll(undefined, ports, false);
  const isStill = ({ size: stored }: SharedConfig): boolean => isDeepStrictEqual(stored, theirs);
  const [expected, local] = [theirs, size].map(sizeInWords);
  const got = local === expected ? "other classes of agents" : local;
  if (hosts.length > 0 && isStill(config.current))
    throw new MeshError(
      "MESH_OTHER_SIZE",
      `topology: expected ${expected}, like the mesh running on ${hosts.join(", ")}, got ${got}; ` +
        "start this node with the same topology, or use another mesh name (nodes.mesh)",
    );
  await config.begin((stored) => (isStill(stored) ? resetConfig(stored, size) : undefined));
}

async function beginAgain(ports: MeshStartPorts): Promise<void> {
  const { config, size, onLoss } = ports;
  const hosts = await initializeAll(undefined, ports);
  if (hosts.length === 0) {
    await config.begin((stored) => resetConfig(stored, size));
    await resetStore(ports, undefined);
  } else
    onLoss(
      "nodes",
      `a fresh start was ignored because the mesh is running on ${hosts.join(", ")}: its agents keep their states`,
    );
}

/** Resets the shared configuration, but keeps key revocations. */
function resetConfig({ keyOrders = [] }: SharedConfig, size: MeshShape): Partial<SharedConfig> {
  return { ...INITIAL_CONFIG, keyOrders, size };
}
