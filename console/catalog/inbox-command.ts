/** `inbox`: lists and decides the approvals and questions that wait for a person. */

import type { HumanInbox, InboxItem } from "../../api/services/conflict-api.ts";
import { briefly, type MeshCommand, meshCommand } from "../command/command.ts";
import { choiceArgument } from "../command/parameters.ts";
import { flag, text } from "../command/values.ts";
import { ConsoleError, UsageError } from "../terminal/exit.ts";
import { formatDay, formatMoment } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { type Column, facts, table } from "../terminal/table.ts";
import { escapeControls, escapeLines } from "../terminal/text-width.ts";

const ACTIONS = ["list", "show", "approve", "deny", "comment"] as const;

type Outcome = { readonly items: readonly InboxItem[] } | { readonly item: InboxItem };

const COLUMNS: readonly Column[] = [
  { heading: "ITEM" },
  { heading: "KIND" },
  { heading: "STATE" },
  { heading: "SINCE" },
  { heading: "DEADLINE" },
  { heading: "TEXT" },
];

/** `inbox [list|show ID|approve ID|deny ID|comment ID TEXT]`. */
export const inboxCommand: MeshCommand = meshCommand({
  name: "inbox",
  help: "List, show, approve, deny or comment on items that wait for a person.",
  details: "An open item does not block the mesh. The requester continues when the answer arrives.",
  parameters: {
    action: choiceArgument(ACTIONS, "list (default), or show, approve, deny or comment with an id"),
    id: {
      schema: text("the id of an item").optional(),
      help: "id of an item",
      place: "positional",
    },
    comment: {
      schema: text("a comment").optional(),
      help: "reason for the decision, or a comment",
      value: "text",
    },
    by: {
      schema: text("a name").optional(),
      help: "name of the person who decides or comments",
      value: "name",
    },
    all: { schema: flag().optional(), help: "include items that are already decided" },
  },
  examples: [
    "inbox",
    "inbox approve review-conflict-hogw9h0rah6a4ab1 --by anna --comment 'seen on site'",
  ],
  changes: ({ action = "list" }) => action !== "list" && action !== "show",
  touches: () => null,
  find: ({ inbox }, { id }) => id !== undefined && itemOf(inbox, id),
  check: ({ action = "list", id, comment, all }) => {
    if ((action === "list") === (id !== undefined)) {
      const wrong = action === "list" ? "list takes no <id>" : `${action} needs an <id>`;
      throw new UsageError(`inbox: ${wrong}`, "inbox");
    }
    if (action === "comment" && comment === undefined)
      throw new UsageError("inbox: comment needs --comment", "inbox");
    if (comment !== undefined && (action === "list" || action === "show"))
      throw new UsageError(`inbox: ${action} takes no --comment`, "inbox");
    if (all === true && action !== "list")
      throw new UsageError("inbox: --all applies only to list", "inbox");
  },
  run: async ({ mesh }, { action = "list", id = "", comment, by, all }): Promise<Outcome> => {
    const { inbox } = mesh;
    const who = by === undefined ? {} : { by };
    const word = { ...who, ...(comment !== undefined && { comment }) };
    switch (action) {
      case "list":
        return { items: await inbox.list({ all: all === true }) };
      case "approve":
        return { item: await inbox.approve(id, word) };
      case "deny":
        return { item: await inbox.deny(id, word) };
      case "comment":
        return { item: await inbox.comment(id, String(comment), who) };
      case "show":
        return { item: await itemOf(inbox, id) };
    }
  },
  render: renderOutcome,
});

async function itemOf(inbox: HumanInbox, id: string): Promise<InboxItem> {
  const item = await inbox.show(id);
  if (item === undefined) throw new ConsoleError("MESH_NO_ITEM", `the inbox has no item ${id}`);
  return item;
}

function renderOutcome(outcome: Outcome, style: Style): string {
  if ("items" in outcome) {
    const rows = outcome.items.map((item) => [
      item.itemId,
      escapeControls(item.kind),
      item.state,
      formatDay(item.openedMs),
      deadlineOf(item),
      escapeControls(item.text),
    ]);
    return table(COLUMNS, rows, "no pending approvals or questions", style);
  }
  const { item } = outcome;
  const pairs: (readonly [string, string])[] = [
    ["item", item.itemId],
    ["kind", escapeControls(item.kind)],
    [
      "state",
      item.decidedBy === undefined
        ? item.state
        : `${item.state} by ${escapeControls(item.decidedBy)}`,
    ],
    ["since", formatDay(item.openedMs)],
    ["deadline", deadlineOf(item)],
    ["text", escapeLines(item.text, "")],
    ["about", escapeControls(briefly(item.about))],
  ];
  for (const { atMs, by, text: said } of item.comments)
    pairs.push(["comment", `${formatMoment(atMs)} ${escapeControls(by)}: ${escapeLines(said)}`]);
  return facts(pairs, style);
}

function deadlineOf({ deadlineMs, overdue }: InboxItem): string {
  if (deadlineMs === undefined) return "–";
  return overdue ? `${formatDay(deadlineMs)} overdue` : formatDay(deadlineMs);
}
