/** A2A client: fetches agent cards, sends messages and interprets the responses. */

import type { Probe } from "../../../../base/api/actor/behavior.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Clock } from "../../../../base/api/actor/ports.ts";
import { conflict, type Result, ready } from "../../../../base/api/actor/result.ts";
import { setNewest } from "../../../../base/coordination/primitives/bounded-map.ts";
import { etaIn, outcomeIn, tellsImpedance } from "../../../../base/platform/a2a/a2a-impedance.ts";
import { textIn, valueIn } from "../../../../base/platform/a2a/a2a-parts.ts";
import {
  type A2aClientSdk,
  type AgentCard,
  loadA2aClient,
  type Part,
  ROLE,
  type SendMessageRequest,
  TASK_STATE,
} from "../../../../base/platform/a2a/a2a-sdk.ts";
import { retryAfterMs } from "../../../../base/platform/back-off.ts";
import { wallNowMs } from "../../../../base/platform/clock.ts";
import { detailOf } from "../../../../base/platform/http/http-answer.ts";
import { splitLogin } from "../../../../base/platform/http/http-headers.ts";
import { type HttpPool, originOf } from "../../../../base/platform/http/http-pool.ts";
import {
  isBusyStatus,
  isRetryableError,
  isRetryableStatus,
  wasNeverSent,
} from "../../../../base/platform/http/http-retry.ts";
import { untilAborted } from "../../../../base/platform/until-aborted.ts";

type A2aClient = InstanceType<A2aClientSdk["Client"]>;
type SdkOptions = { fetchImpl: typeof fetch; legacyCompat: { enabled: boolean } };

/** The current status of a message sent to a remote agent. */
export type A2aHeard =
  | { readonly kind: "result"; readonly result: Result }
  /** Still running; poll by `taskId`. `why` is a human-readable status, such as the input it waits for. */
  | { readonly kind: "working"; readonly taskId: string; readonly why: string }
  /** A transient failure, or rate limiting (`crowded`). `waitMs` is the delay that the server requested. */
  | {
      readonly kind: "retry" | "crowded";
      readonly why: string;
      readonly waitMs?: number | undefined;
      /** The server has not begun the request: there was no connection, or it said that it is busy. */
      readonly notBegun?: boolean | undefined;
    }
  /** The server no longer knows the task, so the message is resent. */
  | { readonly kind: "forgotten"; readonly why: string }
  /** `status` is that of the response to the message, or 400 for invalid parameters. A refused card has none. */
  | { readonly kind: "refused"; readonly why: string; readonly status?: number | undefined };

/** What all requests of a module have in common. */
export interface A2aPeersOptions {
  readonly pool: HttpPool;
  readonly clock: Clock;
  readonly headers: Readonly<Record<string, string>>;
  /** Where a card may direct messages, `headers` and the login, in addition to the card's own origin. */
  readonly origins: readonly string[];
  readonly skill: string | undefined;
  /** Timeout of one request, ms. */
  readonly timeoutMs: number;
}

/** A message to send, or a task to poll. */
export interface A2aRequest {
  readonly url: string;
  /** Idempotency key of the message, the same on every attempt. */
  readonly key: string;
  readonly parts: Part[];
  readonly metadata: Readonly<Record<string, unknown>>;
  /** The task to poll; undefined until the server has created one. */
  readonly taskId: string | undefined;
  readonly signal: AbortSignal;
}

/** Details of a transient request failure. `waitMs` is the delay that the server requested. */
interface Trouble {
  notBegun?: boolean;
  why?: string;
  isCrowd?: boolean;
  /** The status of the latest response. */
  status?: number;
  waitMs?: number | undefined;
}

interface KnownCard {
  readonly card: Promise<AgentCard>;
  /** Why the fetch failed, if the failure is transient. */
  readonly trouble: Trouble;
  readonly atMs: number;
  /** The card; undefined until it has been fetched. */
  fetched: AgentCard | undefined;
  /** The card reports current load, so it goes stale quickly. */
  isLive: boolean;
  /** Time taken to fetch the card, ms. */
  rttMs: number;
}

/** How long a card is cached, ms. */
const CARD_MS = 300_000;
/** How long probes reuse a card that reports current load, ms. */
const LIVE_MS = 1000;
/** How long a heartbeat probe waits for a card, ms. */
const PROBE_MS = 2000;
/** Maximum number of cached cards; the oldest is evicted first. */
const MAX_CARDS = 1000;
const MAX_WHY = 200;
const TOO_MANY = 429;
/** The JSON-RPC code for an internal server error. */
const INTERNAL = -32_603;
/** The JSON-RPC codes for invalid parameters and an unsupported content type, which HTTP+JSON sends as a 4xx. */
const BAD_MESSAGE: ReadonlySet<unknown> = new Set([-32_602, -32_005]);
const BAD_REQUEST = 400;

/** A2A client shared by the agents of one module on one thread. */
export class A2aPeers {
  readonly #options: A2aPeersOptions;
  readonly #cards = new Map<string, KnownCard>();

  constructor(options: A2aPeersOptions) {
    this.#options = options;
  }

  /**
   * The completion time of a task sent now, from the card's figure for the agent or for `skill`. Undefined if the card
   * has no such figure or cannot be fetched.
   */
  async probe(url: string): Promise<Probe | undefined> {
    const known = this.#cardOf(await loadA2aClient(), url, LIVE_MS);
    const late = AbortSignal.timeout(PROBE_MS);
    const card = await untilAborted(known.card, [late]).catch(() => undefined);
    const processingMs = card && etaIn(card, this.#options.skill);
    return processingMs === undefined ? undefined : { rttMs: known.rttMs, processingMs };
  }

  /** The completion time from the last fetched card, ms; undefined if it had none. */
  etaMs(url: string): number | undefined {
    const card = this.#cards.get(url)?.fetched;
    return card && etaIn(card, this.#options.skill);
  }

  /** Makes one request, first fetching the card if needed. Rejects only if `signal` aborts or the SDK is missing. */
  async exchange(request: A2aRequest): Promise<A2aHeard> {
    const { url, taskId, signal } = request;
    const trouble: Trouble = {};
    try {
      const client = await this.#clientOf(request, trouble);
      if (taskId !== undefined)
        return heardOf(await client.getTask({ tenant: "", id: taskId, historyLength: 0 }));
      return heardOf(await client.sendMessage(messageOf(request)));
    } catch (error) {
      signal.throwIfAborted();
      if (error instanceof MeshError && error.code === "MESH_NO_A2A") throw error;
      if (trouble.why !== undefined)
        return {
          kind: trouble.isCrowd ? "crowded" : "retry",
          why: `${originOf(url)}: ${trouble.why}`,
          waitMs: trouble.waitMs,
          notBegun: trouble.notBegun,
        };
      const { message, envelopeCode } = error as { message?: string; envelopeCode?: unknown };
      const why = `${originOf(url)}: ${String(message).slice(0, MAX_WHY)}`;
      if (taskId !== undefined && /^TaskNotFound/.test(String((error as Error).name)))
        return { kind: "forgotten", why };
      if (envelopeCode === INTERNAL) return { kind: "retry", why };
      const isBadMessage = BAD_MESSAGE.has(envelopeCode);
      return { kind: "refused", why, status: isBadMessage ? BAD_REQUEST : trouble.status };
    }
  }

  async #clientOf(request: A2aRequest, trouble: Trouble): Promise<A2aClient> {
    const sdk = await loadA2aClient();
    const options = this.#sdkOptions(request.url, request.signal, trouble);
    const known = this.#cardOf(sdk, request.url, CARD_MS);
    const card = await untilAborted(known.card, [request.signal]).catch((error) => {
      Object.assign(trouble, known.trouble, { status: undefined, notBegun: true });
      throw error;
    });
    const factory = new sdk.ClientFactory({
      transports: [new sdk.JsonRpcTransportFactory(options), new sdk.RestTransportFactory(options)],
    });
    return factory.createFromAgentCard(card);
  }

  /** Agents with the same URL share one fetch, which no turn can abort. Failures are not cached. */
  #cardOf(sdk: A2aClientSdk, url: string, liveMs: number): KnownCard {
    const { clock } = this.#options;
    const atMs = clock.nowMs();
    const old = this.#cards.get(url);
    if (old !== undefined && atMs - old.atMs <= (old.isLive ? liveMs : CARD_MS)) return old;
    const trouble: Trouble = {};
    const options = this.#sdkOptions(url, new AbortController().signal, trouble);
    const card = new sdk.DefaultAgentCardResolver(options).resolve(folderOf(url));
    const known: KnownCard = { card, trouble, atMs, fetched: undefined, isLive: false, rttMs: 0 };
    setNewest(this.#cards, url, known, MAX_CARDS);
    card.then(
      (fetched) => {
        known.rttMs = clock.nowMs() - atMs;
        known.fetched = fetched;
        known.isLive = tellsImpedance(fetched);
      },
      () => {
        if (this.#cards.get(url) === known) this.#cards.delete(url);
      },
    );
    return known;
  }

  /** Options for the SDK, whose `fetch` limits time and response size, and records transient failures in `trouble`. */
  #sdkOptions(named: string, signal: AbortSignal, trouble: Trouble): SdkOptions {
    const { pool, clock, origins, timeoutMs } = this.#options;
    const allowed = [originOf(named), ...origins];
    const own = { ...splitLogin(named).headers, ...this.#options.headers };
    const fetchImpl: typeof fetch = async (input, init = {}) => {
      const url = input instanceof Request ? input.url : String(input);
      // The card is untrusted: it must not redirect our secrets elsewhere or make us call internal hosts.
      if (!allowed.includes(originOf(url)))
        throw new Error(`its card names ${originOf(url)}, which is not among \`origins\``);
      const headers = { ...Object.fromEntries(new Headers(init.headers)), ...own };
      const method = init.method === "POST" ? "POST" : "GET";
      const body = typeof init.body === "string" ? { body: init.body } : {};
      const asked = { method, url, headers, timeoutMs, signal, ...body } as const;
      try {
        const reply = await pool.send(asked);
        trouble.status = reply.status;
        if (isRetryableStatus(reply.status)) {
          trouble.why = `status ${reply.status}`;
          trouble.notBegun = isBusyStatus(reply.status);
          trouble.isCrowd = reply.status === TOO_MANY;
          trouble.waitMs = retryAfterMs(reply.retryAfter, wallNowMs(clock));
        }
        return new Response(reply.status === 204 ? null : reply.body, {
          status: reply.status,
          headers: { "content-type": "application/json" },
        });
      } catch (error) {
        const { code, message } = error as NodeJS.ErrnoException;
        trouble.notBegun = wasNeverSent(error);
        if (isRetryableError(error)) trouble.why = message || String(code);
        throw error;
      }
    };
    return { fetchImpl, legacyCompat: { enabled: true } };
  }
}

/** Where the server at `url` has its agent card. */
export function cardUrlOf(url: string): string {
  return new URL(".well-known/agent-card.json", folderOf(url)).href;
}

/** Adds a trailing slash, so that the card's path resolves below the URL. Drops the login: the SDK quotes the URL. */
function folderOf(url: string): string {
  const folder = new URL(splitLogin(url).url);
  if (!folder.pathname.endsWith("/")) folder.pathname += "/";
  return folder.href;
}

function messageOf({ key, parts, metadata }: A2aRequest): SendMessageRequest {
  return {
    tenant: "",
    message: {
      messageId: key,
      contextId: "",
      taskId: "",
      role: ROLE.user,
      parts,
      metadata,
      extensions: [],
      referenceTaskIds: [],
    },
    configuration: {
      acceptedOutputModes: [],
      taskPushNotificationConfig: undefined,
      returnImmediately: true,
    },
    metadata: undefined,
  };
}

function heardOf(sent: Awaited<ReturnType<A2aClient["sendMessage"]>>): A2aHeard {
  const ended = (result: Result): A2aHeard => ({ kind: "result", result });
  if (!("status" in sent)) return ended(ready(valueIn(sent.parts)));
  const { id, status, artifacts } = sent;
  const why = textIn(status?.message?.parts).slice(0, MAX_WHY);
  const outcome = outcomeIn(sent);
  // The remote agent belongs to another mesh.
  if (outcome?.state === -1) return ended(conflict(detailOf(outcome.conflict)));
  if (outcome?.state === 0) return { kind: "retry", why };
  switch (status?.state) {
    case TASK_STATE.completed: {
      const parts = artifacts.flatMap((artifact) => artifact.parts);
      return ended(ready(valueIn(parts.length > 0 ? parts : status.message?.parts)));
    }
    case TASK_STATE.failed:
      return ended(conflict({ type: "DATA_CONTRADICTION", received: { failed: why } }));
    case TASK_STATE.rejected:
      return ended(conflict({ type: "CAPABILITY_MISMATCH", received: { rejected: why } }));
    case TASK_STATE.canceled:
      return ended(conflict({ type: "DATA_CONTRADICTION", received: { canceled: why } }));
    case TASK_STATE.inputRequired:
      return { kind: "working", taskId: id, why: `needs input: ${why}` };
    case TASK_STATE.authRequired:
      return { kind: "working", taskId: id, why: `requires a login: ${why}` };
    default:
      return { kind: "working", taskId: id, why: why || "works" };
  }
}
