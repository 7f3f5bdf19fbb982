/** Finds the steps in stored runs that have changed their transaction, which releases up to 0.10.0 allowed. */
import { StateCodec } from "../../state/state-codec.ts";
import { decodeKey, encodeScalar } from "../../stores/ordered-keys.ts";
import type { RowWrite } from "../../stores/row-writes.ts";
import { type Entry, hasChanges } from "./records.ts";
import { HISTORY_TABLE, placeOfEntry } from "./run-rows.ts";

/** Such a step or tool, with the id of its run and its position in that run's history. */
export interface ChangingStep {
  readonly agent: string;
  readonly run: string;
  readonly position: number;
  readonly name: string;
}

/** Maximum steps that are listed. */
const MAX_STEPS = 1000;
const HISTORY = encodeScalar(HISTORY_TABLE);

/** Takes the rows of agents, and later writes of them. */
export class ChangingSteps {
  readonly #codec = new StateCodec();
  readonly #found: Map<string, ChangingStep>;

  constructor(known: readonly ChangingStep[] = []) {
    this.#found = new Map(known.map((step) => [keyOf(step), step]));
  }

  get found(): ChangingStep[] {
    return [...this.#found.values()];
  }

  add(agent: string, [key, value]: RowWrite): void {
    if (!key.startsWith(HISTORY)) return;
    const place = { agent, ...placeOfEntry(decodeKey(key.slice(HISTORY.length)) as string) };
    const entry = value && (this.#codec.decode(value) as Entry);
    if (entry === undefined || entry.changeList !== undefined || !hasChanges(entry))
      this.#found.delete(keyOf(place));
    else if (this.#found.size < MAX_STEPS)
      this.#found.set(keyOf(place), { ...place, name: entry.name });
  }
}

function keyOf({ agent, run, position }: Omit<ChangingStep, "name">): string {
  return `${run} ${position} ${agent}`;
}
