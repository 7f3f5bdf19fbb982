import { existsSync } from "node:fs";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Log } from "../../../base/api/actor/ports.ts";
import { getOrCreate, setNewest } from "../../../base/coordination/primitives/bounded-map.ts";
import { batched } from "../../../base/platform/batch-queue.ts";
import { trackImport } from "../../../base/platform/lazy-imports.ts";
import { logFailure } from "../../../base/platform/log-failure.ts";
import { startTicker } from "../../../base/platform/ticker.ts";
import type { CopyResetRequest } from "../calls/protocol.ts";
import type { TransferPorts } from "../transfer/ports.ts";
import { MAX_RESETS } from "../turns/state-resets.ts";
import { type CopyFilter, MAX_COPY_AGE_MS, type ResetCopy, ResetFiles } from "./reset-files.ts";

/** How often expired exports are looked for, ms. */
const EXPIRY_MS = 60_000;

/** Dependencies of {@link ResetCopies}. */
export interface ResetCopiesParts extends Pick<TransferPorts, "store" | "codec" | "directory"> {
  /** Imports the agents that are absent or as new, and resolves to the names of the others. */
  importUnchanged(lines: readonly string[]): Promise<readonly string[]>;
  /** Imports all the agents, whatever they have now. */
  importAll(lines: readonly string[]): Promise<unknown>;
  /** The date by which to delete what is kept for `retentionMs`, ms since the epoch. */
  retentionDateMs(retentionMs: number): number;
}

/**
 * What main keeps for undoing resets: which agents the workers have copies of, and with a data directory, an export of
 * them that outlives the process.
 */
export class ResetCopies {
  readonly #parts: ResetCopiesParts;
  readonly #files: ResetFiles | undefined;
  /** For each recent reset, by its id: the names of its agents. */
  readonly #names = new Map<string, readonly string[]>();

  constructor(parts: ResetCopiesParts) {
    this.#parts = parts;
    this.#files = parts.directory === undefined ? undefined : new ResetFiles(parts.directory);
  }

  /** Whether workers have to ask for a {@link copy} before each reset. */
  get hasFiles(): boolean {
    return this.#files !== undefined;
  }

  /** Whether the data directory has the export of this reset. */
  isExported(id: string): boolean {
    return this.#files !== undefined && existsSync(this.#files.pathOf(id));
  }

  /** Notes the agents of a reset that begins. */
  begin(id: string, names: readonly string[]): void {
    setNewest(this.#names, id, names, MAX_RESETS);
  }

  /** The agents of a reset of this process. */
  namesOf(id: string): readonly string[] {
    return this.#names.get(id) ?? [];
  }

  /** Exports an agent from the store while its reset holds its turn. Rejects with MESH_STORE, or as an export does. */
  readonly copy: (request: CopyResetRequest) => Promise<undefined> = batched(async (requests) => {
    const { exportNames } = await trackImport(import("../transfer/export.ts"));
    const byReset = new Map<string, ResetCopy[]>();
    for (const { id, name } of requests) {
      const { fields } = (await this.#parts.store.load([name]))[0] ?? {};
      const lines: string[] = [];
      for await (const line of exportNames(this.#parts, [[name]], name, {})) lines.push(line);
      getOrCreate(byReset, id, () => []).push({ name, fields, lines });
    }
    for (const [id, copies] of byReset)
      await this.#files?.add(id, copies).catch((cause) => {
        const text = `the agent was not reset, because its copy could not be written to ${this.#files?.pathOf(id)}: ${thrownMessage(cause, 200)}`;
        throw new MeshError("MESH_STORE", text, { cause });
      });
    return requests.map(() => undefined);
  });

  /** Restores the wanted agents from a reset's export. Rejects as an import does. */
  async restore(
    id: string,
    isWanted: (name: string) => boolean,
    skipsChanged: boolean,
  ): Promise<{ readonly restored: readonly string[]; readonly skipped: readonly string[] }> {
    await this.#removeExpired();
    const agents = [...((await this.#files?.read(id)) ?? [])].filter(([name]) => isWanted(name));
    if (agents.length === 0) return { restored: [], skipped: [] };
    const lines = agents.flatMap(([, own]) => own);
    if (!skipsChanged) await this.#parts.importAll(lines);
    const skipped = new Set(skipsChanged ? await this.#parts.importUnchanged(lines) : []);
    const restored = agents.flatMap(([name]) => (skipped.has(name) ? [] : name));
    return { restored, skipped: [...skipped] };
  }

  /** Keeps every undo from bringing back the chosen agents. Resolves to the number that had a copy on disk. */
  async erase(isChosen: CopyFilter): Promise<number> {
    const erased = new Set(await this.#files?.erase(isChosen));
    for (const [id, names] of this.#names)
      this.#names.set(
        id,
        names.filter((name) => !erased.has(name) && !isChosen(name, undefined)),
      );
    return erased.size;
  }

  /** Deletes the exports that are a day old, now and regularly until `stopping` aborts. */
  expireUntil(stopping: AbortSignal, log: Log): void {
    if (this.#files === undefined || stopping.aborted) return;
    const expire = (): void =>
      void this.#removeExpired().catch(
        logFailure(log, "warn", "could not delete old files in resets/"),
      );
    stopping.addEventListener(
      "abort",
      startTicker(() => EXPIRY_MS, expire),
      { once: true },
    );
    expire();
  }

  async #removeExpired(): Promise<void> {
    await this.#files?.removeExpired(this.#parts.retentionDateMs(MAX_COPY_AGE_MS));
  }
}
