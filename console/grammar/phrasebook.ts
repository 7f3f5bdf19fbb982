/**
 * The phrasebook (phrasebook.txt): model-written sentences, each under its model-labelled command. To teach a new
 * wording, add a line there.
 *
 *     restart sector-7
 *       turn sector 7 off and on again
 *     -
 *       I restarted sector 7 yesterday
 */
import type { Phrase } from "./reader.ts";

/** The heading of sentences that request nothing. */
const NOTHING = "-";

/** Reads a phrasebook. */
export function phrasesIn(text: string): readonly Phrase[] {
  let line = "";
  return text.split("\n").flatMap((written): readonly Phrase[] => {
    if (written.startsWith("  ")) return [[written.trim(), line]];
    if (written !== "" && !written.startsWith("#")) line = written === NOTHING ? "" : written;
    return [];
  });
}
