/** Lets every command take every name of an agent. */

import { MeshError, UnknownActorError } from "../../base/api/actor/errors.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { codeOf, usageError } from "../terminal/exit.ts";
import { shownAddress } from "../terminal/names.ts";
import { type Refusals, refusalOf } from "./name-sorts.ts";

type Given = Readonly<Record<string, unknown>>;

/** What this file reads of a command. */
interface NamedParameters {
  readonly name: string;
  readonly parameters: Readonly<
    Record<string, { readonly complete?: unknown; readonly refuses?: Refusals }>
  >;
}

/** Agents that an error lists. */
const MAX_LISTED = 12;
/** The codes with which commands refuse a name. */
const REFUSALS: readonly string[] = ["MESH_UNKNOWN_ACTOR", "MESH_INVALID_OPTION", "CONSOLE_USAGE"];

/**
 * Runs a command with each name among its arguments as the mesh reports it. Rejects with UsageError for a sort of agent
 * that a parameter refuses. If the command refuses a word that is only a key or an export, rejects with an error that lists
 * the agents with that key or export.
 */
export async function withResolvedNames<Data>(
  mesh: Mesh,
  { name: command, parameters }: NamedParameters,
  given: Given,
  run: (args: Given) => Promise<Data>,
): Promise<Data> {
  const names: Record<string, unknown> = {};
  for (const [field, value] of Object.entries(given)) {
    const { complete, refuses = {} } = parameters[field] ?? {};
    if (complete !== "address" && complete !== "worker") continue;
    const resolve = async (each: unknown): Promise<unknown> => {
      if (typeof each !== "string") return each;
      const name = await mesh.resolveName(each);
      const refusal = refusalOf(mesh, refuses, name);
      if (refusal !== undefined) throw usageError(command, `${field}: ${refusal}`, field);
      if (refuses.export) await refuseExport(mesh, command, name);
      return name;
    };
    names[field] = await (Array.isArray(value) ? Promise.all(value.map(resolve)) : resolve(value));
  }
  try {
    return await run({ ...given, ...names });
  } catch (error) {
    const words = Object.values(names).flat();
    const word = words.find((each) => isRefusalOf(error, each)) as string | undefined;
    if (word === undefined) throw error;
    const { agents, silent } = await agentsWithKey(mesh, word);
    if (agents.length > 0) {
      const partial = silent === undefined ? "" : `, and maybe of others: ${silent.join("; ")}`;
      const expected = `a full name. This one is unknown, but it is the key of ${listed(agents)}${partial}`;
      throw new UnknownActorError(word, expected);
    }
    await refuseExport(mesh, command, word);
    throw error;
  }
}

async function refuseExport(mesh: Mesh, command: string, word: string): Promise<void> {
  const children = await childrenOfExport(mesh, word);
  if (children.length === 0) return;
  const problem = `${word} is an export that children run, which only find, agents, top, heal, restart, freeze and thaw take`;
  throw usageError(command, `${problem}; name one of ${listed(children)}`);
}

function listed(agents: readonly string[]): string {
  const more = agents.length > MAX_LISTED ? ` and ${agents.length - MAX_LISTED} more` : "";
  return agents.slice(0, MAX_LISTED).map(shownAddress).join(", ") + more;
}

/**
 * The addresses of the children that run the export `word`; none if it is no export. Rejects with MESH_NODE_SILENT if a
 * node has not listed its children.
 */
export async function childrenOfExport(mesh: Mesh, word: string): Promise<string[]> {
  const isKind = mesh.named?.kinds.some(({ name }) => name === word);
  if (/[/:-]/.test(word) || isKind || attempt(() => mesh.select(word)) !== undefined) return [];
  try {
    const rows = await mesh.listAgents({ within: word, limit: Number.MAX_SAFE_INTEGER });
    if (rows.silent !== undefined)
      throw new MeshError(
        "MESH_NODE_SILENT",
        `the children that run ${word} cannot be listed, because ${rows.silent.join("; ")}; try again`,
      );
    return rows.flatMap(({ agentId, childOf }) => (childOf === undefined ? [] : agentId));
  } catch (error) {
    if (isRefusalOf(error, word)) return [];
    throw error;
  }
}

function isRefusalOf(error: unknown, word: unknown): boolean {
  if (typeof word !== "string" || !REFUSALS.includes(codeOf(error))) return false;
  const { message } = error as Error;
  // `heal` takes a word in any case.
  return [`"${word}"`, `'${word}'`].some((each) =>
    message.toLowerCase().includes(each.toLowerCase()),
  );
}

interface AgentsWithKey {
  readonly agents: readonly string[];
  /** Why the list may be partial. */
  readonly silent?: readonly string[] | undefined;
}

/** The agents of the tree, the children and the named agents, also stored ones, that have this key. */
async function agentsWithKey(mesh: Mesh, key: string): Promise<AgentsWithKey> {
  const { tree } = mesh.topology;
  if (tree?.parts.includes(key)) return { agents: [] };
  const rows = await mesh.listAgents({ children: true, limit: Number.MAX_SAFE_INTEGER });
  const ownNames = new Set(tree?.parts.map((part) => `${part}-${key}`));
  const placed = rows.flatMap(({ agentId, childOf }) => {
    const own = agentId.slice(agentId.lastIndexOf("/") + 1);
    if (childOf !== undefined) return own === key ? `${childOf}/${key}` : [];
    return ownNames.has(own) && !agentId.includes(":") ? agentId : [];
  });
  const clusters = [...ownNames].filter((name) => tree?.clusterNamed.has(name));
  const names = (mesh.named?.kinds ?? []).map(({ name }) => `${name}:${key}`);
  const found = await Promise.allSettled(names.map((name) => mesh.why(name)));
  const named = names.filter((_, nth) => found[nth].status === "fulfilled");
  return { agents: [...clusters, ...placed, ...named], silent: rows.silent };
}
