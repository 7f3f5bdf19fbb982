import type { IndexProgress, SyncIndexRequest } from "../../../actors/thread/control-requests.ts";
import { sectorOfName } from "../../../actors/thread/names.ts";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import type { KindEntry } from "../catalog.ts";
import { isKnownFormat } from "../state/record.ts";
import type { ContentsOf } from "../stored-contents.ts";
import type { StoredAgent } from "../stores/store.ts";
import { pause, retryDelayMs, thawed } from "../thread.ts";
import type { WorkerParts } from "../worker-parts.ts";
import type { WriteBehind } from "../write-behind.ts";
import { conditionOf, rangesOf } from "./conditions.ts";
import { SIGNATURE } from "./fields.ts";

/** Names that are read at a time. Other requests to the store wait for one such page. */
const PAGE = 512;

/** The dependencies of {@link IndexBuilder}. */
export interface IndexBuilderParts extends Pick<WorkerParts, "thread" | "store" | "directory"> {
  readonly contentsOf: ContentsOf;
  readonly writeBehind: WriteBehind;
}

/**
 * Brings the stored index fields of one kind up to date with the kind's current `index` function, for one worker's
 * sectors.
 */
export class IndexBuilder {
  readonly #parts: IndexBuilderParts;
  readonly #kind: KindEntry;
  #running: Promise<void> | undefined;
  #isWanted = false;
  #isStopped = false;
  #checked = 0;

  constructor(parts: IndexBuilderParts, kind: KindEntry) {
    this.#parts = parts;
    this.#kind = kind;
  }

  /** Checks the index in the background. Call it when sectors have been opened. */
  start(): void {
    const { directory, writeBehind } = this.#parts;
    for (const activation of directory.activations)
      if (activation.kind === this.#kind && !activation.isLoaded)
        writeBehind.noteFields(activation);
    this.#isWanted = true;
    this.#running ??= this.#run();
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Stores the fields that calls have changed, and reports whether the index is complete. */
  async sync({ sector, waitMs }: SyncIndexRequest): Promise<IndexProgress> {
    const { thread, directory, writeBehind } = this.#parts;
    if (!directory.isOpen(sector)) await pause(thread, waitMs);
    else if (this.#running !== undefined)
      await Promise.race([this.#running, pause(thread, waitMs)]);
    try {
      const isBuilt = directory.isOpen(sector) && this.#running === undefined && !this.#isStopped;
      return {
        isComplete: (await writeBehind.flushFields(this.#kind)) && isBuilt,
        checked: this.#checked,
      };
    } catch (error) {
      return { isComplete: false, checked: this.#checked, storeError: thrownMessage(error, 500) };
    }
  }

  async #run(): Promise<void> {
    const { thread } = this.#parts;
    for (let failures = 0; this.#isWanted && !this.#isStopped;) {
      this.#isWanted = false;
      try {
        await this.#build();
      } catch (error) {
        this.#isWanted = true;
        if (failures === 0 && !this.#isStopped)
          thread.ports.log.warn(
            { kind: this.#kind.name, error: thrownMessage(error, 500) },
            "an index could not be built, and is retried",
          );
        await pause(thread, retryDelayMs(failures++));
      }
    }
    this.#running = undefined;
  }

  async #build(): Promise<void> {
    const { store, thread } = this.#parts;
    const { name: kind, fields } = this.#kind;
    const first = await store.names(kind, undefined, PAGE);
    const [signed] = rangesOf(kind, conditionOf(SIGNATURE, fields?.signature), 2 ** 31 - 1);
    const [before, count, after] = await Promise.all([
      store.counts(),
      store.countIndex(signed),
      store.counts(),
    ]);
    const isSigned = count === (before[kind] ?? 0) && count === (after[kind] ?? 0);
    // The signature misses a change in a function that `index` calls. A sample finds most of those.
    const sample = await this.#outdated(first);
    if (isSigned && sample.length === 0) return;
    this.#checked = 0;
    for (let page = first; page.length === PAGE; this.#checked += page.length) {
      page = await store.names(kind, page.at(-1), PAGE);
      const outdated = await this.#outdated(page);
      await thawed(thread);
      if (this.#isStopped) return;
      if (outdated.length > 0) await store.reindex(outdated);
    }
    // Reindex the first page last: if the build is interrupted, the next sample is still outdated and starts it again.
    if (sample.length > 0) await store.reindex(sample);
  }

  /**
   * Of these agents, those on this worker whose stored index fields are outdated. Each is returned with its correct
   * fields.
   */
  async #outdated(names: readonly string[]): Promise<StoredAgent[]> {
    const { store, directory, contentsOf, thread } = this.#parts;
    const own = names.filter((name) =>
      directory.isOpen(sectorOfName(name, thread.view.topology.sectors)),
    );
    const outdated: StoredAgent[] = [];
    for (const agent of await store.load(own)) {
      if (agent?.record === undefined || !isKnownFormat(agent.record)) continue;
      const { fields } = await contentsOf(agent, this.#kind);
      if (fields !== agent.fields) outdated.push({ ...agent, fields });
    }
    return outdated;
  }
}
