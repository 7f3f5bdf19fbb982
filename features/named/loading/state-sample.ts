/** The agents with which a start compares a kind's code. */
import { attempt } from "../../../base/coordination/primitives/values.ts";
import type { KindEntry } from "../catalog.ts";
import { isKnownFormat, readHead } from "../state/record.ts";
import type { WorkerParts } from "../worker-parts.ts";
import type { StoredState } from "./renames.ts";
import { stateInVersion } from "./versioned-state.ts";
import { completed } from "./whole-record.ts";

type Parts = Pick<WorkerParts, "codec" | "store" | "directory">;

/** Maximum agents from the journal, and as many from the store. A sample also ends once its records have this size. */
const MAX_AGENTS = 512;
const MAX_BYTES = 8 * 1024 * 1024;

/** What {@link sampleStates} reads. */
export interface SampleOptions {
  /** Otherwise the sample has only the agents that this worker has restored from a journal. */
  readonly withStored: boolean;
  /** Includes the states of earlier versions, as `migrate` returns them. */
  readonly withMigrated: boolean;
}

/** Some states of a kind. It leaves out the unreadable ones, whose loads report why. Rejects with the store's error. */
export async function sampleStates(
  parts: Parts,
  kind: KindEntry,
  { withStored, withMigrated }: SampleOptions,
): Promise<StoredState[]> {
  const records = await sampleRecords(parts, kind, withStored);
  const sample: StoredState[] = [];
  let bytes = 0;
  for (const stored of records.filter(isKnownFormat)) {
    const { isDestroyed, version } = readHead(stored);
    if (isDestroyed || (version !== kind.version && !withMigrated)) continue;
    const record = attempt(await completed(parts, stored));
    if (record === undefined) continue;
    const state = attempt(() => stateInVersion(parts.codec, kind, record));
    if (state !== undefined) sample.push({ record, state });
    bytes += record.length;
    if (bytes >= MAX_BYTES) break;
  }
  return sample;
}

async function sampleRecords(
  { store, directory }: Parts,
  kind: KindEntry,
  withStored: boolean,
): Promise<Uint8Array[]> {
  const names = withStored ? await store.names(kind.name, undefined, MAX_AGENTS) : [];
  const stored = names.length === 0 ? [] : await store.load(names, MAX_BYTES);
  const records: Uint8Array[] = [];
  // A copy, because an action may change its snapshot in place.
  for (const { kind: own, snapshot } of directory.activations)
    if (own === kind && snapshot !== undefined && records.length < MAX_AGENTS)
      records.push(Buffer.from(snapshot));
  for (const agent of stored)
    if (agent?.record !== undefined && directory.find(agent.name)?.snapshot === undefined)
      records.push(agent.record);
  return records;
}
