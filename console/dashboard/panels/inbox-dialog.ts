/** The dialog that decides or comments on a request of the inbox. It shows the whole request, and the comments so far. */
import { ask } from "../ask-dialog.ts";
import { commandLine, element, fill, labelled, note } from "../dom.ts";
import type { DashboardSession } from "../session.ts";
import { capitalized, clockTime } from "../words.ts";

const REVIEW =
  "Approval accepts the received value, and denial keeps the expected one. Under Conflicts, resolve shows both.";

/** An item of the command `inbox`. */
export interface InboxItem {
  readonly itemId: string;
  readonly kind: string;
  readonly text: string;
  readonly about: unknown;
  readonly deadlineMs?: number;
  readonly overdue: boolean;
  readonly comments: readonly {
    readonly atMs: number;
    readonly by: string;
    readonly text: string;
  }[];
}

/** Opens the dialog for an action of `inbox`. `onChange` is called after the command has run. */
export function askInbox(
  session: DashboardSession,
  item: InboxItem,
  action: string,
  onChange: () => unknown,
): void {
  const id = item.itemId;
  const request = element("div", { class: "request" }, ...contentOf(item));
  // The row may be seconds old. If this fails, so does the action, which reports why.
  session.run<{ item: InboxItem }>("inbox", { action: "show", id }).then(
    ({ item: current }) => fill(request, ...contentOf(current)),
    () => {},
  );
  const input = element("input", { type: "text", "aria-label": "comment" });
  ask({
    title: `${capitalized(action)}?`,
    confirm: capitalized(action),
    danger: action === "deny",
    body: [request, labelled("comment", input), commandLine(`inbox ${action} ${id}`)],
    act: () => {
      const said = input.value.trim() !== "" && { comment: input.value };
      return session.act("inbox", { action, id, ...said }).finally(onChange);
    },
  });
}

function contentOf(item: InboxItem): (HTMLElement | undefined)[] {
  const { kind, text, about, deadlineMs, overdue, comments } = item;
  const details = typeof about === "string" ? about : JSON.stringify(about, null, 2);
  return [
    note("written", text),
    about == null ? undefined : element("pre", { tabindex: 0, "aria-label": "Details" }, details),
    kind === "conflict-review" ? note("quiet", REVIEW) : undefined,
    deadlineMs === undefined
      ? undefined
      : note(overdue ? "bad" : "quiet", `Deadline: ${clockTime(deadlineMs, 0)}`),
    ...comments.map(({ atMs, by, text: said }) =>
      note("written", element("span", { class: "quiet" }, `${clockTime(atMs, 0)} ${by}: `), said),
    ),
  ];
}
