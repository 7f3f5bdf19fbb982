/**
 * Which node runs which sector: leases in a bucket that all nodes share, written by compare-and-set. Pure: time comes
 * in, entries of the bucket come in, writes go out, and whoever owns it carries them.
 *
 * A node renews one record about itself; its posts (sectors, and the orchestrator's role) are its as long as that
 * lives. Others who see no change of it for longer than a lease, by their own clocks, declare it dead in that very
 * record: of that write and its next renewal only one can hold, so it learns of it. Only then are its posts free, and
 * each is taken under the next epoch, which fences whatever its last holder still says. No clock is compared with
 * another's.
 *
 * Should the bucket lose its memory, nobody may know how high epochs were: those of a bucket begin above the time at
 * which it was made, in ms, and so above all of the one before. Who holds a post says so again under such a one.
 */
import type { LeaseChange } from "./lease-change.ts";
import {
  isFresh,
  type LeaseWrite,
  type LeaseWritten,
  MARGIN,
  type NodeRecord,
  nodeKey,
  nodeOf,
  type PostHost,
  type PostRecord,
  postKey,
  postOf,
  recordOf,
} from "./lease-records.ts";
import { OwnLease } from "./own-lease.ts";

/** What a node says of itself, and what it may do. */
export interface LeaseOptions {
  readonly name: string;
  /** Another at each start, and after each time that it was declared dead. */
  readonly incarnation: string;
  readonly sectors: number;
  /** A node that has not renewed for so long may be declared dead, ms. */
  readonly leaseMs: number;
  /** Nodes that are expected: until they are there each takes only its share of what nobody ever had. Default 1. */
  readonly expected?: number;
  /** For so long, ms. Default 30,000. */
  readonly patienceMs?: number;
}

/** A node as this one sees it. */
export interface SeenNode extends NodeRecord {
  readonly name: string;
  /** When its record changed last, by this node's clock. */
  readonly changedMs: number;
  readonly posts: number;
}

interface Seen {
  record: NodeRecord;
  revision: number;
  changedMs: number;
}

interface Post {
  record: PostRecord | undefined;
  revision: number;
  /** A write of this node is on its way. */
  writing: boolean;
  /** Its own, and being given up. */
  leaving: boolean;
  /** Since when something else stands in its place in the bucket, or nothing any more; NaN while it is there. */
  foreignMs: number;
}

/** A node of which no word is believed. */
interface Stranger {
  readonly revision: number;
  /** How often its record has changed. */
  readonly changes: number;
}

/** Writes of posts that are out at once. */
const WRITES = 64;

/** One node's side of the leases. */
export class SectorLeases {
  readonly #options: LeaseOptions;
  readonly #nodes = new Map<string, Seen>();
  readonly #strangers = new Map<string, Stranger>();
  readonly #posts: Post[];
  readonly #changes: LeaseChange[] = [];
  #incarnation: string;
  /** When the bucket was made, by the clock of its server: no epoch in it is lower. */
  #bucketMs = 0;
  #generation = 0;
  readonly #lease: OwnLease;
  #joinedMs = Number.NaN;
  /**
   * The server has lost what it knew, and this node is of the mesh that was there: of a sector without a word whoever
   * has its states may still come.
   */
  isReturning = false;
  #draining = false;
  #left = false;
  #declared = new Set<string>();
  #writing = 0;

  constructor(options: LeaseOptions) {
    this.#options = options;
    this.#incarnation = options.incarnation;
    this.#lease = new OwnLease(options.leaseMs);
    this.#posts = Array.from({ length: options.sectors + 1 }, () => ({
      record: undefined,
      revision: 0,
      writing: false,
      leaving: false,
      foreignMs: Number.NaN,
    }));
  }

  get name(): string {
    return this.#options.name;
  }

  get incarnation(): string {
    return this.#incarnation;
  }

  /** Until when nobody can have declared this node dead, by its own clock, ms. */
  get validUntilMs(): number {
    return this.#lease.validUntilMs;
  }

  /** When the last successful renewal was begun, ms: the node had not been declared dead by then. */
  get renewedMs(): number {
    return this.validUntilMs - this.#options.leaseMs;
  }

  /** Renews the lease at the next tick. */
  renewNow(): void {
    this.#lease.hurry();
  }

  /** Whether this node believes to hold the post. */
  holds(post: number): boolean {
    const { record } = this.#posts[post];
    return record?.node === this.name && record.incarnation === this.#incarnation;
  }

  /** Posts that it holds; the orchestrator's role is not counted. */
  get held(): number {
    let held = 0;
    for (let post = 0; post < this.#options.sectors; post++) if (this.holds(post)) held++;
    return held;
  }

  /** The epoch of a post as far as is known; 0 when nobody ever held it. */
  epochOf(post: number): number {
    return this.#posts[post].record?.epoch ?? 0;
  }

  /** Whether the bucket has a word of a post. */
  isKnown(post: number): boolean {
    return this.#posts[post].record !== undefined;
  }

  /** Where the states of a sector's agents are; undefined when nobody has any. */
  statesOf(post: number): PostRecord["states"] {
    return this.#posts[post].record?.states;
  }

  /** Says where they are from now on; undefined when that cannot be written now, or the post is another's. */
  moveStates(post: number, states: PostRecord["states"]): LeaseWrite | undefined {
    const { record, writing } = this.#posts[post];
    if (record === undefined || !this.holds(post) || writing) return undefined;
    return this.#write(post, recordOf(record, states));
  }

  /** Who holds a post; undefined when nobody does who is not dead. */
  hostOf(post: number): PostHost | undefined {
    const { record } = this.#posts[post];
    if (record?.node === undefined || record.incarnation === undefined) return undefined;
    if (!this.isUp(record.node, record.incarnation)) return undefined;
    return { node: record.node, incarnation: record.incarnation, epoch: record.epoch };
  }

  /** The nodes that have been heard of and are not dead, by name. */
  get nodes(): readonly SeenNode[] {
    const counts = new Map<string, number>();
    for (const { record } of this.#posts.slice(0, this.#options.sectors))
      if (record?.node !== undefined) counts.set(record.node, (counts.get(record.node) ?? 0) + 1);
    return [...this.#nodes]
      .filter(([, { record }]) => record.state !== "dead")
      .map(([name, { record, changedMs }]) => ({
        ...record,
        name,
        changedMs,
        posts: counts.get(name) ?? 0,
      }))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** Who has said nothing for so long does not live, whoever it is, ms. */
  get longestMs(): number {
    return Math.max(this.#options.leaseMs, ...this.nodes.map(({ leaseMs }) => leaseMs));
  }

  /** What has changed since the last call, in order. */
  takeChanges(): LeaseChange[] {
    return this.#changes.splice(0);
  }

  /** An entry of the bucket as it is now. */
  onEntry(key: string, value: NodeRecord | PostRecord, revision: number, nowMs: number): void {
    const node = nodeOf(key);
    if (node !== undefined) this.#onNode(node, value as NodeRecord, revision, nowMs);
    const post = postOf(key, this.#options.sectors);
    if (post >= 0) this.#onPost(post, value as PostRecord, revision);
  }

  /**
   * Something else stands in the place of a record: what was known of it holds, and whose it is writes it again. Of
   * what was not known somebody may be about to.
   */
  onForeign(key: string, revision: number, nowMs: number): void {
    const post = postOf(key, this.#options.sectors);
    if (post >= 0 && revision >= this.#posts[post].revision)
      Object.assign(this.#posts[post], { revision, foreignMs: nowMs });
    const node = nodeOf(key);
    if (node === undefined) return;
    const seen = this.#nodes.get(node);
    const changes = (this.#strangers.get(node)?.changes ?? 0) + 1;
    if (seen === undefined) this.#strangers.set(node, { revision, changes });
    else seen.revision = Math.max(seen.revision, revision);
    if (node === this.name) this.#lease.hurry();
  }

  /** Whether there are records of nodes of which no word is believed; they may be gone. */
  get hasForeign(): boolean {
    return this.#strangers.size > 0;
  }

  /** Those of them that are alive. */
  get strangers(): readonly string[] {
    return [...this.#strangers].filter(([, { changes }]) => changes > 1).map(([name]) => name);
  }

  /** It is another bucket than before: who held what goes on holding it, and says so again. */
  onBucket(madeMs: number, nowMs: number): void {
    this.#bucketMs = madeMs;
    for (const seen of this.#nodes.values()) {
      seen.revision = 0;
      seen.changedMs = nowMs;
    }
    for (const post of this.#posts) {
      post.revision = 0;
      if (post.record !== undefined) post.foreignMs = nowMs;
    }
    this.#strangers.clear();
    this.#declared.clear();
    this.#lease.hurry();
  }

  /** What became of a write. */
  onWritten(write: LeaseWrite, written: LeaseWritten, nowMs: number): void {
    const post = postOf(write.key, this.#options.sectors);
    if (post >= 0) {
      this.#writing--;
      this.#posts[post].writing = false;
      if (written.ok) this.#onPost(post, write.value as PostRecord, written.revision);
      return;
    }
    const node = nodeOf(write.key) as string;
    this.#declared.delete(node);
    if (node === this.name) this.#lease.answered();
    if (written.ok) this.#onNode(node, write.value as NodeRecord, written.revision, nowMs);
  }

  /** Gives a post back that was to be given up, and no longer is worked at; `states` says where those are. */
  release(post: number, states?: PostRecord["states"]): LeaseWrite | undefined {
    const entry = this.#posts[post];
    if (!this.holds(post) || entry.writing) return undefined;
    return this.#write(post, recordOf({ epoch: this.epochOf(post) }, states));
  }

  /** A post that was to be given up stays for now; it is chosen again if this node still has too many. */
  retain(post: number): void {
    this.#posts[post].leaving = false;
  }

  /** Says that a sector that nobody has begins with these states; undefined when that cannot be written now. */
  layOut(post: number, states: PostRecord["states"]): LeaseWrite | undefined {
    if (this.#posts[post].writing) return undefined;
    return this.#write(post, recordOf({ epoch: this.epochOf(post) + 1 }, states));
  }

  /** From now on takes no posts, and gives up those that it has. */
  drain(): void {
    this.#draining = true;
    this.#lease.hurry();
  }

  /** Its last word, when it holds nothing any more. */
  farewell(): LeaseWrite {
    this.#left = true;
    const value = this.#word(this.#lease.next(), "dead");
    return { key: nodeKey(this.name), value, revision: this.#ownRevision };
  }

  #word(beat: number, state: NodeRecord["state"]): NodeRecord {
    return { incarnation: this.#incarnation, beat, state, leaseMs: this.#options.leaseMs };
  }

  /** What is to be written now. */
  tick(nowMs: number): LeaseWrite[] {
    if (Number.isNaN(this.#joinedMs)) this.#joinedMs = nowMs;
    const writes = [...this.#renewal(nowMs), ...this.#declarations(nowMs)];
    if (nowMs < this.validUntilMs) writes.push(...this.#assertions(), ...this.#claims(nowMs));
    return writes;
  }

  #renewal(nowMs: number): LeaseWrite[] {
    const beat = this.#lease.renew(nowMs);
    if (beat === undefined) return [];
    const value = this.#word(beat, this.#draining ? "draining" : "alive");
    return [{ key: nodeKey(this.name), value, revision: this.#ownRevision }];
  }

  /** Declares dead who has not changed for longer than its lease. Who cannot write itself declares nobody. */
  #declarations(nowMs: number): LeaseWrite[] {
    const wasValid = this.validUntilMs > Number.NEGATIVE_INFINITY;
    const writes: LeaseWrite[] = [];
    for (const [name, seen] of this.#nodes) {
      const { record, revision } = seen;
      const { leaseMs } = record;
      // Maybe nobody could write meanwhile: when that is over all have twice as long as ever to say that they live, for
      // they may still have to find a server that answers.
      if (nowMs >= this.validUntilMs) seen.changedMs = nowMs + (wasValid ? leaseMs : 0);
      if (name === this.name || record.state === "dead" || this.#declared.has(name)) continue;
      if (nowMs - seen.changedMs < leaseMs * MARGIN) continue;
      this.#declared.add(name);
      writes.push({ key: nodeKey(name), value: { ...record, state: "dead" }, revision });
    }
    return writes;
  }

  /** Says again what it holds, where the bucket has lost it. */
  #assertions(): LeaseWrite[] {
    const writes: LeaseWrite[] = [];
    for (let post = 0; post < this.#posts.length && this.#writing < WRITES; post++) {
      const entry = this.#posts[post];
      const isThere = entry.revision > 0 && Number.isNaN(entry.foreignMs);
      if (!isThere && !entry.writing && this.holds(post))
        writes.push(this.#write(post, entry.record as PostRecord));
    }
    return writes;
  }

  #claims(nowMs: number): LeaseWrite[] {
    const { sectors, expected = 1, patienceMs = 30_000 } = this.#options;
    const up = this.nodes.filter(({ state }) => state === "alive");
    const rank = up.findIndex(({ name }) => name === this.name);
    if (this.#draining) this.#giveUp(sectors + 1);
    if (rank < 0 || this.#draining) return [];
    const isPatient = nowMs - this.#joinedMs < patienceMs;
    const share = Math.ceil(sectors / up.length);
    const first = isPatient ? Math.ceil(sectors / Math.max(up.length, expected)) : share;
    const writes: LeaseWrite[] = [];
    let held = this.held;
    // Each begins where its share would: nodes that claim at once then seldom want the same.
    for (let i = 0; i < sectors && this.#writing < WRITES; i++) {
      const post = (rank * share + i) % sectors;
      const { record, writing } = this.#posts[post];
      if (writing) {
        if (!this.holds(post)) held++;
        continue;
      }
      if (this.#isTaken(post, nowMs) || held >= (isFresh(record) ? first : share)) continue;
      if (record === undefined && this.isReturning && isPatient) continue;
      held++;
      writes.push(this.#claim(post));
    }
    if (!this.#isTaken(sectors, nowMs) && !this.#posts[sectors].writing)
      writes.push(this.#claim(sectors));
    // Whoever has more than its share gives the rest up, where somebody has room for it.
    if (up.some(({ posts, name }) => name !== this.name && posts < Math.floor(sectors / up.length)))
      this.#giveUp(this.held - share);
    return writes;
  }

  #giveUp(count: number): void {
    let left = count;
    for (const { leaving } of this.#posts) if (leaving) left--;
    for (let post = this.#posts.length - 1; post >= 0 && left > 0; post--) {
      const entry = this.#posts[post];
      if (!this.holds(post) || entry.leaving || entry.writing) continue;
      if (post === this.#options.sectors && !this.#draining) continue;
      entry.leaving = true;
      left--;
      this.#changes.push({ kind: "to-give-up", post });
    }
  }

  #claim(post: number): LeaseWrite {
    const { name: node, incarnation } = this;
    const record = { node, incarnation, epoch: this.epochOf(post) + 1 };
    return this.#write(post, recordOf(record, this.statesOf(post)));
  }

  #write(post: number, record: PostRecord): LeaseWrite {
    const entry = this.#posts[post];
    entry.writing = true;
    this.#writing++;
    const key = postKey(post, this.#options.sectors);
    const epoch = Math.max(record.epoch, this.#bucketMs + 1);
    return { key, value: { ...record, epoch }, revision: entry.revision };
  }

  /** Whether somebody holds it who is not dead, this node included; or may, and is about to say so. */
  #isTaken(post: number, nowMs: number): boolean {
    const { record, foreignMs } = this.#posts[post];
    if (record === undefined && nowMs - foreignMs < this.#options.leaseMs) return true;
    if (record?.node === undefined) return false;
    // Whose it is says so again at once where the bucket has lost it: nobody has, so it was given up meanwhile.
    if (!this.holds(post) && nowMs - foreignMs > 2 * this.#options.leaseMs) return false;
    return this.isUp(record.node, record.incarnation as string);
  }

  /** Whether a node lives in this incarnation. */
  isUp(name: string, incarnation: string): boolean {
    if (name === this.name) return incarnation === this.#incarnation;
    const seen = this.#nodes.get(name);
    // A holder that nothing is known of yet is believed until its own record is read.
    if (seen === undefined) return true;
    return seen.record.incarnation === incarnation && seen.record.state !== "dead";
  }

  get #ownRevision(): number {
    return (this.#nodes.get(this.name) ?? this.#strangers.get(this.name))?.revision ?? 0;
  }

  #onNode(name: string, record: NodeRecord, revision: number, nowMs: number): void {
    const seen = this.#nodes.get(name);
    if (seen !== undefined && revision <= seen.revision) return;
    // Whoever only says that it lives holds what it held. Each does several times in a lease, and all hear it.
    const isRenewal =
      seen?.record.incarnation === record.incarnation && seen.record.state === record.state;
    const before = isRenewal ? [] : this.#upPosts(name);
    this.#strangers.delete(name);
    this.#nodes.set(name, { record, revision, changedMs: nowMs });
    if (name === this.name) this.#onOwn(record);
    for (const post of before) if (this.hostOf(post) === undefined) this.#tellOf(post);
  }

  /** Posts whose holder is this node as far as is known. */
  #upPosts(name: string): number[] {
    const posts: number[] = [];
    for (let post = 0; post < this.#posts.length; post++)
      if (name !== this.name && this.hostOf(post)?.node === name) posts.push(post);
    return posts;
  }

  #onOwn(record: NodeRecord): void {
    if (this.#left) return;
    if (record.incarnation === this.#incarnation && record.state !== "dead") {
      this.#lease.seen(record.beat);
      return;
    }
    // A record of before this start: the next renewal replaces it, and frees what it held.
    if (
      this.validUntilMs === Number.NEGATIVE_INFINITY &&
      record.incarnation !== this.#incarnation
    ) {
      this.#lease.hurry();
      return;
    }
    this.#beginAnew();
  }

  /** Somebody has declared it dead, or goes by its name. */
  #beginAnew(): void {
    const held: number[] = [];
    for (let post = 0; post < this.#posts.length; post++) if (this.holds(post)) held.push(post);
    this.#incarnation = `${this.#options.incarnation}-${++this.#generation}`;
    this.#lease.end();
    this.#changes.push({ kind: "declared-dead" });
    for (const post of held) this.#lose(post);
  }

  #lose(post: number): void {
    this.#posts[post].leaving = false;
    this.#changes.push({ kind: "lost", post });
    this.#tellOf(post);
  }

  #tellOf(post: number): void {
    this.#changes.push({ kind: "elsewhere", post, host: this.hostOf(post) });
  }

  #onPost(post: number, record: PostRecord, revision: number): void {
    const entry = this.#posts[post];
    if (revision <= entry.revision) return;
    entry.foreignMs = Number.NaN;
    const held = this.holds(post);
    const { epoch } = record;
    const isSame = epoch === this.epochOf(post);
    entry.revision = revision;
    entry.record = record;
    const holds = this.holds(post);
    if (holds && !held) this.#changes.push({ kind: "gained", post, epoch });
    else if (holds && !isSame) this.#changes.push({ kind: "renumbered", post, epoch });
    else if (held && !holds) {
      // Without a node this one has given it up; or another had taken it, and has given it up again.
      const isReleased = record.node === undefined && (entry.leaving || isSame);
      entry.leaving = false;
      if (isReleased) this.#tellOf(post);
      else this.#lose(post);
    } else if (!holds) this.#tellOf(post);
  }
}
