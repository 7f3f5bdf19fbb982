import type { Cut, CutCounts, CutMessage } from "../../base/api/mesh/cut.ts";
import { bytesPerRow } from "../../base/coordination/primitives/columns.ts";
import { AGENT_STATES } from "../../base/coordination/registry/agent-state.ts";
import { REGISTRY_LAYOUT } from "../../base/coordination/registry/registry.ts";
import { addressOf } from "../../base/coordination/topology/address.ts";
import { withSpawnCapacity } from "../../base/coordination/topology/spawn-capacity.ts";
import { topologyWithMembers } from "../../base/coordination/topology/stored-members.ts";
import { isOccupiedAtStart, type Topology } from "../../base/coordination/topology/topology.ts";
import type { ActorResource } from "../../mailbox/actor-resource.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";

/** The differences from one cut to another. Lists are in index order and have at most `limit` items each. */
export interface CutDiff {
  readonly takenMs: readonly [number, number];
  readonly agents: {
    /** The number of changes of each kind. */
    readonly counts: Readonly<Record<AgentChange["change"], number>>;
    readonly changes: readonly AgentChange[];
  };
  readonly messages: {
    /** In flight in both. */
    readonly same: number;
    readonly gone: number;
    readonly new: number;
    readonly changes: readonly MessageChange[];
  };
  /** Timers, spawned children, death watches and send records of open turns: how many more the second cut has. */
  readonly belongings: Readonly<Record<ActorResource["kind"], number>>;
  /** By registry column: the number of agents for which it differs. */
  readonly estimates: Readonly<Record<string, number>>;
  readonly routes: { readonly gone: readonly string[]; readonly new: readonly string[] };
  /** The second cut's counts minus the first's. */
  readonly counts: Readonly<Record<keyof CutCounts, number>>;
}

/** An agent that differs between the cuts. */
export interface AgentChange {
  readonly address: string;
  /** Its snapshot was added, lost or changed. `moved` means the same snapshot but another operational state. */
  readonly change: "added" | "lost" | "changed" | "moved";
  readonly from?: string;
  readonly to?: string;
}

/** A message that only one of the cuts has. */
export interface MessageChange {
  readonly change: "gone" | "new";
  readonly target: string;
  readonly sender: string | undefined;
  readonly sequence: number;
}

/** Compares two cuts. Throws RangeError when their topologies differ. */
export function diffCuts(first: Cut, second: Cut, limit: number = 100): CutDiff {
  const own = topologyWithMembers(first);
  const other = topologyWithMembers(second);
  const topology = withSpawnCapacity(own, Math.max(own.spawnCapacity, other.spawnCapacity));
  for (const field of ["sectors", "clustersPerSector", "agentsPerCluster"] as const) {
    if (topology[field] !== other[field])
      throw new RangeError(
        `topology.${field}: expected the same in both, got ${topology[field]} and ${other[field]}`,
      );
  }
  return {
    takenMs: [first.takenMs, second.takenMs],
    agents: diffAgents(topology, other, first, second, limit),
    messages: diffMessages(topology, first, second, limit),
    belongings: diffResources(first, second),
    estimates: diffEstimates(topology, first, second),
    routes: diffRoutes(first, second),
    counts: diffCounts(first.counts, second.counts),
  };
}

/** `later` is the topology of the second cut, which may have other members. */
function diffAgents(
  topology: Topology,
  later: Topology,
  first: Cut,
  second: Cut,
  limit: number,
): CutDiff["agents"] {
  const before = snapshotsOf(first);
  const after = snapshotsOf(second);
  const counts = { added: 0, lost: 0, changed: 0, moved: 0 };
  const changes: AgentChange[] = [];
  for (let agent = 0; agent < topology.rows; agent++) {
    // Skip the roles, which have no state; spawned children come after them.
    if (agent === topology.agents) agent = topology.spawnBase;
    if (agent >= topology.rows) break;
    const [from, to] = [stateOf(first, agent), stateOf(second, agent)];
    const change = changeOf(before(agent), after(agent), from !== to);
    if (change === undefined) continue;
    counts[change]++;
    if (changes.length >= limit) continue;
    const address = addressOf(
      isOccupiedAtStart(topology, agent) || agent >= later.agents ? topology : later,
      agent,
    );
    changes.push({ address, change, ...(from !== to && { from, to }) });
  }
  return { counts, changes };
}

function changeOf(
  before: string | undefined,
  after: string | undefined,
  moved: boolean,
): AgentChange["change"] | undefined {
  if (before === after) return moved ? "moved" : undefined;
  if (before === undefined) return "added";
  return after === undefined ? "lost" : "changed";
}

/** Each agent's snapshot in a comparable form, independent of the cut's shape table. */
function snapshotsOf(cut: Cut): (agent: number) => string | undefined {
  const codec = PayloadCodec.ofShapes(cut.shapes, { mode: "forward" });
  const byAgent = new Map(cut.snapshots.map(({ agent, bytes }) => [agent, bytes]));
  return (agent) => {
    const bytes = byAgent.get(agent);
    if (bytes === undefined) return undefined;
    const length = codec.encodeKeyed(codec.decodeBytes(bytes));
    return Buffer.from(codec.bytes.subarray(0, length)).toString("latin1");
  };
}

function stateOf(cut: Cut, agent: number): string {
  return AGENT_STATES[cut.registry.columns.state?.[agent] ?? 0] ?? "unknown";
}

function diffMessages(
  topology: Topology,
  first: Cut,
  second: Cut,
  limit: number,
): CutDiff["messages"] {
  const before = new Set(first.messages.map(idOf));
  const after = new Set(second.messages.map(idOf));
  const gone = first.messages.filter((message) => !after.has(idOf(message)));
  const added = second.messages.filter((message) => !before.has(idOf(message)));
  const changes = [...gone, ...added].slice(0, Math.max(0, limit)).map(
    ({ target, sender, sequence }, i): MessageChange => ({
      change: i < gone.length ? "gone" : "new",
      target: addressOf(topology, target),
      sender: sender < 0 ? undefined : addressOf(topology, sender),
      sequence,
    }),
  );
  return { same: before.size - gone.length, gone: gone.length, new: added.length, changes };
}

function diffResources(first: Cut, second: Cut): CutDiff["belongings"] {
  const more = { timer: 0, child: 0, watch: 0, sent: 0 };
  for (const { kind } of second.belongings) more[kind]++;
  for (const { kind } of first.belongings) more[kind]--;
  return more;
}

function idOf({ sender, sequence, target }: CutMessage): string {
  return `${sender} ${sequence} ${target}`;
}

const REPORTED_COLUMNS: ReadonlySet<string> = new Set(["state", "lastHeartbeatMs"]);

function diffEstimates(topology: Topology, first: Cut, second: Cut): Record<string, number> {
  const differ: Record<string, number> = {};
  for (const [name, type] of Object.entries(REGISTRY_LAYOUT)) {
    const column = first.registry.columns[name];
    const other = second.registry.columns[name];
    // State changes are reported per agent, and heartbeat times always differ.
    if (column === undefined || other === undefined || REPORTED_COLUMNS.has(name)) continue;
    const bytes = bytesPerRow({ [name]: type });
    const agents = new Set<number>();
    for (let at = 0; at < topology.agents * bytes; at++)
      if (column[at] !== other[at]) agents.add(Math.floor(at / bytes));
    if (agents.size > 0) differ[name] = agents.size;
  }
  return differ;
}

function diffRoutes(first: Cut, second: Cut): CutDiff["routes"] {
  const names = ({ routes }: Cut): string[] =>
    routes.map(({ target, capability }) =>
      capability === undefined ? target : `${target} for ${capability}`,
    );
  const before = names(first);
  const after = names(second);
  return {
    gone: before.filter((name) => !after.includes(name)),
    new: after.filter((name) => !before.includes(name)),
  };
}

function diffCounts(first: CutCounts, second: CutCounts): Record<keyof CutCounts, number> {
  const keys = Object.keys(first) as (keyof CutCounts)[];
  return Object.fromEntries(
    keys.map((key) => [key, second[key] - first[key]]),
  ) as CutDiff["counts"];
}
