/** Node startup: joins the mesh found on the server if the shape matches, and otherwise starts a new one. */
import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { MeshError } from "../api/actor/errors.ts";
import { type MeshShape, NO_ORDERS, type SharedConfig } from "../api/mesh/node-api.ts";
import { sizeInWords, type Topology, topologySize } from "../coordination/topology.ts";
import { MARGIN } from "./leases/lease-records.ts";
import {
  beginFromCut,
  type CutStart,
  layOutAll,
  refuseWithoutCut,
  type StartPorts,
} from "./replication/cut-start.ts";

/** Polling interval, ms. */
const LOOK_MS = 25;

export interface MeshStartPorts extends StartPorts {
  readonly cut: CutStart | undefined;
  /** Start fresh, ignoring the state of any earlier run. */
  readonly isFresh: boolean;
  readonly onLoss: (subject: string, sentence: string) => void;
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
  const { cut, leases, orders, size, isFresh } = ports;
  if (cut !== undefined) return beginFromCut(cut, ports);
  refuseWithoutCut(leases, size.sectors);
  await untilTold(ports);
  for (;;) {
    const { size: theirs } = await orders.begin((said) => (said.size ? undefined : { size }));
    if (theirs === null || isDeepStrictEqual(theirs, size)) break;
    await replace(theirs, ports);
  }
  if (isFresh) await beginAgain(ports);
}

/** If the server lost its data, waits for a running node to rewrite the shared configuration. */
async function untilTold({ leases, orders, clock, wait }: StartPorts): Promise<void> {
  const endMs = clock.nowMs() + leases.longestMs * MARGIN;
  const hasOthers = (): boolean => leases.nodes.some(({ name }) => name !== leases.name);
  while (!orders.orders.size && hasOthers() && clock.nowMs() < endMs) await wait(LOOK_MS);
}

/** Discards the records left by a mesh of another shape. */
async function replace(theirs: MeshShape, ports: MeshStartPorts): Promise<void> {
  const { orders, size } = ports;
  // The node that wrote the shape may be about to start, so wait a full lease.
  const hosts = await layOutAll(undefined, ports, false);
  const isStill = ({ size: said }: SharedConfig): boolean => isDeepStrictEqual(said, theirs);
  const [expected, own] = [theirs, size].map(sizeInWords);
  const got = own === expected ? "other classes of agents" : own;
  if (hosts.length > 0 && isStill(orders.orders))
    throw new MeshError(
      "MESH_OTHER_SIZE",
      `topology: expected ${expected}, as the mesh has that runs at ${hosts.join(", ")}, got ${got}; ` +
        "start this node with the same, or another mesh (nodes.mesh)",
    );
  await orders.begin((said) => (isStill(said) ? anew(said, size) : undefined));
}

async function beginAgain(ports: MeshStartPorts): Promise<void> {
  const { orders, size, onLoss } = ports;
  const hosts = await layOutAll(undefined, ports);
  if (hosts.length === 0) await orders.begin((said) => anew(said, size));
  else
    onLoss(
      "nodes",
      `started afresh while the mesh runs at ${hosts.join(", ")}: its agents go on with their states`,
    );
}

/** Resets the shared configuration, but keeps key revocations. */
function anew({ keyOrders = [] }: SharedConfig, size: MeshShape): Partial<SharedConfig> {
  return { ...NO_ORDERS, keyOrders, size };
}
