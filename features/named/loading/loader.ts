import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { keyOfName } from "../../../base/api/named/name.ts";
import { attempt } from "../../../base/coordination/primitives/values.ts";
import { Semaphore } from "../../../base/platform/http/semaphore.ts";
import type { Activation } from "../activation.ts";
import type { LoadPermit, LoadQueue } from "../admission/load-queue.ts";
import { NEWER_RUNTIME, NewerStateError } from "../calls/code-features.ts";
import type { KindEntry } from "../catalog.ts";
import { hasLongSchedule, readSchedule } from "../schedules/schedule-rows.ts";
import {
  addNewFields,
  deletedFields,
  type FirstField,
  firstFieldsOf,
  MissingFieldError,
  missingPaths,
  sharedFields,
} from "../state/first-fields.ts";
import {
  createRecord,
  isNewerFormat,
  isPatched,
  markComplete,
  ownCopy,
  type RecordHead,
  readHead,
  resultsIn,
  rowsIn,
  scheduleIn,
  withoutRowWrites,
} from "../state/record.ts";
import type { StateCodec } from "../state/state-codec.ts";
import { agentDamaged, isDamaged, isDamageError } from "../stores/damage.ts";
import { NameFilter } from "../stores/name-filter.ts";
import { PendingRows } from "../tables/pending-rows.ts";
import type { WorkerParts } from "../worker-parts.ts";
import type { MemoryBudget } from "./memory-budget.ts";
import type { Profiles } from "./profiles.ts";
import { RecordCache } from "./record-cache.ts";
import { RecordRequests } from "./record-requests.ts";
import type { RenameGuard } from "./rename-guard.ts";
import type { StoredState } from "./renames.ts";
import { UnreadableAgents } from "./unreadable-agents.ts";
import { stateInVersion } from "./versioned-state.ts";
import { completed } from "./whole-record.ts";

type Parts = Pick<WorkerParts, "codec" | "store"> & { readonly renameGuard: RenameGuard };

/**
 * After this many loads have found no stored agent, the loader asks the store for a filter of all stored names, to skip
 * such loads. It is not requested earlier because the store must scan all names to build it.
 */
const MISSES_FOR_FILTER = 256;
/** Maximum number of large states that are read at a time. */
const BODY_READS = 16;
/** The cache gets this share of the memory for active agents, up to the limit in bytes. */
const CACHE_SHARE = 1 / 8;
const MAX_CACHE_BYTES = 24 * 1024 * 1024;
const MAX_CACHED_BYTES = 4 * 1024;
const NOTHING = new Uint8Array(0);

/** Gives activations their records: from the row's snapshot, the store, a migration, or the kind's `state`. */
export class Loader {
  readonly unreadable: UnreadableAgents = new UnreadableAgents();
  /** Called for each agent that is loaded from the cache. */
  onReload: (() => void) | undefined = undefined;
  readonly #parts: Parts;
  readonly #codec: StateCodec;
  readonly #profiles: Profiles;
  readonly #memory: MemoryBudget;
  readonly #loads: LoadQueue;
  readonly #bodyReads = new Semaphore(BODY_READS);
  readonly #records: RecordRequests;
  /** Undefined until an agent has lost its row. */
  #cache: RecordCache | undefined;
  #filter: NameFilter | undefined;
  #misses = 0;

  constructor(parts: Parts, profiles: Profiles, memory: MemoryBudget, loads: LoadQueue) {
    this.#memory = memory;
    this.#records = new RecordRequests(parts.store, loads);
    this.#loads = loads;
    this.#parts = parts;
    this.#codec = parts.codec;
    this.#profiles = profiles;
  }

  /**
   * Gives an activation the snapshot that its row has kept. If that snapshot needs data from the store, a migration
   * or a check for renames, the agent is loaded later.
   */
  restore(activation: Activation, snapshot: Uint8Array): void {
    const head = this.#adopt(activation, snapshot);
    if (head.isBodyInStore || isPatched(snapshot) || head.version !== activation.kind?.version)
      return;
    if (hasLongSchedule(this.#codec, activation.snapshot as Buffer)) return;
    if (!head.isDestroyed && this.#parts.renameGuard.mustCheck(activation.kind, false)) return;
    if (!head.isDestroyed && !this.#hasAllFields(activation, head)) return;
    activation.setRecord(head.isDestroyed ? undefined : activation.snapshot);
    activation.isLoaded = true;
  }

  /** False also for a state that cannot be decoded, which its load reports. */
  #hasAllFields(activation: Activation, head: RecordHead): boolean {
    const snapshot = activation.snapshot as Buffer;
    const missing = attempt(() =>
      missingPaths(activation.firstFields, this.#codec.decode(snapshot.subarray(head.stateAt))),
    );
    if (missing?.length === 0) markComplete(snapshot);
    return missing?.every((path) => head.deleted?.includes(path)) === true;
  }

  /**
   * Loads an agent without asking the store, if the cache has it or the name filter shows that it was never stored.
   * Returns false if the agent needs a normal {@link load}.
   */
  loadAtOnce(activation: Activation): boolean {
    if (activation.snapshot !== undefined || this.#memory.backlog !== undefined) return false;
    if (this.#loadCached(activation)) return true;
    if (this.#filter?.mayHave(activation.hash) !== false) return false;
    activation.dueMs = Number.POSITIVE_INFINITY;
    activation.isLoaded = true;
    return true;
  }

  /** Keeps the record of an agent that is about to lose its row, if the store has all of it and it can be used as it is. */
  cache(activation: Activation): void {
    const { name, row, record, snapshot, revision, storedRevision, tickets } = activation;
    if (record === undefined || snapshot !== record || storedRevision !== revision) return;
    if (activation.mustCommit || activation.longSchedule !== undefined || isPatched(record)) return;
    if (record.length > MAX_CACHED_BYTES || activation.kind?.remote !== undefined) return;
    this.#cache ??= new RecordCache(Math.min(MAX_CACHE_BYTES, CACHE_SHARE * this.#memory.maxBytes));
    this.#cache.put(name, {
      record: withoutRowWrites(record),
      profile: this.#profiles.read(row),
      tickets: typeof tickets === "object" ? tickets.toText() : (tickets ?? ""),
    });
  }

  /** Empties the cache. Call it when other workers or nodes may change this one's agents. */
  clearCache(): void {
    this.#cache = undefined;
  }

  #loadCached(activation: Activation): boolean {
    const cached = this.#cache?.take(activation.name);
    if (cached === undefined) return false;
    const { revision } = this.#adopt(activation, cached.record);
    activation.setRecord(activation.snapshot);
    activation.storedRevision = revision;
    activation.rows?.trim(revision);
    if (cached.tickets !== "") activation.tickets = cached.tickets;
    this.#profiles.apply(activation.row, cached.profile);
    this.onReload?.();
    activation.isLoaded = true;
    return true;
  }

  /**
   * Loads an agent. Rejects with MESH_STORE if the store fails, and with MESH_AGENT_DAMAGED or MESH_STATE_UNREADABLE if
   * its record cannot be used. Nothing stored is changed, and the load can be repeated.
   */
  async load(activation: Activation, kind: KindEntry, permit: LoadPermit): Promise<void> {
    const { name } = activation;
    const failed = (cause: unknown): never => {
      const text = `${name} could not be loaded from the store: ${thrownMessage(cause, 500)}`;
      throw new MeshError("MESH_STORE", text, { cause });
    };
    const { renameGuard } = this.#parts;
    // New agents wait too, because code that is refused must not leave states with its fields behind.
    if (!renameGuard.hasPassed) await renameGuard.whenPassed().catch(failed);
    const isStored = activation.snapshot === undefined;
    if (isStored && this.#loadCached(activation)) return;
    if (isStored) {
      const isNew = this.#filter?.mayHave(activation.hash) === false;
      const stored = isNew ? undefined : await this.#records.fetch(name).catch(failed);
      activation.dueMs = Number.POSITIVE_INFINITY;
      if (stored === undefined && ++this.#misses === MISSES_FOR_FILTER) void this.#getFilter();
      if (stored !== undefined && isDamaged(stored.record)) {
        // Destroying the agent needs a higher revision than the store's.
        activation.revision = stored.revision;
        throw agentDamaged(name);
      }
      if (stored?.record !== undefined) {
        readable(name, () => this.#adopt(activation, stored.record as Uint8Array));
        activation.fields = stored.fields;
        this.#profiles.apply(activation.row, stored.profile);
      }
    }
    const { snapshot } = activation;
    const head = snapshot && readHead(snapshot);
    if (snapshot !== undefined && head?.isDestroyed === false) {
      const whole = await this.#completed(snapshot, head).catch(failed);
      const record = readable(name, whole);
      permit.hold(record.length);
      if (readable(name, () => hasLongSchedule(this.#codec, record)))
        activation.longSchedule = await readSchedule(this.#parts, record);
      const state = readable(name, () => stateInVersion(this.#codec, kind, record));
      if (renameGuard.mustCheck(kind, missingPaths(activation.firstFields, state).length > 0)) {
        const rename = await renameGuard.check(kind, { record, state }).catch(failed);
        if (rename !== undefined) throw unreadable(name, new Error(rename));
      }
      readable(name, () => this.#open(activation, kind, head, { record, state }));
      if (isStored && !activation.mustCommit) activation.storedRevision = head.revision;
      if (isStored) activation.rows?.trim(head.revision);
    }
    activation.isLoaded = true;
  }

  #completed(snapshot: Buffer, { isBodyInStore }: RecordHead): Promise<() => Buffer> {
    if (!isBodyInStore && !isPatched(snapshot)) return completed(this.#parts, snapshot);
    // A whole window of loads begins before the memory backlog exists, so check for one just before the read.
    return this.#bodyReads
      .enter()
      .then(() => this.#loads.whenReadable())
      .then(() => completed(this.#parts, snapshot))
      .finally(() => this.#bodyReads.leave());
  }

  /** Gives a new or destroyed agent its first state. Throws what `state` throws. */
  create(activation: Activation, kind: KindEntry): void {
    const { name, key, revision } = activation;
    const length = this.#codec.encode(kind.definition.state(key), "state");
    const dueMs = Number.POSITIVE_INFINITY;
    const head = { name, revision, version: kind.version, dueMs, deleted: [] };
    activation.setRecord(createRecord(head, NOTHING, this.#codec.view(length)));
    // Decoded from the record, so that agents share no object even if `state` returns the same one.
    activation.rollBack();
    const isUsual = kind.usualState !== undefined && this.#codec.equals(length, kind.usualState, 0);
    // If a snapshot exists, it says that the agent was destroyed, so even an unchanged initial state must be committed.
    activation.mustCommit = !isUsual || activation.snapshot !== undefined;
    if (isUsual) return;
    activation.firstFields = sharedFields(kind, activation.committedState());
    this.#parts.renameGuard.onCreated(kind, key, activation.firstFields);
  }

  #adopt(activation: Activation, snapshot: Uint8Array): RecordHead {
    if (isNewerFormat(snapshot)) {
      const text = `the record has format ${snapshot[0]}, which only a later release of mesh-30k reads`;
      throw new NewerStateError(text, NEWER_RUNTIME);
    }
    const head = readHead(snapshot);
    activation.snapshot = ownCopy(snapshot);
    activation.revision = head.revision;
    activation.dueMs = head.dueMs;
    if (!head.isBodyInStore) adoptRows(activation, activation.snapshot);
    return head;
  }

  #open(activation: Activation, kind: KindEntry, head: RecordHead, stored: StoredState): void {
    const { version } = kind;
    const { record } = stored;
    if (head.isBodyInStore) adoptRows(activation, record);
    const { firstFields } = activation;
    const { state, isChanged } = upgradedState(this.#codec, kind, firstFields, stored);
    const deleted = deletedFields(firstFields, state);
    if (!isChanged) {
      if (deleted.length === 0) markComplete(record);
      activation.setRecord(record);
      if (activation.isLarge) activation.rollBack();
      else activation.state = state;
      return;
    }
    const bytes = this.#codec.view(this.#codec.encode(state, "state"));
    activation.setRecord(
      createRecord(
        { ...head, version, deleted },
        scheduleIn(record),
        bytes,
        rowsIn(record),
        resultsIn(record),
      ),
    );
    activation.rollBack();
    activation.mustCommit = true;
    activation.isMigrated = true;
    activation.fields = undefined;
  }

  async #getFilter(): Promise<void> {
    try {
      const memory = await this.#parts.store.nameFilter?.();
      this.#filter = memory && new NameFilter(memory);
    } catch {
      // Ignore the error, because the loads report the store's errors. Ask for the filter again after the same number
      // of misses.
      this.#misses = 0;
    }
  }
}

/** The state in a whole record, migrated to the kind's version and with its new fields. Throws if that is impossible. */
export function currentState(codec: StateCodec, kind: KindEntry, record: Buffer): unknown {
  const fields = firstFieldsOf(codec, kind, keyOfName(readHead(record).name));
  const state = stateInVersion(codec, kind, record);
  return upgradedState(codec, kind, fields, { record, state }).state;
}

/** Like {@link currentState}, for the index. A state whose missing field only `migrate` can settle is indexed as it was stored. */
export function indexedState(codec: StateCodec, kind: KindEntry, record: Buffer): unknown {
  try {
    return currentState(codec, kind, record);
  } catch (error) {
    if (!(error instanceof MissingFieldError)) throw error;
    return stateInVersion(codec, kind, record);
  }
}

function upgradedState(
  codec: StateCodec,
  kind: KindEntry,
  fields: readonly FirstField[],
  { record, state: migrated }: StoredState,
): { readonly state: unknown; readonly isChanged: boolean } {
  const head = readHead(record);
  const isMigrated = head.version !== kind.version;
  // `migrate` may return objects that are frozen, or that agents share.
  const state = isMigrated ? codec.clone(migrated) : migrated;
  const stored = { key: keyOfName(head.name), state, deleted: head.deleted, isMigrated };
  return { state, isChanged: addNewFields(codec, kind, fields, stored) || isMigrated };
}

function adoptRows(activation: Activation, record: Buffer): void {
  const rows = rowsIn(record);
  activation.rows = rows && new PendingRows(rows, activation.revision);
  if (activation.rows !== undefined) activation.rows.hasStaleRows = readHead(record).isDestroyed;
}

function readable<T>(name: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    if (isDamageError(cause)) throw cause;
    throw unreadable(name, cause);
  }
}

function unreadable(name: string, cause: unknown): MeshError {
  const text = `the stored state of ${name} cannot be used, and is kept: ${thrownMessage(cause, 500)}`;
  return new MeshError("MESH_STATE_UNREADABLE", text, { cause });
}
