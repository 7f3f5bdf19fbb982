import { printed, shownMessage } from "../../actors/inspection/printed.ts";
import type { OpenOperation } from "../../base/api/mesh/operation-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import type { Asked } from "./operation-request.ts";
import { isList } from "./selection.ts";

/** Maximum characters of each text. Nodes send each other their lists. */
const MAX_SHOWN = 120;

/** What the list of operations says that one does. */
export type ShownRequest = Pick<OpenOperation, "select" | "message">;

/** Prints a request's selection and message, each on one line. `plannedPayload` stands in for a payload that is not made yet. */
export function shownRequest(asked: Asked, plannedPayload: unknown): ShownRequest {
  const { select, payload = plannedPayload } = asked;
  const entries = isList(select) ? select.slice(0, MAX_SHOWN).join(", ") : select?.toString();
  return defined({
    select: entries === undefined ? undefined : oneLine(entries),
    message:
      payload === undefined
        ? undefined
        : oneLine(printed(shownMessage(payload, false), 4 * MAX_SHOWN)),
  });
}

function oneLine(text: string): string {
  const line = text.replaceAll(/\n\s*/g, " ");
  return line.length <= MAX_SHOWN ? line : `${line.slice(0, MAX_SHOWN - 1)}…`;
}
