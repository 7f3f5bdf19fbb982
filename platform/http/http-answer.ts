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
  /** It will answer a request for `actedMs` at T. */
  readonly reportsAct: boolean;
}

/** An interpreted response. */
export type Understood =
  | {
      readonly kind: "result";
      readonly result: Result;
      readonly stamps: Stamps | undefined;
      readonly report: Report;
    }
  /** Accepted but not finished; poll with the same key. */
  | { readonly kind: "transit" }
  /** A transient server failure. */
  | { readonly kind: "again" }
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
export function understand({ status, body }: HttpReply, isRepeated = false): Understood {
  if (isRetryableStatus(status)) return { kind: "again" };
  if (status === ACCEPTED) return { kind: "transit" };
  if (!carriesResult(status))
    return { kind: "refused", why: refusalOf(status, body.slice(0, MAX_WHY)) };
  let said: unknown;
  try {
    said = body === "" ? undefined : JSON.parse(body);
  } catch {
    if (!CONFLICTS.has(status))
      return { kind: "refused", why: `${status} with a body that is not JSON` };
    said = body.slice(0, MAX_WHY);
  }
  const { state, value, conflict: detail } = Object(said) as Record<string, unknown>;
  if (status === OUTSTANDING && isRepeated && state !== -1 && !isDetail(detail ?? said))
    return { kind: "again" };
  const stamps = stampsOf(said);
  // A plain value may have members of the same names.
  const report = reportOf(state === 1 || state === -1 || stamps !== undefined ? said : undefined);
  if (CONFLICTS.has(status) || state === -1)
    return { kind: "result", result: conflict(detailOf(detail ?? said)), stamps, report };
  if (state === 0) return { kind: "transit" };
  return { kind: "result", result: ready(state === 1 ? value : said), stamps, report };
}

/** Whether the body of a response with this status is a result, as opposed to an error page. */
export function carriesResult(status: number): boolean {
  return (status >= 200 && status <= 299) || CONFLICTS.has(status);
}

/** The human-readable text of a refusal. */
export function refusalOf(status: number, said: string): string {
  const isElsewhere = status >= 300 && status < 400;
  const why = isElsewhere ? "redirects are not followed: configure the final URL" : said;
  return `${status} ${why}`.trim();
}

/** Reads a response body as a conflict. A body of any other shape becomes a DATA_CONTRADICTION. */
export function detailOf(said: unknown): ConflictDetail {
  return isDetail(said) ? said : { type: "DATA_CONTRADICTION", received: said };
}

function isDetail(said: unknown): said is ConflictDetail {
  const { type } = Object(said) as Record<string, unknown>;
  return CONFLICT_TYPES.some((known) => known === type);
}

function reportOf(said: unknown): Report {
  const { queueDepth, actedMs, reportsAct } = Object(said) as Record<string, unknown>;
  return {
    queueDepth: typeof queueDepth === "number" ? queueDepth : undefined,
    actedMs: typeof actedMs === "number" ? actedMs : undefined,
    reportsAct: reportsAct === true,
  };
}

function stampsOf(said: unknown): Stamps | undefined {
  const { receivedMs, answeredMs } = Object(said) as Record<string, unknown>;
  if (typeof receivedMs !== "number" || !Number.isFinite(receivedMs)) return undefined;
  const isLater = typeof answeredMs === "number" && answeredMs >= receivedMs;
  return { receivedMs, answeredMs: isLater ? answeredMs : receivedMs };
}
