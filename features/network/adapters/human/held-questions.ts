/** Finds the questions that expired in a person's mailbox, behind the turn of an operation, and so have no inbox item. */
import type { DeadLetter } from "../../../../base/api/mesh/dead-letter-api.ts";
import { setNewest } from "../../../../base/coordination/primitives/bounded-map.ts";

/** The most recent questions that are remembered. An older one without an `id` may get a second item. */
const MAX_REMEMBERED = 10_000;

/** The message in which a human agent has read a question. */
export interface QuestionSource {
  /** The agent's address. */
  readonly agent: string;
  /** The sequence of the message; undefined for an operation. */
  readonly sequence: number | undefined;
}

/** Tells such questions from those that were read, and then expired while they waited for a decision. */
export class HeldQuestions {
  /** The addresses of the people that an operation has asked. */
  readonly #heldAgents = new Set<string>();
  /** The keys of the questions that were read. */
  readonly #read = new Map<string, true>();

  /** Notes that an agent has read a question with this text. */
  noteRead({ agent, sequence }: QuestionSource, text: string): void {
    if (sequence === undefined) this.#heldAgents.add(agent);
    else setNewest(this.#read, keyOf(agent, sequence, text), true, MAX_REMEMBERED);
  }

  /** Whether a dead letter has expired at a person that an operation has asked. */
  mayBeHeld({ reason, target }: DeadLetter): boolean {
    return reason === "expired" && this.#heldAgents.has(target);
  }

  /** Whether the agent has read the letter's question, which has this text. */
  wasRead({ target, sequence }: DeadLetter, text: string): boolean {
    return this.#read.has(keyOf(target, sequence, text));
  }
}

/** Senders on different threads can use the same sequence, so the start of the text is part of the key. */
function keyOf(agent: string, sequence: number, text: string): string {
  return `${agent} ${sequence} ${text.slice(0, 100)}`;
}
