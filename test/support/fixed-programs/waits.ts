// How the app of a program lets time pass.
import type { EntryLog } from "./entry-log.ts";
import type { Stage } from "./stage.ts";

/** The mesh rests when nothing has happened for this long: over two checkpoints, or a slowed sender's delay, ms. */
const QUIET_MS = 2500;
const MAX_REST_MS = 120_000;
/** The longest wait for the entries that precede a fault, ms. */
const FAULT_WAIT_MS = 50;

/** False if the mesh stays busy or broken, or `isBusy` stays true. */
export async function passUntilQuiet(
  history: EntryLog<never>,
  stage: Pick<Stage, "pass" | "isWhole">,
  isBusy: () => boolean,
): Promise<boolean> {
  const endMs = history.nowMs() + MAX_REST_MS;
  while (history.nowMs() < endMs) {
    if (!stage.isWhole() || isBusy())
      history.busyUntilMs = Math.max(history.busyUntilMs, history.nowMs());
    const leftMs = history.busyUntilMs + QUIET_MS - history.nowMs();
    if (leftMs <= 0) return true;
    await stage.pass(Math.min(500, Math.ceil(leftMs)));
  }
  return false;
}

/** Waits briefly for `count` further entries of the history. */
export async function passEntries(
  history: EntryLog<never>,
  stage: Pick<Stage, "pass">,
  count: number,
): Promise<void> {
  const dueAt = history.entries.length + count;
  const isDue = () => history.entries.length >= dueAt;
  if (!isDue()) await stage.pass(FAULT_WAIT_MS, isDue);
}
