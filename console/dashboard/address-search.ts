/** Parses the text of the search box into an address of the mesh. */
import { type MeshSize, numericAddress } from "./layout.ts";
import { agentNamesIn, agentsOfCluster, findMembers, livePartsOf } from "./tree-names.ts";

/** An address, or why the text is not one. */
export type SearchResult = { readonly address: string } | { readonly error: string };

const LEVELS = ["sector", "cluster", "agent"] as const;
const MAX_SUGGESTIONS = 12;
/** `sector-7/cluster-4/agent-12`, `7/4/12`, `s7 c4 a12`, or the first one or two parts of these. */
const TREE_ADDRESS =
  /^(?:s(?:ector)?[-_ ]?)?(\d+)(?:[/., ]+(?:c(?:luster)?[-_ ]?)?(\d+)(?:[/., ]+(?:a(?:gent)?[-_ ]?)?(\d+))?)?\/?$/;
const OTHER_ADDRESS = /^(orchestrator|([^/:]+\/)?spawned-\d+(\/[^/]+)?)$/;
const NAME = /^[\p{L}_$][\p{L}\p{N}_$-]*:/u;

/** Whether an address is that of a named agent, `kind:key`. */
export function isName(address: string): boolean {
  return NAME.test(address);
}

/** Whether the subject of an event can be inspected; a worker or a node cannot. */
export function isAddress(subject: string, size?: MeshSize): boolean {
  return (
    (size !== undefined && numericAddress(size, subject) !== subject) ||
    isName(subject) ||
    /^sector-\d+(\/cluster-\d+(\/agent-\d+)?)?$/.test(subject) ||
    OTHER_ADDRESS.test(subject)
  );
}

/** Reads a full or abbreviated address, in any case. */
export function findAddress(typed: string, size: MeshSize): SearchResult {
  // Case and trailing spaces are part of a key.
  if (isName(typed.trimStart())) return { address: typed.trimStart() };
  if (numericAddress(size, typed.trim()) !== typed.trim()) return { address: typed.trim() };
  if (OTHER_ADDRESS.test(typed.trim()) || isChildPath(typed.trim(), size))
    return { address: typed.trim() };
  // A key such as 17 comes before the sector of that number, which has another spelling.
  const member = findMember(typed.trim(), size) ?? findDeclaredKey(typed.trim(), size);
  if (member !== undefined) return member;
  const text = typed.trim().toLowerCase();
  if (OTHER_ADDRESS.test(text)) return { address: text };
  const numbers = numbersIn(text);
  if (numbers.length === 0) {
    const names = namesOfPart(typed.trim(), size);
    if (names.length > 0) return { address: names[0] };
    if (size.tree !== undefined)
      return {
        error: `Not in the tree. Try one of ${size.tree.parts.slice(0, MAX_SUGGESTIONS).join(", ")}.`,
      };
    return {
      error: "Not an address. Try sector-1/cluster-1/agent-1, 1/1/1, sector-1 or kind:key.",
    };
  }
  const limits = limitsOf(size);
  const wrong = numbers.findIndex((number, level) => number < 1 || number > limits[level]);
  if (wrong < 0) return { address: addressOf(numbers) };
  const name = LEVELS[wrong];
  return { error: `No ${name}-${numbers[wrong]}: ${name}s go from 1 to ${limits[wrong]}.` };
}

/** Completions for the text typed so far: its address, then the first addresses below it. */
export function suggestAddresses(typed: string, size: MeshSize): string[] {
  if (isName(typed.trimStart())) return [];
  const names = [
    ...new Set([
      ...membersMatching(typed.trim(), size, (name, wanted) => name === wanted),
      ...agentsWithKey(typed.trim(), size, (name, wanted) => name === wanted),
      ...treeNamesAfter(typed.trim(), size),
      ...namesOfPart(typed.trim(), size),
      ...membersMatching(typed.trim(), size, (name, wanted) => name.startsWith(wanted)),
      ...agentsWithKey(typed.trim(), size, (name, wanted) => name.startsWith(wanted)),
    ]),
  ].slice(0, MAX_SUGGESTIONS);
  if (names.length > 0) return names;
  // The name of a part that has no number yet, such as "sector-7/clu".
  const text = typed
    .trim()
    .toLowerCase()
    .replace(/\/[a-z]*-?$/, "");
  const found = findAddress(text, size);
  if ("error" in found) return [];
  const numbers = numbersIn(text);
  const children = numbers.length === 0 ? 0 : (limitsOf(size)[numbers.length] ?? 0);
  const below = Array.from({ length: Math.min(children, MAX_SUGGESTIONS) }, (_, index) =>
    addressOf([...numbers, index + 1]),
  );
  return [found.address, ...below];
}

/** Index of an agent in the map, or of the first agent of a cluster or sector; −1 for any other address. */
export function firstAgentOf(address: string, size: MeshSize): number {
  const [sector, cluster = 1, agent = 1] = numbersIn(numericAddress(size, address));
  if (sector === undefined) return -1;
  return ((sector - 1) * size.clustersPerSector + cluster - 1) * size.agentsPerCluster + agent - 1;
}

/** Whether a text is an agent's address and a name after it. Only the mesh knows whether the agent has such a child. */
function isChildPath(text: string, size: MeshSize): boolean {
  const [, ancestor] = /^(.+)\/[^/]+$/.exec(text) ?? [];
  if (ancestor === undefined) return false;
  const isShortName = membersMatching(
    ancestor,
    size,
    (name) => name === ancestor.toLowerCase(),
  ).some((name) => name.endsWith(`/${ancestor}`));
  return isShortName || /^sector-\d+\/cluster-\d+\/agent-\d+$/.test(numericAddress(size, ancestor));
}

/** The member with this short name or key. A name that no member has is an error, because a longer one would be another member. */
function findMember(text: string, size: MeshSize): SearchResult | undefined {
  if (size.tree?.live === undefined) return undefined;
  const names = membersMatching(text, size, (name, wanted) => name === wanted);
  const exact = names.filter((name) => name.endsWith(text));
  const found = exact.length > 0 ? exact : names;
  if (found.length === 1) return { address: found[0] };
  if (found.length > 1) return { error: `Several members match: ${found.join(", ")}.` };
  const isMeant = Object.values(livePartsOf(size.tree))
    .flat()
    .some((part) => text.startsWith(`${part}-`));
  return isMeant && !size.tree.parts.includes(text) ? { error: `No member ${text}.` } : undefined;
}

/** The agent with this declared key. Several clusters may have it. */
function findDeclaredKey(text: string, size: MeshSize): SearchResult | undefined {
  const names = agentsWithKey(text, size, (name, wanted) => name === wanted);
  const exact = names.filter((name) => name.endsWith(text));
  const found = exact.length > 0 ? exact : names;
  if (found.length > 1) return { error: `Several agents have that key: ${found.join(", ")}.` };
  return found.length === 1 ? { address: found[0] } : undefined;
}

/** The first agents whose declared key matches a text, in any case. */
function agentsWithKey(
  text: string,
  { tree }: MeshSize,
  isMatch: (shortName: string, wanted: string) => boolean,
): string[] {
  if (tree?.keyedRoles === undefined || text === "") return [];
  const wanted = tree.keyedRoles.map((role) => `${role}-${text}`.toLowerCase());
  const ofGroups = tree.agentNames.map((names) =>
    names.filter((name) => wanted.some((each) => isMatch(name.toLowerCase(), each))),
  );
  return tree.clusterNames
    .flatMap((cluster, index) =>
      cluster === "" ? [] : ofGroups[tree.groupOf[index]].map((name) => `${cluster}/${name}`),
    )
    .slice(0, MAX_SUGGESTIONS);
}

/** The first members whose short name or key matches a text, in any case. */
function membersMatching(
  text: string,
  { tree }: MeshSize,
  isMatch: (shortName: string, wanted: string) => boolean,
): string[] {
  if (tree?.live === undefined || text === "") return [];
  const asKey = Object.values(livePartsOf(tree))
    .flat()
    .map((part) => `${part}-${text}`);
  const wanted = [text, ...asKey].map((each) => each.toLowerCase());
  const isWanted = (name: string): boolean => wanted.some((each) => isMatch(name, each));
  return findMembers(tree, (name) => isWanted(name.toLowerCase()))
    .slice(0, MAX_SUGGESTIONS)
    .map(({ name }) => name);
}

/** The first clusters of the tree that begin with a text, or the agents of the cluster that it names. */
function treeNamesAfter(text: string, { tree }: MeshSize): string[] {
  if (tree === undefined || text === "") return [];
  const [head] = text.split("/");
  const names = [...agentsOfCluster(tree, head), ...tree.clusterNames];
  return names.filter((name) => name.startsWith(text)).slice(0, MAX_SUGGESTIONS);
}

/** The first agents of a role, such as `pump` or `pump-2`, or the first clusters of a group. A whole name ranks before a beginning. */
function namesOfPart(text: string, { tree }: MeshSize): string[] {
  if (tree === undefined || text === "") return [];
  const wanted = text.toLowerCase();
  const matching = (isMatch: (name: string) => boolean): string[] => {
    const found: string[] = [];
    for (const [index, cluster] of tree.clusterNames.entries()) {
      if (found.length >= MAX_SUGGESTIONS) break;
      if (isMatch(cluster.toLowerCase())) found.push(cluster);
      else
        for (const agent of agentNamesIn(tree, index))
          if (isMatch(agent.toLowerCase())) found.push(`${cluster}/${agent}`);
    }
    return found;
  };
  const whole = matching((name) => name === wanted || name.replace(/-\d+$/, "") === wanted);
  return (whole.length > 0 ? whole : matching((name) => name.startsWith(wanted))).slice(
    0,
    MAX_SUGGESTIONS,
  );
}

function numbersIn(text: string): number[] {
  return (TREE_ADDRESS.exec(text) ?? []).slice(1).filter(Boolean).map(Number);
}

function limitsOf(size: MeshSize): number[] {
  return [size.sectors, size.clustersPerSector, size.agentsPerCluster];
}

function addressOf(numbers: readonly number[]): string {
  return numbers.map((number, level) => `${LEVELS[level]}-${number}`).join("/");
}
