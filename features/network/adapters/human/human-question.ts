/** Questions to human agents, and their decisions. */
import type { HumanDecision, HumanQuestion } from "../../../../base/api/mesh/agent-api.ts";
import {
  decidingComment,
  type InboxItem,
  type Question,
} from "../../../../base/api/services/conflict-api.ts";

/** A question with the id of its inbox item, by which it is found again after a restart. */
export type NamedQuestion = Question & { readonly itemId: string };

/** What a question takes from its message. */
export interface QuestionContext {
  /** The address of the person's agent. */
  readonly agent: string;
  /** The time until the message's deadline, ms; Infinity for none. */
  readonly leftMs: number;
  /** The id of the item, unless the question has one. */
  defaultId(): string;
}

const MAX_ID = 200;

function kindOf(value: unknown): string {
  return typeof value === "string" ? `a string of ${value.length} characters` : typeof value;
}

/** Parses text or a {@link HumanQuestion}. Throws a TypeError that names the invalid field. */
export function readQuestion(
  message: unknown,
  kind: string,
  withinMs: number | undefined,
  { agent, leftMs, defaultId }: QuestionContext,
): { readonly question: NamedQuestion; readonly replyTo: string | undefined } {
  const said = (typeof message === "string" ? { text: message } : Object(message)) as HumanQuestion;
  const { text, id, about, replyTo } = said;
  if (typeof text !== "string" || text === "")
    throw new TypeError(`text: expected the question as a string, got ${kindOf(text)}`);
  if (id !== undefined && !(typeof id === "string" && id !== "" && id.length <= MAX_ID))
    throw new TypeError(`id: expected text of 1 to ${MAX_ID} characters, got ${kindOf(id)}`);
  const timeMs = said.withinMs ?? withinMs ?? (Number.isFinite(leftMs) ? leftMs : undefined);
  if (timeMs !== undefined && (typeof timeMs === "bigint" || !(timeMs > 0)))
    throw new TypeError(
      `withinMs: expected a number of ms above 0, got ${typeof timeMs} ${timeMs}`,
    );
  return {
    question: {
      itemId: id ?? defaultId(),
      kind,
      text,
      about: { agent, ...(about !== undefined && { about }) },
      ...(timeMs !== undefined && { withinMs: timeMs }),
    },
    replyTo,
  };
}

/** The decision recorded in an inbox item. */
export function decisionOf(item: InboxItem): HumanDecision {
  const { itemId, state, decidedBy = "", decidedMs = 0 } = item;
  const comment = decidingComment(item);
  return { itemId, approved: state === "approved", by: decidedBy, comment, decidedMs };
}
