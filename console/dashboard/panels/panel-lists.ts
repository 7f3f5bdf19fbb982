/** The conflicts, quarantine and inbox panels. Each lists the output of its command, if the mesh has it. */

import { radiusOf } from "../acts.ts";
import { ask } from "../ask-dialog.ts";
import { button, byId, type Content, commandLine, element, fill, note, paragraph } from "../dom.ts";
import { type DashboardSession, poll } from "../session.ts";
import { capitalized, count, sample } from "../words.ts";
import { askResolve, type Conflict } from "./conflict-dialog.ts";
import { askInbox, type InboxItem } from "./inbox-dialog.ts";

const REFRESH_MS = 3_000;
/** Rows at first, and the rows that "Show more" adds. */
const FIRST_ROWS = 20;
const MORE_ROWS = 100;

/** One row of any of the lists. */
interface Entry {
  readonly id: string;
  readonly title: string;
  readonly details: readonly string[];
  readonly isUrgent: boolean;
  /** What the user may do with it, by the word on its button. */
  readonly actions: Readonly<Record<string, () => void>>;
}

/** The first rows of a list. */
interface Listing {
  readonly entries: readonly Entry[];
  /** The number of rows without a limit. */
  readonly total: number;
  /** The count in the title, if that is not `total`. */
  readonly summary?: string;
  /** A button for the whole list. */
  readonly tool?: Content;
}

/** Makes the function that reads a list. `refresh` reads and shows it again. */
type Source = (
  session: DashboardSession,
  refresh: () => unknown,
) => (limit: number) => Promise<Listing>;

const PANELS: readonly { name: string; empty: string; source: Source }[] = [
  { name: "inbox", empty: "No pending approvals or questions.", source: inboxSource },
  { name: "conflicts", empty: "No open conflicts.", source: conflictSource },
  { name: "quarantine", empty: "Nothing is quarantined.", source: quarantineSource },
];

/** Shows the panels whose commands this mesh has, and refreshes them while the page is visible. */
export function openLists(session: DashboardSession): void {
  for (const { name, empty, source } of PANELS) {
    if (session.commandNamed(name) === undefined) continue;
    const target = byId(name);
    target.closest("section")?.removeAttribute("hidden");
    let limit = FIRST_ROWS;
    /** Numbers the refreshes, so that a late answer to an older one is dropped. */
    let latest = 0;
    const showMore = (): void => {
      limit += MORE_ROWS;
      void refresh();
    };
    const show = ({ entries, total, summary = count(total), tool }: Listing): void => {
      byId(`${name}-title`).textContent = capitalized(name) + (total === 0 ? "" : ` (${summary})`);
      const more = `Show more (${count(entries.length)} of ${count(total)})`;
      fill(
        target,
        total === 0 ? note("empty", empty) : element("ul", { class: "list" }, ...entries.map(row)),
        element(
          "div",
          { class: "acts" },
          entries.length < total ? button(more, showMore, { "data-key": "more" }) : undefined,
          tool,
        ),
      );
    };
    const refresh = async (): Promise<void> => {
      const mine = ++latest;
      try {
        const listing = await read(limit);
        if (mine === latest) show(listing);
      } catch (error) {
        if (mine === latest) fill(target, note("bad", (error as Error).message));
      }
    };
    const read = source(session, refresh);
    poll(REFRESH_MS, refresh);
  }
}

function row({ id, title, details, isUrgent, actions }: Entry): HTMLElement {
  const buttons = Object.entries(actions).map(([action, onClick]) =>
    button(action, onClick, { "data-action": action, "aria-label": `${action} ${title}` }),
  );
  const head = element("span", { class: `what ${isUrgent ? "bad" : ""}` }, title);
  return element(
    "li",
    { "data-key": id },
    element("div", { class: "row" }, head),
    element("div", { class: "caption what" }, details.filter(Boolean).join(" · ")),
    buttons.length === 0 ? undefined : element("div", { class: "acts" }, ...buttons),
  );
}

function inboxSource(session: DashboardSession, refresh: () => unknown): ReturnType<Source> {
  const actions = session.may("inbox", "operate") ? ["approve", "deny", "comment"] : [];
  return async (limit) => {
    const { items } = await session.look<{ items: readonly InboxItem[] }>("inbox");
    const entries = items.slice(0, limit).map((item) => ({
      id: item.itemId,
      title: item.text,
      details: [
        item.kind,
        item.overdue ? "overdue" : "",
        item.comments.length > 0 ? `comments: ${count(item.comments.length)}` : "",
        sample(item.about ?? ""),
      ],
      isUrgent: item.overdue,
      actions: Object.fromEntries(
        actions.map((action) => [action, () => askInbox(session, item, action, refresh)]),
      ),
    }));
    return { entries, total: items.length };
  };
}

/** First the conflicts that wait for a person, then those that wait for their strategy, and on request the others. */
function conflictSource(session: DashboardSession, refresh: () => unknown): ReturnType<Source> {
  let hasResolved = false;
  const toggle = (): void => {
    hasResolved = !hasResolved;
    refresh();
  };
  const entryOf = (conflict: Conflict): Entry => {
    const { state, record, resolution } = conflict;
    const isOpen = state !== "resolved";
    const end = `resolved by ${resolution?.by}: ${resolution?.outcome}`;
    const mayResolve = isOpen && session.may("conflicts", "operate");
    return {
      id: record.conflictId,
      title: `${record.type}  ${record.agent}`,
      details: [`priority ${record.priority}`, isOpen ? state : end, record.conflictId],
      isUrgent: record.priority >= 3 && isOpen,
      actions: mayResolve ? { resolve: () => askResolve(session, conflict, refresh) } : {},
    };
  };
  return async (limit) => {
    const lists = await Promise.all(
      ["review", "open", ...(hasResolved ? ["resolved"] : [])].map((state) =>
        session.look<{ conflicts: Conflict[]; total: number }>("conflicts", { state, limit }),
      ),
    );
    const open = lists[0].total + lists[1].total;
    const resolved = lists[2]?.total ?? 0;
    const entries = lists.flatMap(({ conflicts }) => conflicts).slice(0, limit);
    return {
      entries: entries.map(entryOf),
      total: open + resolved,
      summary: `${count(open)} open${hasResolved ? `, ${count(resolved)} resolved` : ""}`,
      tool: button(hasResolved ? "Hide resolved" : "Show resolved", toggle),
    };
  };
}

function quarantineSource(session: DashboardSession, refresh: () => unknown): ReturnType<Source> {
  const askAction = (title: string, effect: string, action: string, id: string, more = {}): void =>
    ask({
      title,
      confirm: capitalized(action),
      danger: action === "discard",
      body: [
        paragraph(effect),
        radiusOf(session, "quarantine", { action, id, ...more }),
        commandLine(`quarantine ${action} ${id}${"andOlder" in more ? " --and-older" : ""}`),
      ],
      act: () => session.act("quarantine", { action, id, ...more }).finally(refresh),
    });
  const deleted =
    "The data is deleted, and the conflict log keeps its record. This cannot be undone.";
  const released = "A message is sent to its agent again. Other data is shown here, once.";
  const mayDiscard = session.may("quarantine", "admin");
  const actionsOf = (id: string): Entry["actions"] => ({
    ...(session.may("quarantine", "operate") && {
      release: () => askAction("Release?", released, "release", id),
    }),
    ...(mayDiscard && { discard: () => askAction("Discard?", deleted, "discard", id) }),
  });
  return async (limit) => {
    const { held, total } = await session.look<{
      held: readonly { readonly conflictId: string; readonly bytes: number }[];
      total: number;
    }>("quarantine", { limit });
    const entries = held.map(({ conflictId: id, bytes }) => ({
      id,
      title: id,
      details: [`${count(bytes)} bytes`],
      isUrgent: false,
      actions: actionsOf(id),
    }));
    const all = `Discard all ${count(total)}`;
    const askAll = (): void =>
      askAction(`${all}?`, deleted, "discard", held[0].conflictId, { andOlder: true });
    return {
      entries,
      total,
      tool: mayDiscard && total > 1 ? button(`${all}…`, askAll) : undefined,
    };
  };
}
