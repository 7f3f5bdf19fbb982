import type { LlmEvent } from "../../api/named/llm.ts";
import type { Entry } from "../runs/records.ts";
import type { Run } from "../runs/run.ts";

/** Names of the entries inside a model's entry: events before another operation began, and those after the last such. */
const ACTED_ON = "events";
const REST = "last events";

/**
 * The events of one streamed answer in a run's history. They are entered only if the action awaits something else in the
 * middle of the answer, or the answer has no result. Otherwise the result's text stands for them.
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

  /** What earlier attempts have had of the answer, as far as this one has to follow them. */
  recorded(): LlmEvent[] {
    const run = this.#run;
    const parts = run.entriesIn(this.#entry.position);
    // The answer begins again, and nothing has followed these.
    if (this.#entry.order === undefined)
      for (const part of parts) if (part.name === REST) run.note(part, false, []);
    return parts.flatMap((part) => (run.outcomeOf(part) ?? []) as LlmEvent[]);
  }

  /** Notes an event that the action is about to get. */
  add(event: LlmEvent): void {
    this.#unwritten.push(event);
    this.#run.beforeOperation.add(this.#onOperation);
  }

  /** Call it before the answer's outcome is entered. */
  end(hasResult: boolean): void {
    if (!hasResult || this.#run.entriesIn(this.#entry.position).length > 0) this.#write(REST);
    this.#run.beforeOperation.delete(this.#onOperation);
  }

  #write(name: string): void {
    const run = this.#run;
    if (this.#unwritten.length === 0 || run.transaction.isOver) return;
    const part = run.add(this.#entry.position, "model", name);
    run.entriesIn(this.#entry.position).push(part);
    run.note(part, false, this.#unwritten);
    this.#unwritten = [];
  }
}
