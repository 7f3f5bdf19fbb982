/** The repairs that the prompt offers after a report has shown trouble. */
import type { AvoidedRoute } from "../../base/api/mesh/operation-api.ts";
import { type IncidentReport, isIncidentReport } from "../catalog/observe/incident-command.ts";
import type { WhyReport } from "../catalog/observe/why-command.ts";
import type { Command } from "../command/command.ts";
import type { Call } from "../command/method-call.ts";
import { suspectsIn } from "./referents.ts";

/** The question of an offer that needs no explanation. */
export const SHALL_I = "Shall I do this?";

/** Changes that wait for a yes. */
export interface Offer {
  readonly question: string;
  readonly calls: readonly Call[];
}

/** How follow-ups reach the mesh. */
export interface FollowUpPorts {
  readonly commands: readonly Command[];
  /** Runs a command and prints nothing. */
  readonly ask: (call: Call) => Promise<unknown>;
}

/** What to offer after a read-only command has returned `data`; undefined if there is nothing to repair. Rejects if `ask` does. */
export async function followUpOf(
  call: Call,
  data: unknown,
  ports: FollowUpPorts,
): Promise<Offer | undefined> {
  const { question, calls } =
    call.command.name === "why"
      ? await taskFixes(data as WhyReport, ports)
      : await withoutAvoided(repairsOf(call, data, ports), ports);
  return calls.length === 0 ? undefined : { question, calls };
}

function repairsOf(call: Call, data: unknown, ports: FollowUpPorts): Offer {
  if (isIncidentReport(data)) return { question: SHALL_I, calls: recommendedIn(data, ports) };
  const calls = (suspectsIn(call, data) ?? []).flatMap(({ address, reason }) =>
    callsOf("route", { action: "avoid", target: address, reason }, ports),
  );
  return { question: "Shall I route around them for now?", calls };
}

/** The commands that an incident's runbook recommends. */
function recommendedIn({ steps }: IncidentReport, ports: FollowUpPorts): readonly Call[] {
  return steps
    .flatMap(({ commands }) => commands.filter(({ state }) => state === "wanted"))
    .flatMap(({ command, arguments: args }) => callsOf(command, args, ports));
}

/**
 * The fix for misassigned tasks: stop routing the capability to the agent class, reassign its current tasks,
 * and allow again the agents that were avoided for being stuck. Other overdue tasks are only reassigned.
 */
async function taskFixes(
  { rootCauses, overdue = [] }: WhyReport,
  ports: FollowUpPorts,
): Promise<Offer> {
  if (rootCauses.length === 0) {
    const agents = [...new Set(overdue.map(({ agent }) => agent))];
    return {
      question: `Shall I reassign the ${overdue.length === 1 ? "task" : "tasks"}?`,
      calls: agents.length === 0 ? [] : callsOf("reassign", { agents }, ports),
    };
  }
  const stuck = [...new Set(rootCauses.flatMap(({ agents }) => agents))];
  const avoided = (await avoidedRoutes(ports)).filter(({ target }) => stuck.includes(target));
  const calls = [
    ...rootCauses.flatMap(({ agentClass, capability, suited }) => {
      const reason = `these agents do not finish it; it needs ${suited}`;
      return callsOf("route", { action: "avoid", target: agentClass, capability, reason }, ports);
    }),
    ...callsOf("reassign", { agents: stuck }, ports),
    ...avoided.flatMap(({ target }) => callsOf("route", { action: "allow", target }, ports)),
  ];
  return { question: "Shall I reassign the task and fix the capability mapping?", calls };
}

/** The offer without the targets that routing already avoids. */
async function withoutAvoided({ question, calls }: Offer, ports: FollowUpPorts): Promise<Offer> {
  if (!calls.some(({ args }) => args.action === "avoid")) return { question, calls };
  const targets = (await avoidedRoutes(ports))
    .filter(({ capability }) => capability === undefined)
    .map(({ target }) => target);
  return { question, calls: calls.filter(({ args }) => !targets.includes(String(args.target))) };
}

async function avoidedRoutes(ports: FollowUpPorts): Promise<readonly AvoidedRoute[]> {
  const [list] = callsOf("route", { action: "list" }, ports);
  if (list === undefined) return [];
  return ((await ports.ask(list)) as { readonly routes: readonly AvoidedRoute[] }).routes;
}

/** One call, or none if the prompt lacks that command. */
function callsOf(name: string, args: Call["args"], { commands }: FollowUpPorts): readonly Call[] {
  return commands.filter((known) => known.name === name).map((command) => ({ command, args }));
}
