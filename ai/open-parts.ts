/** Tool calls without a result. Providers refuse a history that has one, so none is stored unless it waits for approval. */
import { getToolName, isToolUIPart, type ToolSet, type UIMessage } from "./sdk.ts";

type Part = UIMessage["parts"][number];

const NOT_RUN = "The tool was not run.";
const CUT_OFF = "The answer ended before the tool had a result. It may have had its effect.";

/** Whether a part is a tool call that the user has yet to approve or deny. */
export function awaitsApproval(part: Part): boolean {
  return isToolUIPart(part) && part.state === "approval-requested";
}

/** The ids of the tool calls that the user has approved, and that have no result yet. */
export function approvedCalls({ parts }: UIMessage): Set<string> {
  const approved = parts
    .filter(isToolUIPart)
    .filter(({ state, approval }) => state === "approval-responded" && approval.approved);
  return new Set(approved.map(({ toolCallId }) => toolCallId));
}

/** An answer whose approved calls of tools that a deploy has removed are ended, so that it can continue without them. */
export function withRemovedToolsEnded(message: UIMessage, tools: ToolSet): UIMessage {
  const approved = approvedCalls(message);
  const parts = message.parts.flatMap((part) => {
    if (!isToolUIPart(part) || part.providerExecuted || !approved.has(part.toolCallId))
      return [part];
    return Object.hasOwn(tools, getToolName(part)) ? [part] : closedTool(part, new Set());
  });
  return { ...message, parts };
}

/** A failed answer up to its last request with a tool that may have had an effect. Undefined for any other message. */
export function resumable({ metadata, ...message }: UIMessage): UIMessage | undefined {
  const last = message.parts.findLastIndex(mayHaveRun);
  if (Object(metadata).finishReason !== "error" || last < 0) return undefined;
  const next = message.parts.findIndex(({ type }, index) => index > last && type === "step-start");
  return next < 0 ? message : { ...message, parts: message.parts.slice(0, next) };
}

function mayHaveRun(part: Part): boolean {
  if (!isToolUIPart(part) || part.providerExecuted) return false;
  return part.state === "output-error"
    ? part.errorText !== NOT_RUN
    : part.state === "output-available";
}

/** An answer that will not continue, with every part ended. `started` has the ids of the tool calls that began to run. */
export function closed(message: UIMessage, started: ReadonlySet<string> = new Set()): UIMessage {
  const lastStep = message.parts.findLastIndex(({ type }) => type === "step-start");
  const isCut = message.parts.some((part) => "state" in part && /streaming$/.test(`${part.state}`));
  const parts = message.parts.flatMap((part, index): Part[] => {
    if (part.type !== "text" && part.type !== "reasoning") return closedTool(part, started);
    if (!isCut || index < lastStep) return [part];
    // Its ids refer to a response that the provider has not kept.
    return part.text.trim() === "" ? [] : [{ type: part.type, text: part.text, state: "done" }];
  });
  // A request that has had no content leaves only marks, and providers refuse an empty message.
  const last = parts.findLastIndex(({ type }) => type !== "step-start" && type !== "custom");
  const emptyStep = parts.findIndex(({ type }, index) => index > last && type === "step-start");
  return { ...message, parts: emptyStep < 0 ? parts : parts.slice(0, emptyStep) };
}

/** An answer that waits for approvals, with its other tool calls ended. */
export function paused(message: UIMessage, started: ReadonlySet<string>): UIMessage {
  const parts = message.parts.flatMap((part) =>
    awaitsApproval(part) || (isToolUIPart(part) && part.providerExecuted)
      ? [part]
      : closedTool(part, started),
  );
  return { ...message, parts };
}

function closedTool(part: Part, started: ReadonlySet<string>): Part[] {
  if (!isToolUIPart(part) || part.state === "output-error" || part.state === "output-denied")
    return [part];
  if (part.state === "output-available" && part.preliminary !== true) return [part];
  if (part.state === "input-streaming" || part.providerExecuted) return [];
  if (part.approval !== undefined && part.approval.approved !== true) {
    const reason = part.state === "approval-requested" && { reason: "The user did not answer." };
    const approval = { ...part.approval, approved: false, ...reason };
    return [{ ...part, state: "output-denied", approval } as Part];
  }
  const errorText = started.has(part.toolCallId) ? CUT_OFF : NOT_RUN;
  const noOutput = { output: undefined, preliminary: undefined };
  return [{ ...part, ...noOutput, state: "output-error", errorText } as unknown as Part];
}
