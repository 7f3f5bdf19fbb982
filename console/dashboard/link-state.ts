/** Whether the page's figures are current. While they are not, the page is dimmed under a banner. */
import { byId } from "./dom.ts";
import { clockTime } from "./words.ts";

/**
 * - `silent`: the connection is open, but no status arrives.
 * - `stopped`: the server runs, but its mesh has stopped.
 * - `refused`: a server answers at this address, but does not accept the page's token.
 */
export type LinkState = "live" | "silent" | "lost" | "stopped" | "refused";

/** By state: the word in the top bar, and the banner. */
const WORDS: Readonly<Record<LinkState, readonly [word: string, banner: string]>> = {
  live: ["live", ""],
  silent: ["no answer", "The mesh does not answer. It may be paused, blocked or unreachable."],
  lost: [
    "lost",
    "The connection to the mesh is lost, and the page keeps trying. If the mesh has printed a new URL, open that.",
  ],
  stopped: ["stopped", "The mesh has stopped."],
  refused: ["not allowed", "The mesh has a new token. Open the new URL that it has printed."],
};

/** Shows a state. `figuresMs` is the time of the last figures, ms since 1970; undefined before the first. */
export function showLink(state: LinkState, figuresMs: number | undefined): void {
  const link = byId("link");
  if (link.dataset.state === state) return;
  const [word, banner] = WORDS[state];
  // Always with its date, because the banner may stay for days.
  const age = figuresMs === undefined ? "" : ` The figures are from ${clockTime(figuresMs, 0)}.`;
  link.dataset.state = state;
  link.textContent = word;
  byId("banner").textContent = state === "live" ? "" : banner + age;
  document.body.classList.toggle("stale", state !== "live");
}

/** Whether the mesh is known not to answer, so that a refresh would only replace figures by errors. */
export function isStale(): boolean {
  return document.body.classList.contains("stale");
}
