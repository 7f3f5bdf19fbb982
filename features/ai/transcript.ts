/** What the steps of an answer have done. Unlike the AI SDK's stream, it is complete at every moment, and survives a failed run. */
import type { KeptStep } from "../../base/api/named/ai-port.ts";
import type { StreamPart } from "./responses.ts";

/** The tokens of an answer's finished requests. A provider that reports none counts as 0. */
export interface AnswerUsage {
  readonly inputTokens: number;
  readonly outputTokens: number;
  readonly totalTokens: number;
}

/** A tool call that may have begun. */
export interface ToolCall {
  /** Undefined until the call has ended, and if it was cut off. */
  outcome: KeptStep["outcome"];
  /** False if the answer has ended before the call's step could start. */
  hasBegun(): boolean;
}

/** A model's response, and the tool calls after it by the names of their steps. */
export interface Round {
  readonly parts: readonly StreamPart[];
  readonly calls: Map<string, ToolCall>;
}

/** Characters of a tool's name and its call's id in the name of its step. */
const MAX_NAME_LENGTH = 500;
/** The requests of `durable` have two numbers, so this matches only the answer's own. */
const OWN_REQUEST = /^model request \d+$/;
const INTERRUPTIONS: ReadonlySet<unknown> = new Set(["MESH_CANCELLED", "MESH_DEADLINE"]);
const CHANGES_LOST = "The tool has run, but what it changed in this chat was not saved.";

/** The name of a request's step. Stored runs depend on it. */
export function requestStepName(label: string): string {
  return `model request ${label}`;
}

/** The name of a tool call's step. Stored runs depend on it. */
export function toolStepName(toolName: string, toolCallId: string): string {
  return `tool ${toolName} ${toolCallId}`.slice(0, MAX_NAME_LENGTH);
}

/** The responses and tool calls of one run of an answer. */
export class Transcript {
  /** The first has no response: its calls are those that the user has approved. */
  readonly rounds: Round[] = [{ parts: [], calls: new Map() }];

  /** The transcript of a run that has failed. */
  static of(steps: readonly KeptStep[]): Transcript {
    const transcript = new Transcript();
    for (const step of steps) {
      const { value } = Object(step.outcome);
      if (!OWN_REQUEST.test(step.name)) transcript.addCall(step.name).outcome = outcomeOf(step);
      else if (Array.isArray(value)) transcript.addResponse(value);
    }
    return transcript;
  }

  get usage(): AnswerUsage {
    let [inputTokens, outputTokens] = [0, 0];
    for (const part of this.rounds.flatMap(({ parts }) => parts)) {
      if (part.type !== "finish") continue;
      inputTokens += part.usage.inputTokens.total ?? 0;
      outputTokens += part.usage.outputTokens.total ?? 0;
    }
    return { inputTokens, outputTokens, totalTokens: inputTokens + outputTokens };
  }

  addResponse(parts: readonly StreamPart[]): void {
    this.rounds.push({ parts, calls: new Map() });
  }

  /** Notes that a tool call of the latest response may begin. */
  addCall(stepName: string, hasBegun = (): boolean => true): ToolCall {
    const call = { outcome: undefined, hasBegun };
    this.rounds[this.rounds.length - 1].calls.set(stepName, call);
    return call;
  }
}

function outcomeOf({ outcome, hasLostChanges }: KeptStep): ToolCall["outcome"] {
  if (hasLostChanges) return { error: CHANGES_LOST };
  return INTERRUPTIONS.has(Object(outcome).error?.code) ? undefined : outcome;
}
