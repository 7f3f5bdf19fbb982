/** Decides which answer counts when a task is hedged across two agents. */
import type { Answer } from "../../../api/actor/result.ts";

/** An answer and the agent that gave it. */
export interface Won<V> {
  readonly agent: number;
  readonly answer: Answer<V>;
}

/** One agent lacks the capability. A hedged or later attempt at another agent may still succeed. */
export class LacksCapability extends Error {
  readonly won: Won<never>;

  constructor(won: Won<never>) {
    super("the agent lacks a capability");
    this.won = won;
  }
}

/** One agent did not answer in time. The other attempt may still succeed. */
class Unheard<V> extends Error {
  readonly won: Won<V>;

  constructor(won: Won<V>) {
    super("the agent did not answer in time");
    this.won = won;
  }
}

/** Rejects with {@link Unheard} for TRANSIT. */
export async function heard<V>(attempt: Promise<Won<V>>): Promise<Won<V>> {
  const won = await attempt;
  if (won.answer.state === 0) throw new Unheard(won);
  return won;
}

/** The first READY or CONFLICT answer. Without one: TRANSIT, else a capability mismatch, else the first failure. */
export function firstOf<V>(first: Promise<Won<V>>, rival: Promise<Won<V>>): Promise<Won<V>> {
  return Promise.any([heard(first), heard(rival)]).catch(({ errors }: AggregateError) => {
    const unheard = errors.find((error) => error instanceof Unheard);
    if (unheard !== undefined) return unheard.won;
    throw errors.find((error) => error instanceof LacksCapability) ?? errors[0];
  });
}
