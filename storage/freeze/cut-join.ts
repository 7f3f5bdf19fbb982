import { type Cut, type CutCounts, type CutMessage, checkCut } from "../../base/api/mesh/cut.ts";
import { arrivalBytes } from "../../base/coordination/prediction/arrival-columns.ts";
import { moveArrivals } from "../../base/coordination/prediction/arrival-move.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { runsOf } from "../../base/coordination/topology/growth-plan.ts";
import {
  createTopology,
  sectorOf,
  type Topology,
} from "../../base/coordination/topology/topology.ts";
import type { ActorResource } from "../../mailbox/actor-resource.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import type { Shape } from "../../mailbox/values/shapes.ts";
import { cutCounts } from "./cut-counts.ts";
import { ownerOf, withChildRows } from "./cut-rows.ts";

/** One node's cut and the sectors that the node ran. The cut has nothing valid about other sectors. */
export interface CutPart {
  readonly cut: Cut;
  readonly sectors: readonly number[];
}

/**
 * Merges the cuts of frozen nodes into one cut of the whole mesh, from which a single process can start. Payloads are
 * re-encoded with their keys, because each node numbers shapes differently. Spawned children, whose slots are per node,
 * and operations in flight are left out.
 */
export function joinCuts(parts: readonly CutPart[]): Cut {
  const [{ cut: first }] = parts;
  const topology = createTopology(first.topology);
  const own = parts.map((part) => partOf(part, topology));
  const messages = own.flatMap((part) => part.messages);
  const deadLetters = own.flatMap((part) => part.deadLetters ?? []).sort((a, b) => a.atMs - b.atMs);
  const events = own.flatMap((part) => part.events ?? []);
  const cut: Cut = withChildRows({
    ...first,
    ...(events.length > 0 && { events }),
    ...(deadLetters.length > 0 && { deadLetters }),
    epoch: Math.max(...parts.map((part) => part.cut.epoch)),
    shapes: [],
    snapshots: own.flatMap((part) => part.snapshots).sort((a, b) => a.agent - b.agent),
    messages,
    belongings: own.flatMap((part) => part.belongings),
    operations: [],
    gathers: [],
    registry: joinRows(parts, topology),
    arrivals: { kind: first.arrivals.kind, shares: joinArrivals(parts, topology) },
    ...joinGuards(parts),
    counts: joinCounts(parts, messages.length),
  });
  checkCut(cut);
  return cut;
}

/** The data of a node's agents, encoded without that node's shape table. */
function partOf(
  { cut, sectors }: CutPart,
  topology: Topology,
): Pick<Cut, "snapshots" | "messages" | "belongings" | "deadLetters" | "events"> {
  const { spawnBase } = topology;
  const readable = translator(cut.shapes);
  const own = new Set([...sectors, -1]);
  // A node that has restarted still has its journal's states of sectors that others have continued since.
  const isOwn = (agent: number): boolean => agent < spawnBase && own.has(sectorOf(topology, agent));
  const isKept = (resource: ActorResource): boolean => {
    // A note of a turn's sends travels with its message.
    if (resource.kind === "sent") return resource.agent < spawnBase;
    return resource.kind !== "child" && isOwn(ownerOf(resource));
  };
  const readableMessage = <M extends Pick<CutMessage, "payload" | "sender">>(message: M): M => {
    const { payload, sender } = message;
    return {
      ...message,
      sender: sender < spawnBase ? sender : -1,
      payload: payload && "bytes" in payload ? { bytes: readable(payload.bytes) } : payload,
    };
  };
  return {
    snapshots: cut.snapshots
      .filter(({ agent }) => isOwn(agent))
      .map(({ agent, bytes }) => ({ agent, bytes: readable(bytes) })),
    messages: cut.messages.filter(({ target }) => target < spawnBase).map(readableMessage),
    // It may be a dead letter because it cannot be decoded.
    deadLetters: (cut.deadLetters ?? []).map((letter) =>
      attempt(() => readableMessage(letter), letter),
    ),
    events: (cut.events ?? []).map((event) => ({ ...event, bytes: readable(event.bytes) })),
    belongings: cut.belongings
      .filter(isKept)
      .map((one) => (one.kind === "timer" ? { ...one, bytes: readable(one.bytes) } : one)),
  };
}

/** Returns a function that re-encodes payloads with their keys instead of these shapes' numbers. */
function translator(shapes: readonly Shape[]): (bytes: Uint8Array) => Uint8Array {
  const numbered = PayloadCodec.ofShapes(shapes);
  const plain = PayloadCodec.forwarding();
  return (bytes) => (bytes.length === 0 ? bytes : plain.encodeBytes(numbered.decodeBytes(bytes)));
}

/** Takes each sector's rows from the node that ran it, and all other rows from the first node. */
function joinRows(parts: readonly CutPart[], topology: Topology): Cut["registry"] {
  const { rows, columns } = parts[0].cut.registry;
  const joined = Object.fromEntries(
    Object.entries(columns).map(([name, column]) => [name, column.slice()]),
  );
  for (const { cut, sectors } of parts.slice(1)) {
    const ranges = sectors.flatMap((sector) => rangesOf(sector, topology));
    for (const [name, column] of Object.entries(cut.registry.columns)) {
      const width = column.length / cut.registry.rows;
      for (const [from, to] of ranges)
        joined[name].set(column.subarray(from * width, to * width), from * width);
    }
  }
  return { rows, columns: joined };
}

/** Rows of a sector: its agents, its leads, its coordinator. */
function rangesOf(
  sector: number,
  { agentsPerSector, clustersPerSector, leadBase, coordinatorBase }: Topology,
): readonly (readonly [from: number, to: number])[] {
  const lead = leadBase + sector * clustersPerSector;
  return [
    [sector * agentsPerSector, (sector + 1) * agentsPerSector],
    [lead, lead + clustersPerSector],
    [coordinatorBase + sector, coordinatorBase + sector + 1],
  ];
}

/** Each node's arrival estimates for its own agents, by ranges of consecutive sectors. */
function joinArrivals(
  parts: readonly CutPart[],
  { agentsPerSector }: Topology,
): Cut["arrivals"]["shares"] {
  return parts.flatMap(({ cut, sectors }) =>
    runsOf([...sectors].sort((a, b) => a - b)).map((run) => {
      const [from, to] = [run.from * agentsPerSector, run.to * agentsPerSector];
      const memory = new SharedArrayBuffer(arrivalBytes(to - from));
      moveArrivals(cut.arrivals.shares, memory, from, to);
      return { from, to, bytes: new Uint8Array(memory).slice() };
    }),
  );
}

/** The safeguards of all nodes. Threat ids are per node, so all but the first node's get its position as a suffix. */
function joinGuards(parts: readonly CutPart[]): Pick<Cut, "guards"> {
  const all = parts.flatMap(({ cut: { guards } }, place) => {
    const idOf = (id: string): string => (place === 0 ? id : `${id}-${place + 1}`);
    if (guards === undefined) return [];
    return {
      ...guards,
      threats: guards.threats.map((threat) => ({ ...threat, id: idOf(threat.id) })),
      suspended: guards.suspended.map(([name, id]) => [name, idOf(id)] as const),
    };
  });
  if (all.length === 0) return {};
  return {
    guards: {
      ...all[0],
      circuits: all.flatMap(({ circuits }) => circuits),
      threats: all.flatMap(({ threats }) => threats),
      suspended: all.flatMap(({ suspended }) => suspended),
    },
  };
}

function joinCounts(parts: readonly CutPart[], inFlight: number): CutCounts {
  const sums = cutCounts((name) => parts.reduce((sum, { cut }) => sum + cut.counts[name], 0));
  const accepted = sums.handled + sums.expired + sums.deadLettered + inFlight;
  // Messages between nodes were counted as sent twice, and none is in transit now.
  return { ...sums, sent: accepted, accepted, inFlight };
}
