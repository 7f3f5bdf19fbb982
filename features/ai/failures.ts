/** What the log gets of a failure, and what users may see of it. A provider's message can quote a key or the prompt. */
import { describeError, summaryOf } from "../../base/api/actor/error-details.ts";
import type { KindContext } from "../../base/api/named/kind-context.ts";
import { copyThrown } from "../../base/api/secrets/error-copy.ts";

/** The names of the AI SDK's errors that have a provider's message. */
const PROVIDER_ERROR = /^(?:AI_(?:APICall|Retry|StreamProvider)|Gateway\w*)Error$/;

/** Whether an error has a provider's message, through the AI SDK or `ctx.llm`. */
export function isModelFailure(error: unknown): boolean {
  const { name, code, status } = Object(error);
  return PROVIDER_ERROR.test(name) || (/^MESH_LLM/.test(code) && status !== undefined);
}

/** Says that `subject` has failed, with nothing of the error but its HTTP status. */
export function publicTextOf(subject: string, error: unknown): string {
  const { lastError = error } = Object(error);
  const { cause, status, statusCode = cause?.statusCode ?? status } = Object(lastError);
  const http = statusCode >= 400 ? ` (HTTP ${statusCode})` : "";
  return `${subject} failed${http}. The server's log has the reason.`;
}

/** Logs an error as a warning. */
export function logFailure(ctx: Pick<KindContext, "log">, error: unknown, text: string): void {
  const details = describeError(copyThrown(error));
  ctx.log.warn({ error: summaryOf(details), stack: details.stack }, text);
}
