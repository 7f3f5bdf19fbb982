/** What "they", "it" and "there" refer to: the last place mentioned, and the last agents named or listed. */
import type { RoleMatch } from "../../base/api/mesh/role-queries.ts";
import { isRecord } from "../../base/coordination/primitives/values.ts";
import { isIncidentReport } from "../catalog/observe/incident-command.ts";
import type { WhyReport } from "../catalog/observe/why-command.ts";
import { targetOf } from "../command/blast-radius.ts";
import type { Call } from "../command/method-call.ts";
import type { Concern } from "../reports/concerns.ts";
import { type PlaceReport, suspectsOf } from "../reports/place-report.ts";
import type { AgentRow } from "../terminal/row.ts";

/** Maximum number of agents that are remembered, and named in an offer. */
export const MAX_NAMED = 10;

/** An agent in trouble. */
export interface Suspect {
  readonly address: string;
  readonly reason: string;
}

/** The referents of one conversation. */
export class Referents {
  /** The last sector, cluster, role or kind. */
  place: string | undefined;
  agents: readonly string[] = [];
  /** Whether `agents` are only the first of a listing. */
  hasMore = false;
  readonly #isTreeName: (name: string) => boolean;

  constructor(isTreeName: (name: string) => boolean) {
    this.#isTreeName = isTreeName;
  }

  /** Whether no place and no agent has been mentioned. */
  get isEmpty(): boolean {
    return this.place === undefined && this.agents.length === 0;
  }

  /** Remembers the place and the agents that a command's result is about. */
  noteResult(call: Call, data: unknown): void {
    const suspects = suspectsIn(call, data);
    if (isIncidentReport(data)) {
      this.place = data.target;
    } else if (call.command.name === "find") {
      const { matches } = data as { readonly matches: readonly RoleMatch[] };
      this.#noteAgents(matches.map(({ address }) => address));
      this.place = undefined;
    } else if (call.command.name === "why" && call.args.agents === undefined) {
      const stuck = (data as WhyReport).agents.map(({ address }) => address);
      if (stuck.length > 0) this.noteNamed({ agents: stuck });
    } else if (suspects !== undefined) {
      this.place = call.args.target === undefined ? undefined : (data as PlaceReport).target;
      this.#noteAgents(suspects.map(({ address }) => address));
    } else {
      this.noteNamed(call.args);
      if (call.command.name === "agents") this.#noteAgents(listedIn(data));
    }
  }

  /** Makes the command's target the only referent of "it". */
  noteNamed(args: Call["args"]): void {
    const affected = Array.isArray(args.agents) ? args.agents.map(String) : [targetOf(args)];
    const isAgents = affected.every(namesAgent);
    if (isAgents) this.#noteAgents(affected);
    if (isAgents && affected.length === 1) this.place = undefined;
    const [first = ""] = affected;
    const isPlace = /^sector-|:\*$/.test(first) || this.#isTreeName(first);
    if (isAgents || !isPlace || first === this.place) return;
    this.place = first;
    this.#noteAgents([]);
  }

  /** Forgets all referents. */
  clear(): void {
    this.place = undefined;
    this.#noteAgents([]);
  }

  #noteAgents(agents: readonly string[]): void {
    this.agents = agents.slice(0, MAX_NAMED);
    this.hasMore = agents.length > MAX_NAMED;
  }
}

/** Whether an address has the form of one agent's. */
export function namesAgent(address: string): boolean {
  return /\/(?!cluster-\d+$)/.test(address) || /:(?!\*$)/.test(address);
}

/** The agents in trouble in a result of `status`; undefined for a result that judges no agents. */
export function suspectsIn({ command }: Call, data: unknown): readonly Suspect[] | undefined {
  if (command.name !== "status" || !isRecord(data)) return undefined;
  const { concerns = [] } = data as { readonly concerns?: readonly Concern[] };
  if (concerns.length > 0)
    return concerns.slice(0, MAX_NAMED).map(({ address, what }) => ({ address, reason: what }));
  return isPlaceReport(data) ? suspectsOf(data, MAX_NAMED) : undefined;
}

function isPlaceReport(data: object): data is PlaceReport {
  return "target" in data && "notable" in data;
}

/** The agent ids in the output of `agents`. */
function listedIn(rows: unknown): readonly string[] {
  // `agents --stored` gives a page of names instead of rows.
  return Array.isArray(rows) ? rows.map(({ agentId }: AgentRow) => agentId) : [];
}
