import type { ThreadView } from "../../actors/thread/memory.ts";
import { InvalidOptionError, MeshError, UnknownActorError } from "../../base/api/actor/errors.ts";
import type { Log } from "../../base/api/actor/ports.ts";
import type { AgentSelection, LeftOut } from "../../base/api/mesh/operation-api.ts";
import { describeSkips } from "../../base/api/mesh/skip-counts.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import {
  bitsOf,
  type CapabilityTable,
  hasCapability,
} from "../../base/coordination/registry/capability.ts";
import { CapableAgents } from "../../base/coordination/registry/capable-agents.ts";
import { expectedAgent, indexOfAddress } from "../../base/coordination/topology/address.ts";
import { runsOf, splitAtClusters } from "../../base/coordination/topology/growth-plan.ts";
import { IMPEDANCE_CLASSES } from "../../base/coordination/topology/impedance-class.ts";
import { couldSelectMembers } from "../../base/coordination/topology/live-names.ts";
import type { IndexRange } from "../../base/coordination/topology/placement.ts";
import {
  clusterOf,
  isNamedRow,
  kindOf,
  sectorOf,
  type Topology,
} from "../../base/coordination/topology/topology.ts";
import { roleNamesOf, rowsOfPart } from "../../base/coordination/topology/tree.ts";
import { memberRefIn, toUserRef } from "../../base/coordination/topology/tree-refs.ts";
import { type DeviceLists, PlaceDevices } from "./place-devices.ts";
import { countSkips, unroutable } from "./skips.ts";

/** Indices [from, to) of agents. */
export type AgentRange = IndexRange;

/** Agents that traffic may go to, and those that the routes exclude (`shut`), for example behind open breakers. */
export interface Routed {
  readonly agents: Int32Array;
  readonly shut: Int32Array;
}

/** Exactly these agents, which the runtime has chosen itself. It prints as `label`. */
export class RowSelection {
  /** Distinct and ascending. */
  readonly rows: Int32Array;
  readonly #label: string;

  constructor(label: string, rows: Int32Array) {
    this.#label = label;
    this.rows = rows;
  }

  toString(): string {
    return this.#label;
  }
}

/** A user's selection, or the runtime's own; undefined for all agents. */
export type Selection = AgentSelection | RowSelection | undefined;

/** Whether a selection is a list. InvalidOptionError if that is empty, or has an entry that is no text. */
export function isList(selection: unknown): selection is readonly string[] {
  if (!Array.isArray(selection)) return false;
  if (selection.length > 0 && selection.every((entry) => typeof entry === "string")) return true;
  throw new InvalidOptionError(
    "select",
    selection,
    'a text, or a list of at least one, such as ["line-1", "line-2"]',
  );
}

/** The entries of a selection, each once. */
function entriesOf(selection: unknown): readonly unknown[] {
  return isList(selection) ? distinct(selection) : [selection];
}

function distinct<Entry>(list: readonly Entry[]): Entry[] {
  return [...new Set(list)];
}

/** The rows that any entry of a list selects, ascending. */
function union(list: readonly string[], rowsOf: (entry: string) => Iterable<number>): Int32Array {
  const rows = new Set<number>();
  for (const entry of distinct(list)) for (const row of rowsOf(entry)) rows.add(row);
  return Int32Array.from(rows).sort();
}

/** What a task without `to` selects: all agents. */
export const ANY_AGENT = "best_available";

const NOBODY = new Int32Array(0);

/** Filters agents, keeping their order. A typed array's `filter` takes ten times as long: 5 ms for 30,000. */
export function pickAgents(agents: Int32Array, isMeant: (agent: number) => boolean): Int32Array {
  const picked = new Int32Array(agents.length);
  let count = 0;
  for (let i = 0; i < agents.length; i++) if (isMeant(agents[i])) picked[count++] = agents[i];
  return picked.subarray(0, count);
}

/** Resolves the selections of named agents, `kind:*` and `kind:key`, which include only active ones. */
export interface NamedSelections extends DeviceLists {
  /** Undefined for any other selection. Other nodes' agents are as of the last `refresh`, or with `isLocal` left out. */
  rowsOf(selection: string, isLocal: boolean): Int32Array | undefined;
  /** The name of the agent in a row. That of another node is as of the last `refresh`. */
  nameAt(row: number): string | undefined;
  /** Whether the agent in a row is a member of a kind with `http`. */
  isService(row: number): boolean;
  /** This node's services that take no calls. Those of other nodes are in no selection anyway. */
  watchedOnlyRows(): number[];
  /** The devices whose kinds name this impedance class; none for any other selection. */
  rowsOfClass(selection: string, isLocal: boolean): number[];
  /** Asks the other nodes for their agents of a selection; undefined if there is nothing to ask. */
  refresh(selection: string): Promise<void> | undefined;
}

/** Resolves selections to agents. */
export class Selector {
  readonly #view: ThreadView;
  readonly #capabilities: CapabilityTable;
  readonly #capable: CapableAgents;
  #allAgents: Int32Array | undefined;
  readonly #kinds: () => NamedSelections | undefined;
  readonly #devices: PlaceDevices;

  constructor(
    view: ThreadView,
    capabilities: CapabilityTable,
    kinds: () => NamedSelections | undefined,
    log: Log,
  ) {
    this.#devices = new PlaceDevices(view.topology, kinds, log);
    this.#view = view;
    this.#capabilities = capabilities;
    this.#kinds = kinds;
    this.#capable = new CapableAgents(view.registry, view.topology);
  }

  /** The agents that a selection names, without vacant places; see {@link selectAgents} and {@link NamedSelections}. */
  named(selection: AgentSelection | undefined, isLocal = true): Iterable<number> {
    if (isList(selection)) return union(selection, (entry) => this.named(entry, isLocal));
    const rows = this.#namedRows(selection, isLocal);
    if (rows !== undefined) return rows;
    const place = this.#placeOf(selection);
    const devices = place
      ? this.#devices.selected(place, isLocal)
      : this.#kinds()?.rowsOfClass(selection as string, isLocal);
    return withRows(this.#fixedAgents(selection), devices ?? []);
  }

  #fixedAgents(selection: string | undefined): Int32Array {
    const { registry, topology } = this.#view;
    const rows = Int32Array.from(selectAgents(this.#view, this.#capabilities, selection));
    return pickAgents(
      rows,
      (row) => registry.state[row] !== VACANT_SLOT && !isNamedRow(topology, row),
    );
  }

  /** The rows of `all`, a sector or a cluster; undefined for any other selection. */
  #placeOf(selection: unknown): AgentRange | undefined {
    const { topology } = this.#view;
    if (selection === undefined || selection === "all" || selection === ANY_AGENT)
      return { from: 0, to: topology.agents };
    const index = typeof selection === "string" ? indexOfAddress(topology, selection) : -1;
    if (index < 0 || ["agent", "spawned"].includes(kindOf(topology, index))) return undefined;
    const ranges = rangeOf(topology, index);
    return { from: ranges[0].from, to: ranges[ranges.length - 1].to };
  }

  /** The `leftOut` of a result, if the selection has one: see {@link PlaceDevices.leftOut}. */
  leftOut(selection: Selection, names: readonly string[]): { readonly leftOut?: LeftOut } {
    const places = entriesOf(selection).flatMap((entry) => this.#placeOf(entry) ?? []);
    if (places.length === 0) return {};
    const isCapable = this.#hasAll(names);
    // Another entry of a list may select the devices that a place leaves out.
    const listed = new Set(isList(selection) ? this.#agentsOf(selection) : []);
    const isLeftOut = (row: number): boolean =>
      isCapable(row) && !listed.has(row) && places.some(({ from, to }) => from <= row && row < to);
    const from = Math.min(...places.map((place) => place.from));
    const to = Math.max(...places.map((place) => place.to));
    const leftOut = this.#devices.leftOut({ from, to }, isLeftOut);
    return leftOut ? { leftOut } : {};
  }

  /** The agents that may get a task. If no fixed agent of a place has its capabilities, any device there that has them. */
  forTask(selection: Selection, names: readonly string[]): Int32Array {
    const agents = this.withCapabilities(selection, names);
    const place = names.length === 0 ? undefined : this.#placeOf(selection);
    if (!place || agents.some((agent) => !isNamedRow(this.#view.topology, agent))) return agents;
    return Int32Array.from(this.#devices.every(place).filter(this.#hasAll(names))).sort();
  }

  /** See {@link NamedSelections.nameAt}; undefined for a fixed agent. */
  nameAt(row: number): string | undefined {
    return isNamedRow(this.#view.topology, row) ? this.#kinds()?.nameAt(row) : undefined;
  }

  /** See {@link NamedSelections.isService}. */
  isService(row: number): boolean {
    return isNamedRow(this.#view.topology, row) && this.#kinds()?.isService(row) === true;
  }

  /** Await it before an operation: see {@link NamedSelections.refresh}. */
  refresh(selection: unknown): Promise<void> | undefined {
    if (Array.isArray(selection)) {
      const place = selection.find((entry) => this.#placeOf(entry));
      const others = distinct(selection).filter((entry) => !this.#placeOf(entry));
      // All places share one list of devices.
      const asked = (place === undefined ? others : [place, ...others]).flatMap(
        (entry) => this.refresh(entry) ?? [],
      );
      return asked.length === 0 ? undefined : Promise.all(asked).then(() => {});
    }
    if (this.#placeOf(selection)) return this.#devices.refresh();
    return typeof selection === "string" ? this.#kinds()?.refresh(selection) : undefined;
  }

  #namedRows(selection: string | undefined, isLocal: boolean): Int32Array | undefined {
    // A capability may contain a colon.
    if (typeof selection !== "string" || this.#capabilities.bitOf(selection) >= 0) return undefined;
    return this.#kinds()?.rowsOf(selection, isLocal);
  }

  /** Invalidates the cached list of all agents, after agents were added or removed. */
  invalidateAllAgents(): void {
    this.#allAgents = undefined;
  }

  /** Splits the agents of a selection that have all of these capabilities. MeshError MESH_NOBODY if none is routable. */
  split(selection: Selection, names: readonly string[]): Routed {
    const { agents, shut } = this.route(this.#forOperation(selection, names), selection, names);
    if (agents.length > 0) return { agents, shut };
    throw this.#noAgentError(selection, names, shut);
  }

  /** Like {@link withCapabilities}, but throws MESH_NOBODY if there are none. */
  selected(selection: Selection, names: readonly string[]): Int32Array {
    const agents = this.#forOperation(selection, names);
    if (agents.length > 0) return agents;
    throw this.#noAgentError(selection, names, NOBODY);
  }

  /** Throws InvalidOptionError for a child. It is in no sector, so no coordinator would send it anything. */
  #forOperation(selection: Selection, names: readonly string[]): Int32Array {
    const agents = this.withCapabilities(selection, names);
    if ((agents.at(-1) ?? -1) < this.#view.topology.spawnBase) return agents;
    throw new InvalidOptionError(
      "select",
      selection,
      "no child: select its fixed ancestor, or use tell or ask",
    );
  }

  /** Throws InvalidOptionError if a selection or a capability is unknown. It works before the named agents or members are there. */
  checkSpelling(selection: Selection, names: readonly string[]): void {
    const kinds = this.#view.names?.outline.map(({ name }) => `${name}:`) ?? [];
    this.#bitsOf(names);
    for (const entry of entriesOf(selection) as (string | undefined)[])
      if (
        !kinds.some((prefix) => String(entry).startsWith(prefix)) &&
        !couldSelectMembers(this.#view.topology.tree, String(entry))
      )
        selectAgents(this.#view, this.#capabilities, entry);
  }

  /** The entries of a selection that name agents of the app's kinds. Those agents may be stored and not active. */
  storedIn(selection: Selection): string[] {
    const kinds = this.#view.names?.outline.filter(({ remote }) => !remote) ?? [];
    const capabilities = this.capabilitiesIn(selection);
    return entriesOf(selection).filter(
      (entry): entry is string =>
        typeof entry === "string" &&
        !capabilities.includes(entry) &&
        kinds.some(({ name }) => entry.startsWith(`${name}:`)),
    );
  }

  /** The rows of `kind:*`. Other nodes' agents are as of the last `refresh`, or with `isLocal` left out. */
  activeOfKind(selection: string, isLocal: boolean): Int32Array {
    return this.#namedRows(selection, isLocal) ?? NOBODY;
  }

  #noAgentError(selection: Selection, names: readonly string[], shut: Int32Array): MeshError {
    const what = names.length === 0 ? "" : ` that can ${names.join(", ")}`;
    return new MeshError(
      "MESH_NOBODY",
      `select: expected at least one agent${what}, ${selection ?? "the mesh"} has none${this.#describeUnroutable(shut)}`,
    );
  }

  /** Splits agents by the current routes for this selection and these capabilities. */
  route(all: Int32Array, selection: Selection, names: readonly string[]): Routed {
    if (this.#view.routes.isClear) return { agents: all, shut: NOBODY };
    const bits = this.bitsFor(selection, names);
    const agents = pickAgents(all, (agent) => this.isRoutable(agent, bits));
    if (agents.length === all.length) return { agents, shut: NOBODY };
    return { agents, shut: pickAgents(all, (agent) => !this.isRoutable(agent, bits)) };
  }

  #describeUnroutable(shut: Int32Array): string {
    if (shut.length === 0) return "";
    const { circuit_open: open, revoked, ...others } = countSkips(unroutable(this.#view, shut));
    const reasons = [
      open === undefined ? "" : `${open} are behind open circuits`,
      revoked === undefined ? "" : `the keys of ${revoked} are revoked`,
      describeSkips(others),
    ];
    return `: ${reasons.filter((reason) => reason !== "").join(", ")}`;
  }

  /** The selected agents that have all of these capabilities, whether or not they are routable. */
  withCapabilities(selection: Selection, names: readonly string[]): Int32Array {
    const isCapable = this.#hasAll(names);
    const agents = this.#callable(this.#agentsOf(selection));
    return names.length === 0 ? agents : pickAgents(agents, isCapable);
  }

  /** Like {@link withCapabilities}, without the members whose refs are above `lastRef`. A name that is gone selects none. */
  amongMembers(selection: Selection, names: readonly string[], lastRef: number): Int32Array {
    const { topology } = this.#view;
    const rows = entriesOf(selection).flatMap((entry) => [
      ...(attempt(() => this.withCapabilities(entry as Selection, names)) ?? []),
    ]);
    const isEarlier = (row: number): boolean => memberRefIn(toUserRef(topology, row)) <= lastRef;
    return Int32Array.from(new Set(rows.filter(isEarlier))).sort();
  }

  #hasAll(names: readonly string[]): (agent: number) => boolean {
    const [low, high] = this.#bitsOf(names);
    const { capabilitiesLow, capabilitiesHigh } = this.#view.registry;
    return (agent) =>
      (low & ~capabilitiesLow[agent]) === 0 && (high & ~capabilitiesHigh[agent]) === 0;
  }

  /** Whether the agent is routable for all capabilities in `bits`. */
  isRoutable(agent: number, bits: readonly number[]): boolean {
    const { routes } = this.#view;
    if (!routes.isRoutable(agent)) return false;
    for (const bit of bits) if (!routes.isRoutable(agent, bit)) return false;
    return true;
  }

  /** Bits of capabilities that a selection and a list of names ask for. */
  bitsFor(selection: Selection, names: readonly string[]): readonly number[] {
    const all = [...names, ...this.capabilitiesIn(selection)];
    return all.map((name) => this.#capabilities.bitOf(name));
  }

  /** The entries of a selection that are capabilities. */
  capabilitiesIn(selection: Selection): readonly string[] {
    return entriesOf(selection).filter(
      (entry): entry is string => typeof entry === "string" && this.#capabilities.bitOf(entry) >= 0,
    );
  }

  #callable(agents: Int32Array): Int32Array {
    const watched = this.#kinds()?.watchedOnlyRows() ?? [];
    if (watched.length === 0) return agents;
    const rows = new Set(watched);
    return pickAgents(agents, (agent) => !rows.has(agent));
  }

  /** Do not mutate the result: the list of all fixed agents, the most common selection, is cached. */
  #agentsOf(selection: Selection): Int32Array {
    if (selection instanceof RowSelection) return selection.rows;
    if (isList(selection)) return union(selection, (entry) => this.#agentsOf(entry));
    if (selection !== undefined && selection !== "all") {
      const rows = this.#namedRows(selection, false);
      if (rows !== undefined) return rows;
      const bit = this.#capabilities.bitOf(selection);
      // An address and a class come first, as in `selectAgents`: no capability may hide them.
      if (bit < 0 || isPlace(this.#view.topology, selection))
        return Int32Array.from(this.named(selection, false));
      this.#capable.refresh();
      // Exclude spawned children, which are in no sector's bitmap.
      return pickAgents(this.#capable.having(bit), (agent) => agent < this.#view.topology.agents);
    }
    this.#allAgents ??= this.#fixedAgents(undefined);
    const whole = { from: 0, to: this.#view.topology.agents };
    return withRows(this.#allAgents, this.#devices.selected(whole, false));
  }

  #bitsOf(names: readonly string[]): readonly [low: number, high: number] {
    try {
      return bitsOf(this.#capabilities, names);
    } catch (error) {
      const expected = `capabilities of this mesh (${this.#capabilities.names.join(", ") || "nothing"})`;
      if (error instanceof RangeError)
        throw new InvalidOptionError("requiresCapabilities", names.join(", "), expected);
      throw error;
    }
  }
}

/**
 * Indices of the agents that a selection names: everything (undefined or `all`), an address of an agent,
 * cluster or sector, an impedance class, or a capability. InvalidOptionError when it is none of these.
 */
export function selectAgents(
  {
    topology,
    registry,
    names,
  }: Pick<ThreadView, "topology" | "registry"> & Partial<Pick<ThreadView, "names">>,
  capabilities: CapabilityTable,
  selection: string | undefined,
): Iterable<number> {
  if (selection === undefined || selection === "all") return range(0, topology.agents);
  const index = indexOfAddress(topology, selection);
  if (index >= 0) {
    const ranges = rangeOf(topology, index);
    return range(ranges[0].from, ranges[ranges.length - 1].to);
  }
  const ofTree = rowsOfPart(topology.tree, selection);
  if (ofTree !== undefined) return ofTree;
  const classIndex = IMPEDANCE_CLASSES.findIndex((profile) => profile.name === selection);
  // A device gives its row the class of its kind.
  const classOf = (agent: number): number =>
    (isNamedRow(topology, agent) ? registry.class : topology.classOf)[agent];
  if (classIndex >= 0) return range(0, topology.agents, (agent) => classOf(agent) === classIndex);
  const bit = capabilities.bitOf(selection);
  if (bit >= 0) return range(0, topology.agents, (agent) => hasCapability(registry, agent, bit));
  const kinds = names?.outline.map(({ name }) => `${name}:*`).join(", ");
  const { layout } = topology.tree ?? {};
  const parts =
    layout &&
    `a role (${roleNamesOf(layout).join(", ")}), a group (${layout.map(({ name }) => name).join(", ")}), a role within a cluster or group, `;
  throw new InvalidOptionError(
    "selection",
    selection,
    `${parts ?? ""}${kinds ? `a kind (${kinds}), ` : ""}\`all\`, an address (sector-1, sector-1/cluster-1, …/agent-1), an impedance class or a capability`,
  );
}

/** `agents` and further rows, ascending. */
export function withRows(agents: Int32Array, rows: ArrayLike<number>): Int32Array {
  if (rows.length === 0) return agents;
  const all = new Int32Array(agents.length + rows.length);
  all.set(agents);
  all.set(rows, agents.length);
  return all.sort();
}

/** Whether a selection is an address, a role, a group or an impedance class. */
function isPlace(topology: Topology, selection: string): boolean {
  return (
    indexOfAddress(topology, selection) >= 0 ||
    rowsOfPart(topology.tree, selection) !== undefined ||
    IMPEDANCE_CLASSES.some(({ name }) => name === selection)
  );
}

/**
 * The agents below an address, or the places of a role or group. No range spans two sectors, because a sector lives on one
 * thread. Throws UnknownActorError for any other text.
 */
export function selectRange(topology: Topology, address: string): readonly AgentRange[] {
  const index = indexOfAddress(topology, address);
  const places = index < 0 ? rowsOfPart(topology.tree, address) : undefined;
  if (places !== undefined) return runsOf(places).flatMap((run) => splitAtClusters(topology, run));
  if (index < 0)
    throw new UnknownActorError(
      address,
      topology.tree === undefined
        ? "an address of an agent, a cluster, a sector or the orchestrator"
        : `a cluster, a role, or ${expectedAgent(topology, address)}`,
    );
  return rangeOf(topology, index);
}

function rangeOf(topology: Topology, index: number): readonly AgentRange[] {
  const { agentsPerCluster, agentsPerSector } = topology;
  const nth = (n: number, size: number): AgentRange => ({ from: n * size, to: (n + 1) * size });
  switch (kindOf(topology, index)) {
    case "agent":
    case "spawned":
      return [nth(index, 1)];
    case "lead":
      return [nth(clusterOf(topology, index), agentsPerCluster)];
    case "coordinator":
      return [nth(sectorOf(topology, index), agentsPerSector)];
    case "orchestrator":
      return Array.from({ length: topology.sectors }, (_, sector) => nth(sector, agentsPerSector));
  }
}

function* range(from: number, to: number, keep?: (agent: number) => boolean): Iterable<number> {
  for (let agent = from; agent < to; agent++) if (keep?.(agent) !== false) yield agent;
}
