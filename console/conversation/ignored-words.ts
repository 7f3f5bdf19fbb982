/** Finds words that the grammar has ignored: the sentence means the same without them. */
import { hasContent, type Span, wordsIn } from "./plain-words.ts";

/** Whether a shortened sentence has the meaning of the whole one. */
export type MeansTheSame = (shortened: string) => boolean;

/** Words that point to the last target. */
const POINTING = /\b(?:this|that|these|those|its|their|the (?:agents?|cluster|sector))\b/i;

/**
 * The first ignored word after the sentence's verb. It may be the name of a target, as in "inspect Mark", unless the sentence
 * points to its target, as "reassign their tasks" does.
 */
export function ignoredName(sentence: string, meansTheSame: MeansTheSame): string | undefined {
  if (POINTING.test(sentence)) return undefined;
  return firstIgnored(sentence, wordsIn(sentence).filter(hasContent).slice(1), meansTheSame);
}

/** The text of the first of these parts of a sentence that is ignored. */
export function firstIgnored(
  sentence: string,
  spans: readonly Span[],
  meansTheSame: MeansTheSame,
): string | undefined {
  const ignored = spans.find((span) => meansTheSame(without(sentence, span)));
  return ignored && sentence.slice(ignored.from, ignored.to);
}

/** A sentence without a part, and without the comma that the part leaves at either end. */
function without(sentence: string, { from, to }: Span): string {
  const rest = `${sentence.slice(0, from).trimEnd()}${sentence.slice(to)}`;
  return rest.replaceAll(/^[\s,;:]+|[\s,;:]+$/g, "");
}
