import { defined } from "../../base/coordination/primitives/values.ts";
import { type FrontEnd, print, printJson, styleOf } from "../command/front-end.ts";
import { LiveView } from "../command/live-view.ts";
import type { MeshConnection } from "../command/mesh-connection.ts";
import { EXIT } from "../terminal/exit.ts";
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
  } else await runScreen(frontEnd, line, args);
  return EXIT.ok;
}

/** The sort column that a key selects. */
export function sortOfKey(per: TopList, key: string): TopSort | undefined {
  return sortsOf(per).find((sort) => keyOf(sort) === key);
}

/** The columns whose first letter is taken: q quits, r sorts by reliability, and c by calls. */
const OTHER_KEYS: Partial<Record<TopSort, string>> = { queue: "u", restarts: "e", cpu: "o" };

function keyOf(sort: TopSort): string {
  return OTHER_KEYS[sort] ?? sort[0];
}

function listAfter(per: TopList): TopList {
  return TOP_LISTS[(TOP_LISTS.indexOf(per) + 1) % TOP_LISTS.length];
}

/** The key help. Quit comes first, because a narrow terminal truncates the line. */
function keyLine(per: TopList): string {
  const sorts = sortsOf(per).map((sort) => `${keyOf(sort)} ${sort}`);
  return ["q quit", "space hold", `g ${listAfter(per)}s`, ...sorts].join("  ");
}

async function runScreen(
  frontEnd: FrontEnd,
  line: MeshConnection,
  args: TopArguments,
): Promise<void> {
  const { stdout } = frontEnd;
  let { per = "agent", sort = "total" } = args;
  let isHeld = false;
  let frame: TopFrame | undefined;
  let unwatch = (): void => {};
  using view = new LiveView(frontEnd, line, ({ name, ctrl }) => {
    if (name === "space") {
      isHeld = !isHeld;
      draw();
    } else if (name === "g" && !ctrl) show(listAfter(per), sort);
    else if (name !== undefined && !ctrl) show(per, sortOfKey(per, name));
  });

  function draw(): void {
    if (frame === undefined) return;
    view.draw(renderFrame(frame, styleOf(frontEnd)), (isHeld ? "held · " : "") + keyLine(per));
  }

  function onFrame(data: unknown): void {
    const isFirst = frame === undefined;
    if (!isHeld || isFirst) frame = data as TopFrame;
    draw();
    // Only the first frame tells how many workers there are, and so how many rows fit.
    if (isFirst) watch();
  }

  /** Resubscribes to frames after a change of list, sort order or terminal size. */
  function watch(): void {
    unwatch();
    const workers = frame?.status.workers ?? 0;
    const fitting = Math.max(1, (stdout.rows ?? 24) - OTHER_LINES - workers - 1);
    const limit = Math.min(1_000, args.limit ?? fitting);
    const wanted = defined({ per, sort, limit, within: args.within });
    unwatch = line.watch("top", wanted, REFRESH_MS, onFrame, view.reject);
  }

  function show(list: TopList, column: TopSort | undefined): void {
    if (column === undefined) return;
    per = list;
    sort = sortsOf(per).includes(column) ? column : "total";
    isHeld = false;
    watch();
  }

  stdout.on("resize", watch);
  try {
    if (!line.gone.aborted) watch();
    await view.promise;
  } finally {
    unwatch();
    stdout.off("resize", watch);
  }
}
