/** Measures, truncates and escapes text for terminals. */
import { stripVTControlCharacters } from "node:util";
import { harmlessJson } from "../../base/platform/logging/terminal-safe-json.ts";

/** Width of a line without colour codes. Assumes one column per character, which is true of our own output. */
export function visibleLength(line: string): number {
  return stripVTControlCharacters(line).length;
}

/** Pads the line with spaces to `width` columns. */
export function padTo(line: string, width: number): string {
  return line + " ".repeat(Math.max(0, width - visibleLength(line)));
}

/** The line, cut to `width` columns. Colours are lost from a line that has to be cut. */
export function truncateTo(line: string, width: number): string {
  if (visibleLength(line) <= width) return line;
  return `${stripVTControlCharacters(line).slice(0, Math.max(0, width - 1))}…`;
}

/** Control characters except tab and newline, Unicode line separators, and bidirectional controls. */
const CONTROL_CHARACTERS =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
  /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u2028-\u202e\u2066-\u2069]/g;
/** A colour sequence, or one of the `CONTROL_CHARACTERS`. */
const COLOUR_OR_CONTROL = new RegExp(`\\u001b\\[[0-9;]*m|${CONTROL_CHARACTERS.source}`, "g");

/**
 * Escapes untrusted text (a message, an error) for one terminal line. An agent must not be able to move the cursor,
 * reverse the text direction or forge lines of output.
 */
export function escapeControls(written: string): string {
  return written.replaceAll(CONTROL_CHARACTERS, escaped).replaceAll("\n", "\\n");
}

/**
 * Like {@link escapeControls}, for multi-line text. Lines after the first are indented by `margin`, so that untrusted text cannot
 * pass for the console's own output.
 */
export function escapeLines(written: string, margin = "  "): string {
  const [first, ...more] = written.split("\n").map(escapeControls);
  return [first, ...more.map((line) => (line.startsWith(margin) ? line : margin + line))].join(
    "\n",
  );
}

/** Last line of defence for a rendered page: escapes control characters but keeps colour sequences. */
export function escapePage(page: string): string {
  return page.replaceAll(COLOUR_OR_CONTROL, (found) => (found.length > 1 ? found : escaped(found)));
}

/** Terminal-safe JSON that parses to the same value. JSON.stringify escapes only the first 32 control characters. */
export function jsonText(value: unknown, indent?: number): string {
  return harmlessJson(JSON.stringify(value, undefined, indent) ?? "null");
}

function escaped(letter: string): string {
  const code = letter.charCodeAt(0);
  const hex = code.toString(16);
  return code < 256 ? `\\x${hex.padStart(2, "0")}` : `\\u${hex.padStart(4, "0")}`;
}
