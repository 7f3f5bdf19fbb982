/** What a command would affect, shown by `--dry-run` and before a confirmation. */

import type { ActorRef } from "../../base/api/actor/ref.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { NodesStatus } from "../../base/api/mesh/node-api.ts";
import type { WorkerStatus } from "../../base/api/mesh/status-api.ts";
import type { AgentOperations } from "../../base/api/services/live-api.ts";
import { isRecord } from "../../base/coordination/primitives/values.ts";
import { parseChildAddress } from "../../base/coordination/topology/child-address.ts";
import { formatCount, formatNumber } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";

/** The in-flight operations that a change would affect. */
export interface OperationsMet {
  /** Operations that involve the affected agents; absent if no affected agent is known. */
  readonly operations?: AgentOperations;
  /** Lines for the user that name those operations and their progress. */
  readonly notes: readonly string[];
}

/** What `--dry-run` prints. */
export interface BlastRadius extends OperationsMet {
  readonly dryRun: true;
  readonly command: string;
  /** Number of agents affected, and the total in the mesh, which includes the children if a child is affected. */
  readonly agents: { readonly touched: number; readonly total: number };
  /** Some of the affected agents, or of the candidates for a sample. */
  readonly examples: readonly string[];
  /** Number of candidates, when the command takes a sample. */
  readonly drawnFrom?: number;
  /** Messages in flight in the whole mesh. */
  readonly inFlight: number;
}

/** A sample of at most `most` agents from a selection, chosen when the command runs. */
interface Drawn {
  readonly from: string | readonly string[];
  readonly most: number;
}

/** What a command affects: selections, a sample, agents that need not be in memory or on this node, or null for no agent. */
export type Touched = string | readonly string[] | Drawn | Recipients | null;

/** Distinct agents, each by the name that the mesh reports. */
interface Recipients {
  readonly recipients: readonly string[];
}

/** Arguments that name a command's target, most specific first. */
const TARGET_ARGUMENTS = ["address", "target", "scope", "select", "capability", "to", "within"];
/** A worker name, with a node prefix if the worker is remote. */
const WORKER = /^(?:[^/]+\/)?worker-\d+$/;
/** Number of agents and operations shown by name. */
const EXAMPLES = 3;

/** The target that the arguments name, or "all" if they name none. */
export function targetOf(args: Readonly<Record<string, unknown>>): string {
  for (const name of TARGET_ARGUMENTS) {
    const value = args[name];
    if (name === "select" && Array.isArray(value)) return value.join(",");
    if (typeof value === "string" && value !== "best_available" && value !== "auto") return value;
  }
  return "all";
}

/** Local and remote workers. Remote ones are prefixed with their node: `two/worker-1`. */
export function workersOf(
  workers: readonly WorkerStatus[],
  nodes: NodesStatus | undefined,
): readonly WorkerStatus[] {
  const elsewhere = (nodes?.nodes ?? []).flatMap((node) =>
    (node.workers ?? []).map((worker) => ({ ...worker, name: `${node.name}/${worker.name}` })),
  );
  return [...workers, ...elsewhere];
}

/** Computes a dry run from shared memory only. `touched` is null if the command changes only a record or a setting. */
export function blastRadius(mesh: Mesh, command: string, touched: Touched): BlastRadius {
  const { agents, children, messages, workers, nodes } = mesh.status();
  const { from, most, recipients = [] } = partsOf(touched);
  const isChild = (name: string): boolean => parseChildAddress(mesh.topology, name) !== undefined;
  const touchedChildren = [from, recipients].flat().filter(isChild).length;
  // Another node's count of children is as old as its last gossip.
  const allChildren = touchedChildren === 0 ? 0 : Math.max(touchedChildren, children?.total ?? 0);
  const total = agents.total + allChildren;
  const refs = agentsOf(mesh, [from].flat());
  const withoutRef = [...[from].flat().filter((name) => isRemoteChild(mesh, name)), ...recipients];
  const local = refs.slice(0, EXAMPLES).map((ref) => mesh.address(ref));
  const worker = workersOf(workers, nodes).find(({ name }) => name === from);
  // A named agent is affected even if it is not active.
  const isName =
    mesh.named !== undefined && typeof from === "string" && /^[^:]+:(?!\*$)/.test(from);
  const one = isName ? { name: from, agents: 1 } : worker;
  return {
    dryRun: true,
    command,
    agents: { touched: one?.agents ?? Math.min(most, refs.length) + withoutRef.length, total },
    ...(most < refs.length && { drawnFrom: refs.length }),
    examples: one ? [one.name] : [...local, ...withoutRef].slice(0, EXAMPLES),
    inFlight: messages.inFlight,
    ...metBy(mesh, refs),
  };
}

/** The in-flight operations on these agents, clusters, sectors or workers, for commands with their own dry run. */
export function operationsMet(mesh: Mesh, touched: readonly string[]): OperationsMet {
  return metBy(mesh, agentsOf(mesh, touched));
}

function metBy(mesh: Mesh, agents: readonly ActorRef[]): OperationsMet {
  if (agents.length === 0) return { notes: [] };
  const operations = mesh.live.operationsOf(agents);
  return { operations, notes: notesOf(operations) };
}

function isRemoteChild(mesh: Mesh, name: string): boolean {
  return parseChildAddress(mesh.topology, name)?.node !== undefined;
}

/** Resolves names to agents, without duplicates. Another node's child has no ref here. */
function agentsOf(mesh: Mesh, names: readonly string[]): readonly ActorRef[] {
  const refs = names
    .filter((name) => !isRemoteChild(mesh, name))
    .flatMap((name) => (WORKER.test(name) ? agentsOn(mesh, name) : mesh.select(name)));
  return [...new Set(refs)];
}

/** The agents of a local worker. The sectors of a remote worker are not known here. */
function agentsOn(mesh: Mesh, worker: string): readonly ActorRef[] {
  const here = mesh.nodes?.status().name;
  return mesh
    .sectors()
    .filter(({ sectorId }) => mesh.nodes?.hostOf(sectorId) === here)
    .filter(({ sectorId }) => mesh.roles.coordinator(sectorId).home === worker)
    .flatMap(({ sectorId }) => mesh.select(sectorId));
}

function notesOf({ count, newest }: AgentOperations): readonly string[] {
  if (count === 0) return [];
  const named = newest
    .slice(0, EXAMPLES)
    .map(
      ({ id, verb, agents: { ready, selected } }) =>
        `${verb} ${id} (${formatNumber(ready)} of ${formatNumber(selected)} agents READY)`,
    );
  if (count > named.length) named.push(`and ${formatNumber(count - named.length)} more`);
  return [`${formatCount(count, "operation")} in flight there: ${named.join(", ")}`];
}

function partsOf(touched: Touched): Drawn & Partial<Recipients> {
  const none = { from: [], most: Infinity };
  if (touched === null) return none;
  return typeof touched === "string" || "length" in touched
    ? { ...none, from: touched }
    : { ...none, ...touched };
}

/** Renders a dry run in one or two lines. */
export function renderBlastRadius(radius: BlastRadius, style: Style): string {
  const { touched, total } = radius.agents;
  const some = radius.examples.join(", ");
  const choice = radius.drawnFrom ?? touched;
  const more = choice > radius.examples.length ? ", …" : "";
  const drawn = radius.drawnFrom === undefined ? "" : `sampled from ${formatNumber(choice)}: `;
  const affected =
    touched === 0
      ? "touches no agent"
      : `touches ${style.yellow(formatNumber(touched))} of ${formatNumber(total)} agents (${drawn}${some}${more})`;
  const none = radius.operations?.count === 0 ? ", no operation there" : "";
  const flight = `${formatCount(radius.inFlight, "message")} in flight${none}`;
  return [`${radius.command}: ${affected}; ${flight}`, ...radius.notes].join("\n");
}

/** Whether a command's data is a dry-run result. */
export function isBlastRadius(data: unknown): data is BlastRadius {
  return isRecord(data) && data.dryRun === true;
}
