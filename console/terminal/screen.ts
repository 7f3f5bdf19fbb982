/** Full-screen drawing in the terminal's alternate buffer. Frames overwrite each other to avoid flicker. */
import { escapePage, truncateTo } from "./text-width.ts";

/** Switches to the alternate buffer and hides the cursor. */
export const ENTER_SCREEN = "\x1b[?1049h\x1b[?25l";
/** Restores the cursor and the main buffer. */
export const LEAVE_SCREEN = "\x1b[?25h\x1b[?1049l";
const HOME = "\x1b[H";
const CLEAR_LINE = "\x1b[K";
const CLEAR_BELOW = "\x1b[J";
/** Synchronized output: terminals that support it show only complete frames; others ignore it. */
const FRAME_BEGIN = "\x1b[?2026h";
const FRAME_END = "\x1b[?2026l";

/** A frame that overwrites the screen with these lines, truncated to `width` columns. Write it in one call. */
export function screenFrame(lines: readonly string[], width: number): string {
  const drawn = lines.map((line) => truncateTo(escapePage(line), width) + CLEAR_LINE).join("\r\n");
  return FRAME_BEGIN + HOME + drawn + CLEAR_BELOW + FRAME_END;
}
