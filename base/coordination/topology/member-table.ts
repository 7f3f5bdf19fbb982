/**
 * The members of a tree's live places, which are those of a group or role with `max`. Its rows are those of agents and, for the
 * clusters of a live group, of leads. Main writes the shared memory, and only what is on disk. Each thread indexes it for itself.
 *
 *     ├ changes, i32 ┼ the rows of the latest changes, i32 … ┼ by row: stamp, i32 … ┼ by row: key length, u8; key … ┤
 *
 * A *stamp* is a member's ref plus 1, which its messages carry. It is negated when the member leaves, and 0 in any other row.
 */
import { MAX_KEY_LENGTH, type Member, NO_MEMBER_REF, readKey, writeKey } from "./member-record.ts";
import { NameIndex } from "./name-index.ts";
import type { TreePlaces } from "./tree.ts";

/** A thread that has missed more changes than these reads the whole table. A power of two. */
const LISTED_CHANGES = 4096;
const KEY_BYTES = 1 + MAX_KEY_LENGTH;
/** Main keeps the names of at least this many removed members, for dead letters, and of at most twice as many. */
const FORMER_NAMES = 20_000;

/** One thread's view of the table. It is empty until {@link attach}. */
export class MemberTable {
  /** The row that gets the messages for removed members, and makes them dead letters. It is that of a lead, which has no mailbox. */
  readonly formerRow: number;
  readonly #places: TreePlaces;
  readonly #leadBase: number;
  readonly #clusterNames: string[];
  readonly #clusterNamed: Map<string, number>;
  #changes = new Int32Array(1 + LISTED_CHANGES);
  #stamps = new Int32Array(0);
  #keys = new Uint8Array(0);
  /** The shared words as this thread has last read them. */
  #seenChanges = 0;
  readonly #seenStamps: Int32Array;
  /** By row: `role-key` or `group-key` of its member, or of its last one. Declared agents have none. */
  readonly #names = new Map<number, string>();
  #byName: NameIndex;
  readonly #rowOfRef = new Map<number, number>();
  /** By ref, the newer half first. */
  #formerNames: Map<number, string>[] = [new Map()];
  #lastRef = NO_MEMBER_REF;

  /** It keeps the names of live clusters up to date in `clusterNames` and `clusterNamed`. */
  constructor(places: TreePlaces, clusterNames: string[], clusterNamed: Map<string, number>) {
    this.#places = places;
    this.#clusterNames = clusterNames;
    this.#clusterNamed = clusterNamed;
    this.#leadBase = clusterNames.length * places.agentsPerCluster;
    this.formerRow = this.#leadBase;
    this.#seenStamps = new Int32Array(this.#leadBase + clusterNames.length);
    this.#byName = new NameIndex(places.agentsPerCluster);
  }

  /** The size of the shared memory. Only the pages of places that are used are touched. */
  get bytes(): number {
    return 4 * (1 + LISTED_CHANGES) + (4 + KEY_BYTES) * this.#seenStamps.length;
  }

  /** Uses this memory from now on, and forgets any earlier one. */
  attach(memory: ArrayBufferLike): void {
    for (const row of this.#names.keys()) if (row >= this.#leadBase) this.#unlist(row);
    if (this.#seenChanges !== 0) this.#seenStamps.fill(0);
    this.#names.clear();
    this.#rowOfRef.clear();
    this.#formerNames = [new Map()];
    this.#byName = new NameIndex(this.#places.agentsPerCluster);
    this.#seenChanges = 0;
    this.#lastRef = NO_MEMBER_REF;
    const buffer = memory as ArrayBuffer;
    this.#changes = new Int32Array(buffer, 0, 1 + LISTED_CHANGES);
    this.#stamps = new Int32Array(buffer, this.#changes.byteLength, this.#seenStamps.length);
    this.#keys = new Uint8Array(buffer, this.#stamps.byteOffset + this.#stamps.byteLength);
  }

  /**
   * The stamp of a message that this thread sends to a row. It is that of the member which the thread's last lookup has found
   * there, so the message cannot reach a later one. For {@link formerRow} it is the `given` stamp of the removed member.
   */
  stampFor(row: number, given = 0): number {
    if (row < this.#leadBase) return this.#seenStamps[row];
    return row === this.formerRow ? given || NO_MEMBER_REF + 1 : 0;
  }

  /** The stamp that a row has now. */
  stampOf(row: number): number {
    return this.#stamps[row] ?? 0;
  }

  /** Whether a message with this stamp is for a member that has left. */
  isForFormer(row: number, stamp: number): boolean {
    if (row >= this.#leadBase) return row === this.formerRow;
    const own = this.#stamps[row];
    return own !== stamp && own !== 0 && stamp !== 0;
  }

  /** The ref of a row's member, or of its last one; −1 if it has had none since the start. */
  refAt(row: number): number {
    this.sync();
    return Math.abs(this.#seenStamps[row]) - 1;
  }

  /** The row of a member; −1 if it has left. */
  rowOfRef(ref: number): number {
    this.sync();
    return this.#rowOfRef.get(ref) ?? -1;
  }

  /** The row of the only member that is called `role-key`; −1 if there is none. */
  rowOfName(name: string): number {
    this.sync();
    return this.#byName.only(name);
  }

  /** The rows of all members that are called `role-key`. Only agents that a release has made members can share a key. */
  rowsOfName(name: string): readonly number[] {
    this.sync();
    return this.#byName.all(name);
  }

  /** The row of the member of a cluster that is called `role-key`; −1 if there is none. */
  rowIn(cluster: number, name: string): number {
    this.sync();
    return this.#byName.in(cluster, name);
  }

  /** The full name of a row's member, or of its last one; undefined if this thread knows of none. */
  nameAt(row: number): string | undefined {
    this.sync();
    if (row >= this.#leadBase) return this.#names.get(row);
    const { agentsPerCluster, groupOf, roles, agentNames } = this.#places;
    const [cluster, place] = [Math.floor(row / agentsPerCluster), row % agentsPerCluster];
    const group = groupOf[cluster];
    const head = this.#clusterNames[cluster] || this.#names.get(this.#leadBase + cluster);
    const own = roles[group][place].isLive ? this.#names.get(row) : agentNames[group][place];
    return head === undefined || own === undefined ? undefined : `${head}/${own}`;
  }

  /** The key of a row's member. That of a declared agent is empty. */
  keyAt(row: number): string {
    return readKey(this.#keys, row * KEY_BYTES);
  }

  /** The name that a removed member had, if this thread has removed it recently. */
  formerNameOf(ref: number): string | undefined {
    return this.#formerNames[0].get(ref) ?? this.#formerNames[1]?.get(ref);
  }

  /** The highest ref that a member has had, as far as this thread has bound or skipped them. */
  get lastRef(): number {
    return this.#lastRef;
  }

  /** Notes that members which are gone have had the refs up to this one. */
  skipRefs(lastRef: number): void {
    this.#lastRef = Math.max(this.#lastRef, lastRef);
  }

  /** Makes a member known to all threads. The lead of a live group's cluster comes before its agents. */
  bind(row: number, { ref, key }: Pick<Member, "ref" | "key">): void {
    writeKey(this.#keys, row * KEY_BYTES, key);
    this.skipRefs(ref);
    this.#publish(row, ref + 1);
  }

  /** Makes a member unknown. The lead of a cluster comes after its agents. */
  unbind(row: number): void {
    const [newer] = this.#formerNames;
    newer.set(this.refAt(row), this.nameAt(row) as string);
    if (newer.size === FORMER_NAMES) this.#formerNames = [new Map(), newer];
    this.#publish(row, -this.#stamps[row]);
  }

  #publish(row: number, stamp: number): void {
    const changes = this.#changes;
    Atomics.store(this.#stamps, row, stamp);
    Atomics.store(changes, 1 + (changes[0] & (LISTED_CHANGES - 1)), row);
    Atomics.add(changes, 0, 1);
    this.sync();
  }

  /** Brings this thread's index up to date. */
  sync(): void {
    if (Atomics.load(this.#changes, 0) !== this.#seenChanges) this.#readChanges();
  }

  #readChanges(): void {
    const changes = this.#changes;
    const [first, end] = [this.#seenChanges, Atomics.load(changes, 0)];
    const isListed = (): boolean => ((Atomics.load(changes, 0) - first) | 0) < LISTED_CHANGES;
    this.#seenChanges = end;
    for (let change = first; change !== end && isListed(); change = (change + 1) | 0)
      this.#read(Atomics.load(changes, 1 + (change & (LISTED_CHANGES - 1))));
    if (isListed()) return;
    for (let row = this.#stamps.length - 1; row >= 0; row--) this.#read(row);
  }

  #read(row: number): void {
    const stamp = Atomics.load(this.#stamps, row);
    if (stamp === this.#seenStamps[row]) return;
    this.#unlist(row);
    // A member may have come and gone since the last read.
    if (stamp !== -this.#seenStamps[row]) this.#names.delete(row);
    this.#seenStamps[row] = stamp;
    if (stamp <= 0) return;
    if (row >= this.#leadBase) this.#listCluster(row);
    else this.#listAgent(row, stamp - 1);
  }

  #listAgent(row: number, ref: number): void {
    const { agentsPerCluster, groupOf, roles } = this.#places;
    const role = roles[groupOf[Math.floor(row / agentsPerCluster)]][row % agentsPerCluster];
    this.#rowOfRef.set(ref, row);
    if (!role.isLive) return;
    // Unlike a template, `join` gives one flat string, so each lookup follows a pointer less.
    const name = [role.name, this.keyAt(row)].join("-");
    this.#names.set(row, name);
    this.#byName.add(name, row);
  }

  #listCluster(lead: number): void {
    const { agentsPerCluster, groupOf, layout } = this.#places;
    const cluster = lead - this.#leadBase;
    const name = `${layout[groupOf[cluster]].name}-${this.keyAt(lead)}`;
    this.#names.set(lead, name);
    this.#clusterNames[cluster] = name;
    this.#clusterNamed.set(name, cluster);
    // The members of the last cluster here were never in this one.
    for (let row = cluster * agentsPerCluster; row < (cluster + 1) * agentsPerCluster; row++)
      if (this.#seenStamps[row] < 0) this.#names.delete(row);
  }

  #unlist(row: number): void {
    const stamp = this.#seenStamps[row];
    if (stamp <= 0) return;
    const name = this.#names.get(row);
    if (row < this.#leadBase) {
      this.#rowOfRef.delete(stamp - 1);
      if (name !== undefined) this.#byName.delete(name, row);
      return;
    }
    const cluster = row - this.#leadBase;
    this.#clusterNames[cluster] = "";
    // The key may be in another place by now.
    if (this.#clusterNamed.get(name as string) === cluster)
      this.#clusterNamed.delete(name as string);
  }
}
