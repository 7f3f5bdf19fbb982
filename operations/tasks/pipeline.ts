/** Passes a message through stages; each stage gets the previous one's answer. */

import { checkSendOptions } from "../../actors/sending/send-options.ts";
import { coordinatorOfName, isName } from "../../actors/thread/addresses.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { checkKey } from "../../actors/thread/names.ts";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import type {
  ActionStage,
  PipelineOptions,
  PipelineResult,
  PipelineStage,
} from "../../base/api/mesh/operation-api.ts";
import { answerOf, type Call } from "../../base/api/named/call.ts";
import { keyOfName, kindOfName } from "../../base/api/named/name.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import type { Asker } from "../orchestrator/operation-ports.ts";
import type { Delegations } from "./delegations.ts";
import { outcomeOfAnswer } from "./task-outcomes.ts";

/** Default timeout of a pipeline, ms. */
const PIPELINE_MS = 5_000;

/** The dependencies of {@link runPipeline}. */
export interface PipelinePorts {
  readonly thread: ThreadContext;
  readonly delegations: Delegations;
  readonly asks: Asker;
}

/** The agent that a stage went to, and its answer. */
interface StageEnd {
  readonly agent: string;
  readonly answer: Answer;
}

/** Rejects with InvalidOptionError before any stage runs, or as a stage's `delegate` or `ask` does. */
export async function runPipeline<V>(
  ports: PipelinePorts,
  message: unknown,
  stages: readonly PipelineStage[],
  options: PipelineOptions = {},
): Promise<PipelineResult<V>> {
  const { thread, delegations } = ports;
  if (!Array.isArray(stages) || stages.length === 0)
    throw new InvalidOptionError("stages", stages, "at least one address, class or capability");
  for (const stage of stages) if (typeof stage === "object") checkActionStage(thread, stage);
  checkSendOptions(options as { readonly timeoutMs?: number });
  const startedMs = thread.refreshClock();
  const { timeoutMs = PIPELINE_MS, signal } = options;
  const passed: PipelineResult["stages"][number][] = [];
  let answer: Answer = { state: 1, value: message };
  for (const stage of stages) {
    if (answer.state !== 1) break;
    const stageStartedMs = thread.refreshClock();
    const waitedMs = stageStartedMs - startedMs;
    if (waitedMs >= timeoutMs) {
      answer = { state: 0, waitedMs };
      break;
    }
    const limits = { timeoutMs: timeoutMs - waitedMs, ...defined({ signal }) };
    const end: StageEnd = await (typeof stage === "object"
      ? callAction(ports, stage, answer.value, limits)
      : delegations.delegate(answer.value, { to: stage, ...limits }));
    answer = end.answer;
    const elapsedMs = thread.ports.clock.nowMs() - stageStartedMs;
    passed.push({ agent: end.agent, state: answer.state, elapsedMs });
  }
  const elapsedMs = thread.ports.clock.nowMs() - startedMs;
  return { answer: answer as Answer<V>, stages: passed, elapsedMs };
}

function checkActionStage({ view }: ThreadContext, stage: ActionStage): void {
  const { to, action } = stage ?? {};
  const kinds = view.names?.outline ?? [];
  const kind = isName(view, to) ? kinds.find(({ name }) => name === kindOfName(to)) : undefined;
  if (kind === undefined) {
    const known = kinds.map(({ name }) => name).join(", ") || "this mesh has none";
    throw new InvalidOptionError("to", to, `kind:key or kind:* of a kind (${known})`);
  }
  checkKey(keyOfName(to));
  if (kind.remote === true) {
    if (typeof action === "string" && action !== "") return;
    throw new InvalidOptionError("action", action, `the name of an action of ${kind.name}`);
  }
  const actions = Object.keys(kind.actions).filter((name) => !kind.actions[name].stream);
  if (!actions.includes(action)) {
    const expected = `an action of ${kind.name} (${actions.join(", ")})`;
    throw new InvalidOptionError("action", action, expected);
  }
}

/** One name gets a direct call, because a task goes only to agents that are in memory. */
async function callAction(
  { thread, delegations, asks }: PipelinePorts,
  { to, action }: ActionStage,
  value: unknown,
  limits: PipelineOptions,
): Promise<StageEnd> {
  const args = value === undefined ? [] : [value];
  const call: Call = [to, action, ...args];
  const unwrapped = ({ agent, answer }: StageEnd): StageEnd => ({
    agent,
    answer: answerOf(answer, call),
  });
  if (keyOfName(to) === "*")
    return unwrapped(
      await delegations.delegate([kindOfName(to), action, ...args], { to, ...limits }),
    );
  const sentMs = thread.refreshClock();
  const reply = (await asks.ask(
    coordinatorOfName(thread.view.topology, to),
    call,
    limits,
  )) as Answer;
  const { answer = reply } = outcomeOfAnswer(reply, true, thread.refreshClock() - sentMs);
  return unwrapped({ agent: to, answer });
}
