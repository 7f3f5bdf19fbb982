import type { LlmEvent } from "../../../base/api/named/llm.ts";
import type { Run } from "../runs/run.ts";
import type { Entry } from "../runs/stored/records.ts";

/**
 * Names of the child entries of a model request's history entry. `ACTED_ON` has events that the action received before
 * it began another step or call. `REST` has the events after the last such step or call.
 */
const ACTED_ON = "events";
const REST = "last events";

/**
 * Records the events of one streamed answer in a run's history. The events are written only if the action awaits
 * something else in the middle of the answer, or if the answer ends without a result. Otherwise a replay gets the
 * result's whole text as one event.
 */
export class AnswerEvents {
  readonly #run: Run;
  readonly #entry: Entry;
  #unwritten: LlmEvent[] = [];
  readonly #onOperation = (): void => this.#write(ACTED_ON);

  constructor(run: Run, entry: Entry) {
    this.#run = run;
    this.#entry = entry;
  }

  /** The events that earlier attempts of the run received, and that this attempt must replay. */
  recorded(): LlmEvent[] {
    const run = this.#run;
    const parts = run.tree.entriesIn(this.#entry.position);
    // The answer did not finish and will be requested again. No step depended on its last events, so discard them.
    if (this.#entry.order === undefined)
      for (const part of parts) if (part.name === REST) run.outcomes.note(part, false, []);
    return parts.flatMap((part) => (run.outcomes.outcomeOf(part) ?? []) as LlmEvent[]);
  }

  /** Notes an event that the action is about to get. */
  add(event: LlmEvent): void {
    this.#unwritten.push(event);
    this.#run.beforeOperation ??= new Set();
    this.#run.beforeOperation.add(this.#onOperation);
  }

  /** Ends the recording. Call this before the answer's outcome is written to the history. */
  end(hasResult: boolean): void {
    if (!hasResult || this.#run.tree.entriesIn(this.#entry.position).length > 0) this.#write(REST);
    this.#run.beforeOperation?.delete(this.#onOperation);
  }

  #write(name: string): void {
    const run = this.#run;
    if (this.#unwritten.length === 0 || run.transaction.isOver) return;
    const part = run.add(this.#entry.position, "model", name);
    run.tree.entriesIn(this.#entry.position).push(part);
    run.outcomes.note(part, false, this.#unwritten);
    this.#unwritten = [];
  }
}
