/** The words of a sentence that say something, as opposed to articles, auxiliaries and courtesies. */

/** These words neither describe an agent nor name one. */
const FILLER: ReadonlySet<string> = new Set(
  [
    "a an the my our all any every each both whole entire everything everyone mesh role group",
    "it its they them those these that this there which what who how many",
    "am is are was were be been has have had do does did can could would will should gone got",
    "i me we us you let lets let's and then of to for from in on at around over about up",
    "please kindly thanks just only again too also now right currently still once immediately go ahead",
  ].flatMap((line) => line.split(" ")),
);

/** A part of a sentence, as offsets in characters. */
export interface Span {
  readonly from: number;
  readonly to: number;
}

/** A word, and where it is in its sentence. */
export interface Word extends Span {
  /** In lower case. */
  readonly text: string;
}

/** The words of a sentence. An address is one word. */
export function wordsIn(sentence: string): readonly Word[] {
  return [...sentence.matchAll(/[\p{L}\p{N}][\p{L}\p{N}_/'-]*/gu)].map(({ 0: text, index }) => ({
    text: text.toLowerCase(),
    from: index,
    to: index + text.length,
  }));
}

/** Whether a word may describe or name an agent. */
export function hasContent({ text }: Word): boolean {
  return !FILLER.has(text);
}

/** The role or group that a word names, also in the plural. */
export function roleNamed({ text }: Word, roles: readonly string[]): string | undefined {
  const singulars = [text, text.replace(/s$/, ""), text.replace(/es$/, "")];
  return roles.find((role) => singulars.includes(role.toLowerCase()));
}
