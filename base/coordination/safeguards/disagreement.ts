/**
 * Detects BYZANTINE_BEHAVIOR: among agents asked a question with one right answer, finds those that differ from a clear
 * majority. Without a clear majority, no agent is blamed.
 */

/** Fewest peers that must agree before another agent counts as contradicting them. */
const MIN_PEERS = 3;
/** The share of all answers that must also agree. */
const MAJORITY = 2 / 3;

/**
 * The answers that differ from the majority's, with their agents, in input order. Answers are canonical text, so equal
 * meanings compare equal. An undefined answer is not comparable: it is neither blamed nor part of a majority.
 */
export function contradicting<Agent>(
  answers: Iterable<readonly [agent: Agent, answer: string | undefined]>,
): readonly (readonly [agent: Agent, answer: string])[] {
  const all = [...answers];
  const counts = new Map<string, number>();
  for (const [, answer] of all)
    if (answer !== undefined) counts.set(answer, (counts.get(answer) ?? 0) + 1);
  const [agreed, most] = [...counts].sort(([, a], [, b]) => b - a)[0] ?? ["", 0];
  if (most < MIN_PEERS || most < MAJORITY * all.length) return [];
  return all.flatMap(([agent, answer = agreed]) =>
    answer === agreed ? [] : [[agent, answer] as const],
  );
}
