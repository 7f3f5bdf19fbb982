/** The grammar knows nothing of the mesh. With services, their outages answer a question about the night better than the daily check. */
import type { Understanding } from "./understand.ts";

const OVERNIGHT = /\b(?:overnight|night|asleep|slept)\b/i;
/** How far back the answer goes. */
const NIGHT = "12h";

/** What a sentence means on a mesh with services; undefined if that is `meaning`. */
export function asOvernightOutages(
  meaning: Understanding,
  sentence: string,
): Understanding | undefined {
  if (meaning.command !== "health" || !OVERNIGHT.test(sentence)) return undefined;
  return { ...meaning, command: "outages", arguments: { since: NIGHT } };
}
