// Adapter for remote A2A agents. Sends each message with an idempotency key and polls its task until it ends.
import { type Behavior, defineAgent } from "../../../api/actor/behavior.ts";
import type { ActorContext } from "../../../api/actor/context.ts";
import { MeshError } from "../../../api/actor/errors.ts";
import type { Result } from "../../../api/actor/result.ts";
import type { A2aAgentOptions, AgentHost } from "../../../api/mesh/agent-api.ts";
import { partsOf } from "../../../platform/a2a/a2a-parts.ts";
import { requireA2a } from "../../../platform/a2a/a2a-sdk.ts";
import { backOffMs } from "../../../platform/back-off.ts";
import { HttpPool } from "../../../platform/http/http-pool.ts";
import { KindOptions, REQUEST_OPTIONS } from "../../../platform/kind-options.ts";
import { messageKey } from "../shared/message-key.ts";
import { readOrRefuse } from "../shared/read-message.ts";
import { addressed, isTemplate } from "../shared/url-template.ts";
import { A2aPeers } from "./a2a-peer.ts";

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
const CONNECTIONS = 64;
/** Lower bound on the first poll interval when it comes from the agent's ETA, ms. */
const MIN_MS = 5;

/** Creates the A2A behavior. Throws InvalidOptionError for a bad option, or MESH_NO_A2A if the SDK is missing. */
export function createAgent(options: A2aAgentOptions, { clock }: AgentHost): Behavior {
  const read = new KindOptions("agent.a2a", options, MEMBERS);
  const template = read.required("url");
  const skill = read.text("skill");
  const { timeoutMs, attempts, backOff } = read.retries(30_000);
  const pool = new HttpPool({
    connections: CONNECTIONS,
    maxResponseBytes: read.number("maxResponseBytes", 1_048_576, 1, 67_108_864),
  });
  const headers = read.headers("headers");
  read.oneLogin("url", "authorization" in headers);
  const origins = read.origins("origins");
  const peers = new A2aPeers({ pool, clock, headers, origins, skill, timeoutMs });
  requireA2a();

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
      ...(isBound && { deadlineMs, timeoutMs: Math.max(1, Math.round(deadlineMs - startedMs)) }),
      ...(operation !== undefined && { operation: { id: operation.id, verb: operation.verb } }),
    };
    const parts = readOrRefuse(() => partsOf(message));
    const sent = { url, key: messageKey(ctx), parts, metadata, signal: ctx.signal };
    let taskId: string | undefined;
    let pace = backOff;
    for (let failed = 0, polls = 0, wait = 1; ; wait++) {
      const heard = await peers.exchange({ ...sent, taskId });
      switch (heard.kind) {
        case "result":
          return heard.result;
        case "refused":
          throw new MeshError("MESH_REMOTE_REFUSED", heard.why);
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
    init: () => null,
    receive,
    // No probe for URL templates: each heartbeat would fetch thousands of cards.
    ...(!isTemplate(template) && { probe: () => peers.probe(template) }),
  }) as Behavior;
}
