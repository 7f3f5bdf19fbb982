/**
 * The interactive `top` screen, drawn in the alternate buffer. Each frame overwrites the last in one write to avoid
 * flicker. The terminal is restored on every exit path.
 */
import { emitKeypressEvents } from "node:readline";
import { type FrontEnd, print, printJson, styleOf } from "../command/front-end.ts";
import type { MeshConnection } from "../command/mesh-connection.ts";
import { EXIT } from "../terminal/exit.ts";
import { ENTER_SCREEN, LEAVE_SCREEN, screenFrame } from "../terminal/screen.ts";
import { truncateTo } from "../terminal/text-width.ts";
import {
  renderFrame,
  sortsOf,
  TOP_LISTS,
  type TopArguments,
  type TopFrame,
  type TopList,
  type TopSort,
} from "./top-frame.ts";

const REFRESH_MS = 1_000;
/** Lines of a frame taken by the summary, headings and key help. Each worker takes one more. */
const OTHER_LINES = 8;

/** Shows `top` until q or Ctrl-C. Prints a single frame with `--json` or without a terminal. */
export async function showTop(
  frontEnd: FrontEnd,
  line: MeshConnection,
  args: TopArguments,
): Promise<number> {
  if (frontEnd.json || !frontEnd.stdout.isTTY || !frontEnd.stdin.isTTY) {
    const frame = (await line.call("top", { ...args })) as TopFrame;
    if (frontEnd.json) printJson(frontEnd, frame);
    else print(frontEnd, renderFrame(frame, styleOf(frontEnd)));
    return EXIT.ok;
  }
  const screen = new TopScreen(frontEnd, line, args);
  return screen.run();
}

/** The sort column that a key selects. */
export function sortOfKey(per: TopList, key: string): TopSort | undefined {
  return sortsOf(per).find((sort) => keyOf(sort) === key);
}

/** The key of a column is its first letter, except for queue, because q quits. */
function keyOf(sort: TopSort): string {
  return sort === "queue" ? "u" : sort[0];
}

function listAfter(per: TopList): TopList {
  return TOP_LISTS[(TOP_LISTS.indexOf(per) + 1) % TOP_LISTS.length];
}

/** The key help. Quit comes first, because a narrow terminal truncates the line. */
function keyLine(per: TopList): string {
  const sorts = sortsOf(per).map((sort) => `${keyOf(sort)} ${sort}`);
  return ["q quit", "space hold", `g ${listAfter(per)}s`, ...sorts].join("  ");
}

class TopScreen {
  readonly #frontEnd: FrontEnd;
  readonly #line: MeshConnection;
  readonly #args: TopArguments;
  #per: TopList;
  #sort: TopSort;
  #held = false;
  #frame: TopFrame | undefined;
  #unwatch: () => void = () => {};
  #end: (code: number) => void = () => {};
  #failure: unknown;

  constructor(frontEnd: FrontEnd, line: MeshConnection, args: TopArguments) {
    this.#frontEnd = frontEnd;
    this.#line = line;
    this.#args = args;
    this.#per = args.per ?? "agent";
    this.#sort = args.sort ?? "total";
  }

  async run(): Promise<number> {
    const { stdin, stdout, signals } = this.#frontEnd;
    const ended = new Promise<number>((resolve) => {
      this.#end = resolve;
    });
    const onKey = (_: unknown, key: Key | undefined): void => this.#onKey(key);
    const onSignal = (): void => this.#end(EXIT.ok);
    const onResize = (): void => this.#watch();
    const onGone = (): void => this.#fail(this.#line.gone.reason);
    // Restore the terminal even if something else exits the process.
    const giveBack = (): unknown => stdout.write(LEAVE_SCREEN);
    emitKeypressEvents(stdin);
    stdin.setRawMode?.(true);
    stdin.resume();
    stdin.on("keypress", onKey);
    stdout.on("resize", onResize);
    signals.on("SIGINT", onSignal).on("SIGTERM", onSignal).on("exit", giveBack);
    this.#line.gone.addEventListener("abort", onGone);
    stdout.write(ENTER_SCREEN);
    try {
      if (this.#line.gone.aborted) onGone();
      else this.#watch();
      const code = await ended;
      if (this.#failure !== undefined) throw this.#failure;
      return code;
    } finally {
      this.#unwatch();
      this.#line.gone.removeEventListener("abort", onGone);
      signals.off("SIGINT", onSignal).off("SIGTERM", onSignal).off("exit", giveBack);
      stdout.off("resize", onResize);
      stdin.off("keypress", onKey);
      stdin.pause();
      stdin.setRawMode?.(false);
      stdout.write(LEAVE_SCREEN);
    }
  }

  /** Resubscribes to frames after a change of list, sort order or terminal size. */
  #watch(): void {
    this.#unwatch();
    const workers = this.#frame?.status.workers ?? 0;
    const fitting = Math.max(1, (this.#frontEnd.stdout.rows ?? 24) - OTHER_LINES - workers - 1);
    const args = {
      per: this.#per,
      sort: this.#sort,
      limit: Math.min(1_000, this.#args.limit ?? fitting),
      ...(this.#args.within !== undefined && { within: this.#args.within }),
    };
    const onFrame = (data: unknown): void => {
      const first = this.#frame === undefined;
      if (!this.#held || first) this.#frame = data as TopFrame;
      this.#draw();
      // Only the first frame tells how many workers there are, and so how many rows fit.
      if (first) this.#watch();
    };
    const onFailure = (error: unknown): void => this.#fail(error);
    this.#unwatch = this.#line.watch("top", args, REFRESH_MS, onFrame, onFailure);
  }

  #fail(error: unknown): void {
    this.#failure = error;
    this.#end(EXIT.failure);
  }

  #draw(): void {
    if (this.#frame === undefined) return;
    const { stdout } = this.#frontEnd;
    // A terminal of unknown size reports 0 (`docker exec -t`).
    const width = stdout.columns || 80;
    const height = stdout.rows || 24;
    const style = styleOf(this.#frontEnd);
    const lines = renderFrame(this.#frame, style)
      .split("\n")
      .slice(0, height - 1);
    while (lines.length < height - 1) lines.push("");
    const keys = keyLine(this.#per);
    lines.push(style.dim(truncateTo(this.#held ? `held · ${keys}` : keys, width)));
    stdout.write(screenFrame(lines, width));
  }

  #onKey(key: Key | undefined): void {
    if (key === undefined) return;
    if (key.name === "q" || key.name === "escape" || (key.ctrl && key.name === "c")) {
      this.#end(EXIT.ok);
    } else if (key.name === "space") {
      this.#held = !this.#held;
      this.#draw();
    } else if (key.name !== undefined && !key.ctrl) {
      if (key.name === "g") this.#show(listAfter(this.#per), this.#sort);
      else this.#show(this.#per, sortOfKey(this.#per, key.name));
    }
  }

  #show(per: TopList, sort: TopSort | undefined): void {
    if (sort === undefined) return;
    this.#per = per;
    this.#sort = sortsOf(per).includes(sort) ? sort : "total";
    this.#held = false;
    this.#watch();
  }
}

/** A keypress as node:readline reports it. */
interface Key {
  readonly name?: string;
  readonly ctrl?: boolean;
}
