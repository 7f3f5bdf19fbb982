/** Decides which answer counts when a task is hedged across two agents. */
import type { Answer } from "../../../api/actor/result.ts";

/** An answer and the agent that gave it. */
export interface Won<V> {
  readonly agent: number;
  readonly answer: Answer<V>;
}

/** An agent lacks a capability, or did not answer in time. An attempt at another agent may still succeed. */
export class Inconclusive<V> extends Error {
  readonly won: Won<V>;

  constructor(won: Won<V>) {
    super("the agent lacks a capability, or did not answer in time");
    this.won = won;
  }
}

/** Rejects with {@link Inconclusive} for TRANSIT. */
export async function heard<V>(attempt: Promise<Won<V>>): Promise<Won<V>> {
  const won = await attempt;
  if (won.answer.state === 0) throw new Inconclusive(won);
  return won;
}

/** The first READY or CONFLICT answer. Without one: TRANSIT, else a capability mismatch, else the first failure. */
export function firstOf<V>(first: Promise<Won<V>>, rival: Promise<Won<V>>): Promise<Won<V>> {
  return Promise.any([heard(first), heard(rival)]).catch(({ errors }: AggregateError) => {
    const inconclusive = errors.filter((error) => error instanceof Inconclusive);
    const unheard = inconclusive.find(({ won }) => won.answer.state === 0);
    if (unheard !== undefined) return unheard.won;
    throw inconclusive[0] ?? errors[0];
  });
}
