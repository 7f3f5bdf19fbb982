/** Finds the steps in stored runs that have changed their transaction, in the rows of format 1. */
import { StateCodec } from "../state/state-codec.ts";
import { decodeKey, encodeScalar } from "./ordered-keys.ts";
import type { RowWrite } from "./row-writes.ts";

/** Such a step or tool, with the id of its run and its position in that run's history. */
export interface ChangingStep {
  readonly agent: string;
  readonly run: string;
  readonly position: number;
  readonly name: string;
}

/** Maximum steps that are listed. */
const MAX_STEPS = 1000;
/** The key of an entry in this table is its run's id, followed by its position. */
const HISTORY = encodeScalar("#history");
const POSITION_DIGITS = 6;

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
    const id = decodeKey(key.slice(HISTORY.length)) as string;
    const position = Number(id.slice(-POSITION_DIGITS));
    const place = { agent, run: id.slice(0, -POSITION_DIGITS), position };
    const { name, isRepeated, changes, failures } = Object(value && this.#codec.decode(value));
    if (!(isRepeated || changes || failures?.changes)) this.#found.delete(keyOf(place));
    else if (this.#found.size < MAX_STEPS) this.#found.set(keyOf(place), { ...place, name });
  }
}

function keyOf({ agent, run, position }: Omit<ChangingStep, "name">): string {
  return `${run} ${position} ${agent}`;
}
