import { AgentTable, type TableParts, type TableScope } from "../../tables/agent-table.ts";
import type { Entry, RunCall, RunRecord, StoredRun } from "./records.ts";

/** The rows of one agent's runs. Reads reject with MESH_STORE. */
export class RunRows {
  readonly #records: AgentTable<string, RunRecord>;
  readonly #history: AgentTable<string, RunCall | Entry>;

  constructor(parts: TableParts, scope: TableScope) {
    this.#records = new AgentTable(parts, scope, "#runs");
    this.#history = new AgentTable(parts, scope, "#history");
  }

  async records(): Promise<RunRecord[]> {
    return (await this.#records.list()).map(([, record]) => record);
  }

  async load(record: RunRecord): Promise<StoredRun> {
    const rows = await this.#history.list({ from: record.id, to: `${record.id}~` });
    const [call, ...entries] = rows.map(([, value]) => value);
    return { record, call: call as RunCall, entries: entries as Entry[] };
  }

  /** The call that started a run; undefined if the run has been deleted. */
  async callOf({ id }: RunRecord): Promise<RunCall | undefined> {
    return (await this.#history.get(id)) as RunCall | undefined;
  }

  write(record: RunRecord, call: RunCall | undefined): void {
    this.#records.set(record.id, record);
    if (call !== undefined) this.#history.set(record.id, call);
  }

  writeEntry(id: string, entry: Entry): void {
    this.#history.set(entryKey(id, entry.position), entry);
  }

  delete({ id, entries }: Pick<RunRecord, "id" | "entries">): void {
    this.#records.delete(id);
    this.#history.delete(id);
    for (let position = 0; position < entries; position++)
      this.#history.delete(entryKey(id, position));
  }
}

function entryKey(id: string, position: number): string {
  return id + String(position).padStart(6, "0");
}
