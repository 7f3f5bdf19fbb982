/**
 * Transfers in a data directory whose mesh is stopped. They go straight to the store, and run no action.
 *
 * In a stopped directory, `destroy` deletes an agent's waiting calls, including the call of an open run. After
 * `import --replace`, they continue on the new state.
 */

import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import type { Log } from "../../../base/api/actor/ports.ts";
import { keyOfName, kindOfName } from "../../../base/api/named/name.ts";
import { answerBatch, type BatchedRequest } from "../../../base/platform/batch-queue.ts";
import { outlineIn } from "../calls/stubs.ts";
import type { Catalog, KindEntry } from "../catalog.ts";
import { meets, parseWhere } from "../queries/conditions.ts";
import { decodeFields, UNINDEXED_FIELD } from "../queries/fields.ts";
import { isPatched, readHead } from "../state/record.ts";
import { storedContents } from "../stored-contents.ts";
import type { AgentStore, StoredAgent } from "../stores/store.ts";
import { deletionOf } from "./destroy.ts";
import type { ImportedAgent, TransferPorts } from "./ports.ts";
import { checkStates } from "./replacement.ts";
import { PAGE_AGENTS, selectedNames } from "./selection.ts";
import { importStopped, storedOf } from "./stopped-import.ts";

/** What {@link stoppedPorts} needs. */
export interface StoppedParts
  extends Pick<TransferPorts, "store" | "codec" | "directory" | "compactJournal"> {
  readonly log: Log;
  /** The records that the journal has and the store may lack. */
  readonly journaled: readonly Uint8Array[];
  /** Removes the `journaled` records from the journal. */
  dropJournaled(): void;
  /** Loads the kinds' code. Only an import and a `where` condition need it. */
  catalog(): Promise<Catalog>;
}

/** Moves the journal's records to the store, as a clean stop would have, and resolves to the ports. */
export async function stoppedPorts(parts: StoppedParts): Promise<TransferPorts> {
  const { store, codec, catalog } = parts;
  const contentsOf = storedContents({ store, codec, thread: { ports: parts } });
  const save = batchedSave(store);

  async function storeJournaled(record: Uint8Array): Promise<void> {
    const { name, revision, dueMs, isDestroyed } = readHead(record);
    const [{ profile } = { profile: undefined }] = await store.load([name]);
    const agent = { ...storedOf(name, revision, dueMs, isDestroyed ? undefined : record), profile };
    // The kind's code is not loaded, so the agent is stored without index fields. The mesh's next start adds them.
    const contents = isDestroyed ? agent : await contentsOf(agent, undefined);
    if (contents.record !== undefined && isPatched(contents.record))
      throw new MeshError(
        "MESH_STATE_UNREADABLE",
        `the store lacks the state that the journal's changes to ${name} are for; restore a backup`,
      );
    await save(contents);
  }

  async function write(agent: ImportedAgent, pages: Iterable<Uint8Array>): Promise<boolean> {
    const kind = (await catalog()).find(kindOfName(agent.name)) as KindEntry;
    const saveContents = async (each: StoredAgent): Promise<unknown> =>
      save(await contentsOf(each, kind));
    return importStopped({ store, codec, kind, save: saveContents }, agent, pages);
  }

  const ports: TransferPorts = {
    ...parts,
    kinds: async () => (await catalog()).entries.map(({ outline }) => outline),
    settle: async () => {},
    // The stored index may have been built by earlier code, so compute the fields from each agent's state instead.
    async *find(name, where, onUnindexed) {
      const { index } = outlineIn(await ports.kinds(), name);
      if (index === undefined)
        throw new MeshError(
          "MESH_NO_INDEX",
          `${name} has no index, so it has no fields for a condition`,
        );
      const [kind, conditions] = [(await catalog()).find(name), parseWhere(where)];
      const unseen = new Set(
        conditions.map(({ field }) => field).filter((field) => !index.includes(field)),
      );
      for await (const names of selectedNames(ports, name, {}))
        for (const stored of await store.load(names)) {
          const { name: agent, fields: json } = await contentsOf(stored as StoredAgent, kind);
          if (json === undefined || UNINDEXED_FIELD in JSON.parse(json)) onUnindexed?.(agent);
          const fields = decodeFields(json ?? "{}");
          for (const field in fields) unseen.delete(field);
          if (meets(fields, conditions)) yield { key: keyOfName((stored as StoredAgent).name) };
        }
      for (const field of unseen)
        throw new InvalidOptionError("field", field, `one in the index of ${name}`);
    },
    check: async (agents) => checkStates(codec, await catalog(), agents),
    write,
    async destroy(name) {
      const [stored] = await store.load([name]);
      if (stored !== undefined) await save(deletionOf(stored));
      return stored !== undefined;
    },
  };

  // The journal keeps records by registry row, and rows are reused, so one agent may have several records. Keep its
  // latest.
  const ascending = parts.journaled
    .map((record) => ({ record, ...readHead(record) }))
    .sort((a, b) => a.revision - b.revision);
  const latest = [...new Map(ascending.map(({ name, record }) => [name, record])).values()];
  for (let at = 0; at < latest.length; at += PAGE_AGENTS)
    await Promise.all(latest.slice(at, at + PAGE_AGENTS).map(storeJournaled));
  if (latest.length > 0) parts.dropJournaled();
  return ports;
}

/**
 * Makes a function that saves one agent. A store transaction waits for the disk, so saves that arrive meanwhile are
 * batched into the next one.
 */
function batchedSave(store: AgentStore): (agent: StoredAgent) => Promise<unknown> {
  const waiting: BatchedRequest<StoredAgent, unknown>[] = [];
  let running: Promise<unknown> = Promise.resolve();
  const saveWaiting = (): Promise<unknown> =>
    answerBatch(waiting.splice(0), (agents) => store.save(agents).then(() => agents));
  return (request) =>
    new Promise((resolve, reject) => {
      if (waiting.push({ request, resolve, reject }) === 1) running = running.then(saveWaiting);
    });
}
