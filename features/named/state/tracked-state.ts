import { joinPatches, patchedState } from "./patches.ts";
import { isPatched, MAX_STATE_BYTES, ownCopy, stateAt } from "./record.ts";
import type { StateCodec } from "./state-codec.ts";
import { differsFromTree, diffTree } from "./state-diff.ts";
import { copyTree, frozenTree, isObject, type StateNode, treeOf } from "./state-tree.ts";
import type { CachedTree, TreeCache } from "./tree-cache.ts";

/**
 * States up to this size, bytes, are not tracked as trees: decoding and encoding them is as fast as copying and
 * comparing.
 */
export const TRACKED_FROM_BYTES = 1024;
/** A state of more than this many bytes is committed as patches. */
const PATCHED_FROM_BYTES = 2048;
/**
 * The whole state is not saved merely to shorten the journal before `MIN_PATCHES` patches have accumulated. It is
 * always saved once the unsaved patches exceed `MAX_PATCH_BYTES`.
 */
const MIN_PATCHES = 32;
const MAX_PATCH_BYTES = 32 * 1024;
/** After a state could not be built as a tree, the next attempt is made this many revisions later. */
const UNTRIED_REVISIONS = 64;
const NOTHING = new Uint8Array(0);

/** What an action has done to its state: a new tree and its patch, or else the state's whole encoding. */
export type StateChange =
  | { readonly tree: StateNode; readonly patch: Uint8Array }
  | { readonly tree?: undefined; readonly patch?: undefined; readonly bytes: Uint8Array };

/**
 * The committed state of an agent whose state is large. It is kept as the encoded bytes of one revision (the base), the
 * patches since then, and a tree while the state is in use. Once the store has a revision from which the patches lead
 * to the present, a record needs only the patches after that revision.
 */
export class TrackedState implements CachedTree {
  isUsed = false;
  /** The revision that the store has; −1 if unknown. */
  #storedRevision: number;
  readonly #codec: StateCodec;
  readonly #cache: TreeCache;
  #base: Buffer;
  #baseRevision: number;
  /**
   * The encoded patches of all changes after revision `#since`. `#revisions` and `#ends` have each patch's revision and
   * end offset.
   */
  #patches: Uint8Array = NOTHING;
  #revisions: number[] = [];
  #ends: number[] = [];
  #since: number;
  /**
   * The latest revision for which a save was requested. `#unsavedBytes` and `#unsavedPatches` count the patches after
   * it.
   */
  #savedRevision: number;
  #unsavedBytes = 0;
  #unsavedPatches = 0;
  #tree: StateNode | undefined = undefined;
  #untriedUntil = 0;
  /** The objects of the state copy that the current action was given. */
  #copies: readonly object[] = [];

  /**
   * `record` must include its whole state, and must not be changed in place afterwards. `stored` is the revision that
   * the store has.
   */
  constructor(
    codec: StateCodec,
    cache: TreeCache,
    record: Buffer,
    revision: number,
    stored: number,
  ) {
    this.#codec = codec;
    this.#cache = cache;
    this.#base = record.subarray(stateAt(record));
    this.#baseRevision = revision;
    this.#since = revision;
    this.#storedRevision = stored;
    this.#savedRevision = stored;
  }

  /** Approximate length of the encoded state, bytes. */
  get size(): number {
    return this.#base.length;
  }

  get #patchBytes(): number {
    return this.#ends.at(-1) ?? 0;
  }

  get #isBaseCurrent(): boolean {
    return (this.#revisions.at(-1) ?? 0) <= this.#baseRevision;
  }

  /** A copy of the committed state that an action may change. */
  copy(): unknown {
    if (this.#tree === undefined) {
      const state = this.decode();
      if (!this.#plant(state)) return state;
    }
    this.isUsed = true;
    this.#cache.keep(this);
    const { state, copies } = copyTree(this.#tree as StateNode);
    this.#copies = copies;
    return state;
  }

  /**
   * Called when the action no longer uses its copy. Forgets that copy, and drops the tree if the cache has no room for
   * it.
   */
  detach(): void {
    this.#copies = [];
    if (this.#tree !== undefined && !this.#cache.keep(this)) this.#tree = undefined;
  }

  /**
   * The committed state for a read action, frozen as far as possible. Undefined if the state cannot be a tree, or the
   * cache has no room.
   */
  get frozen(): object | undefined {
    if (this.#baseRevision < this.#untriedUntil || !this.#cache.keep(this)) return undefined;
    if (this.#tree === undefined) this.#plant(this.decode());
    this.isUsed = true;
    return this.#tree && frozenTree(this.#tree);
  }

  #plant(state: unknown): boolean {
    if (!isObject(state) || this.#baseRevision < this.#untriedUntil) return false;
    try {
      this.#tree = treeOf(state, new Set()) as StateNode;
      return true;
    } catch {
      this.#untriedUntil = this.#baseRevision + UNTRIED_REVISIONS;
      return false;
    }
  }

  /** A copy of the committed state that is not tracked for a later {@link compare}. */
  decode(): unknown {
    if (this.#tree !== undefined) return copyTree(this.#tree).state;
    if (this.#isBaseCurrent) return this.#codec.decode(this.#base);
    return patchedState(this.#codec, this.#base, this.#baseRevision, this.#joined(NOTHING));
  }

  /** The encoded committed state. The returned bytes are never overwritten. */
  get bytes(): Uint8Array {
    if (this.#isBaseCurrent) return this.#base;
    this.#base = ownCopy(this.#codec.view(this.#codec.encode(this.decode(), "state")));
    this.#baseRevision = this.#revisions.at(-1) as number;
    return this.#base;
  }

  release(): void {
    this.#tree = undefined;
    this.#copies = [];
    this.#patches = this.#patches.slice(0, this.#patchBytes);
  }

  /** How `state` differs from the committed state; undefined if it does not. Throws UnsupportedValueError. */
  compare(state: unknown, revision: number): StateChange | undefined {
    const codec = this.#codec;
    try {
      if (this.#tree !== undefined) {
        const difference = diffTree(this.#tree, state, this.#copies);
        if (difference === undefined) return undefined;
        const length = codec.encode([revision, ...difference.edits], "state");
        return { tree: difference.tree, patch: Buffer.from(codec.view(length)) };
      }
    } catch {
      // The state is not a tree. The codec below encodes it whole, or throws with the path of the value that cannot be
      // stored.
    }
    return this.#compareEncoded(state);
  }

  /** Whether {@link compare} would find a change, at a fraction of its cost if so. Throws UnsupportedValueError. */
  differs(state: unknown): boolean {
    try {
      if (this.#tree !== undefined) return differsFromTree(this.#tree, state, this.#copies);
    } catch {
      // The state is not a tree, as in `compare`.
    }
    return this.#compareEncoded(state) !== undefined;
  }

  #compareEncoded(state: unknown): StateChange | undefined {
    const codec = this.#codec;
    const { bytes } = this;
    const length = codec.encode(state, "state");
    return codec.equals(length, bytes, 0) ? undefined : { bytes: Buffer.from(codec.view(length)) };
  }

  /**
   * The patches that go into a record in place of the state after `change`. Undefined if the record needs the whole
   * state, or if the patches would exceed `maxBytes`.
   */
  patched(change: StateChange | undefined, maxBytes: number): Uint8Array | undefined {
    if (!this.#isCovered(change) || this.#storedRevision < this.#since) return undefined;
    const bytes = this.#joined(change?.patch ?? NOTHING);
    return bytes.length > maxBytes ? undefined : bytes;
  }

  /** The encoded state after `change`. Valid until the codec's next use. */
  whole(change: StateChange | undefined): Uint8Array {
    if (change?.tree === undefined) return change?.bytes ?? this.bytes;
    return this.#codec.view(this.#codec.encode(copyTree(change.tree).state, "state"));
  }

  #isCovered(change: StateChange | undefined): boolean {
    const { size } = this;
    if (size <= PATCHED_FROM_BYTES || (change !== undefined && !change.patch)) return false;
    const patchBytes = this.#patchBytes + (change?.patch?.length ?? 0);
    return patchBytes < size && size + patchBytes < MAX_STATE_BYTES;
  }

  #joined(patch: Uint8Array): Buffer {
    const count = this.#revisions.length + Number(patch !== NOTHING);
    return joinPatches(this.#since, count, this.#patches.subarray(0, this.#patchBytes), patch);
  }

  /**
   * Commits `change` with its record. Returns whether it is time for the store to get the whole state. Without a
   * journal, patches cost only memory, and more of them may gather.
   */
  adopt(
    change: StateChange | undefined,
    record: Buffer,
    revision: number,
    isJournaled: boolean,
  ): boolean {
    const isCovered = isPatched(record) || this.#isCovered(change);
    if (change !== undefined) {
      this.#tree = change.tree;
      this.#copies = [];
    }
    if (!isPatched(record)) {
      this.#base = record.subarray(stateAt(record));
      this.#baseRevision = revision;
    }
    if (!isCovered) this.#dropUpTo(revision);
    else if (change !== undefined) this.#append(revision, change.patch as Uint8Array);
    return isCovered && this.#asksForSave(revision, isJournaled);
  }

  #append(revision: number, patch: Uint8Array): void {
    const at = this.#patchBytes;
    if (at + patch.length > this.#patches.length) {
      const larger = new Uint8Array(2 * (at + patch.length));
      larger.set(this.#patches);
      this.#patches = larger;
    }
    this.#patches.set(patch, at);
    this.#revisions.push(revision);
    this.#ends.push(at + patch.length);
    this.#unsavedBytes += patch.length;
    this.#unsavedPatches++;
  }

  /**
   * Whether the whole state should be saved now. Each commit journals all unsaved patches again, and a save writes the
   * whole state; the threshold minimizes the total bytes written.
   */
  #asksForSave(revision: number, isJournaled: boolean): boolean {
    const [bytes, patches] = [this.#unsavedBytes, this.#unsavedPatches];
    const isCheaper = isJournaled && patches >= MIN_PATCHES && bytes * patches > 2 * this.size;
    const isDue = isCheaper || bytes > Math.min(this.size / 2, MAX_PATCH_BYTES);
    if (!isDue && this.#savedRevision >= this.#since) return false;
    this.#savedRevision = revision;
    this.#unsavedBytes = 0;
    this.#unsavedPatches = 0;
    return true;
  }

  /** Called when the store has saved the whole state of `revision`. Drops the patches up to that revision. */
  onStored(revision: number): void {
    this.#storedRevision = revision;
    if (revision <= this.#since) return;
    // Reading `bytes` applies the patches to the base, which must happen before they are dropped.
    if (this.#revisions.some((each) => each > this.#baseRevision && each <= revision))
      void this.bytes;
    this.#dropUpTo(revision);
    this.#baseRevision = Math.max(this.#baseRevision, revision);
  }

  #dropUpTo(revision: number): void {
    const count = this.#revisions.findLastIndex((each) => each <= revision) + 1;
    const from = count === 0 ? 0 : this.#ends[count - 1];
    this.#patches.copyWithin(0, from, this.#patchBytes);
    this.#revisions = this.#revisions.slice(count);
    this.#ends = this.#ends.slice(count).map((end) => end - from);
    this.#since = revision;
  }
}
