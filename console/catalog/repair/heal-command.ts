/** `heal`: finds problems, reports its plan, repairs them, and checks the result. */

import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import type { HealFinding, HealRemedy, HealResult } from "../../../base/api/services/heal-api.ts";
import { type OperationsMet, operationsMet } from "../../command/blast-radius.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { flagOption } from "../../command/parameters.ts";
import { text } from "../../command/values.ts";
import { type Barrier, barrierLines, barriersOf } from "../../reports/barriers.ts";
import { describeSilence, type Silence, silenceAmong } from "../../reports/silent-nodes.ts";
import { stuckAfter } from "../../reports/stuck-agents.ts";
import { formatCount, formatNumber } from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { escapeControls } from "../../terminal/text-width.ts";

/** What was done. With `--dry-run`, the plan and the operations it would affect. */
type Healing = HealResult &
  Silence &
  Partial<OperationsMet> & {
    readonly leftAlone?: readonly IdleContainer[];
    /** What keeps work from the target, and is not lifted by healing it. */
    readonly barriers?: readonly Barrier[];
    /** The target's stalled agents, which healing does not free; absent if there are none. */
    readonly stuck?: HealResult["failed"];
    /** Further stalled agents that may be the target's; absent if there are none. */
    readonly moreStuck?: number;
    /** On several nodes: this node, the only one that was searched for stalled agents. */
    readonly node?: string;
  };

/** A container that is neither up nor down, so it is no finding, and not healthy either. */
interface IdleContainer {
  readonly subject: string;
  readonly state: keyof typeof IDLE_STATES;
}

const IDLE_STATES = {
  starting: "is starting: its health check has not passed yet",
  stopped:
    "is stopped, and heal starts only a container that it has seen fail: use docker start, or docker unpause",
};

/** Maximum findings and failures shown in the text report. */
const SHOWN = 20;

/** How a plan describes a remedy: after a count, and for one finding. */
const REMEDIES: Readonly<Record<HealRemedy, readonly [verb: string, advice: string]>> = {
  restart: ["restart", "restart it"],
  replace: ["replace", "replace it"],
  "replace-worker": ["respawn", "replace it"],
  wait: ["wait for", "wait for it"],
  "bring-home": ["return to their own lead", "return it to its own lead"],
  "reset-circuit": ["reset", "reset it"],
  "leave-open": ["leave open", "left open: heal it by address, or lift its threat"],
  "check-remote": ["check outside the mesh", "check its device or service"],
  none: ["handle manually", "needs manual action: see dead-letters"],
};

/** Remedies that take no action. */
const LEFT: ReadonlySet<HealRemedy> = new Set(["wait", "leave-open", "check-remote", "none"]);

/** `heal [auto|sector-12|sector-12/cluster-3|…/agent-4|worker-1] [--dry-run]`. */
export const healCommand: MeshCommand = meshCommand({
  name: "heal",
  help: "Find problems, repair them, and check the result.",
  details:
    "Restarts stopped and offline agents, replaces quarantined agents and blocked or abandoned workers, returns " +
    "adopted clusters to their own lead, and resets circuit breakers. Each agent must then complete a turn. A " +
    "service that is down gets its restart command at once, unless it is frozen or routed around. A device, or a " +
    "service without that command, is only reported, and so is a stalled agent of this node. Exit code 1 if anything is still unhealthy.",
  parameters: {
    target: {
      schema: text("auto, an address or a worker such as worker-1").optional(),
      help: "auto (default: everything), an address, a role, an export that children run, a name such as lamp:porch or lamp:*, or a worker such as worker-1",
      place: "positional",
      complete: "worker",
    },
    dryRun: flagOption("show the plan without running it"),
  },
  examples: ["heal auto --dry-run", "heal sector-12", "heal sector-7/cluster-4", "heal worker-1"],
  changes: true,
  run: async ({ mesh, tell }, { target, dryRun }): Promise<Healing> => {
    const healed = await mesh.heal(target ?? "auto", {
      ...(dryRun === true && { dryRun }),
      ...(tell && { onPlan: (plan) => tell(`plan: ${planLine(plan, plan.length)}`) }),
    });
    const leftAlone = await idleContainers(mesh, healed.target);
    const barriers = untreatedBarriers(mesh, healed);
    const { stuck, unnamed } = await stuckAfter(mesh, healed);
    const result = {
      ...healed,
      ...(stuck.length > 0 && { stuck, healthy: false }),
      ...(unnamed > 0 && { moreStuck: unnamed }),
      ...(mesh.nodes && { node: mesh.nodes.status().name }),
      ...silenceAmong(leftAlone),
      ...(leftAlone.length > 0 && { leftAlone }),
      ...(barriers.length > 0 && { barriers }),
    };
    if (dryRun !== true) return result;
    const treated = result.plan.filter(({ remedy }) => !LEFT.has(remedy));
    const subjects = treated.map(({ subject }) => subject);
    return { ...result, ...operationsMet(mesh, subjects) };
  },
  render: renderHealing,
  failed: ({ healthy, dryRun }) => !healthy && !dryRun,
  changed: ({ restarted, replaced, workers, broughtHome, circuits }) =>
    restarted + replaced + workers.length + broughtHome.length + circuits.length > 0,
});

function untreatedBarriers(mesh: Mesh, { target, plan }: HealResult): readonly Barrier[] {
  const breakers = plan.filter(({ remedy }) => remedy === "reset-circuit");
  const planned = new Set(breakers.map(({ subject }) => subject));
  return barriersOf(mesh, target === "mesh" ? undefined : target).filter(
    (barrier) => ["FROZEN", "AVOIDED"].includes(barrier.state) || !planned.has(barrier.target),
  );
}

/** Those that the target names. For the whole mesh they are in no count. */
async function idleContainers(mesh: Mesh, target: string): Promise<IdleContainer[] & Silence> {
  const engines = target.includes(":") ? mesh.devices?.services?.engines?.() : undefined;
  if (!engines?.some(({ kind }) => target.startsWith(`${kind}:`))) return [];
  const rows = await mesh.listAgents({ within: target, limit: Number.MAX_SAFE_INTEGER });
  const idle = rows.flatMap(({ agentId: subject, containerState: state }) =>
    state ? { subject, state } : [],
  );
  return Object.assign(idle, silenceAmong(rows));
}

/** Renders the result, with one line for each kind of repair that was made. */
export function renderHealing(result: Healing, style: Style): string {
  const name = headline(result.target);
  const { leftAlone = [], barriers = [] } = result;
  const left = leftAlone
    .slice(0, SHOWN)
    .map(({ subject, state }) => `${subject} ${IDLE_STATES[state]}`);
  if (leftAlone.length > SHOWN) left.push(more(leftAlone.length));
  if (barriers.length > 0)
    left.push(
      `Healing ${name} does not lift what keeps work from its agents:`,
      ...barrierLines(barriers, style),
    );
  if (result.silent !== undefined) left.push(style.red(describeSilence(result.silent)));
  if (result.moreStuck !== undefined)
    left.push(`${formatNumber(result.moreStuck)} more of this node's agents are stalled (why)`);
  const stuck = (result.stuck ?? []).map(
    ({ subject, why }) => `- ${subject} ${escapeControls(why)}`,
  );
  const unhealthy = `${name} is ${style.red("NOT HEALTHY")}:`;
  if (result.found === 0 && stuck.length > 0) return [unhealthy, ...stuck, ...left].join("\n");
  if (result.found === 0) return left.join("\n") || renderHealthy(name, result, style);
  if (result.dryRun) return [renderPlan(name, result, style), ...stuck, ...left].join("\n");
  const lines = [`Healing ${name}:`, ...doneLines(result).map((line) => `- ${line}`)];
  if (result.healthy) lines.push(`${name} restored to ${style.green("HEALTHY")}`);
  else {
    lines.push(unhealthy);
    for (const { subject, why } of result.failed.slice(0, SHOWN))
      lines.push(`- ${subject} ${escapeControls(why)}`);
    if (result.failed.length > SHOWN) lines.push(`- ${more(result.failed.length)}`);
  }
  return [...lines, ...stuck, ...left].join("\n");
}

function renderHealthy(name: string, { node }: Healing, style: Style): string {
  const healthy = `${name} is ${style.green("HEALTHY")}: nothing to heal`;
  if (node === undefined) return healthy;
  return `${healthy}\nOnly node ${node} was searched for stalled agents; run why on the other nodes.`;
}

function doneLines(result: HealResult): string[] {
  const { restarted, replaced, workers, contexts, broughtHome, circuits, plan, failed } = result;
  const isFailed = (name: string): boolean => failed.some(({ subject }) => subject === name);
  const lines = workers.map((worker) => `${worker.toUpperCase()} replaced`);
  for (const { subject, remedy } of plan)
    if (remedy === "wait" && !workers.includes(subject) && !isFailed(subject))
      lines.push(`${headline(subject)} has recovered`);
  if (restarted > 0) lines.push(`${formatCount(restarted, "agent")} restarted`);
  if (replaced > 0) lines.push(`${formatCount(replaced, "agent")} replaced`);
  for (const { from } of contexts) lines.push(`Context synced from ${headline(from)}`);
  for (const cluster of broughtHome) lines.push(`${headline(cluster)} returned to its own lead`);
  if (circuits.length > 0)
    lines.push(
      circuits.length === 1 ? "Circuit breaker reset" : `${circuits.length} circuit breakers reset`,
    );
  const held = plan.filter(({ remedy }) => remedy === "none").length;
  if (held > 0) lines.push(`Poison messages of ${formatCount(held, "agent")} kept in dead-letters`);
  return lines;
}

function renderPlan(name: string, { plan, found, notes = [] }: Healing, style: Style): string {
  const lines = [`Plan for ${name}: ${planLine(plan, found)}`];
  for (const { subject, problem, remedy } of plan.slice(0, SHOWN))
    lines.push(`- ${subject} is ${style.yellow(problem)}: ${REMEDIES[remedy][1]}`);
  if (found > SHOWN) lines.push(`- ${more(found)}`);
  return [...lines, ...notes].join("\n");
}

/** Summarizes a plan as a count per remedy. */
function planLine(plan: readonly HealFinding[], found: number): string {
  const counts = new Map<HealRemedy, number>();
  for (const { remedy } of plan) counts.set(remedy, (counts.get(remedy) ?? 0) + 1);
  const parts = [...counts].map(
    ([remedy, count]) => `${formatNumber(count)} to ${REMEDIES[remedy][0]}`,
  );
  if (found > plan.length) parts.push(`${formatNumber(found - plan.length)} more`);
  return parts.join(", ") || "nothing to heal";
}

function more(count: number): string {
  return `and ${formatNumber(count - SHOWN)} more (--json lists all)`;
}

/** An address in upper case, except that case is part of a key, and of a name in a tree. */
function headline(address: string): string {
  return /^(?:(?:sector|spawned|worker)-\d+(?![\w-])|(?:orchestrator|mesh)$)[^:]*$/.test(address)
    ? address.toUpperCase()
    : address;
}
