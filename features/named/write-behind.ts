import { thrownMessage } from "../../base/api/actor/error-details.ts";
import type { Activation } from "./activation.ts";
import type { KindEntry } from "./catalog.ts";
import type { Directory } from "./directory.ts";
import type { Profiles } from "./loading/profiles.ts";
import { withState } from "./state/patches.ts";
import { bodyWithoutRows, hasRows, isPatched, readHead } from "./state/record.ts";
import type { ContentsOf } from "./stored-contents.ts";
import type { StoreAccess, StoredAgent } from "./stores/store.ts";
import type { RowSnapshots } from "./tables/row-snapshots.ts";
import { deleteStaleRows } from "./tables/stale-rows.ts";
import { committed, type NamedThread, pause, retryDelayMs, thawed } from "./thread.ts";

/** Maximum agents and bytes in one transaction of the store. */
const BATCH_AGENTS = 2048;
const BATCH_BYTES = 1024 * 1024;
/** Maximum records whose missing parts are read from the store at a time. */
const READS = 32;
/** The range of the share of custody that snapshots may fill before they are moved to the store. */
const MIN_SNAPSHOT_SHARE = 1 / 8;
const MAX_SNAPSHOT_SHARE = 1 / 4;
/** The snapshot of a small state with one client's latest result, words. */
const SMALL_SNAPSHOT_WORDS = 64;
/** Space in the journal's ring for the entry that drops one snapshot, bytes. */
const ENDED_BYTES = 64;

/** A caller that waits until the agents queued so far are saved; with `kind`, only the agents of that kind. */
interface Listener {
  readonly kind: KindEntry | undefined;
  resolve(): void;
  reject(error: unknown): void;
}

/** The dependencies of {@link WriteBehind}. */
export interface WriteBehindParts {
  readonly thread: NamedThread;
  readonly store: StoreAccess;
  readonly directory: Directory;
  readonly profiles: Profiles;
  readonly contentsOf: ContentsOf;
  readonly snapshots: RowSnapshots;
  /** Called with each batch that the store has taken. */
  readonly onSaved: (saved: readonly Activation[]) => void;
}

/**
 * The words of custody that a worker's snapshots may fill. They grow with `maxActive`, because agents whose snapshots
 * do not fit are written to the store over and over, although they stay loaded.
 */
function maxSnapshotWords({ view }: NamedThread): number {
  const custodyWords = view.custody.words.length;
  const workers = view.custodyBytes.length - 1;
  const share = ((view.topology.named / workers) * SMALL_SNAPSHOT_WORDS) / custodyWords;
  return custodyWords * Math.min(MAX_SNAPSHOT_SHARE, Math.max(MIN_SNAPSHOT_SHARE, share));
}

/**
 * Moves records from snapshots to the store, one batch at a time. A record goes to the store only after the journal
 * has it on disk, because otherwise a crash could repeat a call whose effect is stored. Its snapshot is dropped only
 * after the store has it. While the store fails, the snapshots stay and the batch is retried.
 */
export class WriteBehind {
  readonly #parts: WriteBehindParts;
  readonly #thread: NamedThread;
  readonly #maxSnapshotWords: number;
  #queue = new Set<Activation>();
  /** The rows of agents whose index fields may differ from those in the store. */
  readonly #changedFields = new Set<number>();
  /** The callers that wait for the next pass over the queue. They are rejected at the first failure. */
  #listeners: Listener[] = [];
  #isRunning = false;
  /**
   * A reused buffer for the records of a batch. Separate copies would survive V8's young generation, and pile up until
   * a full collection.
   */
  readonly #records = Buffer.allocUnsafeSlow(BATCH_BYTES);

  constructor(parts: WriteBehindParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
    this.#maxSnapshotWords = maxSnapshotWords(parts.thread);
  }

  /** Whether the agent has a record or learned timing that the store does not have yet. */
  isBehind(activation: Activation): boolean {
    const { row, snapshot, record, isUnsaved } = activation;
    if (isUnsaved || this.#thread.checkpoints.has(row)) return true;
    return snapshot !== undefined && record !== undefined && this.#parts.profiles.hasLearned(row);
  }

  /** Queues an agent. */
  save(activation: Activation): void {
    this.#queue.add(activation);
    if (!this.#isRunning) void this.#run();
  }

  /** Queues every agent that has a snapshot, to free custody. */
  saveSnapshots(): void {
    if (this.#isRunning) return;
    const { checkpoints } = this.#thread;
    for (const activation of this.#parts.directory.activations)
      if (checkpoints.has(activation.row)) this.save(activation);
  }

  /** Starts saving snapshots if they fill more than their share of custody. */
  checkPressure(): void {
    if (this.#thread.checkpoints.words > this.#maxSnapshotWords) this.saveSnapshots();
  }

  /** Resolves when the store has these agents, by default all, as they are now. Rejects with the store's error. */
  flush(agents: Iterable<Activation> = this.#parts.directory.activations): Promise<void> {
    // Sort by name, the order of the store's indexes, so that a batch rewrites few index pages.
    const behind = [...agents].filter((activation) => this.isBehind(activation));
    for (const activation of behind.sort((a, b) => (a.name < b.name ? -1 : 1)))
      this.save(activation);
    return this.#saved();
  }

  /** Notes that an agent's index fields may have changed. */
  noteFields({ row, kind }: Activation): void {
    if (kind?.fields !== undefined) this.#changedFields.add(row);
  }

  /**
   * Saves the agents of a kind whose index fields may have changed. Resolves to false if one has restarted or moved
   * meanwhile. Rejects as `flush` does.
   */
  async flushFields(kind: KindEntry): Promise<boolean> {
    const { directory } = this.#parts;
    const changed: Activation[] = [];
    for (const row of this.#changedFields) {
      const activation = directory.at(row);
      if (activation === undefined || !this.isBehind(activation)) this.#changedFields.delete(row);
      else if (activation.kind === kind) changed.push(activation);
    }
    for (const activation of changed) this.save(activation);
    if (changed.length > 0) await this.#saved(kind);
    return changed.every(
      (each) => directory.at(each.row) === each || !this.#changedFields.has(each.row),
    );
  }

  /** Resolves when the store has the agents that are queued. */
  #saved(kind?: KindEntry): Promise<void> {
    if (!this.#isRunning) return Promise.resolve();
    return new Promise((resolve, reject) => this.#listeners.push({ kind, resolve, reject }));
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    let failures = 0;
    while (this.#queue.size > 0) {
      // A flush waits only for the agents that were queued before it, so busy agents cannot hold it up.
      const listeners = this.#listeners.splice(0);
      let pass = [...this.#queue];
      this.#queue = new Set();
      // Destroyed agents that still have rows to delete. Each pass deletes one page, so that other agents are saved in
      // between.
      const postponed: Activation[] = [];
      try {
        while (pass.length > 0) pass = pass.slice(await this.#writeBatch(pass, postponed));
        failures = 0;
        for (const listener of listeners) {
          const { kind } = listener;
          if (postponed.some((each) => (kind ?? each.kind) === each.kind))
            this.#listeners.push(listener);
          else listener.resolve();
        }
      } catch (error) {
        for (const activation of pass) {
          this.#parts.profiles.noteStored(activation.row, undefined);
          this.#queue.add(activation);
        }
        for (const { reject } of [...listeners, ...this.#listeners.splice(0)]) reject(error);
        if (failures === 0) {
          const fields = { agents: pass.length, error: thrownMessage(error, 500) };
          this.#thread.ports.log.error(
            fields,
            "named agents could not be stored; they stay in memory",
          );
        }
        await pause(this.#thread, retryDelayMs(failures++));
      }
      for (const activation of postponed) this.#queue.add(activation);
    }
    this.#isRunning = false;
    for (const { resolve } of this.#listeners.splice(0)) resolve();
  }

  /** Saves one batch from the start of `queued`, and returns how many of the queued agents it has handled. */
  async #writeBatch(queued: readonly Activation[], postponed: Activation[]): Promise<number> {
    const { directory, onSaved } = this.#parts;
    // Besides waiting out a freeze, this lets the turn that queued an agent end and take its snapshot.
    await thawed(this.#thread);
    const batch = new Map<Activation, StoredAgent>();
    const destroyed: Activation[] = [];
    let taken = 0;
    for (
      let bytes = 0;
      taken < queued.length && taken < BATCH_AGENTS && bytes < BATCH_BYTES;
      taken++
    ) {
      const activation = queued[taken];
      if (directory.at(activation.row) !== activation || !this.isBehind(activation)) continue;
      const stored = this.#storedOf(activation, bytes);
      batch.set(activation, stored);
      if (activation.rows?.hasStaleRows) destroyed.push(activation);
      bytes += Math.max(stored.record?.length ?? 0, activation.record?.length ?? 0);
    }
    if (batch.size > 0) {
      await committed(this.#thread);
      for (const activation of destroyed) {
        this.#parts.snapshots.lose(activation.name);
        if (!(await this.#hasRowsLeft(activation))) continue;
        batch.delete(activation);
        postponed.push(activation);
      }
      const complete = async ([activation, stored]: [Activation, StoredAgent]): Promise<void> => {
        const contents = await this.#parts.contentsOf(stored, activation.kind);
        // Do not save a patched record whose base state is missing. It stays a snapshot, and the agent's next load
        // reports the problem.
        if (isPatched(contents.record as Uint8Array)) batch.delete(activation);
        else batch.set(activation, contents);
      };
      const incomplete = [...batch].filter(
        ([{ kind }, { record }]) =>
          record && (hasRows(record) || isPatched(record) || kind?.fields),
      );
      // Limit the concurrency: after a crash, each of these agents may have to read its state from the store.
      for (let at = 0; at < incomplete.length; at += READS)
        await Promise.all(incomplete.slice(at, at + READS).map(complete));
      await this.#parts.snapshots.preserve(batch.values());
      await thawed(this.#thread);
      const { revisions, saved } = this.#send(batch);
      batch.clear();
      // The store refuses the agents of a sector that another node has taken over. Keep their snapshots.
      const refused = new Set(await saved);
      for (const activation of revisions.keys())
        if (refused.has(activation.name)) revisions.delete(activation);
      for (const [activation, revision] of revisions)
        if (activation.snapshot !== activation.record) await this.#trimBody(activation, revision);
      await this.#dropSnapshots(revisions);
    }
    onSaved(queued.slice(0, taken).filter((activation) => !postponed.includes(activation)));
    return taken;
  }

  /**
   * Hands a batch to the store, and keeps only each agent's revision, encoded as −1 − revision for a destroyed agent.
   * An object per agent would survive V8's young generation while the store writes.
   */
  #send(batch: ReadonlyMap<Activation, StoredAgent>): {
    readonly revisions: Map<Activation, number>;
    readonly saved: Promise<readonly string[]>;
  } {
    const revisions = new Map<Activation, number>();
    const agents: StoredAgent[] = [];
    for (const [activation, stored] of batch) {
      // Skip an agent whose sector has moved away meanwhile, because the sector's next holder may not have these
      // changes.
      if (this.#parts.directory.at(activation.row) === undefined) continue;
      const { revision, record, profile } = stored;
      revisions.set(activation, record === undefined ? -1 - revision : revision);
      agents.push(stored);
      if (this.#parts.directory.at(activation.row) === activation)
        this.#parts.profiles.noteStored(activation.row, profile);
    }
    return { revisions, saved: this.#parts.store.save(agents) };
  }

  /** A body in the store carries its commit's rows. Once they are saved as rows, a large file would be stored twice. */
  async #trimBody(activation: Activation, saved: number): Promise<void> {
    const { name, hash, row, snapshot, record, revision, mustCommit } = activation;
    if (
      !snapshot ||
      !record ||
      revision !== saved ||
      mustCommit ||
      !readHead(snapshot).isBodyInStore
    )
      return;
    const body = bodyWithoutRows(record);
    if (body === undefined) return;
    await thawed(this.#thread);
    if (this.#parts.directory.at(row) === activation)
      await this.#parts.store.saveBody(name, hash >>> 0, revision, body);
  }

  async #hasRowsLeft({ name, rows, row }: Activation): Promise<boolean> {
    await thawed(this.#thread);
    const hasMore =
      this.#parts.directory.at(row) !== undefined &&
      (await deleteStaleRows(this.#parts.store, name));
    if (rows !== undefined) rows.hasStaleRows = hasMore;
    return hasMore;
  }

  #storedOf(activation: Activation, at: number): StoredAgent {
    const { checkpoints } = this.#thread;
    const { row, name, snapshot, record, tracked } = activation;
    const latest = checkpoints.has(row)
      ? checkpoints.binaryOf(row)
      : ((snapshot ?? record) as Buffer);
    // A copy, because the next action changes the record in place.
    const end = at + latest.length;
    let bytes: Buffer =
      end > BATCH_BYTES ? Buffer.allocUnsafe(latest.length) : this.#records.subarray(at, end);
    bytes.set(latest);
    const { revision, dueMs, isDestroyed } = readHead(bytes);
    if (isPatched(bytes) && tracked !== undefined && revision === activation.revision)
      bytes = withState(bytes, tracked.bytes);
    // Avoid returning an object literal: once V8 has seen a few batches of them survive, it allocates all later ones in
    // the old generation.
    return Object.assign(new Object(), {
      name,
      hash: activation.hash >>> 0,
      revision,
      dueMs: Number.isFinite(dueMs) ? dueMs : undefined,
      record: isDestroyed ? undefined : bytes,
      profile: this.#parts.profiles.read(row),
    });
  }

  /**
   * Drops the snapshots of saved agents. The journal must record each drop in the same cycle, or it would keep a record
   * older than the store's.
   */
  async #dropSnapshots(batch: ReadonlyMap<Activation, number>): Promise<void> {
    const { journal, checkpoints, freezeBarrier } = this.#thread;
    while (freezeBarrier.isFrozen || journal?.hasRoomFor([batch.size * ENDED_BYTES]) === false)
      await pause(this.#thread, 1);
    for (const [activation, sent] of batch) {
      if (this.#parts.directory.at(activation.row) !== activation) continue;
      const isDestroyed = sent < 0;
      const revision = isDestroyed ? -1 - sent : sent;
      activation.rows?.trim(revision);
      activation.storedRevision = isDestroyed ? -1 : revision;
      if (!isDestroyed) activation.tracked?.onStored(revision);
      if (activation.revision !== revision) continue;
      activation.snapshot ??= isDestroyed ? undefined : activation.record;
      activation.isUnsaved = false;
      this.#changedFields.delete(activation.row);
      checkpoints.forget(activation.row);
    }
    this.#thread.cycle.commitBetweenCycles();
  }
}
