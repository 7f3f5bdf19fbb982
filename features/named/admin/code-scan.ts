import { sectorOfName } from "../../../actors/thread/names.ts";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import type { KindEntry } from "../catalog.ts";
import type { Mistakes } from "../mistakes.ts";
import { conditionOf, rangesOf } from "../queries/conditions.ts";
import { RUNS_FIELD } from "../queries/fields.ts";
import { checkCode } from "../runs/run-mistakes.ts";
import { RunRows } from "../runs/stored/run-rows.ts";
import { KEEP_ROWS } from "../stores/row-writes.ts";
import { PendingRows } from "../tables/pending-rows.ts";
import type { WorkerParts } from "../worker-parts.ts";

/**
 * Maximum stored agents of one kind whose runs a start compares with the code. The others are compared when their runs
 * continue.
 */
const MAX_SCANNED = 1000;
/** The scan waits this long for the start to end, and for further sectors, ms. */
const DELAY_MS = 500;

type Parts = Pick<WorkerParts, "thread" | "codec" | "store" | "catalog" | "directory"> & {
  readonly mistakes: Mistakes;
  readonly suspensions: { readonly isMeshStopping: boolean };
};

/** Finds the open runs whose action has changed, so that a deploy is warned of before they continue. */
export class CodeScan {
  readonly #parts: Parts;
  /** The sectors that wait for the next scan. */
  #sectors = new Set<number>();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Scans these sectors in the background. Call it when they have been opened. */
  start(sectors: readonly number[]): void {
    if (this.#sectors.size === 0 && sectors.length > 0)
      this.#parts.thread.later(DELAY_MS, () => void this.#scan());
    for (const sector of sectors) this.#sectors.add(sector);
  }

  async #scan(): Promise<void> {
    const { thread, catalog, directory, mistakes, suspensions } = this.#parts;
    const sectors = this.#sectors;
    this.#sectors = new Set();
    try {
      for (const kind of catalog.entries) {
        if (kind.codeHashes.size === 0 || suspensions.isMeshStopping) continue;
        for (const name of await this.#agentsWithRuns(kind)) {
          if (suspensions.isMeshStopping) return;
          if (!sectors.has(sectorOfName(name, thread.view.topology.sectors))) continue;
          const rows = directory.find(name)?.rows ?? new PendingRows(KEEP_ROWS, 0);
          const activation = { name, rows };
          for (const record of await new RunRows(this.#parts, { activation }).records())
            checkCode(mistakes, { kind, activation }, record);
        }
      }
    } catch (error) {
      if (suspensions.isMeshStopping) return;
      const text = "the open runs could not be compared with the code";
      thread.ports.log.warn({ error: thrownMessage(error, 500) }, text);
    }
  }

  async #agentsWithRuns(kind: KindEntry): Promise<Set<string>> {
    const { store, directory } = this.#parts;
    const [range] = rangesOf(kind.name, conditionOf(RUNS_FIELD, true), MAX_SCANNED);
    const names = new Set((await store.scanIndex(range)).map(([, name]) => name));
    // After a crash, some runs are only in the journal, whose agents have been restored.
    for (const activation of directory.activations) {
      const { record, rows, name } = activation;
      if (activation.kind !== kind || rows === undefined || record === undefined) continue;
      if (names.size < MAX_SCANNED && activation.schedule.hasRuns) names.add(name);
    }
    return names;
  }
}
