/** Interprets an HTTP response as READY, CONFLICT, pending, retryable or refused. */
import { conflict, type Result, ready } from "../../api/actor/result.ts";
import { CONFLICT_TYPES, type ConflictDetail } from "../../coordination/conflicts/conflict.ts";
import type { HttpReply } from "./http-pool.ts";
import { isRetryableStatus } from "./http-retry.ts";

/** When the server received and answered the request, in Unix ms by its own clock. */
export interface Stamps {
  readonly receivedMs: number;
  readonly answeredMs: number;
}

/** What a response says about the remote system itself. */
export interface Report {
  /** Messages that wait there. */
  readonly queueDepth: number | undefined;
  /** When it acted, in Unix ms by its own clock. */
  readonly actedMs: number | undefined;
  /** In an answer after T: when it was READY and began to wait for T, by the same clock. */
  readonly readyMs: number | undefined;
  /** It will answer a request for `actedMs` at T. */
  readonly reportsAct: boolean;
}

/** An interpreted response. */
export type ResponseOutcome =
  | {
      readonly kind: "result";
      readonly result: Result;
      readonly stamps: Stamps | undefined;
      readonly report: Report;
    }
  /** Accepted but not finished; poll with the same key. */
  | { readonly kind: "transit" }
  /** A transient server failure. */
  | { readonly kind: "retry" }
  | { readonly kind: "refused"; readonly why: string };

const ACCEPTED = 202;
/** Statuses for a valid request that contradicts the server's state. */
const CONFLICTS: ReadonlySet<number> = new Set([409, 422]);
/** The conflict status that can also mean that the same request is still in progress. */
const OUTSTANDING = 409;
/** Maximum characters of the body quoted in a refusal. */
const MAX_WHY = 200;

/**
 * Interprets a response. `isRepeated` means that an earlier attempt may have reached the server. A 409 then means
 * "still in progress" (IETF Idempotency-Key draft), unless the body describes a conflict.
 *
 * - 2xx with `{ state: 1 | -1 | 0, value | conflict }` gives the result explicitly.
 * - 202 is TRANSIT. Any other 2xx is READY, with its JSON as the value.
 * - 409 and 422 are CONFLICT, also with a body that is plain text.
 * - 408, 425, 429 and every 5xx except 501 and 505 are retried.
 * - Any other status is a refusal.
 */
export function classifyResponse(
  { status, body: text }: HttpReply,
  isRepeated = false,
): ResponseOutcome {
  if (isRetryableStatus(status)) return { kind: "retry" };
  if (status === ACCEPTED) return { kind: "transit" };
  if (!carriesResult(status))
    return { kind: "refused", why: refusalOf(status, text.slice(0, MAX_WHY)) };
  let body: unknown;
  try {
    body = text === "" ? undefined : JSON.parse(text);
  } catch {
    if (!CONFLICTS.has(status))
      return { kind: "refused", why: `${status} with a body that is not JSON` };
    body = text.slice(0, MAX_WHY);
  }
  const { state, value, conflict: detail } = Object(body) as Record<string, unknown>;
  if (status === OUTSTANDING && isRepeated && state !== -1 && !isDetail(detail ?? body))
    return { kind: "retry" };
  const stamps = stampsOf(body);
  // A plain value may have members of the same names.
  const report = reportOf(state === 1 || state === -1 || stamps !== undefined ? body : undefined);
  if (CONFLICTS.has(status) || state === -1)
    return { kind: "result", result: conflict(detailOf(detail ?? body)), stamps, report };
  if (state === 0) return { kind: "transit" };
  return { kind: "result", result: ready(state === 1 ? value : body), stamps, report };
}

/** Whether the body of a response with this status is a result, as opposed to an error page. */
export function carriesResult(status: number): boolean {
  return (status >= 200 && status <= 299) || CONFLICTS.has(status);
}

/** The human-readable text of a refusal. */
export function refusalOf(status: number, body: string): string {
  const isRedirect = status >= 300 && status < 400;
  const why = isRedirect ? "redirects are not followed: configure the final URL" : body;
  return `${status} ${why}`.trim();
}

/** Reads a response body as a conflict. A body of any other shape becomes a DATA_CONTRADICTION. */
export function detailOf(body: unknown): ConflictDetail {
  return isDetail(body) ? body : { type: "DATA_CONTRADICTION", received: body };
}

function isDetail(body: unknown): body is ConflictDetail {
  const { type } = Object(body) as Record<string, unknown>;
  return CONFLICT_TYPES.some((known) => known === type);
}

function reportOf(body: unknown): Report {
  const { queueDepth, actedMs, readyMs, reportsAct } = Object(body) as Record<string, unknown>;
  return {
    queueDepth: typeof queueDepth === "number" ? queueDepth : undefined,
    actedMs: typeof actedMs === "number" ? actedMs : undefined,
    readyMs: typeof readyMs === "number" ? readyMs : undefined,
    reportsAct: reportsAct === true,
  };
}

function stampsOf(body: unknown): Stamps | undefined {
  const { receivedMs, answeredMs } = Object(body) as Record<string, unknown>;
  if (typeof receivedMs !== "number" || !Number.isFinite(receivedMs)) return undefined;
  const isLater = typeof answeredMs === "number" && answeredMs >= receivedMs;
  return { receivedMs, answeredMs: isLater ? answeredMs : receivedMs };
}
