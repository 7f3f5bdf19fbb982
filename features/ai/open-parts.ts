/** Tool calls without a result. Providers refuse a history that has one, so none is stored unless it waits for the user. */
import { getToolName, isToolUIPart, type ToolSet, type UIMessage } from "./sdk.ts";

type Part = UIMessage["parts"][number];
type Metadata = NonNullable<Extract<Part, { type: "text" }>["providerMetadata"]>;

/** The error of a tool call that has not begun. */
export const NOT_RUN = "The tool was not run.";
/** The error of a tool call that has begun and has no result. */
export const CUT_OFF = "The answer ended before the tool had a result. It may have had its effect.";
/** Replaces the provider's metadata of a tool that it has run in a request that was then cut off. */
const CUT_REQUEST = { mesh: { isFromCutRequest: true } };

/** Whether a part of a stored message is a tool call that waits for an approval, or for the page's result. */
export function awaitsUser(part: Part): boolean {
  return (isToolUIPart(part) && part.state === "approval-requested") || awaitsOutput(part);
}

/** Whether a part of a stored message is a tool call that waits for the page's result. */
export function awaitsOutput(part: Part): boolean {
  return isToolUIPart(part) && part.state === "input-available" && !part.providerExecuted;
}

/** Whether a part is a tool call without a final result. */
export function isOpen(part: Part): boolean {
  if (!isToolUIPart(part) || part.state === "output-error" || part.state === "output-denied")
    return false;
  return part.state !== "output-available" || part.preliminary === true;
}

/** A tool's part with an error instead of a result. */
export function withError(part: Part, errorText: string): Part {
  const noOutput = { output: undefined, preliminary: undefined };
  return { ...part, ...noOutput, state: "output-error", errorText } as unknown as Part;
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
    return Object.hasOwn(tools, getToolName(part)) ? [part] : closedTool(part);
  });
  return { ...message, parts };
}

/** A failed or stopped answer up to its last request with a tool that may have had an effect. Undefined for any other message. */
export function resumable({ metadata, ...message }: UIMessage): UIMessage | undefined {
  const last = message.parts.findLastIndex(mayHaveRun);
  if (!["error", "stopped"].includes(Object(metadata).finishReason) || last < 0) return undefined;
  const next = message.parts.findIndex(({ type }, index) => index > last && type === "step-start");
  return next < 0 ? message : { ...message, parts: message.parts.slice(0, next) };
}

function mayHaveRun(part: Part): boolean {
  if (!isToolUIPart(part) || part.providerExecuted) return false;
  return part.state === "output-error"
    ? part.errorText !== NOT_RUN
    : part.state === "output-available";
}

/** The parts of a request that was cut off. Their ids refer to a response that the provider has not kept. */
export function asCutOff(parts: readonly Part[]): Part[] {
  return parts.flatMap((part): Part[] => {
    if (part.type === "text" || part.type === "reasoning") {
      const { type, text, state } = part;
      const metadata = withoutItemIds(part.providerMetadata);
      // The provider would take half a summary for the whole chat before it.
      const isHalfSummary = state === "streaming" && metadata?.anthropic?.type === "compaction";
      if (text.trim() === "" || isHalfSummary) return [];
      return [{ type, text, state: "done", ...(metadata && { providerMetadata: metadata }) }];
    }
    if (!isToolUIPart(part)) return part.type === "custom" ? [] : [part];
    if (isOpen(part)) return [];
    const { callProviderMetadata, resultProviderMetadata: _, ...plain } = Object(part);
    const metadata = part.providerExecuted ? CUT_REQUEST : withoutItemIds(callProviderMetadata);
    return [metadata === undefined ? plain : { ...plain, callProviderMetadata: metadata }];
  });
}

/** The rest is needed in later requests: it may mark a text as a summary, or have the signature of the model's reasoning. */
function withoutItemIds(metadata: Metadata | undefined): Metadata | undefined {
  const kept = Object.entries(metadata ?? {})
    .map(([provider, { itemId: _, ...fields }]) => [provider, fields] as const)
    .filter(([, fields]) => Object.keys(fields).length > 0);
  return kept.length > 0 ? Object.fromEntries(kept) : undefined;
}

/** Whether a part of a prompt is one that only the page may get. */
export function isFromCutRequest(providerOptions: unknown): boolean {
  return Object(providerOptions).mesh?.isFromCutRequest === true;
}

/** An answer that will not continue, with every part ended. `hasBegun` tells the open tool calls that may have run. */
export function closed(message: UIMessage, hasBegun = (_: Part): boolean => false): UIMessage {
  const parts = message.parts.flatMap((part) => closedTool(part, hasBegun(part)));
  // A request that has had no content leaves only marks, and providers refuse an empty message.
  const last = parts.findLastIndex(({ type }) => type !== "step-start" && type !== "custom");
  const emptyStep = parts.findIndex(({ type }, index) => index > last && type === "step-start");
  return { ...message, parts: emptyStep < 0 ? parts : parts.slice(0, emptyStep) };
}

/** A complete answer. If it waits for approvals or for `clientTools`, those calls stay open. */
export function pausedOrClosed(message: UIMessage, clientTools: ReadonlySet<string>): UIMessage {
  const waits = (part: Part): boolean =>
    isToolUIPart(part) &&
    awaitsUser(part) &&
    (!awaitsOutput(part) || clientTools.has(getToolName(part)));
  if (!message.parts.some(waits)) return closed(message);
  const parts = message.parts.flatMap((part) =>
    waits(part) || (isToolUIPart(part) && part.providerExecuted) ? [part] : closedTool(part),
  );
  return { ...message, parts };
}

function closedTool(part: Part, hasBegun = false): Part[] {
  if (!isToolUIPart(part) || !isOpen(part)) return [part];
  if (part.state === "input-streaming" || part.providerExecuted) return [];
  if (part.approval !== undefined && part.approval.approved !== true) {
    const reason = part.state === "approval-requested" && { reason: "The user did not answer." };
    const approval = { ...part.approval, approved: false, ...reason };
    return [{ ...part, state: "output-denied", approval } as Part];
  }
  return [withError(part, hasBegun ? CUT_OFF : NOT_RUN)];
}
