/**
 * Chooses a call's limit on completion tokens. There is none unless the user sets one, a budget needs one to reserve
 * against, or the endpoint demands one. A limit that the mesh has chosen gives way to what the endpoint accepts.
 */
import type { LlmAnswer, LlmError } from "../../base/api/mesh/llm-api.ts";
import { BudgetError } from "./budget-error.ts";
import { DEFAULT_MAX_TOKENS } from "./chat-request.ts";
import { EndpointError } from "./endpoint-error.ts";
import type { Amount } from "./llm-budget.ts";

/** What a client has learned about a model's limits. */
export interface LimitTraits {
  /** It has used up the default limit by reasoning, or in a tool call or JSON. */
  needsHigherLimit: boolean;
  /** The endpoint rejects a request without a limit. */
  demandsLimit: boolean;
  /** Its context window, tokens; Infinity until an error names it. */
  contextTokens: number;
}

/** One call, as far as its limit is concerned. */
export interface LimitedCall<Answer> {
  readonly traits: LimitTraits;
  /** Upper bound on the prompt's tokens. */
  readonly mostPromptTokens: number;
  /** An answer that is cut off is useless, because it is to be JSON. */
  readonly wantsOutput: boolean;
  /** Makes the call, with all its attempts. */
  ask(maxTokens: number | undefined): Promise<Answer>;
  /** The maximum cost with this limit. */
  mostOf(maxTokens: number): Amount;
  /** Whether the call may be made again with another limit. */
  canRepeat(): boolean;
}

/** The limit for a model that has used up {@link DEFAULT_MAX_TOKENS} without a usable answer, or that demands one. */
const HIGHER_LIMIT = 16_384;
/** A rejected limit is not halved below this. */
const MIN_GUESSED_LIMIT = 256;

/** Makes a call that neither the user nor a budget limits. */
export async function askUnlimited<Answer>(call: LimitedCall<Answer>): Promise<Answer> {
  if (!call.traits.demandsLimit) {
    try {
      return await call.ask(undefined);
    } catch (error) {
      if (!rejectionIn(error)?.demandsLimit) throw error;
      call.traits.demandsLimit = true;
    }
  }
  return askFitting(call, HIGHER_LIMIT);
}

/** Makes a call under a budget. It reserves little at first; an answer that is cut off and therefore useless gets more. */
export async function askUnderBudget<Answer extends LlmAnswer>(
  call: LimitedCall<Answer>,
): Promise<Answer> {
  const { traits } = call;
  if (traits.needsHigherLimit) return askWithHigherLimit(call, DEFAULT_MAX_TOKENS);
  const first = askFitting(call, DEFAULT_MAX_TOKENS);
  const isUseless = (answer: Answer): boolean =>
    ranOutReasoning(answer) ||
    (answer.finish === "length" && Boolean(answer.toolCalls ?? call.wantsOutput));
  const ranOut = await first.then(isUseless, (error) => error?.cause?.isOutOfTokens);
  if (!ranOut || !call.canRepeat()) return first;
  try {
    const answer = await askWithHigherLimit(call, 2 * DEFAULT_MAX_TOKENS);
    traits.needsHigherLimit = true;
    return answer;
  } catch (error) {
    if (error instanceof BudgetError || rejectionIn(error) !== undefined) return first;
    throw error;
  }
}

/** Asks for {@link HIGHER_LIMIT}, or for half of what the budget has left, but for at least `least`. */
async function askWithHigherLimit<Answer>(
  call: LimitedCall<Answer>,
  least: number,
): Promise<Answer> {
  for (let maxTokens = HIGHER_LIMIT; ;) {
    try {
      return await askFitting(call, maxTokens);
    } catch (error) {
      if (!(error instanceof BudgetError)) throw error;
      const { nanoUsd, tokens } = call.mostOf(maxTokens);
      const share = Math.min(error.left.tokens / tokens, error.left.nanoUsd / (nanoUsd || 1));
      if (share >= 1 || maxTokens === least) throw error;
      maxTokens = Math.max(least, Math.floor((maxTokens * share) / 2));
    }
  }
}

/** Asks for `wanted` tokens, or fewer if the endpoint objects. vLLM rejects a limit that does not fit into its window. */
async function askFitting<Answer>(call: LimitedCall<Answer>, wanted: number): Promise<Answer> {
  const { traits, mostPromptTokens } = call;
  // The bound on the prompt is several times too high, so for a long prompt the endpoint's own count is needed.
  const isShort = 2 * mostPromptTokens < traits.contextTokens;
  let maxTokens = isShort ? Math.min(wanted, traits.contextTokens - mostPromptTokens) : wanted;
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await call.ask(maxTokens);
    } catch (error) {
      const said = rejectionIn(error);
      if (!said?.objectsToLimit || said.isOutOfTokens || !call.canRepeat()) throw error;
      const { context } = said;
      traits.contextTokens = context?.window ?? traits.contextTokens;
      const room = context === undefined ? maxTokens : context.window - context.prompt;
      // An endpoint may stop counting the prompt once it is too long, so its count is trusted only once.
      const isCounted = isFirst && room < maxTokens;
      maxTokens = isCounted ? room : Math.min(room, Math.floor(maxTokens / 2));
      if (maxTokens < (isCounted ? 1 : MIN_GUESSED_LIMIT)) throw error;
    }
  }
}

function rejectionIn(error: unknown): EndpointError | undefined {
  const { code, cause } = Object(error) as LlmError;
  return code === "MESH_LLM_REJECTED" && cause instanceof EndpointError ? cause : undefined;
}

/** Whether reasoning, rather than the answer, used most of the tokens before the limit was reached. */
function ranOutReasoning(answer: LlmAnswer): boolean {
  const { finish, text, toolCalls, reasoning = "", reasoningTokens = 0, completionTokens } = answer;
  if (finish !== "length") return false;
  const written = text.length + (toolCalls?.[0].arguments.length ?? 0);
  return written === 0 || reasoning.length > written || 2 * reasoningTokens > completionTokens;
}
