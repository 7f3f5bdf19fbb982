/** The data of one named agent: its state as a tree, its tables by pages, its schedule and its runs. */
import { button, byId, type Content, element, errorNote, note, reveal } from "../dom.ts";
import type { DashboardSession } from "../session.ts";
import { table } from "../tables.ts";
import { type AgentDetails, scheduleOf } from "./agent-details.ts";
import { type Run, runTable } from "./panel-runs.ts";

/** The result of the `browse` command. */
interface Page {
  readonly value: string;
  readonly entries: readonly Entry[];
  readonly next?: string;
  readonly tables: readonly string[];
}

interface Entry {
  readonly step: string;
  readonly label: string;
  readonly value: string;
  readonly size: number;
}

/** The arguments of `browse`, except for the page. */
interface Place {
  readonly agent: string;
  readonly table?: string;
  readonly row?: string;
  readonly path?: readonly string[];
}

/** Returns a function that shows an agent's data. It reads on request only, so that the tree stays as it was opened. */
export function openData(
  session: DashboardSession,
  showRun: (run: Run) => void,
): (agent: string) => void {
  const browse = (place: Place, from?: string): Promise<Page> =>
    session.run<Page>("browse", { ...place, from });

  /** A placeholder that its content replaces. */
  function loading(content: Promise<readonly Content[]>): HTMLElement {
    const holder = element("div", {}, note("empty", "Loading…"));
    void content
      .catch((error: Error) => [errorNote(error.message)])
      .then((parts) => holder.replaceChildren(...parts.flatMap((part) => part ?? [])));
    return holder;
  }

  function members(place: Place, { value, entries, next }: Page): Content[] {
    if (entries.length === 0) return [element("code", { class: "leaf" }, value)];
    const nodes = entries.map((entry) =>
      node(
        { ...place, path: [...(place.path ?? []), entry.step] },
        entry,
        element("span", { class: "key" }, entry.label),
      ),
    );
    if (next === undefined) return nodes;
    const more = button("Show more", () =>
      more.replaceWith(loading(browse(place, next).then((page) => members(place, page)))),
    );
    return [...nodes, more];
  }

  /** A value, whose members are read when it is first opened. */
  function node(place: Place, { value, size }: Entry, key?: HTMLElement): HTMLElement {
    if (size === 0) return element("div", { class: "leaf" }, key, element("code", {}, value));
    const details = element("details", {}, element("summary", {}, key, element("code", {}, value)));
    const load = (): void =>
      details.append(loading(browse(place).then((page) => members(place, page))));
    details.addEventListener("toggle", load, { once: true });
    return details;
  }

  /** `starts` has the first key of each page up to the one to show. */
  function rows(place: Place, starts: readonly (string | undefined)[]): HTMLElement {
    const turn = (label: string, to: typeof starts, isPossible: boolean): HTMLElement =>
      button(label, () => holder.replaceWith(rows(place, to)), isPossible ? {} : { disabled: "" });
    const holder = loading(
      browse(place, starts.at(-1)).then(({ entries, next }) => {
        if (entries.length === 0 && starts.length === 1) return [note("empty", "No rows.")];
        const cells = entries.map((entry) => [
          entry.label,
          node({ ...place, row: entry.step }, entry),
        ]);
        const pager = note(
          "pager",
          turn("Previous", starts.slice(0, -1), starts.length > 1),
          `page ${starts.length}`,
          turn("Next", [...starts, next], next !== undefined),
        );
        return [
          starts.length > 1 || next !== undefined ? pager : undefined,
          table(["key", "value"], cells),
        ];
      }),
    );
    return holder;
  }

  async function contentOf(agent: string): Promise<Content[]> {
    const state = await browse({ agent });
    const schedule = session.run<{ named?: AgentDetails }>("inspect", { address: agent });
    const runs = session.run<{ runs: Run[] }>("runs", { agent });
    return [
      element("h3", {}, "State"),
      element("div", { id: "data-state" }, ...members({ agent }, state)),
      element("h3", {}, "Schedule"),
      loading(
        schedule.then(({ named }) => [
          scheduleOf(named ?? {}) ?? note("empty", "No scheduled calls."),
        ]),
      ),
      element("h3", {}, "Runs"),
      loading(runs.then((found) => [runTable(found.runs, showRun)])),
      ...state.tables.flatMap((name) => [
        element("h3", {}, `Table ${name}`),
        rows({ agent, table: name }, [undefined]),
      ]),
    ];
  }

  return (agent) => {
    const title = element("h2", {}, `Data of ${agent}`);
    const close = button("Close", () => byId("data").replaceChildren());
    const body = element("div", {}, loading(contentOf(agent)));
    const refresh = (): void => {
      // The page must not shrink while the data is read, or it would scroll.
      body.style.minHeight = `${body.offsetHeight}px`;
      body.replaceChildren(loading(contentOf(agent)));
    };
    const header = element("header", {}, title, button("Refresh", refresh), close);
    byId("data").replaceChildren(header, body);
    reveal(header);
  };
}
