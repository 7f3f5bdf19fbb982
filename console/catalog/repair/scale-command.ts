/** `scale`: adds or removes agents while the mesh runs. */

import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import type {
  GrowResult,
  ScaledCluster,
  ScaleProgress,
  ScaleStatus,
  ShrinkOptions,
  ShrinkResult,
} from "../../../base/api/services/scale-api.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import { type OperationsMet, operationsMet } from "../../command/blast-radius.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import {
  addressOption,
  choiceArgument,
  countOption,
  durationOption,
  flagOption,
} from "../../command/parameters.ts";
import { wholeNumber } from "../../command/values.ts";
import {
  DAY_MS,
  formatCount,
  formatDuration,
  formatNumber,
  present,
} from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";

const ACTIONS = ["status", "add", "admit", "remove"] as const;
/** Maximum clusters and agents shown in the text report. */
const SHOWN = 5;

/** With `--dry-run`, the result also lists the affected operations. */
type Shrinking = ShrinkResult & Partial<OperationsMet>;
type Outcome = ScaleStatus | GrowResult | Shrinking;

const PHASES: Readonly<Record<ScaleProgress["phase"], string>> = Object.freeze({
  starting: "started",
  stabilizing: "stable",
  admitting: "in the routing pool",
  draining: "drained",
  stopping: "stopped",
});

/** `scale [status|add N|admit|remove N]`. */
export const scaleCommand: MeshCommand = meshCommand({
  name: "scale",
  help: "Add agents to the running mesh, remove agents, or show its size and capacity.",
  details:
    "New agents fill clusters with free slots first, then new clusters in the least loaded sectors. The slots " +
    "must be reserved at start: a thirtieth of the agents, or the number given by `start --growth N`. Traffic " +
    "avoids each new agent until it has sent heartbeats, has a stable profile and has taken a turn; the agents " +
    "are then admitted gradually. Agents that are clearly worse than their class or report conflicts are held " +
    "back, and admission stops if many conflict. `admit` retries those held back. `remove` takes the newest " +
    "agents: traffic avoids them, and they finish their work and stop. Scaling continues if the caller " +
    "disconnects. Exit code 0 if at most one in twenty new agents is held back and all agents to remove are " +
    "gone, otherwise 1.",
  parameters: {
    action: choiceArgument(ACTIONS, "status (default), add, admit or remove"),
    count: {
      schema: wholeNumber(1, 10_000_000).optional(),
      help: "number of agents",
      place: "positional",
      value: "N",
    },
    within: addressOption(
      "an address such as sector-7 or sector-7/cluster-11",
      "only in this sector or cluster",
    ),
    stableBeats: countOption(
      1,
      1_000,
      "consecutive heartbeats with steady impedance before an agent is admitted (default: 3)",
    ),
    timeout: durationOption(
      1,
      DAY_MS,
      "time allowed for agents to become stable (default: 10m), or to finish their work (default: 30s)",
    ),
    dryRun: flagOption("show the plan without running it"),
  },
  examples: [
    "scale",
    "scale add 1000 --dry-run",
    "scale add 1000",
    "scale remove 30 --within sector-7",
  ],
  changes: ({ action = "status", dryRun }) => action !== "status" && dryRun !== true,
  destroys: ({ action }) => action === "remove",
  check: ({ action = "status", count, within, stableBeats, timeout, dryRun }, refuse) => {
    const counts = action === "add" || action === "remove";
    if (counts && count === undefined) refuse(`${action} needs a <count>`, "count");
    if (!counts && count !== undefined) refuse(`${action} takes no count, got ${count}`, "count");
    if (action === "remove" && stableBeats !== undefined)
      refuse("--stable-beats applies only to add and admit");
    if (action === "status" && (within ?? timeout ?? stableBeats ?? dryRun) !== undefined)
      refuse("status takes no --within, --timeout, --stable-beats or --dry-run");
  },
  run: ({ mesh, tell }, args): Outcome | Promise<Outcome> => {
    const { action = "status", count = 0, within, stableBeats, timeout, dryRun } = args;
    const onProgress = tell && ((each: ScaleProgress): void => tell(progressLine(each)));
    const options = defined({ within, dryRun, onProgress });
    const grow = { ...options, ...defined({ stableBeats, timeoutMs: timeout }) };
    switch (action) {
      case "status":
        return mesh.scale.status();
      case "add":
        return mesh.scale.add(count, grow);
      case "admit":
        return mesh.scale.admit(grow);
      case "remove":
        return shrink(mesh, count, { ...options, ...defined({ drainMs: timeout }) });
    }
  },
  render: renderOutcome,
  inverse: ({ within }, outcome) => {
    if (!("action" in outcome)) return undefined;
    const back =
      outcome.action === "remove"
        ? { action: "add", count: outcome.removed }
        : { action: "remove", count: outcome.action === "add" ? outcome.started : 0 };
    // The inverse applies to the same sector or cluster.
    const args = { ...back, ...(within !== undefined && { within }) };
    return back.count > 0 ? { command: "scale", args } : undefined;
  },
  failed: (outcome) => "action" in outcome && !outcome.complete,
  // Started agents count even if they are held back, so that `undo` can remove them.
  changed: (outcome) =>
    "action" in outcome &&
    (outcome.action === "remove" ? outcome.removed > 0 : outcome.started > 0),
});

async function shrink(mesh: Mesh, count: number, options: ShrinkOptions): Promise<Shrinking> {
  const result = await mesh.scale.remove(count, options);
  if (options.dryRun !== true) return result;
  // The result names clusters, not agents, so count every operation in those clusters as affected.
  const touched = result.clusters.map(({ cluster }) => cluster);
  return { ...result, ...operationsMet(mesh, touched) };
}

function progressLine({ phase, done, total, conflicts }: ScaleProgress): string {
  const conflicted = conflicts === 0 ? "" : `; conflicts: ${formatNumber(conflicts)}`;
  return `${formatNumber(done)} of ${formatNumber(total)} agents ${PHASES[phase]}${conflicted}`;
}

function renderOutcome(outcome: Outcome, style: Style): string {
  if (!("action" in outcome)) return renderStatus(outcome, style);
  if (outcome.dryRun) return renderPlan(outcome);
  return outcome.action === "remove" ? renderShrink(outcome, style) : renderGrow(outcome, style);
}

function renderStatus(status: ScaleStatus, style: Style): string {
  const lines = [
    `${style.bold(formatNumber(status.agents))} agents in ${formatNumber(status.places)} slots: ` +
      `${formatNumber(status.vacant)} can be added`,
  ];
  if (status.under !== undefined)
    lines.push(`- ${status.under.action}: ${progressLine(status.under)}`);
  if (status.outside > 0) {
    const some = listed(status.outsiders, status.outside);
    lines.push(`- ${style.yellow(formatNumber(status.outside))} not in the routing pool: ${some}`);
  }
  return lines.join("\n");
}

function renderGrow(result: GrowResult, style: Style): string {
  const { action, asked, started, admitted, heldBack, halted, conflicts, elapsedMs } = result;
  if (action === "admit" && asked === 0) return "No agents are held back: nothing to admit";
  const lines = [
    action === "add"
      ? `Added ${formatCount(started, "agent")} in ${formatDuration(elapsedMs)}: ${whereOf(result.clusters, "new")}`
      : `Observed ${formatCount(asked, "agent")} for ${formatDuration(elapsedMs)}`,
    `- ${style.green(formatNumber(admitted))} in the routing pool`,
    `- Conflicts during onboarding: ${formatNumber(conflicts)}`,
  ];
  if (heldBack.length > 0)
    lines.push(
      `- ${style.yellow(formatNumber(asked - admitted))} routed around, until scale admit:`,
    );
  for (const { address, why } of heldBack.slice(0, SHOWN)) lines.push(`    ${address} ${why}`);
  if (heldBack.length > SHOWN) lines.push(`    and ${formatNumber(asked - admitted - SHOWN)} more`);
  if (halted !== undefined) lines.push(`- ${style.red("Halted")}: ${halted}`);
  return lines.join("\n");
}

function renderShrink({ removed, busy, elapsedMs, clusters }: Shrinking, style: Style): string {
  return present([
    `Removed ${formatCount(removed, "agent")} in ${formatDuration(elapsedMs)}: ${whereOf(clusters, "whole")}`,
    busy.length > 0 &&
      `- ${style.yellow(formatCount(busy.length, "agent"))} did not drain in time and stay:`,
    ...busy
      .slice(0, SHOWN)
      .map((each) => `    ${each.address}, ${formatNumber(each.waiting)} waiting`),
  ]).join("\n");
}

/** `34 new clusters in 34 sectors`, `3 clusters in sector-7`. */
function whereOf(clusters: readonly ScaledCluster[], whole: string): string {
  const wholes = clusters.filter((each) => each.whole).length;
  const parts = present([
    wholes > 0 && formatCount(wholes, `${whole} cluster`),
    wholes < clusters.length && formatCount(clusters.length - wholes, "cluster"),
  ]);
  const sectors = new Set(clusters.map(({ cluster }) => cluster.split("/")[0]));
  const [first] = sectors;
  const where = sectors.size === 1 ? first : formatCount(sectors.size, "sector");
  return clusters.length === 0 ? "nobody" : `${parts.join(" and ")} in ${where}`;
}

function renderPlan(result: (GrowResult | ShrinkResult) & Partial<OperationsMet>): string {
  const { action, asked, clusters, examples, inFlight, vacant, notes = [] } = result;
  const where = whereOf(clusters, action === "remove" ? "whole" : "new");
  return [
    `Would ${action} ${formatCount(asked, "agent")}: ${where}`,
    `- First ${listed(examples)}`,
    `- ${formatCount(inFlight, "message")} in flight; ${formatNumber(vacant)} slots are free now`,
    ...notes,
  ].join("\n");
}

function listed(addresses: readonly string[], total = addresses.length): string {
  return `${addresses.slice(0, SHOWN).join(", ")}${total > SHOWN ? ", …" : ""}`;
}
