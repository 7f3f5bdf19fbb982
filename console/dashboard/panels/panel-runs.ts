/** The list of runs, and the history of one as a timeline. */
import { ask } from "../ask-dialog.ts";
import {
  button,
  byId,
  type Content,
  element,
  errorNote,
  fill,
  note,
  paragraph,
  reveal,
} from "../dom.ts";
import type { DashboardSession } from "../session.ts";
import { table } from "../tables.ts";
import { clockTime, milliseconds } from "../words.ts";
import { progressOf } from "./agent-details.ts";

const LISTED = 50;
/** By action: the label of its button, and its effect. */
const STEERING = {
  cancel: ["Cancel run", "What it waits for rejects, and later steps can compensate."],
  replay: ["Replay run", "It runs again, and skips what is final in its history."],
} as const;

/** The results of the `runs` command. */
export interface Run {
  readonly agent: string;
  readonly id: string;
  readonly action: string;
  readonly status: string;
  readonly startedMs: number;
  readonly failures: number;
  readonly error?: string;
}

interface Entry {
  readonly type: string;
  readonly name: string;
  readonly depth: number;
  readonly startedMs: number;
  readonly endedMs?: number;
  readonly attempts: number;
  readonly result?: string;
  readonly error?: string;
}

type Details = Run & {
  readonly args: string;
  readonly shownMs: number;
  readonly progress?: string;
  readonly history: readonly Entry[];
};

/** A list of runs, whose buttons call `show`. */
export function runTable(runs: readonly Run[], show: (run: Run) => unknown): HTMLElement {
  if (runs.length === 0) return note("empty", "No runs.");
  const rows = runs.map((run) => [
    button(run.agent, () => show(run), { "data-key": run.id }),
    ...[run.action, run.status, clockTime(run.startedMs), String(run.failures), run.error ?? "–"],
  ]);
  return table(["agent", "action", "status", "started", "failures", "last error"], rows);
}

/**
 * Sets the form up, and returns a function that shows a run. It asks only on request, because a list has every worker
 * store its runs.
 */
export function openRuns(session: DashboardSession): (run: Run) => Promise<void> {
  const select = byId<HTMLSelectElement>("runs-status");
  // Numbers the requests, so that a late answer to an older one is dropped.
  let latest = 0;
  const load = async (id: string, content: () => Promise<Content[]>): Promise<void> => {
    const mine = ++latest;
    const shown = await content().catch((error: Error) => [errorNote(error.message)]);
    if (mine !== latest) return;
    fill(byId(id), element("div", {}, ...shown));
    reveal(byId(id));
  };
  const show = ({ agent, id }: Run): Promise<void> =>
    load("run", async () => {
      const { run } = await session.run<{ run: Details }>("runs", { action: "show", agent, id });
      const title = element("h3", {}, `${run.agent} ${run.action} ${run.args}`);
      const steering = session.may("runs", "operate") ? buttons(run) : undefined;
      return [title, timeline(run), ...progressOf(run.progress), steering];
    });
  const list = (): Promise<void> =>
    load("runs", async () => {
      fill(byId("run"));
      const args = { limit: LISTED, ...(select.value !== "" && { status: select.value }) };
      const found = await session.run<{ runs: Run[]; hasMore: boolean }>("runs", args);
      const more = note("caption", `Only the first ${LISTED} are listed.`);
      return [found.hasMore ? more : undefined, runTable(found.runs, show)];
    });
  const steer = ({ agent, id }: Run, action: keyof typeof STEERING): HTMLElement => {
    const [label, effect] = STEERING[action];
    return button(`${label}…`, () =>
      ask({
        title: `${label} of ${agent}?`,
        confirm: label,
        danger: action === "cancel",
        body: [paragraph(effect), element("code", {}, `runs ${action} ${agent} ${id}`)],
        act: () => session.act("runs", { action, agent, id }).finally(list),
      }),
    );
  };
  const buttons = (run: Run): HTMLElement =>
    note(
      "run-buttons",
      steer(run, "cancel"),
      run.status === "open" ? undefined : steer(run, "replay"),
    );
  byId("runs-form").onsubmit = (event) => {
    event.preventDefault();
    void list();
  };
  return show;
}

/** A bar for each entry, on one axis from the run's start. */
function timeline({ history, startedMs, status, shownMs }: Details): HTMLElement {
  const lastMs = Math.max(...history.map((entry) => entry.endedMs ?? entry.startedMs));
  const endMs = Math.max(startedMs + 1, lastMs, status === "open" ? shownMs : 0);
  const share = (ms: number): string => `${(100 * Math.max(0, ms)) / (endMs - startedMs)}%`;
  const rows = history.map((entry) => {
    const { endedMs, error } = entry;
    const state = error !== undefined ? "failed" : endedMs === undefined ? "open" : "done";
    const bar = element("span", { class: `run-bar ${state}`, role: "img", "aria-label": state });
    bar.style.left = share(entry.startedMs - startedMs);
    bar.style.width = share((endedMs ?? endMs) - entry.startedMs);
    const name = element("span", {}, `${entry.type} ${entry.name}`);
    name.style.paddingLeft = `${entry.depth}em`;
    return [
      name,
      element("div", { class: "run-track" }, bar),
      endedMs === undefined ? "–" : milliseconds(endedMs - entry.startedMs),
      String(entry.attempts),
      element("span", error === undefined ? {} : { class: "bad" }, error ?? entry.result ?? "–"),
    ];
  });
  const axis = `0 to ${milliseconds(endMs - startedMs)}`;
  return table(["awaited", axis, "took", "attempts", "outcome"], rows);
}
