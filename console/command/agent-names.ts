/** Lets every command take every name of an agent. */
import { UnknownActorError } from "../../base/api/actor/errors.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { codeOf } from "../terminal/exit.ts";
import { shownAddress } from "../terminal/names.ts";

type Given = Readonly<Record<string, unknown>>;
type Parameters = Readonly<Record<string, { readonly complete?: unknown }>>;

/** Agents that an error lists. */
const MAX_LISTED = 12;
/** The codes with which commands refuse a name. */
const REFUSALS: readonly string[] = ["MESH_UNKNOWN_ACTOR", "MESH_INVALID_OPTION", "CONSOLE_USAGE"];

/**
 * Runs a command with each name among its arguments as the mesh reports it. If it refuses a word that is only a key,
 * rejects with an UnknownActorError that lists the agents with that key.
 */
export async function withResolvedNames<Data>(
  mesh: Mesh,
  parameters: Parameters,
  given: Given,
  run: (args: Given) => Promise<Data>,
): Promise<Data> {
  const fields = Object.keys(given).filter((field) =>
    ["address", "worker"].includes(parameters[field]?.complete as string),
  );
  const resolved = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(resolved);
    return typeof value === "string" ? mesh.live.resolveName(value) : value;
  };
  const names = Object.fromEntries(fields.map((field) => [field, resolved(given[field])]));
  try {
    return await run({ ...given, ...names });
  } catch (error) {
    const word = Object.values(names)
      .flat()
      .find((each) => isRefusalOf(error, each));
    const agents = word === undefined ? [] : await agentsWithKey(mesh, word as string);
    if (agents.length === 0) throw error;
    const listed = agents.slice(0, MAX_LISTED).map(shownAddress).join(", ");
    const more = agents.length > MAX_LISTED ? ` and ${agents.length - MAX_LISTED} more` : "";
    const expected = `a full name. This one is unknown, but it is the key of ${listed}${more}`;
    throw new UnknownActorError(word as string, expected);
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

/** The agents of the tree, the children and the named agents, also stored ones, that have this key. */
async function agentsWithKey(mesh: Mesh, key: string): Promise<string[]> {
  const { tree } = mesh.topology;
  if (tree?.parts.includes(key)) return [];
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
  return [...clusters, ...placed, ...names.filter((_, nth) => found[nth].status === "fulfilled")];
}
