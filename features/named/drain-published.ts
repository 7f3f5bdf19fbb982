import type { NamedMain } from "./main.ts";

/** Lets main take the frames that are on its lanes now. Returns early if those lanes make no progress. */
export function drainPublished({ thread, dispatcher, isRunning }: NamedMain): void {
  const { lanes } = thread.view;
  if (!isRunning || lanes.empty) return;
  const countLeft = lanes.watchUnread();
  let before = Number.POSITIVE_INFINITY;
  for (let left = countLeft(); left > 0 && left < before; left = countLeft()) {
    before = left;
    dispatcher.cycle();
  }
  thread.nudge();
}
