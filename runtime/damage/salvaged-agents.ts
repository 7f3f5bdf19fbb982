/** Completes a recovered store: adds what the journal has, and deletes what stays lost. */
import { hashOf } from "../../actors/thread/names.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { createLog } from "../../base/platform/logging/log.ts";
import { isPatched, type RecordHead, readHead } from "../../features/named/state/record.ts";
import { StateCodec } from "../../features/named/state/state-codec.ts";
import { storedContents } from "../../features/named/stored-contents.ts";
import { isDamaged } from "../../features/named/stores/damage.ts";
import { FIRST_ROWS } from "../../features/named/stores/dump.ts";
import { rangeAfter } from "../../features/named/stores/ordered-keys.ts";
import { appendWrites, KEEP_ROWS, readWrites } from "../../features/named/stores/row-writes.ts";
import type { DamagedAgent } from "../../features/named/stores/sqlite-check.ts";
import type { AgentStore, StoredAgent } from "../../features/named/stores/store.ts";

/** A transaction ends with the record that reaches this many bytes. */
const BATCH_BYTES = 4 * 1024 * 1024;

const codec = new StateCodec();

/** The name of the agent that has this snapshot. Undefined for a fixed agent, whose snapshot is no record. */
export function nameOfSnapshot(snapshot: Uint8Array): string | undefined {
  return attempt(() => readHead(codec.decode(snapshot) as Uint8Array).name);
}

/**
 * Saves groups of snapshots in order, without index fields, which the next start adds. Resolves to the agents with a
 * snapshot that depends on a state which the store has lost. Rejects with the store's error.
 */
export async function saveSnapshots(
  store: AgentStore,
  groups: readonly Uint8Array[][],
): Promise<string[]> {
  const log = createLog({ level: "warn", file: undefined, thread: "main" });
  const contentsOf = storedContents({ store, codec, thread: { ports: { log } } });
  const stale = new Set<string>();

  async function agentOf(record: Uint8Array, head: RecordHead): Promise<StoredAgent | undefined> {
    const { name, revision, dueMs, isDestroyed, isBodyInStore } = head;
    if (isDestroyed) return deletionOf(name, revision);
    const agent = await contentsOf(
      { ...deletionOf(name, revision), dueMs: Number.isFinite(dueMs) ? dueMs : undefined, record },
      undefined,
    );
    const isWhole = isBodyInStore
      ? (await store.loadBody(name, revision)) !== undefined
      : !isPatched(agent.record as Uint8Array);
    if (isWhole) return agent;
    const [stored] = await store.load([name]);
    if (stored === undefined || stored.revision < revision) stale.add(name);
    return undefined;
  }

  for (const snapshots of groups) {
    const batch: StoredAgent[] = [];
    let bytes = 0;
    for (const snapshot of snapshots) {
      const record = codec.decode(snapshot) as Uint8Array;
      const agent = await agentOf(record, readHead(record));
      if (agent === undefined) continue;
      batch.push(agent);
      bytes += agent.record?.length ?? 0;
      if (bytes < BATCH_BYTES) continue;
      await store.save(batch.splice(0));
      bytes = 0;
    }
    await store.save(batch);
  }
  return [...stale].sort();
}

/** Deletes each agent that has lost its state, and each lost row of the others. Rejects with the store's error. */
export async function deleteDamaged(
  store: AgentStore,
  damaged: readonly DamagedAgent[],
): Promise<void> {
  await store.save(
    damaged
      .filter(({ lostState }) => lostState)
      .map(({ name }) => deletionOf(name, Number.MAX_SAFE_INTEGER)),
  );
  for (const { name } of damaged.filter(({ lostState }) => !lostState)) {
    const [agent] = await store.load([name]);
    for (let range = FIRST_ROWS; ;) {
      const page = [...readWrites(await store.rows(name, range))];
      if (page.length === 0) break;
      const deletions = page
        .filter(([, value]) => isDamaged(value))
        .map(([key]) => [key, undefined] as const);
      if (deletions.length > 0)
        await store.save([{ ...(agent as StoredAgent), rows: appendWrites(KEEP_ROWS, deletions) }]);
      range = rangeAfter(range, page[page.length - 1][0]);
    }
  }
}

function deletionOf(name: string, revision: number): StoredAgent {
  return {
    name,
    hash: hashOf(name),
    revision,
    dueMs: undefined,
    record: undefined,
    profile: undefined,
  };
}
