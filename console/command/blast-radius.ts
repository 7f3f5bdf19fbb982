/** What a command would touch, told before it is done: `--dry-run`, and the question that plain words end in. */
import type { ActorRef } from "../../actors/ref.ts";
import type { AgentOperations } from "../../runtime/api/live-api.ts";
import type { Mesh, WorkerStatus } from "../../runtime/api/mesh-api.ts";
import type { NodesStatus } from "../../runtime/api/node-api.ts";
import { formatCount, formatNumber } from "../terminal/format.ts";
import type { Paint } from "../terminal/paint.ts";

/** The operations in flight that a change would meet. */
export interface OperationsMet {
  /** Those in which agents take part that it touches; absent where no such agent is known. */
  readonly operations?: AgentOperations;
  /** What a person has to know besides: which operations these are, and how far. */
  readonly notes: readonly string[];
}

/** What `--dry-run` prints. */
export interface BlastRadius extends OperationsMet {
  readonly dryRun: true;
  readonly command: string;
  /** Agents that it would reach, of all in the mesh. */
  readonly agents: { readonly touched: number; readonly total: number };
  /** Some of them, or of those of whom they will be drawn. */
  readonly examples: readonly string[];
  /** Of how many they will be drawn. */
  readonly drawnFrom?: number;
  /** Messages that are in flight in the mesh, which a change may meet. */
  readonly inFlight: number;
}

/** Some of a selection, which the mesh chooses when it is done. */
export interface Drawn {
  readonly from: string | readonly string[];
  readonly most: number;
}

/** The arguments that say whom a command is about, the most telling first. */
const WHOM = ["address", "target", "scope", "select", "capability", "to", "within"] as const;
/** A worker, of another node with its name before it. */
const WORKER = /^(?:[^/]+\/)?worker-\d+$/;
/** Agents and operations that are shown by name. */
const EXAMPLES = 3;

/** Whom the arguments name; all agents when they name nobody. */
export function whomOf(args: Readonly<Record<string, unknown>>): string {
  for (const name of WHOM) {
    const value = args[name];
    if (typeof value === "string" && value !== "best_available" && value !== "auto") return value;
  }
  return "all";
}

/** The workers of this node, and those of others with its name before theirs: `two/worker-1`. */
export function workersOf(
  workers: readonly WorkerStatus[],
  nodes: NodesStatus | undefined,
): readonly WorkerStatus[] {
  const elsewhere = (nodes?.nodes ?? []).flatMap((node) =>
    (node.workers ?? []).map((worker) => ({ ...worker, name: `${node.name}/${worker.name}` })),
  );
  return [...workers, ...elsewhere];
}

/** Reads shared memory only. `touched` null means a record or a setting, and no agent. */
export function blastRadius(
  mesh: Mesh,
  command: string,
  touched: string | readonly string[] | Drawn | null,
): BlastRadius {
  const { agents, messages, workers, nodes } = mesh.status();
  const { total } = agents;
  const { from, most } = isDrawn(touched) ? touched : { from: touched ?? [], most: total };
  const refs = agentsOf(mesh, [from].flat());
  const worker = workersOf(workers, nodes).find(({ name }) => name === from);
  return {
    dryRun: true,
    command,
    agents: { touched: worker?.agents ?? Math.min(most, refs.length), total },
    ...(most < refs.length && { drawnFrom: refs.length }),
    examples: worker ? [worker.name] : refs.slice(0, EXAMPLES).map((ref) => mesh.address(ref)),
    inFlight: messages.inFlight,
    ...metBy(mesh, refs),
  };
}

/** For a command that plans by itself: of agents, clusters, sectors and workers that it touches. */
export function operationsMet(mesh: Mesh, touched: readonly string[]): OperationsMet {
  return metBy(mesh, agentsOf(mesh, touched));
}

function metBy(mesh: Mesh, agents: readonly ActorRef[]): OperationsMet {
  if (agents.length === 0) return { notes: [] };
  const operations = mesh.live.operationsOf(agents);
  return { operations, notes: notesOf(operations) };
}

/** Each agent once. */
function agentsOf(mesh: Mesh, names: readonly string[]): readonly ActorRef[] {
  const refs = names.flatMap((name) =>
    WORKER.test(name) ? agentsOn(mesh, name) : mesh.select(name),
  );
  return [...new Set(refs)];
}

/** Whose sectors another node's worker has is not known here. */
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
  const more = count > named.length ? [`and ${formatNumber(count - named.length)} more`] : [];
  return [`${formatCount(count, "operation")} in flight there: ${[...named, ...more].join(", ")}`];
}

function isDrawn(whom: string | readonly string[] | Drawn | null): whom is Drawn {
  return typeof whom === "object" && whom !== null && "most" in whom;
}

/** In one or two lines. */
export function renderBlastRadius(radius: BlastRadius, paint: Paint): string {
  const { touched, total } = radius.agents;
  const some = radius.examples.join(", ");
  const choice = radius.drawnFrom ?? touched;
  const more = choice > radius.examples.length ? ", …" : "";
  const drawn = radius.drawnFrom === undefined ? "" : `drawn from ${formatNumber(choice)}: `;
  const whom =
    touched === 0
      ? "touches no agent"
      : `touches ${paint.yellow(formatNumber(touched))} of ${formatNumber(total)} agents (${drawn}${some}${more})`;
  const none = radius.operations?.count === 0 ? ", no operation there" : "";
  const flight = `${formatCount(radius.inFlight, "message")} in flight${none}`;
  return [`${radius.command}: ${whom}; ${flight}`, ...radius.notes].join("\n");
}

/** Whether data of a command is that of its dry run. */
export function isBlastRadius(data: unknown): data is BlastRadius {
  return (
    typeof data === "object" && data !== null && (data as { dryRun?: unknown }).dryRun === true
  );
}
