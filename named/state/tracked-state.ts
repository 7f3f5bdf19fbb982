import { joinPatches, patchedState } from "./patches.ts";
import { isPatched, MAX_STATE_BYTES, ownCopy, stateAt } from "./record.ts";
import type { StateCodec } from "./state-codec.ts";
import { diffTree } from "./state-diff.ts";
import { copyTree, frozenTree, isObject, type StateNode, treeOf } from "./state-tree.ts";
import type { CachedTree, TreeCache } from "./tree-cache.ts";

/** Up to this many bytes, a state is decoded and encoded as fast as it is copied and compared. */
export const TRACKED_FROM_BYTES = 1024;
/** A state of more than this many bytes is committed as patches. */
const PATCHED_FROM_BYTES = 2048;
/** Patches that may gather in any case before the store gets the whole state, and their limit, bytes. */
const MIN_PATCHES = 32;
const MAX_PATCH_BYTES = 32 * 1024;
/** After a state has turned out to be no tree, this many of its revisions are not tried. */
const UNTRIED_REVISIONS = 64;
const NOTHING = new Uint8Array(0);

/** What an action has done to its state: a new tree and its patch, or else the state's whole encoding. */
export type StateChange =
  | { readonly tree: StateNode; readonly patch: Uint8Array }
  | { readonly tree?: undefined; readonly patch?: undefined; readonly bytes: Uint8Array };

/**
 * The committed state of an agent that is large: the bytes of one revision, the patches since, and while it is in
 * use its tree. Once the store has a revision that the patches cover, a record has only those after it.
 */
export class TrackedState implements CachedTree {
  isUsed = false;
  /** The revision that the store has; −1 if unknown. */
  #storedRevision: number;
  readonly #codec: StateCodec;
  readonly #cache: TreeCache;
  #base: Buffer;
  #baseRevision: number;
  /** The encoded patches of all changes after the revision `#since`, with the revision and end of each. */
  #patches: Uint8Array = NOTHING;
  #revisions: number[] = [];
  #ends: number[] = [];
  #since: number;
  /** The latest revision that the store was asked to take, and the patches since. */
  #savedRevision: number;
  #unsavedBytes = 0;
  #unsavedPatches = 0;
  #tree: StateNode | undefined = undefined;
  #untriedUntil = 0;
  /** The objects of the latest copy. */
  #copies: readonly object[] = [];

  /** `record` is whole, and must not be changed in place any more. */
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

  /** About the length of its encoding, bytes. */
  get size(): number {
    return this.#base.length;
  }

  get #patchBytes(): number {
    return this.#ends.at(-1) ?? 0;
  }

  get #isBaseCurrent(): boolean {
    return (this.#revisions.at(-1) ?? 0) <= this.#baseRevision;
  }

  /** A copy for an action. */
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

  /** The action has lost its copy. */
  detach(): void {
    this.#copies = [];
    if (this.#tree !== undefined && !this.#cache.keep(this)) this.#tree = undefined;
  }

  /** The committed state for a read, frozen as far as it can be. Undefined unless it is a tree that may be kept. */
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

  /** A copy of the committed state that is not compared. */
  decode(): unknown {
    if (this.#tree !== undefined) return copyTree(this.#tree).state;
    if (this.#isBaseCurrent) return this.#codec.decode(this.#base);
    return patchedState(this.#codec, this.#base, this.#baseRevision, this.#joined(NOTHING));
  }

  /** The encoding of the committed state, which does not change. */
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

  /** Undefined if `state` is as it was committed. Throws UnsupportedValueError. */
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
      // The codec stores it, or names the path of what cannot be stored.
    }
    const { bytes } = this;
    const length = codec.encode(state, "state");
    return codec.equals(length, bytes, 0) ? undefined : { bytes: Buffer.from(codec.view(length)) };
  }

  /** The state of a patched record after `change`. Undefined if it must be whole, or would exceed `maxBytes`. */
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

  /** Every commit repeats the patches, and a save writes the state. This many bytes of patches make the sum least. */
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

  /** The store has taken the state of a revision. */
  onStored(revision: number): void {
    this.#storedRevision = revision;
    if (revision <= this.#since) return;
    // The base has to include the patches that are dropped.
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
