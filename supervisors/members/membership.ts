import { InvalidOptionError, MeshError, MeshStoppedError } from "../../base/api/actor/errors.ts";
import type { Added } from "../../base/api/mesh/tree.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { addressOf, indexOfAddress } from "../../base/coordination/topology/address.ts";
import type { MemberTable } from "../../base/coordination/topology/member-table.ts";
import { clusterOf, leadOf, type Topology } from "../../base/coordination/topology/topology.ts";
import type { PlacedTree } from "../../base/coordination/topology/tree.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import { CallQueue } from "./call-queue.ts";
import { FreePlaces, type LivePart } from "./free-places.ts";
import { MemberChanges, type MemberChangesPorts } from "./member-changes.ts";
import { checkRemovable, livePartOf, ownNameOf } from "./member-names.ts";

/** Maximum encoded size of a member's arguments, bytes. It is at most half of `maxPayloadBytes`. */
export const MAX_ARGS_BYTES: number = 16 * 1024;
/** How long an `add` waits for a vacant place that an operation still addresses, ms. */
export const MAX_PLACE_WAIT_MS = 120_000;
const POLL_MS = 20;

/** The parts of the mesh that membership uses. */
export interface MembershipPorts extends MemberChangesPorts {
  isAddressed(row: number): boolean;
  isRunning(): boolean;
  /** Throws MESH_FROZEN while the mesh is frozen on request, and MESH_JOURNAL_DISK while its disk fails. */
  assertCanStore(what: string): void;
}

/**
 * `mesh.add` and `mesh.remove`. The calls for one name take effect in order. A cluster leaves after the changes in it that have
 * begun, and before those that follow. Other calls do not wait for each other.
 */
export class Membership {
  readonly #ports: MembershipPorts;
  readonly #topology: Topology;
  readonly #tree: PlacedTree;
  readonly #table: MemberTable;
  readonly #places: FreePlaces;
  readonly #changes: MemberChanges;
  readonly #queue: CallQueue;
  /** By the last part of a name: its latest call. */
  readonly #calls = new Map<string, Promise<unknown>>();
  /** By cluster: the changes of its members that have begun. */
  readonly #changing = new Map<number, Set<Promise<void>>>();
  /** By row: the removal of its member. */
  readonly #leaving = new Map<number, Promise<void>>();

  constructor(ports: MembershipPorts) {
    const { view } = ports.thread;
    this.#ports = ports;
    this.#topology = view.topology;
    this.#tree = view.topology.tree as PlacedTree;
    this.#table = this.#tree.members as MemberTable;
    this.#places = new FreePlaces(view, ports.isAddressed);
    this.#queue = new CallQueue(ports.later);
    this.#changes = new MemberChanges(ports, this.#places);
  }

  /** Whether a call has not ended. */
  get isBusy(): boolean {
    return this.#calls.size > 0 || this.#queue.hasWaiting;
  }

  /** See `Mesh.add`. */
  add(part: string, key: string, given: unknown): Promise<Added> {
    this.#assertOpen("add");
    const own = ownNameOf(this.#tree, part, key);
    const args = this.#encode(given);
    return this.#queue.run(() => this.#add(part, key, own, args));
  }

  #add(part: string, key: string, own: string, args: Uint8Array): Promise<Added> {
    const head = part.includes("/") ? part.slice(0, part.indexOf("/")) : undefined;
    const name = head === undefined ? own : `${head}/${own}`;
    return this.#inOrder(own, head, async () => {
      const endMs = this.#nowMs + MAX_PLACE_WAIT_MS;
      for (;;) {
        const live = livePartOf(this.#tree, part);
        const closing = head === undefined ? undefined : this.#removalAround(live.index, own);
        if (closing !== undefined) {
          await closing;
          continue;
        }
        if (this.#isMember(live, own)) return { name, added: false };
        const row = this.#places.take(live);
        if (row !== undefined) {
          await this.#within(row, this.#changes.fill(row, name, key, args));
          return { name, added: true };
        }
        this.#assertRoomComes(live, part, endMs);
        await pauseOn(this.#ports.later, POLL_MS);
        if (!this.#ports.isRunning()) throw new MeshStoppedError();
      }
    });
  }

  #encode(args: unknown): Uint8Array {
    const { codec, plan } = this.#ports.thread;
    const length = args === undefined ? 0 : codec.encodeKeyed(args, "args");
    const most = Math.min(MAX_ARGS_BYTES, Math.floor(plan.maxPayloadBytes / 2));
    if (length <= most) return codec.bytes.slice(0, length);
    throw new InvalidOptionError("args", undefined, {
      problem: `expected at most ${most} bytes, got ${length}; send the member the rest in a message`,
    });
  }

  /** Whether the part has this member. Throws MESH_KEY_TAKEN if anything else has its name. */
  #isMember({ index, role }: LivePart, own: string): boolean {
    const cluster = this.#tree.clusterNamed.get(own);
    const isHere =
      role === undefined
        ? cluster !== undefined && this.#tree.groupOf[cluster] === index
        : this.#table.rowIn(index, own) >= 0;
    if (isHere) return true;
    const other =
      cluster === undefined ? this.#table.rowsOfName(own)[0] : leadOf(this.#topology, cluster);
    if (other === undefined) return false;
    throw new MeshError(
      "MESH_KEY_TAKEN",
      `add: key: ${addressOf(this.#topology, other)} has the name ${own}; remove it first, or use another key`,
    );
  }

  /** Throws MESH_NO_ROOM unless a place of the part is about to be free. */
  #assertRoomComes(live: LivePart, part: string, endMs: number): void {
    const rows = this.#places.rowsOf(live);
    if (rows.some((row) => this.#leaving.has(row))) return;
    if (!this.#places.hasVacant(live))
      throw new MeshError(
        "MESH_NO_ROOM",
        `add: ${part} has its max of ${rows.length} members; remove one, or raise max in the tree`,
      );
    if (this.#nowMs < endMs) return;
    throw new MeshError(
      "MESH_NO_ROOM",
      `add: the free places of ${part} had members of an operation that is still open; let it end or cancel it, or raise max in the tree`,
    );
  }

  /** See `Mesh.remove`. */
  remove(name: string): Promise<boolean> {
    this.#assertOpen("remove");
    return this.#queue.run(() => this.#remove(name));
  }

  #remove(name: string): Promise<boolean> {
    const first = indexOfAddress(this.#topology, name);
    checkRemovable(this.#topology, name, first);
    // A numeric address means the member that is there now.
    if (first >= 0 && this.#table.stampOf(first) <= 0) return Promise.resolve(false);
    const full = first < 0 ? name : addressOf(this.#topology, first);
    const own = full.slice(full.indexOf("/") + 1);
    // An earlier call may yet give a short name another cluster.
    const wanted = name === own ? own : full;
    return this.#inOrder(own, undefined, async () => {
      const row = indexOfAddress(this.#topology, wanted);
      if (row < 0) return false;
      const closing = this.#removalOf(clusterOf(this.#topology, row));
      await (closing ?? this.#vacate(row));
      return true;
    });
  }

  #vacate(row: number): Promise<void> {
    const begun =
      row < this.#topology.agents ? [] : this.#changing.get(clusterOf(this.#topology, row));
    const vacate = (): Promise<void> => this.#changes.vacate(row);
    const earlier = [...(begun ?? [])];
    const removal = (
      earlier.length === 0 ? vacate() : Promise.allSettled(earlier).then(vacate)
    ).finally(() => this.#leaving.get(row) === removal && this.#leaving.delete(row));
    this.#leaving.set(row, removal);
    return this.#within(row, removal);
  }

  /** The removal of a cluster, or else of the one in which a member has the name `own`, if it has begun. */
  #removalAround(cluster: number, own: string): Promise<void> | undefined {
    const holders = this.#table.rowsOfName(own).map((row) => clusterOf(this.#topology, row));
    return [cluster, ...holders].map((each) => this.#removalOf(each)).find(Boolean);
  }

  /** The removal of a cluster, if it has begun. */
  #removalOf(cluster: number): Promise<void> | undefined {
    return this.#leaving.get(leadOf(this.#topology, cluster));
  }

  /** Notes the change of an agent's row, for which the removal of its cluster has to wait. */
  async #within(row: number, change: Promise<void>): Promise<void> {
    const changes = getOrCreate(this.#changing, clusterOf(this.#topology, row), () => new Set());
    changes.add(change);
    try {
      await change;
    } finally {
      changes.delete(change);
    }
  }

  /** Runs a call after the earlier ones for its own name and for its cluster's. */
  #inOrder<T>(own: string, cluster: string | undefined, work: () => Promise<T>): Promise<T> {
    const earlier = [own, cluster].flatMap((name) => this.#calls.get(name ?? "") ?? []);
    const call = earlier.length === 0 ? work() : Promise.allSettled(earlier).then(work);
    const forget = (): unknown => this.#calls.get(own) === call && this.#calls.delete(own);
    this.#calls.set(own, call);
    call.then(forget, forget);
    return call;
  }

  #assertOpen(what: string): void {
    if (!this.#ports.isRunning()) throw new MeshStoppedError();
    this.#ports.assertCanStore(what);
  }

  get #nowMs(): number {
    return this.#ports.thread.ports.clock.nowMs();
  }
}
