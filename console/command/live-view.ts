/** What `top` and `watch` share: output that is refreshed until the user ends it. */

import { emitKeypressEvents, type Key } from "node:readline";
import { Deferred } from "../../base/platform/promises.ts";
import { escapePage, truncateTo } from "../terminal/text-width.ts";
import { type FrontEnd, styleOf } from "./front-end.ts";
import type { MeshConnection } from "./mesh-connection.ts";
import { onStopSignals } from "./stop-signals.ts";

/** Switches to the alternate buffer and hides the cursor. */
const ENTER_SCREEN = "\x1b[?1049h\x1b[?25l";
/** Restores the cursor and the main buffer. */
const LEAVE_SCREEN = "\x1b[?25h\x1b[?1049l";
const HOME = "\x1b[H";
const CLEAR_LINE = "\x1b[K";
const CLEAR_BELOW = "\x1b[J";
/** Synchronized output: terminals that support it show only complete frames; others ignore it. */
const FRAME_BEGIN = "\x1b[?2026h";
const FRAME_END = "\x1b[?2026l";

/**
 * Lasts until a stop signal, the loss of the mesh, or `resolve`. With `onKey` it takes over the terminal's alternate
 * buffer, and also ends at q, Escape and Ctrl-C. Disposal restores the terminal.
 */
export class LiveView extends Deferred<void> implements Disposable {
  readonly #frontEnd: FrontEnd;
  readonly #cleanUps: (() => void)[] = [];

  constructor(frontEnd: FrontEnd, { gone }: MeshConnection, onKey?: (key: Key) => void) {
    super();
    this.#frontEnd = frontEnd;
    const stops = onStopSignals(frontEnd, () => this.resolve());
    const onGone = (): void => this.reject(gone.reason);
    gone.addEventListener("abort", onGone);
    this.#cleanUps.push(stops[Symbol.dispose], () => gone.removeEventListener("abort", onGone));
    if (gone.aborted) onGone();
    if (onKey !== undefined) this.#takeTerminal(onKey);
  }

  /** Overwrites the screen in one write, to avoid flicker. `footer` is its last line. */
  draw(page: string, footer: string): void {
    const { stdout } = this.#frontEnd;
    // A terminal of unknown size reports 0 (`docker exec -t`).
    const width = stdout.columns || 80;
    const height = stdout.rows || 24;
    const lines = page.split("\n").slice(0, height - 1);
    while (lines.length < height - 1) lines.push("");
    lines.push(styleOf(this.#frontEnd).dim(truncateTo(footer, width)));
    const drawn = lines.map((line) => truncateTo(escapePage(line), width) + CLEAR_LINE);
    stdout.write(FRAME_BEGIN + HOME + drawn.join("\r\n") + CLEAR_BELOW + FRAME_END);
  }

  [Symbol.dispose](): void {
    for (const cleanUp of this.#cleanUps) cleanUp();
  }

  #takeTerminal(onKey: (key: Key) => void): void {
    const { stdin, stdout, signals } = this.#frontEnd;
    const onKeypress = (_: unknown, key: Key = {}): void => {
      if (key.name === "q" || key.name === "escape" || (key.ctrl && key.name === "c"))
        this.resolve();
      else onKey(key);
    };
    const leave = (): unknown => stdout.write(LEAVE_SCREEN);
    emitKeypressEvents(stdin);
    stdin.setRawMode?.(true);
    stdin.resume();
    stdin.on("keypress", onKeypress);
    // Restores the terminal even if something else exits the process.
    signals.on("exit", leave);
    stdout.write(ENTER_SCREEN);
    this.#cleanUps.push(() => {
      signals.off("exit", leave);
      stdin.off("keypress", onKeypress);
      stdin.pause();
      stdin.setRawMode?.(false);
      leave();
    });
  }
}
