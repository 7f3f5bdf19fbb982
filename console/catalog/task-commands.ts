/** Commands that give work to the best-suited agents: delegate, pipeline. */

import { ready } from "../../base/api/actor/result.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type {
  DelegationResult,
  PipelineResult,
  PipelineStage,
} from "../../base/api/mesh/operation-api.ts";
import { type Call, isCall, resultOf } from "../../base/api/named/call.ts";
import type { KindOutline } from "../../base/api/named/named-agents.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { type MeshCommand, meshCommand } from "../command/command.ts";
import {
  MESSAGE,
  MESSAGE_OR_CALL,
  PRIORITY,
  renderAnswer,
  shown,
  tellOptions,
  timeoutParameter,
} from "../command/message.ts";
import { argument, flagOption, option } from "../command/parameters.ts";
import { text, words } from "../command/values.ts";
import { leftOutLines } from "../reports/operation-page.ts";
import { usageError } from "../terminal/exit.ts";
import { formatMs } from "../terminal/format.ts";
import { shownAddress } from "../terminal/names.ts";
import type { Style } from "../terminal/style.ts";
import { tableOf } from "../terminal/table.ts";
import { escapeControls } from "../terminal/text-width.ts";

/** Maximum stages of a pipeline, and capabilities of a task. */
const MAX_WORDS = 64;
/** Selects the agent expected to finish first. */
const BEST = "best_available";

const STATE_WORDS = { 1: "READY", 0: "TRANSIT", [-1]: "CONFLICT" } as const;

/** `delegate`: one task for one agent. */
export const delegateCommand: MeshCommand = meshCommand({
  name: "delegate",
  help: "Give a task to the agent expected to finish it first, and print the result.",
  details:
    "Exit code 1 if no result came in time (TRANSIT); CONFLICT counts as an answer. With --idempotent, a slow " +
    "agent's task is also sent to another agent, and the first result wins.",
  parameters: {
    task: { ...MESSAGE_OR_CALL, help: "the task: JSON, or text when it is not JSON" },
    to: {
      schema: text("best_available, an impedance class, a capability or an address").optional(),
      help: "best_available (default), a kind such as service:*, an impedance class, a capability or an address",
      value: "target",
      complete: "address",
    },
    requires: option(
      "a,b",
      words("capabilities, separated by commas", MAX_WORDS),
      "capabilities that the agent must have, separated by commas",
    ),
    idempotent: flagOption("the task is safe to run twice"),
    timeout: timeoutParameter("5m"),
    priority: PRIORITY,
  },
  examples: [
    "delegate 'Analyze Q3 financial data' --to CLASS_D_GPU --timeout 60s",
    `delegate '{"sum": [1, 2]}' --requires arithmetic --idempotent`,
  ],
  changes: true,
  changed: () => true,
  touches: ({ to = BEST, requires: [first = "all"] = [] }) => ({
    from: to === BEST ? first : to,
    most: 1,
  }),
  run: async ({ mesh, signal }, { task, to, requires, idempotent, timeout, priority }) => {
    const result = await mesh.delegate(task, {
      ...defined({ to, requiresCapabilities: requires, timeoutMs: timeout }),
      ...(idempotent === true && { idempotent }),
      ...tellOptions(priority, undefined),
      signal,
    });
    const isNamed = mesh.named?.kinds.some(({ name }) => to?.startsWith(`${name}:`)) === true;
    return isNamed && isCall(task) ? namedDelegation(result, task) : result;
  },
  render: renderDelegation,
  failed: ({ answer }) => answer.state === 0,
});

/** `pipeline`: one message through several agents. */
export const pipelineCommand: MeshCommand = meshCommand({
  name: "pipeline",
  help: "Pass a message through stages, sending each stage's answer to the next.",
  details:
    "A stage is an address, kind:key, kind:*, an impedance class or a capability. If it selects several agents, the " +
    "best is chosen. A name or kind runs its --action with the previous answer as the argument. Exit code 1 if a stage did not answer in time (TRANSIT) or its action threw (FAILED).",
  parameters: {
    stages: argument(
      words("stages, separated by commas, at most 64", MAX_WORDS),
      "the stages in order, separated by commas",
    ),
    message: MESSAGE,
    action: option(
      "a,b",
      words("actions, separated by commas", MAX_WORDS),
      "the action of the stages that are names or kinds: one for all, or one for each",
    ),
    timeout: timeoutParameter("5s", "time limit for the whole pipeline"),
  },
  examples: [
    `pipeline decode,rank,sector-1/cluster-1/agent-3 '{"id": 7}'`,
    "pipeline CLASS_A_EDGE,CLASS_D_GPU 'a picture' --timeout 30s",
    `pipeline service:ocr,service:translate '{"page": 7}' --action read,translate`,
  ],
  changes: true,
  changed: () => true,
  touches: ({ stages }) => ({ from: stages, most: stages.length }),
  run: ({ mesh, signal }, { stages, message, action, timeout }) =>
    mesh.pipeline(message, withActions(mesh, stages, message, action), {
      ...defined({ timeoutMs: timeout }),
      signal,
    }),
  render: renderPipeline,
  failed: ({ answer }) => answer.state === 0 || failureIn(answer) !== undefined,
});

/** Pairs the stages that are names or kinds with their actions. Throws UsageError if those do not match. */
function withActions(
  mesh: Mesh,
  stages: readonly string[],
  message: unknown,
  actions: readonly string[] | undefined,
): readonly PipelineStage[] {
  const kindOf = (stage: string): KindOutline | undefined =>
    mesh.named?.kinds.find(({ name }) => stage.startsWith(`${name}:`));
  const named = stages.filter((stage) => kindOf(stage) !== undefined);
  if (actions === undefined) {
    // A device takes any message, and a message may be a call already.
    const needy = named.find((stage) => kindOf(stage)?.remote !== true);
    if (needy === undefined || needy !== stages[0] || isCall(message)) return stages;
    throw usageError("pipeline", `${shownAddress(needy)} needs an action: add --action`, "action");
  }
  if (named.length === 0 || (actions.length !== 1 && actions.length !== named.length)) {
    const problem = `--action: expected one action, or one for each of the ${named.length} stages that are names or kinds, got ${actions.length}`;
    throw usageError("pipeline", problem, "action");
  }
  let next = 0;
  return stages.map((to) =>
    kindOf(to) === undefined ? to : { to, action: actions[next++ % actions.length] },
  );
}

/** With the action's own result. Throws what the action threw. */
function namedDelegation(result: DelegationResult, call: Call): DelegationResult {
  const { answer } = result;
  return {
    ...result,
    answer: "value" in answer ? ready(resultOf(ready(answer.value), call)) : answer,
  };
}

function renderDelegation(result: DelegationResult, style: Style): string {
  const { agent, answer, elapsedMs, tried, hedged } = result;
  const lines = [
    tried.includes(agent) ? `Delegated to agent ${agent}` : `No agent of ${agent} took the task`,
  ];
  const others = tried.filter((one) => one !== agent);
  if (others.length > 0) {
    lines.push(style.dim(`${hedged ? "In competition with" : "After"} ${others.join(", ")}`));
  }
  lines.push(...leftOutLines(result.leftOut, style));
  if (result.allDown) lines.push("All that can do it are down or routed around");
  for (const { agent: refuser, reason } of result.refusals ?? [])
    lines.push(`${refuser} has refused such a task: ${escapeControls(reason)}`);
  const after = `${(elapsedMs / 1_000).toFixed(elapsedMs < 100 ? 3 : 1)} seconds`;
  switch (answer.state) {
    case 1:
      lines.push(`Result ready in ${after}`);
      if (answer.value !== undefined) lines.push(shown(answer.value));
      break;
    case 0:
      lines.push(`${style.yellow("TRANSIT")}: no result in ${after}`);
      break;
    case -1:
      lines.push(`${style.red("CONFLICT")} after ${after}`, shown(answer.conflict));
      break;
  }
  return lines.join("\n");
}

/** The message of the error that ended a pipeline; undefined if no action threw. */
function failureIn(answer: PipelineResult["answer"]): string | undefined {
  const hasFailed = answer.state === -1 && answer.conflict.type === "TASK_FAILED";
  return hasFailed ? String(answer.conflict.about) : undefined;
}

function renderPipeline({ answer, stages, elapsedMs }: PipelineResult, style: Style): string {
  const failure = failureIn(answer);
  const page = tableOf([...stages.entries()], "no stage", style, {
    STAGE: { right: ([index]) => String(index + 1) },
    AGENT: ([, stage]) => stage.agent,
    STATE: ([, stage]) =>
      failure !== undefined && stage.state === -1 ? "FAILED" : STATE_WORDS[stage.state],
    ELAPSED: { right: ([, stage]) => formatMs(stage.elapsedMs) },
  });
  if (failure !== undefined)
    return `${page}\n${style.red("FAILED")} with an error: ${escapeControls(failure)}`;
  return `${page}\n${renderAnswer(answer, elapsedMs, style)}`;
}
