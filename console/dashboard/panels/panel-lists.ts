/** The conflicts, quarantine and inbox panels. Each lists the output of its command, if the mesh has it. */

import { ask } from "../ask-dialog.ts";
import { button, byId, commandLine, element, fill, labelled, note } from "../dom.ts";
import { type CommandEntry, type DashboardSession, poll } from "../session.ts";
import { capitalized, count } from "../words.ts";

const REFRESH_MS = 3_000;
const LISTED = 20;
const SAMPLE_CHARACTERS = 120;

/** One row of any of the lists. */
interface Entry {
  readonly id: string;
  readonly title: string;
  readonly details: readonly string[];
  readonly isUrgent: boolean;
  readonly actions: readonly string[];
}

/** The results of the three commands, which have one of these members each. */
interface Listed {
  readonly items: readonly {
    readonly itemId: string;
    readonly kind: string;
    readonly text: string;
    readonly about: unknown;
    readonly state: string;
    readonly overdue: boolean;
  }[];
  readonly conflicts: readonly {
    readonly state: string;
    readonly record: {
      readonly conflictId: string;
      readonly type: string;
      readonly agent: string;
      readonly priority: number;
    };
  }[];
  readonly held: readonly { readonly conflictId: string; readonly bytes: number }[];
}

const PANELS = [
  { name: "inbox", empty: "No pending approvals or questions.", entriesOf: inboxEntries },
  { name: "conflicts", empty: "No open conflicts.", entriesOf: conflictEntries },
  { name: "quarantine", empty: "Nothing is quarantined.", entriesOf: quarantineEntries },
];

/** Shows the panels whose commands this mesh has, and refreshes them while the page is visible. */
export function openLists(session: DashboardSession): void {
  for (const { name, empty, entriesOf } of PANELS) {
    const command = session.commandNamed(name);
    if (command === undefined) continue;
    const target = byId(name);
    target.closest("section")?.removeAttribute("hidden");
    const onAction = (action: string, id: string): void =>
      askAction(command, action, id, session, refresh);
    const refresh = async (): Promise<void> => {
      try {
        const entries = entriesOf(await session.look<Listed>(name));
        const size = entries.length === 0 ? "" : ` (${count(entries.length)})`;
        byId(`${name}-title`).textContent = capitalized(name) + size;
        const rows = entries.slice(0, LISTED).map((entry) => row(entry, onAction));
        fill(
          target,
          rows.length === 0 ? note("empty", empty) : element("ul", { class: "list" }, ...rows),
        );
      } catch (error) {
        fill(target, note("bad", (error as Error).message));
      }
    };
    poll(REFRESH_MS, refresh);
  }
}

function row(entry: Entry, onAction: (action: string, id: string) => void): HTMLElement {
  const { id, title, details, isUrgent, actions } = entry;
  const buttons = actions.map((action) => {
    const attributes = { "data-action": action, "data-id": id, "aria-label": `${action} ${title}` };
    return button(action, () => onAction(action, id), attributes);
  });
  const head = element("span", { class: `what ${isUrgent ? "bad" : ""}` }, title);
  return element(
    "li",
    {},
    element("div", { class: "row" }, head),
    element("div", { class: "caption what" }, details.filter(Boolean).join(" · ")),
    buttons.length === 0 ? undefined : element("div", { class: "acts" }, ...buttons),
  );
}

function askAction(
  command: CommandEntry,
  action: string,
  id: string,
  session: DashboardSession,
  refresh: () => Promise<void>,
): void {
  const takesComment = "comment" in (command.arguments.properties ?? {});
  const input = element("input", { type: "text", "aria-label": "comment" });
  const typed = `${command.name} ${action} ${id}`;
  ask({
    title: `${capitalized(action)}?`,
    confirm: action,
    danger: action === "deny" || action === "discard",
    body: [commandLine(typed), takesComment ? labelled("comment", input) : undefined],
    act: async () => {
      const said = input.value.trim() !== "" && { comment: input.value };
      await session.run(command.name, { action, id, ...said, by: "dashboard" });
      await refresh();
      return `${typed}: done`;
    },
  });
}

function inboxEntries({ items }: Listed): Entry[] {
  return items.map(({ itemId, kind, text, about, state, overdue }) => ({
    id: itemId,
    title: text,
    details: [kind, overdue ? "overdue" : "", sample(about ?? "")],
    isUrgent: overdue,
    actions: state === "open" ? ["approve", "deny", "comment"] : [],
  }));
}

function conflictEntries({ conflicts }: Listed): Entry[] {
  return conflicts.map(({ state, record: { conflictId, type, agent, priority } }) => ({
    id: conflictId,
    title: `${type}  ${agent}`,
    details: [`priority ${priority}`, state, conflictId],
    isUrgent: priority >= 3 && state !== "resolved",
    actions: state === "resolved" ? [] : ["resolve"],
  }));
}

function quarantineEntries({ held }: Listed): Entry[] {
  return held.map(({ conflictId, bytes }) => ({
    id: conflictId,
    title: conflictId,
    details: [`${count(bytes)} bytes`],
    isUrgent: false,
    actions: ["release", "discard"],
  }));
}

function sample(value: unknown): string {
  const all = typeof value === "string" ? value : JSON.stringify(value);
  return all.length > SAMPLE_CHARACTERS ? `${all.slice(0, SAMPLE_CHARACTERS)}…` : all;
}
