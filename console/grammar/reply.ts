/** Recognizes a yes or no in reply to an offer. */

/** A yes or a no. */
export interface Reply {
  readonly isYes: boolean;
  /** The rest of the sentence; empty for a bare yes or no. */
  readonly rest: string;
}

const YES = new RegExp(
  "^(?:yes|yeah|yep|yup|y|sure|ok|okay|do it|do so|do that|go ahead|go on|carry on|continue|" +
    "keep going|please do|make it so|confirm|confirmed|affirmative|of course|absolutely|proceed)" +
    String.raw`(?:[\s,]+(?:please|do it|do that|go ahead|sure|now|thanks|thank you))*(?=$|[\s,.!])`,
  "i",
);
const NO = new RegExp(
  "^(?:(?:no|nope|nah|not now|never ?mind|cancel|forget it|leave it|abort|better not)" +
    String.raw`(?:[\s,]+(?:thanks|thank you|need|worries|problem|way))*(?=$|[\s,.!])|` +
    String.raw`(?:n|don't|do not|stop|skip|skip it|oops)[\s.!]*$)`,
  "i",
);

/** The yes or no that a sentence begins with. */
export function replyIn(sentence: string): Reply | undefined {
  const no = NO.exec(sentence);
  const said = no ?? YES.exec(sentence);
  if (said === null) return undefined;
  const rest = sentence.slice(said[0].length);
  return { isYes: no === null, rest: /^[\s.!]*$/.test(rest) ? "" : rest };
}
