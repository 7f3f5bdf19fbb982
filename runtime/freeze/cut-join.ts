import { arrivalBytes } from "../../coordination/arrival-columns.ts";
import { moveArrivals } from "../../coordination/arrival-move.ts";
import { runsOf } from "../../coordination/growth-plan.ts";
import { createTopology, type Topology } from "../../coordination/topology.ts";
import type { Belonging } from "../../mailbox/belonging.ts";
import { PayloadCodec } from "../../mailbox/payload.ts";
import type { Shape } from "../../mailbox/shapes.ts";
import { type Cut, type CutCounts, type CutMessage, checkCut } from "../api/cut.ts";

/** Room for the payload that is read, bytes; it grows with a longer one. */
const SCRATCH_BYTES = 4_096;

/** The cut of one node, and the sectors that it ran: of others it knows nothing. */
export interface CutPart {
  readonly cut: Cut;
  readonly sectors: readonly number[];
}

/**
 * Puts the cuts of nodes that stood still together to the one of their mesh, from which one process can start. Payloads
 * are written with their keys, for each node numbers shapes in its own way. Spawned children, whose places each node
 * counts for itself, and operations that are out are not in it.
 */
export function joinCuts(parts: readonly CutPart[]): Cut {
  const [{ cut: first }] = parts;
  const topology = createTopology(first.topology);
  const own = parts.map((part) => partOf(part, topology));
  const messages = own.flatMap((part) => part.messages);
  const deadLetters = own.flatMap((part) => part.deadLetters ?? []).sort((a, b) => a.atMs - b.atMs);
  const cut: Cut = {
    ...first,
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
  };
  checkCut(cut);
  return cut;
}

/** What a node's agents have, readable by anybody. */
function partOf(
  { cut }: CutPart,
  { spawnBase }: Topology,
): Pick<Cut, "snapshots" | "messages" | "belongings" | "deadLetters"> {
  const readable = translator(cut.shapes);
  return {
    snapshots: cut.snapshots
      .filter(({ agent }) => agent < spawnBase)
      .map(({ agent, bytes }) => ({ agent, bytes: readable(bytes) })),
    messages: cut.messages
      .filter(({ target }) => target < spawnBase)
      .map((message) => readableMessage(message, readable, spawnBase)),
    deadLetters: (cut.deadLetters ?? []).map((letter) => {
      try {
        return readableMessage(letter, readable, spawnBase);
      } catch {
        // It may be dead because it cannot be decoded.
        return letter;
      }
    }),
    belongings: cut.belongings
      .filter((belonging) => !isOfChild(belonging, spawnBase))
      .map((one) => (one.kind === "timer" ? { ...one, bytes: readable(one.bytes) } : one)),
  };
}

function readableMessage<Message extends Pick<CutMessage, "payload" | "sender">>(
  message: Message,
  readable: (bytes: Uint8Array) => Uint8Array,
  spawnBase: number,
): Message {
  const { payload, sender } = message;
  return {
    ...message,
    sender: sender < spawnBase ? sender : -1,
    payload:
      payload !== undefined && "bytes" in payload ? { bytes: readable(payload.bytes) } : payload,
  };
}

function isOfChild(belonging: Belonging, spawnBase: number): boolean {
  if (belonging.kind === "child") return true;
  return (belonging.kind === "watch" ? belonging.watcher : belonging.agent) >= spawnBase;
}

/** Encodes payloads anew, with their keys instead of the numbers of these shapes. */
function translator(shapes: readonly Shape[]): (bytes: Uint8Array) => Uint8Array {
  const numbered = new PayloadCodec({ read: () => [...shapes], replace: () => false });
  const plain = PayloadCodec.forwarding();
  let scratch = new Uint8Array(SCRATCH_BYTES);
  return (bytes) => {
    if (bytes.length === 0) return bytes;
    if (bytes.length > scratch.length) scratch = new Uint8Array((bytes.length + 3) & ~3);
    scratch.set(bytes);
    const value = numbered.decode(new Int32Array(scratch.buffer), scratch, 0, bytes.length);
    const length = plain.encode(value);
    return plain.bytes.slice(0, length);
  };
}

/** The rows of each sector as the node had them that ran it; those of no sector as the first has them. */
function joinRows(parts: readonly CutPart[], topology: Topology): Cut["registry"] {
  const { rows, columns } = parts[0].cut.registry;
  const joined = Object.fromEntries(
    Object.entries(columns).map(([name, column]) => [name, column.slice()]),
  );
  for (const { cut, sectors } of parts.slice(1)) {
    const ranges = sectors.flatMap((sector) => rangesOf(sector, topology));
    for (const [name, column] of Object.entries(cut.registry.columns)) {
      const width = column.length / rows;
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

/** What each node knows of the agents that it ran, by runs of sectors. */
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

/** What is in force at any node. Each numbers its threats for itself: those of others get its place behind theirs. */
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
  const sum = (of: keyof CutCounts): number =>
    parts.reduce((all, { cut }) => all + cut.counts[of], 0);
  const [handled, expired, deadLettered] = [sum("handled"), sum("expired"), sum("deadLettered")];
  const accepted = handled + expired + deadLettered + inFlight;
  return {
    // What went from node to node was sent twice, and nothing is on its way any more.
    sent: accepted,
    accepted,
    handled,
    expired,
    deadLettered,
    inFlight,
    conflicts: sum("conflicts"),
    restarts: sum("restarts"),
    redelivered: sum("redelivered"),
    heartbeats: sum("heartbeats"),
  };
}
