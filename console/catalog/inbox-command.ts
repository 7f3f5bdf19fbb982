/** `inbox`: lists and decides the approvals and questions that wait for a person. */

import type { HumanInbox, InboxItem } from "../../base/api/services/conflict-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { type MeshCommand, meshCommand } from "../command/command.ts";
import {
  choiceArgument,
  flagOption,
  nameOption,
  textArgument,
  textOption,
} from "../command/parameters.ts";
import { deciderOf } from "../operator/role.ts";
import { ConsoleError } from "../terminal/exit.ts";
import { formatDay, formatMoment } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { type Fact, facts, tableOf } from "../terminal/table.ts";
import { escapeControls, escapeLines } from "../terminal/text-width.ts";
import { wholeValue } from "../terminal/whole-value.ts";

const ACTIONS = ["list", "show", "approve", "deny", "comment"] as const;

type Outcome = { readonly items: readonly InboxItem[] } | { readonly item: InboxItem };

/** `inbox [list|show ID|approve ID|deny ID|comment ID TEXT]`. */
export const inboxCommand: MeshCommand = meshCommand({
  name: "inbox",
  help: "List, show, approve, deny or comment on items that wait for a person.",
  details: "An open item does not block the mesh. The requester continues when the answer arrives.",
  parameters: {
    action: choiceArgument(ACTIONS, "list (default), or show, approve, deny or comment with an id"),
    id: textArgument("the id of an item", "id of an item"),
    comment: textOption("text", "a comment", "reason for the decision, or a comment"),
    by: nameOption("name of the person who decides or comments"),
    all: flagOption("include items that are already decided"),
  },
  examples: [
    "inbox",
    "inbox approve review-conflict-hogw9h0rah6a4ab1 --by anna --comment 'seen on site'",
  ],
  changes: ({ action = "list" }) => action !== "list" && action !== "show",
  touches: () => null,
  find: ({ inbox }, { id }) => id !== undefined && itemOf(inbox, id),
  check: ({ action = "list", id, comment, all }, refuse) => {
    if ((action === "list") === (id !== undefined))
      refuse(action === "list" ? "list takes no <id>" : `${action} needs an <id>`);
    if (action === "comment" && comment === undefined) refuse("comment needs --comment");
    if (comment !== undefined && (action === "list" || action === "show"))
      refuse(`${action} takes no --comment`);
    if (all === true && action !== "list") refuse("--all applies only to list");
  },
  run: async ({ mesh, watch }, args): Promise<Outcome> => {
    const { action = "list", id = "", comment, all } = args;
    const by = deciderOf(watch?.caller, args.by);
    const { inbox } = mesh;
    switch (action) {
      case "list":
        return { items: await inbox.list({ all: all === true }) };
      case "approve":
      case "deny":
        return { item: await inbox[action](id, defined({ by, comment })) };
      case "comment":
        return { item: await inbox.comment(id, String(comment), defined({ by })) };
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
  if ("items" in outcome)
    return tableOf(outcome.items, "no pending approvals or questions", style, {
      ITEM: (item) => item.itemId,
      KIND: (item) => escapeControls(item.kind),
      STATE: (item) => item.state,
      SINCE: (item) => formatDay(item.openedMs),
      DEADLINE: deadlineOf,
      TEXT: (item) => escapeControls(item.text),
    });
  const { item } = outcome;
  const decided = item.decidedBy === undefined ? "" : ` by ${escapeControls(item.decidedBy)}`;
  const pairs: Fact[] = [
    ["item", item.itemId],
    ["kind", escapeControls(item.kind)],
    ["state", item.state + decided],
    ["since", formatDay(item.openedMs)],
    ["deadline", deadlineOf(item)],
    ["text", escapeLines(item.text, "")],
    ["about", wholeValue(item.about)],
  ];
  for (const { atMs, by, text: said } of item.comments)
    pairs.push(["comment", `${formatMoment(atMs)} ${escapeControls(by)}: ${escapeLines(said)}`]);
  return facts(pairs, style);
}

function deadlineOf({ deadlineMs, overdue }: InboxItem): string {
  if (deadlineMs === undefined) return "–";
  return overdue ? `${formatDay(deadlineMs)} overdue` : formatDay(deadlineMs);
}
