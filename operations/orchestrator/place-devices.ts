/** The devices in `all`, a sector or a cluster: which of them such a selection includes, and which it leaves out. */
import type { Log } from "../../base/api/actor/ports.ts";
import type { LeftOut } from "../../base/api/mesh/operation-api.ts";
import { describeLeftOut } from "../../base/api/mesh/skip-counts.ts";
import type { KindOutline } from "../../base/api/named/named-agents.ts";
import type { IndexRange } from "../../base/coordination/topology/placement.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";

/** Lists the devices of this mesh. Services are not among them, because they take only named actions. */
export interface DeviceLists {
  deviceKinds(): readonly Pick<KindOutline, "name" | "all">[];
  /** The rows of `kind:*`. Other nodes' devices are as of the last refresh, or with `isLocal` left out. */
  rowsOf(selection: string, isLocal: boolean): Int32Array | undefined;
  /** Lists the enrolled devices of `kind:*`, for an operation on them. */
  refresh(selection: string): Promise<void> | undefined;
  /** Asks the other nodes for a kind's active devices, unless it just has. Waits only briefly, and never rejects. */
  recount(kind: string): Promise<void> | undefined;
  /** Gives these devices or services rows, even if they are offline. One for which there is no room is left out. */
  rowsOfDevices(names: readonly string[]): Promise<number[]>;
}

/**
 * A kind's devices are selected if it has `all: true`, or says nothing in a mesh without fixed agents. Next to fixed
 * agents a kind has to say so, because programs rely on `all` not moving their devices.
 */
export class PlaceDevices {
  readonly #lists: () => DeviceLists | undefined;
  readonly #log: Log;
  readonly #hasFixedAgents: boolean;
  /** The kinds that the log has named as left out. */
  readonly #logged = new Set<string>();

  constructor(topology: Topology, lists: () => DeviceLists | undefined, log: Log) {
    this.#hasFixedAgents = topology.named < topology.agents;
    this.#lists = lists;
    this.#log = log;
  }

  /** The rows in `place` of the devices that it selects, in no order. */
  selected(place: IndexRange, isLocal: boolean): number[] {
    return this.#kinds().flatMap((kind) =>
      this.#isSelected(kind) ? this.#rowsOf(kind, place, isLocal) : [],
    );
  }

  /** The rows of all devices in `place`, in no order. */
  every(place: IndexRange): number[] {
    return this.#kinds().flatMap((kind) => this.#rowsOf(kind, place, false));
  }

  /** Counts the capable devices in `place` whose kinds do not say whether it selects them. Logs each kind once. */
  leftOut(place: IndexRange, isCapable: (row: number) => boolean): LeftOut | undefined {
    const counts = this.#kinds()
      .filter((kind) => kind.all === undefined && this.#hasFixedAgents)
      .map(
        (kind) => [kind.name, this.#rowsOf(kind, place, false).filter(isCapable).length] as const,
      )
      .filter(([, count]) => count > 0);
    if (counts.length === 0) return undefined;
    const leftOut = Object.fromEntries(counts);
    if (counts.some(([name]) => !this.#logged.has(name)))
      this.#log.warn({ leftOut }, `a selection left out ${describeLeftOut(leftOut)}`);
    for (const [name] of counts) this.#logged.add(name);
    return leftOut;
  }

  /** Await it before selecting a place; undefined if the lists are current. */
  refresh(): Promise<void> | undefined {
    const lists = this.#lists();
    const pending = this.#kinds().flatMap(
      (kind) =>
        (this.#isSelected(kind) ? lists?.refresh(`${kind.name}:*`) : lists?.recount(kind.name)) ??
        [],
    );
    return pending.length === 0 ? undefined : Promise.all(pending).then(() => {});
  }

  #kinds(): ReturnType<DeviceLists["deviceKinds"]> {
    return this.#lists()?.deviceKinds() ?? [];
  }

  #isSelected({ all }: Pick<KindOutline, "all">): boolean {
    return all ?? !this.#hasFixedAgents;
  }

  #rowsOf(
    { name }: Pick<KindOutline, "name">,
    { from, to }: IndexRange,
    isLocal: boolean,
  ): number[] {
    const rows = this.#lists()?.rowsOf(`${name}:*`, isLocal) ?? [];
    return [...rows].filter((row) => row >= from && row < to);
  }
}
