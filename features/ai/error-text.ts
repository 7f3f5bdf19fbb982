/** The text of a tool's error. It is the same in the stored message and in every request, because providers may refuse a history that has changed. */

/** Takes the place of a result that cannot be stored. */
export const TOO_LARGE = "The tool has run, but its result is too large to keep.";

const MAX_LENGTH = 4096;
/** The AI SDK puts an error's class before its message. */
const CLASS_NAMES = /^(?:\w*(?:Error|Exception): )+/;

/** Takes what a tool has thrown, or the AI SDK's text of that, or its own result: all give the same text. */
export function errorTextOf(error: unknown): string {
  return sdkTextOf(error).replace(CLASS_NAMES, "").slice(0, MAX_LENGTH).toWellFormed();
}

function sdkTextOf(error: unknown): string {
  if (error === undefined || error === null) return "unknown error";
  return typeof error === "object" && !(error instanceof Error)
    ? JSON.stringify(error)
    : String(error);
}
