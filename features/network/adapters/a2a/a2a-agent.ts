// Adapter for remote A2A agents. Sends each message with an idempotency key and polls its task until it ends.

import { type Behavior, defineAgent } from "../../../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../../../base/api/actor/context.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Result } from "../../../../base/api/actor/result.ts";
import type { A2aAgentOptions, AgentHost } from "../../../../base/api/mesh/agent-api.ts";
import { notBegun } from "../../../../base/api/operation/not-begun.ts";
import { partsOf } from "../../../../base/platform/a2a/a2a-parts.ts";
import { requireA2a } from "../../../../base/platform/a2a/a2a-sdk.ts";
import { backOffMs } from "../../../../base/platform/back-off.ts";
import { toDateMs } from "../../../../base/platform/dates.ts";
import { splitLogin } from "../../../../base/platform/http/http-headers.ts";
import { HttpPool } from "../../../../base/platform/http/http-pool.ts";
import { KindOptions, REQUEST_OPTIONS } from "../../../../base/platform/kind-options.ts";
import { AgentConnections } from "../shared/agent-connections.ts";
import {
  ConnectionQueue,
  DEFAULT_CONNECTIONS,
  DEFAULT_HUNG_CONNECTIONS,
} from "../shared/connection-queue.ts";
import { httpProbe, probeGet, probeTimeoutMs } from "../shared/http-probes.ts";
import { messageKey } from "../shared/message-key.ts";
import { readOrRefuse } from "../shared/read-message.ts";
import { refusalError } from "../shared/refusal-error.ts";
import { RemoteAgents } from "../shared/remote-agents.ts";
import { addressed, isTemplate } from "../shared/url-template.ts";
import { type A2aHeard, A2aPeers, type A2aRequest, cardUrlOf } from "./a2a-peer.ts";

const MEMBERS: readonly (keyof A2aAgentOptions)[] = [
  "url",
  "skill",
  "headers",
  "origins",
  ...REQUEST_OPTIONS,
  "capabilities",
];

/** Maximum number of task polls for a message without a deadline. */
const MAX_POLLS = 100_000;
/** Lower bound on the first poll interval when it comes from the agent's ETA, ms. */
const MIN_MS = 5;

/** Creates the A2A behavior. Throws InvalidOptionError for a bad option, or MESH_NO_A2A if the SDK is missing. */
export function createAgent(options: A2aAgentOptions, host: AgentHost): Behavior {
  const { clock } = host;
  const read = new KindOptions("agent.a2a", options, MEMBERS);
  const template = read.required("url");
  const skill = read.text("skill");
  const { timeoutMs, attempts, backOff } = read.retries(30_000);
  const pool = new HttpPool({
    maxResponseBytes: read.number("maxResponseBytes", 1_048_576, 1, 67_108_864),
  });
  const headers = read.headers("headers");
  read.oneLogin("url", "authorization" in headers);
  const origins = read.origins("origins");
  const peers = new A2aPeers({ pool, clock, headers, origins, skill, timeoutMs });
  const limits = { answering: DEFAULT_CONNECTIONS, hung: DEFAULT_HUNG_CONNECTIONS, timeoutMs };
  const queue = new ConnectionQueue(limits, clock);
  const turns = new AgentConnections(queue);
  const agents = new RemoteAgents("one");
  requireA2a();

  async function exchange(request: A2aRequest, ctx: ActorContext): Promise<A2aHeard> {
    const leave = await turns.enter(ctx, request.url);
    let heard: A2aHeard | undefined;
    try {
      heard = await peers.exchange(request);
      return heard;
    } finally {
      leave(heard !== undefined && heard.kind !== "retry");
    }
  }

  /** Asks for the card at each heartbeat, because a cached one does not show whether its server is up. */
  function cardProbe(): NonNullable<Behavior["probe"]> {
    const { url, headers: login } = splitLogin(template);
    const get = probeGet(pool, { ...login, ...headers }, probeTimeoutMs(timeoutMs, host));
    const checkServer = httpProbe(cardUrlOf(url), agents, get);
    return async (_state, ctx) => {
      // The check records a failure as the agent's presence. It must not restart the agent, whose task may outlast an outage.
      const [, advertised] = await Promise.all([
        checkServer(ctx).catch(() => {}),
        peers.probe(template),
      ]);
      return advertised;
    };
  }

  /** Sends the current message and polls its task. Rejects at the deadline, which the caller sees as TRANSIT. */
  async function receive(_state: null, message: unknown, ctx: ActorContext): Promise<Result> {
    const { deadlineMs, operation } = ctx.envelope;
    const isBound = Number.isFinite(deadlineMs);
    const url = addressed(template, ctx.address);
    const startedMs = ctx.clock.nowMs();
    const metadata = {
      agent: ctx.address,
      ...(skill !== undefined && { skill }),
      // Also send a relative timeout, because the remote clock may differ from ours.
      ...(isBound && {
        deadlineMs: toDateMs(ctx.clock, deadlineMs),
        timeoutMs: Math.max(1, Math.round(deadlineMs - startedMs)),
      }),
      ...(operation !== undefined && { operation: { id: operation.id, verb: operation.verb } }),
    };
    const parts = readOrRefuse(() => partsOf(message));
    const sent = { url, key: messageKey(ctx), parts, metadata, signal: ctx.signal };
    let taskId: string | undefined;
    let pace = backOff;
    // Once a request may have begun, only this agent can repeat it safely.
    let mayHandBack = ctx.envelope.isTask === true && !ctx.envelope.redelivered;
    for (let failed = 0, polls = 0, wait = 1; ; wait++) {
      const heard = await exchange({ ...sent, taskId }, ctx);
      if (mayHandBack && "notBegun" in heard && heard.notBegun)
        throw notBegun(heard.why, heard.waitMs);
      mayHandBack = false;
      switch (heard.kind) {
        case "result":
          return heard.result;
        case "refused":
          throw refusalError(heard.why, heard.status);
        case "retry":
          failed++;
          break;
        case "crowded":
          polls++;
          break;
        case "forgotten":
          taskId = undefined;
          failed++;
          break;
        case "working":
          // Reset the backoff once the task is accepted, so that the first poll comes when it may be done.
          if (taskId === undefined) {
            wait = 1;
            const soonMs = Math.max(MIN_MS, peers.etaMs(url) ?? backOff.firstMs);
            pace = { ...backOff, firstMs: Math.min(backOff.firstMs, soonMs) };
          }
          taskId = heard.taskId;
          failed = 0;
          polls++;
          break;
        default:
          heard satisfies never;
      }
      if (!isBound && (failed >= attempts || polls >= MAX_POLLS))
        throw new MeshError("MESH_REMOTE_UNAVAILABLE", `remote task failed: ${heard.why}`);
      ctx.waitsFor(heard.why);
      const askedMs = "waitMs" in heard ? heard.waitMs : undefined;
      await ctx.timers.sleep(askedMs ?? backOffMs(pace, wait, ctx.random.next()));
    }
  }

  return defineAgent<null, unknown, unknown>({
    capabilities: read.names("capabilities", ["a2a"]),
    init(ctx) {
      agents.add(ctx, "present");
      turns.add(ctx, addressed(template, ctx.address));
      return null;
    },
    receive,
    // No probe for URL templates: each heartbeat would fetch thousands of cards.
    ...(!isTemplate(template) && { probe: cardProbe() }),
  }) as Behavior;
}
