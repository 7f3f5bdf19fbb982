/** Commands that give work to the best-suited agents: delegate, pipeline. */

import type { Priority } from "../../api/actor/context.ts";
import { ready } from "../../api/actor/result.ts";
import type { DelegationResult, PipelineResult } from "../../api/mesh/operation-api.ts";
import { type Call, isCall, resultOf } from "../../api/named/call.ts";
import { type MeshCommand, meshCommand } from "../command/command.ts";
import {
  MESSAGE,
  MESSAGE_OR_CALL,
  PRIORITY,
  renderAnswer,
  shown,
  timeoutParameter,
} from "../command/message.ts";
import { flag, text, words } from "../command/values.ts";
import { formatMs } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { type Column, table } from "../terminal/table.ts";

/** Maximum stages of a pipeline, and capabilities of a task. */
const MAX_WORDS = 64;
/** Selects the agent expected to finish first. */
const BEST = "best_available";

const STAGE_COLUMNS: readonly Column[] = [
  { heading: "STAGE", align: "right" },
  { heading: "AGENT" },
  { heading: "STATE" },
  { heading: "ELAPSED", align: "right" },
];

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
      help: "best_available (default), an impedance class, a capability or an address",
      value: "target",
      complete: "address",
    },
    requires: {
      schema: words("capabilities, separated by commas", MAX_WORDS).optional(),
      help: "capabilities that the agent must have, separated by commas",
      value: "a,b",
    },
    idempotent: { schema: flag().optional(), help: "the task is safe to run twice" },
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
      ...(to !== undefined && { to }),
      ...(requires !== undefined && { requiresCapabilities: requires }),
      ...(idempotent === true && { idempotent }),
      ...(timeout !== undefined && { timeoutMs: timeout }),
      ...(priority !== undefined && { priority: priority as Priority }),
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
    "A stage is an address, an impedance class or a capability. For a class or capability, the best agent is " +
    "chosen. Exit code 1 if a stage did not answer in time (TRANSIT).",
  parameters: {
    stages: {
      schema: words("stages, separated by commas, at most 64", MAX_WORDS),
      help: "the stages in order, separated by commas",
      place: "positional",
    },
    message: MESSAGE,
    timeout: timeoutParameter("5s", "time limit for the whole pipeline"),
  },
  examples: [
    `pipeline decode,rank,sector-1/cluster-1/agent-3 '{"id": 7}'`,
    "pipeline CLASS_A_EDGE,CLASS_D_GPU 'a picture' --timeout 30s",
  ],
  changes: true,
  changed: () => true,
  touches: ({ stages }) => ({ from: stages, most: stages.length }),
  run: ({ mesh, signal }, { stages, message, timeout }) =>
    mesh.pipeline(message, stages, {
      ...(timeout !== undefined && { timeoutMs: timeout }),
      signal,
    }),
  render: renderPipeline,
  failed: ({ answer }) => answer.state === 0,
});

/** With the action's own result. Throws what the action threw. */
function namedDelegation(result: DelegationResult, call: Call): DelegationResult {
  const { answer } = result;
  return { ...result, answer: answer.state === 1 ? ready(resultOf(answer, call)) : answer };
}

function renderDelegation(result: DelegationResult, style: Style): string {
  const { agent, answer, elapsedMs, tried, hedged } = result;
  const lines = [`Delegated to agent ${agent}`];
  const others = tried.filter((one) => one !== agent);
  if (others.length > 0) {
    lines.push(style.dim(`${hedged ? "In competition with" : "After"} ${others.join(", ")}`));
  }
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

function renderPipeline({ answer, stages, elapsedMs }: PipelineResult, style: Style): string {
  const rows = stages.map(({ agent, state, elapsedMs: stageMs }, index) => [
    String(index + 1),
    agent,
    stateWord(state),
    formatMs(stageMs),
  ]);
  return `${table(STAGE_COLUMNS, rows, "no stage", style)}\n${renderAnswer(answer, elapsedMs, style)}`;
}

function stateWord(state: 1 | 0 | -1): string {
  switch (state) {
    case 1:
      return "READY";
    case 0:
      return "TRANSIT";
    case -1:
      return "CONFLICT";
  }
}
