import type { Cut } from "../../../base/api/mesh/cut.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import { createTopology, isNamedRow } from "../../../base/coordination/topology/topology.ts";
import { turnOfEventLoop } from "../../../base/platform/scheduler.ts";
import { readHead } from "../state/record.ts";
import { StateCodec } from "../state/state-codec.ts";
import { isDamaged } from "./damage.ts";
import { type Dump, readDump } from "./dump.ts";
import { readWrites } from "./row-writes.ts";
import { RESERVED_PREFIX } from "./store.ts";

type Counts = Record<string, number> | undefined;

/** The number of named agents in a cut, by kind; undefined if its mesh has no kinds. Throws CutError. */
export function countNamed(cut: Cut): Counts {
  for (const steps = countSteps(cut); ;) {
    const { done, value } = steps.next();
    if (done) return value;
  }
}

/** Like {@link countNamed}, but yields to the event loop between batches, so that it does not block a running mesh. */
export async function countNamedInSteps(cut: Cut): Promise<Counts> {
  for (const steps = countSteps(cut); ; await turnOfEventLoop()) {
    const { done, value } = steps.next();
    if (done) return value;
  }
}

/** The sorted names of the agents that have a damaged state or row in a dump. Rejects with CutError. */
export async function damagedIn(dump: Dump = []): Promise<string[]> {
  const names = new Set<string>();
  for (const { agents, bodies, pages } of readDump(dump)) {
    for (const { name, record } of agents) if (isDamaged(record)) names.add(name);
    for (const { name, body } of bodies) if (isDamaged(body)) names.add(name);
    for (const { name, rows } of pages)
      for (const [, value] of readWrites(rows)) if (isDamaged(value)) names.add(name);
    await turnOfEventLoop();
  }
  return [...names].sort();
}

function* countSteps(cut: Cut): Generator<void, Counts> {
  if (cut.stored === undefined) return undefined;
  const topology = createTopology(cut.topology);
  const codec = new StateCodec();
  const counts = new Map<string, number>();
  const count = (name: string): void => {
    const kind = kindOfName(name);
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
  };
  // A snapshot is newer than the store's entry of the same agent.
  const inSnapshots = new Set<string>();
  for (const { agent, bytes } of cut.snapshots) {
    if (!isNamedRow(topology, agent)) continue;
    const { name, isDestroyed } = readHead(codec.decode(bytes) as Uint8Array);
    inSnapshots.add(name);
    if (!isDestroyed) count(name);
  }
  for (const { agents } of readDump(cut.stored)) {
    for (const { name } of agents)
      if (!inSnapshots.has(name) && !name.startsWith(RESERVED_PREFIX)) count(name);
    yield;
  }
  return Object.fromEntries([...counts].sort(([one], [other]) => (one < other ? -1 : 1)));
}
