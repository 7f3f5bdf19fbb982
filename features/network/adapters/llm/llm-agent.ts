// Adapter for language models behind an OpenAI-compatible chat endpoint. Each message is one completion.

import { type Behavior, defineAgent } from "../../../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../../../base/api/actor/context.ts";
import { type RefusalError, refuse } from "../../../../base/api/actor/refusal.ts";
import { conflict, type Result, ready } from "../../../../base/api/actor/result.ts";
import type {
  AdapterService,
  AdapterServiceHost,
  AgentHost,
} from "../../../../base/api/mesh/agent-api.ts";
import {
  type LlmAgentOptions,
  type LlmAnswer,
  LlmError,
} from "../../../../base/api/mesh/llm-api.ts";
import type { Mesh } from "../../../../base/api/mesh/mesh-api.ts";
import { isRecord } from "../../../../base/coordination/primitives/values.ts";
import type { Topology } from "../../../../base/coordination/topology/topology.ts";
import { answerChannel, CHANNEL_FIELD } from "../../../../base/platform/llm-channel.ts";
import { BudgetError } from "../../../llm/budget-error.ts";
import { attendModel, modelBytes, openModel } from "../../../llm/mesh-model.ts";
import type { ModelAnswer, ModelClient } from "../../../llm/model-client.ts";
import { readOrRefuse } from "../shared/read-message.ts";

const FIELD = "agent.llm";
/** The statuses for a model that does not exist, or that the API key may not use. */
const NO_SUCH_MODEL: ReadonlySet<number | undefined> = new Set([403, 404]);
/** Fields of an assistant message whose content is elsewhere in the answer. */
const REPEATED = /^(?:role|content|refusal|reasoning|reasoning_content|reasoning_details)$/;

/** Bytes of shared memory for the budgets of all threads. */
export function sharedBytes(_options: unknown, topology: Topology, threads: number): number {
  return modelBytes(topology, threads);
}

/** Creates the LLM behavior. Throws InvalidOptionError for a bad option. */
export function createAgent(options: LlmAgentOptions, host: AgentHost): Behavior {
  const client = openModel(FIELD, options, host);
  const { maxPayloadBytes = Number.POSITIVE_INFINITY } = host;
  return defineAgent<null, unknown, unknown>({
    capabilities: client.settings.capabilities,
    init: () => null,
    receive: (_state, message, ctx) => receive(client, message, ctx, maxPayloadBytes),
    weigh: (message) => client.weigh(message),
    takesByWeight: true,
  }) as Behavior;
}

/** The main-thread side: funds this node's budgets and shares the pauses with the other nodes. */
export function attend(
  mesh: Mesh,
  options: LlmAgentOptions,
  host: AdapterServiceHost,
): AdapterService {
  return attendModel(FIELD, mesh, options, { ...host, name: String(host.module) });
}

async function receive(
  client: ModelClient,
  message: unknown,
  ctx: ActorContext,
  maxBytes: number,
): Promise<Result | RefusalError> {
  const id = isRecord(message) ? message[CHANNEL_FIELD] : undefined;
  const channel = typeof id === "string" ? answerChannel(id) : undefined;
  let isOtherModel = false;
  try {
    if (ctx.envelope.redelivered) channel?.post({ type: "restart" });
    const request = channel ? { ...Object(message), [CHANNEL_FIELD]: undefined } : message;
    isOtherModel = readOrRefuse(() => client.check(request)) !== client.settings.chat.model;
    const answer = withoutRepeats(
      await client.complete(request, {
        signal: ctx.signal,
        agent: ctx.self,
        hasDeadline: Number.isFinite(ctx.envelope.deadlineMs),
        onDelta: channel?.post,
        canRestart: true,
        priority: ctx.envelope.priority,
        waitsFor: (what, isQueued) => ctx.waitsFor(what, { isQueued }),
        sleep: (delayMs) => ctx.timers.sleep(delayMs),
        random: ctx.random,
      }),
    );
    // The endpoint reports no timestamps, so network time cannot be separated from processing time.
    ctx.measured(0, answer.totalMs);
    if (textBytes(answer) <= maxBytes) return ready(answer);
    channel?.post({ type: "answer", answer });
    const { reasoning: _, ...shorter } = answer;
    if (textBytes(shorter) <= maxBytes) return ready(shorter);
    const why = `the answer is longer than ${maxBytes} bytes (maxPayloadBytes): use askLlm to get it`;
    return refuse("MESH_PAYLOAD_TOO_LARGE", why);
  } catch (error) {
    return outcomeOf(error, isOtherModel);
  } finally {
    channel?.close();
  }
}

/** The outcome of an error that is no fault of the agent. Rethrows any other. `isOtherModel`: the caller chose the model. */
function outcomeOf(error: unknown, isOtherModel: boolean): Result | RefusalError {
  const type = "DATA_CONTRADICTION";
  if (error instanceof BudgetError)
    return conflict({ type, expected: error.expected, received: error.received });
  if (!(error instanceof LlmError)) throw error;
  if (error.code === "MESH_LLM_NO_CREDIT") return refuse(error.code, error.message);
  if (isOtherModel && NO_SUCH_MODEL.has(error.status)) return refuse(error.code, error.message);
  if (error.code !== "MESH_LLM_REJECTED") throw error;
  return conflict({ type, received: `${error.status} ${(error.cause as Error).message}`.trim() });
}

/** Omits assistant messages that only repeat the answer, which would halve the text that fits into a reply. */
function withoutRepeats({ alternatives, ...answer }: ModelAnswer): LlmAnswer {
  const shorten = <Choice extends { readonly message?: object }>(choice: Choice): Choice => {
    const { message = {}, ...rest } = choice;
    return Object.keys(message).every((field) => REPEATED.test(field)) ? (rest as Choice) : choice;
  };
  return { ...shorten(answer), ...(alternatives && { alternatives: alternatives.map(shorten) }) };
}

/** A lower bound on a value's encoded size. */
function textBytes(value: unknown): number {
  if (typeof value === "string") return Buffer.byteLength(value);
  if (typeof value !== "object" || value === null) return 1;
  return Object.values(value).reduce((sum: number, each) => sum + textBytes(each), 1);
}
