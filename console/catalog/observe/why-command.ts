/** `why`: shows what agents are processing and what is blocking them. */

import type { TaskRefusal } from "../../../base/api/actor/delegation.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import type { AvoidedRoute } from "../../../base/api/mesh/operation-api.ts";
import type { ClassRecord, Misassignment, OpenTask } from "../../../base/api/mesh/task-api.ts";
import type { Frozen } from "../../../base/api/services/freeze-api.ts";
import type { Sender, Why } from "../../../base/api/services/why-api.ts";
import type { AgentHealth } from "../../../base/coordination/registry/agent-health.ts";
import {
  isInTreePart,
  isTreeSelection,
  withoutTreeName,
} from "../../../base/coordination/topology/address.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { NO_ROLE } from "../../command/name-sorts.ts";
import { addressArgument } from "../../command/parameters.ts";
import { addresses } from "../../command/values.ts";
import { freezesOf, frozenLine } from "../../reports/barriers.ts";
import { describePause, describeRestart } from "../../reports/concerns.ts";
import { codeOf } from "../../terminal/exit.ts";
import {
  formatCount,
  formatDuration,
  formatMoment,
  formatNumber,
  present,
} from "../../terminal/format.ts";
import { shownState } from "../../terminal/row.ts";
import type { Style } from "../../terminal/style.ts";
import { escapeControls } from "../../terminal/text-width.ts";

/** Maximum agents per command. */
const MAX_AGENTS = 20;

interface AgentWhy extends Why {
  /** The freezes that pause the agent; absent if there are none. */
  readonly frozen?: readonly Frozen[];
  /** Only for an agent of a tree, whose name does not tell its sector. */
  readonly numericAddress?: string;
  /** The avoided roles and groups that it belongs to; absent if there are none. */
  readonly avoidedAs?: readonly string[];
}

/** `why` as JSON prints it. */
export interface WhyReport {
  readonly agents: readonly AgentWhy[];
  /** Without an address: more agents are stuck than are listed. */
  readonly isPartial?: true;
  /** Without an address, on several nodes: this node, the only one that was searched. */
  readonly node?: string;
  /** Classes of these agents that are assigned work which they do not finish. */
  readonly rootCauses: readonly Misassignment[];
  /** Their delegated tasks that are overdue; absent if there are none. */
  readonly overdue?: readonly OpenTask[];
  /** The pauses of those that have refused a task; absent if there are none. */
  readonly paused?: readonly TaskRefusal[];
  /** The routes that keep traffic from them; absent if there are none. */
  readonly avoided?: readonly AvoidedRoute[];
}

/** `why [agent[,agent…]]`. */
export const whyCommand: MeshCommand = meshCommand({
  name: "why",
  help: "Show what agents are doing and what blocks them: message, what they wait for, a blocked worker's stack.",
  details:
    "Without an address, shows the agents of this node that block a worker, have awaited something for 5 s, or fall behind. " +
    "Of a mailbox with ten messages or more, it names the main senders. " +
    "An agent can report what it waits for with `ctx.waitsFor`; this is also shown for a message that timed out " +
    "while waiting. If a worker does not respond, shows the turn that blocks it, with a stack sample. If agents " +
    "have delegated tasks that their class never finishes and another class is suited to, reports that as the " +
    "root cause; reassign moves such tasks to other agents.",
  parameters: {
    agents: addressArgument(
      addresses(MAX_AGENTS).optional(),
      "addresses such as sector-7/cluster-4/agent-12 or lamp:porch, separated by commas (default: those that are stuck)",
      NO_ROLE,
    ),
  },
  examples: ["why", "why sector-7/cluster-4/agent-12", "why lamp:porch"],
  changes: false,
  run: async ({ mesh }, { agents: given }): Promise<WhyReport> => {
    const reports =
      given === undefined
        ? await stuckAgents(mesh)
        : await Promise.all(rejoined(mesh, given).map((address) => whyOf(mesh, address)));
    const agents =
      given === undefined ? reports.map(({ address }) => address) : rejoined(mesh, given);
    const { longTurns, stalled, lagging } = mesh.status();
    const isPartial =
      given === undefined &&
      [longTurns, stalled, lagging].some((found) => found && found.count > found.agents.length);
    const causes = mesh.tasks.misassigned();
    const overdue = mesh.tasks.list().filter((task) => task.overdue && agents.includes(task.agent));
    const paused = mesh.tasks.paused().filter(({ agent }) => agents.includes(agent));
    const avoided = mesh.route.list().filter((route) => reports.some((why) => covers(route, why)));
    return {
      ...(overdue.length > 0 && { overdue }),
      ...(paused.length > 0 && { paused }),
      ...(avoided.length > 0 && { avoided }),
      ...(isPartial && { isPartial }),
      ...(given === undefined && mesh.nodes && { node: mesh.nodes.status().name }),
      agents: reports,
      rootCauses: causes
        .map((cause) => ({ ...cause, agents: cause.agents.filter((one) => agents.includes(one)) }))
        .filter((cause) => cause.agents.length > 0),
    };
  },
  render: ({ agents, rootCauses, paused = [], avoided = [], isPartial, node }, style) => {
    const found = [
      ...agents.flatMap((why) => [
        renderWhy(why, style),
        ...paused
          .filter(({ agent }) => agent === why.address)
          .map((pause) => `- Paused: ${escapeControls(describePause(pause))}`),
        ...avoided.filter((route) => covers(route, why)).map(routeLine),
      ]),
      ...rootCauses.map((cause) => renderCause(cause, style)),
      ...(isPartial ? ["More agents wait; these have waited longest. See top --sort queue."] : []),
    ].join("\n");
    const where = node === undefined ? "" : ` on node ${node}`;
    return present([
      found ||
        `Nothing is stuck${where}: no worker is blocked, no turn has waited 5 s, and no agent falls behind.`,
      node !== undefined &&
        `Only node ${node} was searched; name an agent, or run why on the other nodes.`,
    ]).join("\n");
  },
});

async function stuckAgents(mesh: Mesh): Promise<AgentWhy[]> {
  const { workers, longTurns, stalled, lagging } = mesh.status();
  const found = [
    ...workers.flatMap(({ state, current }) => (state === "blocked" ? (current ?? []) : [])),
    ...[longTurns, stalled, lagging].flatMap<{ address: string }>((each) => each?.agents ?? []),
  ];
  const reports = [...new Set(found.map(({ address }) => address))].map((address) =>
    whyOf(mesh, address).catch((error: unknown) => {
      // A child may have ended since, and a stalled sector is no agent.
      if (codeOf(error) === "MESH_UNKNOWN_ACTOR") return [];
      throw error;
    }),
  );
  return (await Promise.all(reports)).flat();
}

async function whyOf(mesh: Mesh, address: string): Promise<AgentWhy> {
  const found = await mesh.why(address);
  const numericAddress = withoutTreeName(mesh.topology, found.address);
  const why = numericAddress === found.address ? found : { ...found, numericAddress };
  const frozen = await freezesOf(mesh, why.address);
  const avoidedAs = mesh.route
    .list()
    .map(({ target }) => target)
    .filter(
      (part) =>
        isTreeSelection(mesh.topology, part) && isInTreePart(mesh.topology, why.address, part),
    );
  return {
    ...why,
    ...(frozen.length > 0 && { frozen }),
    ...(avoidedAs.length > 0 && { avoidedAs }),
  };
}

function covers(
  { target }: AvoidedRoute,
  { address, numericAddress = address, agentClass, isUnclassified, avoidedAs }: AgentWhy,
): boolean {
  if (avoidedAs?.includes(target)) return true;
  if (target.endsWith(":*")) return address.startsWith(target.slice(0, -1));
  if (target === address || (target === agentClass && !isUnclassified)) return true;
  return (
    !address.includes(":") &&
    [address, numericAddress].some((each) => each.startsWith(`${target}/`))
  );
}

function routeLine({ target, capability, sinceMs, reason }: AvoidedRoute): string {
  const only = capability === undefined ? "" : ` for ${capability}`;
  const because = reason === undefined ? "" : `: ${reason}`;
  return escapeControls(
    `- Routed around${only} since ${formatMoment(sinceMs)}, as ${target} (route list)${because}`,
  );
}

/** A comma that is followed by no kind of this mesh was part of a key. */
function rejoined(mesh: Mesh, parts: readonly string[]): readonly string[] {
  const kinds = mesh.named?.kinds ?? [];
  const whole: string[] = [];
  for (const part of parts) {
    const isKey = part.includes(":") && !kinds.some(({ name }) => part.startsWith(`${name}:`));
    whole.push(isKey && whole.at(-1)?.includes(":") ? `${whole.pop()},${part}` : part);
  }
  return whole;
}

/** Renders a root cause with the evidence for it. */
function renderCause(cause: Misassignment, style: Style): string {
  const { capability, agentClass, description, agents, suited, records } = cause;
  const who = agents.length === 1 ? "This is a" : "These are";
  const noun = agents.length === 1 ? "agent" : "agents";
  const head = `${who} ${agentClass} ${noun} (${description}) incorrectly assigned a ${suited} task: '${capability}'`;
  return [`${style.bold("Root cause:")} ${head}`, ...records.map(recordLine)].join("\n- ");
}

function recordLine({ agentClass, agents, finished, meanMs, overdue }: ClassRecord): string {
  const able = `${formatCount(agents, "agent has", "agents have")} the capability`;
  const mean = meanMs === undefined ? "" : ` in ${formatDuration(meanMs)} each`;
  return `${agentClass}: ${able}, ${formatNumber(finished)} finished${mean}, ${formatNumber(overdue)} overdue`;
}

function healthLines(health: AgentHealth): string[] {
  const { downReason, stateSinceMs, lastError, isFailing, probeStatus, lastRestart, isGivenUp } =
    health;
  return present([
    downReason && `- Down: ${downReason} since ${formatMoment(stateSinceMs)}`,
    health.exitCode !== undefined && `- Its container exited with code ${health.exitCode}`,
    isFailing && "- Failing: most of its recent answers were errors",
    lastError &&
      `- Last error, at ${formatMoment(lastError.atMs)}: ${escapeControls(lastError.message)}`,
    probeStatus !== undefined &&
      `- Its probe is answered with ${probeStatus}, which counts as up without expect`,
    health.closesAtOnce &&
      "- It has always closed each connection at once, which counts as up; a proxy without a server does that too",
    lastRestart && `- Last restart: ${escapeControls(describeRestart(lastRestart))}`,
    isGivenUp && "- Given up: the mesh restarts it no more, but heal does",
    health.isRestartWithheld &&
      "- Not restarted: most members of its kind are down, so the cause is probably shared; heal restarts them",
  ]);
}

function senderOf({ address, share }: Sender, why: Why): string {
  const name = address === why.address ? "itself and its timers" : (address ?? "outside the mesh");
  return `${escapeControls(name)} (${Math.round(share * 100)}%)`;
}

function renderWhy(why: AgentWhy, style: Style): string {
  const { current, waitedFor, queue, blockedBy, frozen = [] } = why;
  const freezes = frozen.map((part) => `- ${frozenLine(part)}`);
  if (why.unloaded) {
    const next = frozen.length === 0 ? "; its next call activates it" : " and frozen";
    return [`${style.bold(why.address)} is unloaded${next}`, ...freezes].join("\n");
  }
  const label = why.isUnclassified ? "" : ` (${why.agentClass})`;
  const lines = [
    `${style.bold(why.address)}${label}, ${shownState(why.state, frozen.length > 0, style)}, on ${why.worker}`,
    ...freezes,
  ];
  if (why.lastHeardMs !== undefined)
    lines.push(`- It is offline; last heartbeat at ${formatMoment(why.lastHeardMs)}`);
  if (why.health !== undefined) lines.push(...healthLines(why.health));
  if (current === undefined && frozen.length === 0) lines.push("- Idle: no message in progress");
  if (current !== undefined) {
    const how = current.suspended ? "suspended in await, not blocking its thread" : "running";
    lines.push(
      `- Task: ${current.message === undefined ? "unavailable" : escapeControls(current.message)}`,
    );
    if (current.waitsFor !== undefined)
      lines.push(`- Waiting on: ${escapeControls(current.waitsFor)}`);
    if (current.waitsOn.length > 0) lines.push(`- Waits on: ${current.waitsOn.join(" → ")}`);
    lines.push(`- Duration: ${formatDuration(current.sinceMs)} (${how})`);
  }
  if (waitedFor !== undefined)
    lines.push(`- Its last message timed out, waiting on: ${escapeControls(waitedFor)}`);
  if (queue.depth > 0) {
    const head = queue.head === undefined ? "" : `, next: ${escapeControls(queue.head)}`;
    const held = queue.held === undefined ? "" : ` (${queue.held} held until a cascade's T)`;
    lines.push(`- Queue: ${formatCount(queue.depth, "message")}${held}${head}`);
  }
  if (queue.senders !== undefined)
    lines.push(`- Main senders: ${queue.senders.map((each) => senderOf(each, why)).join(", ")}`);
  if (!why.workerAnswers) {
    const by =
      blockedBy === undefined
        ? ""
        : ` by ${style.red(blockedBy.address)} for ${formatDuration(blockedBy.sinceMs)}`;
    lines.push(`- ${why.worker} does not answer: ${style.red(`blocked${by}`)}`);
    for (const call of why.stack ?? []) lines.push(`    ${escapeControls(call)}`);
  }
  return lines.join("\n");
}
