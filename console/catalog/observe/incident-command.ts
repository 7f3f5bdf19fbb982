/** `incident`: runs the automatable steps of the runbook for an unresponsive sector, part of the tree or named agent. */

import { UnknownActorError } from "../../../base/api/actor/errors.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import { keyOfName } from "../../../base/api/named/name.ts";
import { expectedAgent, isTreeName } from "../../../base/coordination/topology/address.ts";
import { parseChildAddress } from "../../../base/coordination/topology/child-address.ts";
import { systemClock } from "../../../base/platform/clock.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { isNameIn } from "../../command/named-call.ts";
import { addressArgument, flagOption } from "../../command/parameters.ts";
import { isChildName, needsTree, text } from "../../command/values.ts";
import { writtenCommand } from "../../command/written-command.ts";
import { walkAgentRunbook } from "../../reports/agent-runbook.ts";
import { type Finding, type Proposal, walkRunbook } from "../../reports/incident-runbook.ts";
import { walkTreeRunbook } from "../../reports/tree-runbook.ts";
import { errorMessageOf, usageError } from "../../terminal/exit.ts";
import { NAME, typedAddress } from "../../terminal/names.ts";
import { type Style, styleState } from "../../terminal/style.ts";
import { escapeControls } from "../../terminal/text-width.ts";

/** A command that the runbook recommends, and its outcome. */
export interface IncidentCommand {
  /** The command line. */
  readonly typed: string;
  readonly command: string;
  readonly arguments: Readonly<Record<string, unknown>>;
  readonly why: string;
  /** `wanted`: not yet confirmed. `person`: only a person may run it. */
  readonly state: "wanted" | "person" | "done" | "failed";
  /** Why it failed. */
  readonly error?: string;
}

/** One step of the runbook. */
export interface IncidentStep extends Pick<Finding, "step" | "state" | "found"> {
  readonly commands: readonly IncidentCommand[];
  /** What only a person can decide. */
  readonly decide: readonly string[];
}

/** What `incident --json` prints. */
export interface IncidentReport {
  readonly target: string;
  readonly atMs: number;
  readonly steps: readonly IncidentStep[];
  /** Whether the target is healthy. */
  readonly resolved: boolean;
}

const SECTOR = /^sector-\d+$/;
/** In a tree, the numeric address of a cluster or an agent stands for its name. */
const NUMERIC = /^sector-\d+\/cluster-\d+(?:\/agent-\d+)?$/;

/** `incident TARGET [--yes]`. */
export const incidentCommand: MeshCommand = meshCommand({
  name: "incident",
  help: "Follow the runbook for an unresponsive sector or name: inspect, isolate, recover, record.",
  details:
    "Read-only steps run immediately. Steps that change the mesh are printed as commands, and run only with " +
    "--yes. Decisions that need a person are printed as questions. Exit code 1 while the target needs attention.",
  parameters: {
    target: addressArgument(
      text("an address such as sector-12 or service:auth"),
      "the sector, a name of the tree, a child, or a named agent, device or service",
    ),
    yes: flagOption("also run the steps that change the mesh"),
  },
  examples: ["incident sector-12", "incident sector-12 --yes", "incident service:auth"],
  changes: ({ yes }) => yes === true,
  check: ({ target }, refuse) => {
    const isOneName = NAME.test(target) && keyOfName(target) !== "*";
    const isOfTree = needsTree(target) || NUMERIC.test(target) || isChildName(target);
    if (!isOneName && !SECTOR.test(target) && !isOfTree) refuse(noTarget(target));
  },
  run: async (
    { mesh, tell, perform, commands, signal },
    { target, yes },
  ): Promise<IncidentReport> => {
    const run = async (proposal: Proposal): Promise<IncidentCommand> => {
      signal.throwIfAborted();
      const { command, args, why } = proposal;
      const known = commands.find(({ name }) => name === command);
      const typed = known === undefined ? command : writtenCommand(known, args);
      const shown = { typed, command, arguments: args, why };
      if (proposal.person) return { ...shown, state: "person" };
      if (yes !== true) return { ...shown, state: "wanted" };
      tell?.(typed);
      try {
        const data = await perform(command, { ...args });
        const missed = known?.needs === "mesh" && known.failed(data);
        return missed
          ? { ...shown, state: "failed", error: "the command ran but did not succeed" }
          : { ...shown, state: "done" };
      } catch (error) {
        return { ...shown, state: "failed", error: errorMessageOf(error) };
      }
    };
    const steps: IncidentStep[] = [];
    const walk = runbookOf(mesh, target);
    for await (const finding of walk(mesh, target)) {
      const { step, state, found, proposals = [], decide = [] } = finding;
      const done: IncidentCommand[] = [];
      // Run in order, so that a target is isolated before it is restarted.
      for (const proposal of proposals) done.push(await run(proposal));
      steps.push({ step, state, found, commands: done, decide });
    }
    return {
      target,
      atMs: systemClock.dateMs(),
      steps,
      // The last step checks the target again, after any repairs. A sector's does not cover its coordinator.
      resolved: steps.at(-1)?.state === "ok" && (walk !== walkRunbook || steps[1].state === "ok"),
    };
  },
  render: renderIncident,
  failed: ({ resolved }) => !resolved,
  // Its nested commands are recorded for `undo` individually.
  changed: () => false,
});

function runbookOf(mesh: Mesh, target: string): typeof walkRunbook {
  const { topology } = mesh;
  if (isNameIn(mesh, target)) return walkAgentRunbook;
  if (isTreeName(topology, target) || parseChildAddress(topology, target)) return walkTreeRunbook;
  if (SECTOR.test(target)) return walkRunbook;
  if (topology.tree === undefined) throw usageError("incident", noTarget(target));
  throw new UnknownActorError(target, expectedAgent(topology, target));
}

function noTarget(target: string): string {
  return `target: expected a sector such as sector-12, or one name such as service:auth, got ${JSON.stringify(target)}`;
}

/** Whether a command's data is an incident report. */
export function isIncidentReport(data: unknown): data is IncidentReport {
  return typeof data === "object" && data !== null && "steps" in data && "resolved" in data;
}

function renderIncident({ steps, resolved, target }: IncidentReport, style: Style): string {
  const lines = steps.flatMap(({ step, state, found, commands, decide }) => [
    `${style.bold(step)}  ${styleState(state, style)}`,
    ...found.map((fact) => `  ${escapeControls(fact)}`),
    ...commands.flatMap((command) => commandLines(command, style)),
    ...decide.map((question) => `  ${style.yellow("decide")} ${escapeControls(question)}`),
  ]);
  const wanted = steps.some(({ commands }) => commands.some(({ state }) => state === "wanted"));
  if (wanted) lines.push(`To run the proposed commands: incident ${typedAddress(target)} --yes`);
  lines.push(resolved ? style.green(`${target} responds`) : style.red(`${target} needs attention`));
  return lines.join("\n");
}

const STATE_WORDS = {
  wanted: ["proposed", "yellow"],
  person: ["manual", "yellow"],
  done: ["done", "green"],
  failed: ["failed", "red"],
} as const;

function commandLines({ typed, why, state, error }: IncidentCommand, style: Style): string[] {
  const [word, colour] = STATE_WORDS[state];
  const line = `  ${style[colour](word)} ${style.cyan(escapeControls(typed))}  (${why})`;
  return error === undefined ? [line] : [line, `    ${escapeControls(error)}`];
}
