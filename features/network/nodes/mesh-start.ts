/** Node startup: joins the mesh found on the server if the shape matches, and changes the shape if that loses nothing. */

import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { MeshError } from "../../../base/api/actor/errors.ts";
import {
  INITIAL_CONFIG,
  type MeshShape,
  type SharedConfig,
} from "../../../base/api/mesh/node-api.ts";
import { isSameSize } from "../../../base/coordination/topology/spawn-capacity.ts";
import {
  createTopology,
  sizeInWords,
  type Topology,
  topologySize,
} from "../../../base/coordination/topology/topology.ts";
import {
  describeMovedAgent,
  describeTreeChanges,
} from "../../../base/coordination/topology/tree-changes.ts";
import {
  hasSameNames,
  hasSameRefs,
  needsMove,
  planMove,
  refsAfter,
} from "../../../base/coordination/topology/tree-move.ts";
import type { RefTable } from "../../../base/coordination/topology/tree-refs.ts";
import { BY_BACKUP } from "../../../storage/journal/journal-recovery.ts";
import { type LeaseRecord, leaseKey, MARGIN } from "./leases/lease-records.ts";
import type { NodeParts } from "./node-parts.ts";
import {
  beginFromCut,
  type CutStart,
  initializeAll,
  refuseWithoutCut,
  type StartPorts,
} from "./replication/cut-start.ts";
import { readLog } from "./replication/orphaned-journals.ts";
import { hasSameAgents } from "./replication/other-shape.ts";
import { resetStore, type StoreFencePorts } from "./replication/store-fences.ts";

/** Polling interval, ms. */
const POLL_MS = 25;

export interface MeshStartPorts extends StartPorts, StoreFencePorts, NodeParts<"bus"> {
  /** By lease key: where the sector's states are, also for sectors that this node's shape lacks. */
  readonly storedStates: ReadonlyMap<string, LeaseRecord["states"]>;
  /** The cut that the mesh starts from. */
  readonly cut: CutStart | undefined;
  /** Start fresh, ignoring the state of any earlier run. */
  readonly isFresh: boolean;
  /** Reports an incident to operators. `subject` is a sector or `nodes`. */
  readonly onLoss: (subject: string, text: string) => void;
}

/** The mesh's tree has a table of refs. The node starts again with it, because its threads are planned already. */
export class RefsWantedError extends MeshError {
  readonly refs: RefTable;

  constructor(refs: RefTable) {
    super("MESH_OTHER_SIZE", "tree: the other nodes have other refs for it; start again");
    this.refs = refs;
  }
}

/** The shape of a mesh: its size and a hash of its agents' classes. */
export function shapeOf(topology: Topology): MeshShape {
  const classes = createHash("sha256").update(topology.classOf).digest("base64url");
  return { ...topologySize(topology), classes };
}

/**
 * Resolves when the mesh on the server has this node's shape. Rejects with MESH_OTHER_SIZE if a mesh of another shape
 * runs there or has left data, because agents are identified by index and the nodes would confuse them.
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

/** Gives a stopped mesh this node's shape. */
async function replace(theirs: MeshShape, ports: MeshStartPorts): Promise<void> {
  const { config, size, isFresh } = ports;
  const isStill = ({ size: stored }: SharedConfig): boolean => isDeepStrictEqual(stored, theirs);
  const isResize = !isFresh && hasSameAgents(theirs, size) && theirs.named !== size.named;
  const [stored, current] = [theirs, size].map(({ classes, ...each }) => createTopology(each));
  if (!isFresh && size.refs === undefined && hasSameNames(stored, current)) {
    // Another `maxActive` gives the agents of a tree other rows.
    const isMoved = isResize && describeMovedAgent(stored, current) !== undefined;
    const refs = theirs.refs ?? (isMoved ? refsAfter(planMove(stored, current)) : undefined);
    if (refs !== undefined) throw new RefsWantedError(refs);
  }
  const [expected, local] = [theirs, size].map(sizeInWords);
  const got =
    describeDifference(stored, current) ?? (local === expected ? "other classes of agents" : local);
  let hosts = await liveNodes(ports);
  const isNewTree = !hasSameNames(stored, current) && needsMove(stored, current);
  // The states of named agents are not in a journal, and may contain refs.
  const mayHaveRefs = isNewTree && stored.tree !== undefined && stored.named > 0;
  const hasData =
    hosts.length === 0 &&
    !isFresh &&
    (mayHaveRefs || (await wouldLoseData(theirs, isResize, ports)));
  if (!isStill(config.current)) return;
  if (hasData && isNewTree)
    throw new MeshError("MESH_OTHER_SIZE", `tree: this node has ${got}, and ${BY_BACKUP}`);
  if (hasData)
    throw new MeshError(
      "MESH_OTHER_SIZE",
      `topology: expected ${expected}, whose states or messages are in the shared store, got ${got}; start this node with ` +
        "the earlier settings, use another mesh name (nodes.mesh), or start empty (start --fresh, or fresh: true)",
    );
  if (hosts.length === 0) hosts = await initializeAll(undefined, ports);
  if (hosts.length > 0 && isStill(config.current))
    throw new MeshError(
      "MESH_OTHER_SIZE",
      `topology: expected ${expected}, like the mesh running on ${hosts.join(", ")}, got ${got}; ` +
        "start this node with the same topology, or use another mesh name (nodes.mesh)",
    );
  await config.begin((stored) => {
    if (!isStill(stored)) return undefined;
    return isResize ? { size } : resetConfig(stored, size);
  });
}

/** Undefined unless the two have different trees. */
function describeDifference(stored: Topology, current: Topology): string | undefined {
  const [theirs, own] = [stored.tree?.layout, current.tree?.layout];
  if (isDeepStrictEqual(theirs, own))
    return hasSameRefs(stored, current) ? undefined : "the refs of another data directory";
  const moved = describeMovedAgent(stored, current);
  const other = `another tree (${describeTreeChanges(theirs, own)})`;
  return moved === undefined ? other : `${other}, which lacks ${moved}`;
}

/** The nodes that renew their leases. Waits a full lease, because the node that wrote the shape may be about to start. */
async function liveNodes({ leases, clock, wait }: StartPorts): Promise<readonly string[]> {
  const beganMs = clock.nowMs();
  while (clock.nowMs() - beganMs <= leases.longestMs * MARGIN) {
    const live = leases.nodes.filter(({ changedMs }) => changedMs > beganMs);
    if (live.length > 0) return live.map(({ name }) => name);
    await wait(POLL_MS);
  }
  return [];
}

/** Whether the shared store has anything that only a mesh of the shape `theirs` can read. */
async function wouldLoseData(
  theirs: MeshShape,
  isResize: boolean,
  { bus, config, storedStates }: MeshStartPorts,
): Promise<boolean> {
  const { journals = {}, seats = [], paused, isolated, avoided } = config.current;
  if (isResize && [seats, paused, isolated, avoided].some(({ length }) => length > 0)) return true;
  const logs = new Set(Object.keys(journals));
  for (let sector = 0; sector < theirs.sectors; sector++) {
    const states = storedStates.get(leaseKey(sector, theirs.sectors));
    if (typeof states === "number") return true;
    if (states !== undefined) logs.add(states);
  }
  for (const log of logs) {
    const journal = await readLog(bus, log);
    if (journal.hasStates || journal.operations.length > 0) return true;
    // A resize readdresses messages. With several journals, one may have finished what another still lists.
    const keepsMessages = isResize && logs.size === 1 && log in journals;
    if (!keepsMessages && journal.messages.length + journal.letters.length > 0) return true;
  }
  return false;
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
function resetConfig(
  { keyOrders = [], number }: SharedConfig,
  size: MeshShape,
): Partial<SharedConfig> {
  return { ...INITIAL_CONFIG, keyOrders, size, backups: {}, agendaGeneration: number + 1 };
}
