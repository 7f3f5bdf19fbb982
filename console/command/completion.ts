/** Tab completion of commands, flags, fixed choices, and addresses level by level. */
import {
  agentsOfCluster,
  findMembers,
  type KnownTree,
  livePartsOf,
} from "../dashboard/tree-names.ts";
import { COMMON_FLAGS, flagsOf } from "./arguments.ts";
import type { Command, Parameter } from "./command.ts";
import type { Size } from "./mesh-connection.ts";
import { isForRepl } from "./typed-line.ts";

/** REPL keywords that are not commands. */
export const REPL_WORDS: readonly string[] = Object.freeze([".exit", "clear"]);

/** With more matching members, only their next letters are offered. */
const MAX_LISTED_MEMBERS = 100;

/** The completions for the end of `line`, and the fragment they would replace. */
export function complete(
  line: string,
  commands: readonly Command[],
  size: Size,
): [candidates: string[], fragment: string] {
  const words = line.split(/\s+/).filter((word) => word !== "");
  const fragment = /\s$/.test(line) || line === "" ? "" : (words.pop() ?? "");
  const offered = candidates(words, fragment, commands, size);
  const fitting = offered.filter((word) => word.startsWith(fragment));
  // Add a space after a unique match, unless it is an address that has a deeper level.
  if (fitting.length === 1 && !mayGoDeeper(fitting[0], size)) return [[`${fitting[0]} `], fragment];
  return [fitting, fragment];
}

function mayGoDeeper(word: string, { tree }: Size): boolean {
  if (tree?.clusterNames.includes(word) === true) return true;
  return word.startsWith("sector-") && word.split("/").length < 3;
}

/** Completes an address, one level at a time. */
export function addresses(fragment: string, size: Size): string[] {
  const [sector, cluster, ...deeper] = fragment.split("/");
  if (size.tree !== undefined && !sector.startsWith("sector-"))
    return treeNames(fragment, size.tree);
  if (deeper.length > 1) return [];
  if (deeper.length === 1) {
    return numbered(`${sector}/${cluster}/agent-`, size.agentsPerCluster);
  }
  if (cluster !== undefined) return numbered(`${sector}/cluster-`, size.clustersPerSector);
  return ["orchestrator", ...numbered("sector-", size.sectors)];
}

/** The agents of a cluster, or else groups and roles. A group's clusters follow once its name is typed. */
function treeNames(fragment: string, tree: KnownTree): string[] {
  const { clusterNames, parts } = tree;
  const [head, below] = fragment.split("/");
  if (below !== undefined) return agentsOfCluster(tree, head);
  const begun = parts.filter((part) => part.startsWith(head));
  const clusters = begun.length > 1 ? [] : clusterNames.filter((name) => name !== "");
  const members = begun.length > 1 ? [] : shortNames(head, tree);
  return [...new Set([...parts, ...clusters, ...members, "orchestrator", "sector-1"])];
}

/** The short names of members that begin with a fragment. If they are many, each is cut after the first letter in which they differ. */
function shortNames(fragment: string, tree: KnownTree): string[] {
  const names = findMembers(tree, (name) => name.startsWith(fragment))
    .flatMap(({ shortName, name }) => (shortName === name ? [] : shortName))
    .sort();
  if (names.length <= MAX_LISTED_MEMBERS) return names;
  const [first, last] = [names[0], names[names.length - 1]];
  let shared = 0;
  while (shared < first.length && first[shared] === last[shared]) shared++;
  return names.map((name) => name.slice(0, shared + 1));
}

/** What `add` takes: groups with `max`, and each cluster's roles with `max`. */
function liveParts({ tree }: Size): string[] {
  if (tree?.live === undefined) return [];
  const { groups } = tree.live;
  const roles = tree.clusterNames.flatMap((name, cluster) =>
    name === "" ? [] : groups[tree.groupOf[cluster]].liveRoles.map((role) => `${name}/${role}`),
  );
  return [...livePartsOf(tree).groups, ...roles];
}

/** What `find` takes, apart from the exports that only children run. */
function rolesAndKinds({ tree, kinds = [], remoteKinds = [] }: Size): string[] {
  const own = kinds.filter((kind) => !remoteKinds.includes(kind));
  return [...new Set([...(tree?.roleNames ?? []), ...own])];
}

function candidates(
  words: readonly string[],
  fragment: string,
  commands: readonly Command[],
  size: Size,
): string[] {
  const usable = commands.filter(isForRepl);
  const names = usable.map(({ name }) => name);
  if (words.length === 0) return [...names, ...REPL_WORDS];
  const command = usable.find(({ name }) => name === words[0]);
  if (command === undefined) return [];
  const offer = (parameter: Parameter | undefined): string[] => {
    if (parameter?.complete === "address") return addresses(fragment, size);
    if (parameter?.complete === "worker")
      return [...numbered("worker-", size.workers), ...addresses(fragment, size)];
    if (parameter?.complete === "part") return liveParts(size);
    if (parameter?.complete === "role") return rolesAndKinds(size);
    if (parameter?.complete === "command") return names;
    return [...(parameter?.complete ?? [])];
  };
  const waiting = flagBefore(command, words);
  if (waiting !== undefined) return offer(waiting);
  if (!fragment.startsWith("-")) return offer(nextPlace(command, words));
  return [...flagsOf({ ...command.parameters, ...COMMON_FLAGS }).keys()].map((flag) => `--${flag}`);
}

/** The parameter whose flag is the last word and still needs its value. */
function flagBefore(command: Command, words: readonly string[]): Parameter | undefined {
  const last = words[words.length - 1];
  const flag = last.startsWith("--") ? flagsOf(command.parameters).get(last.slice(2)) : undefined;
  return flag?.value === undefined ? undefined : flag;
}

/** The positional parameter that comes next. */
function nextPlace(command: Command, words: readonly string[]): Parameter | undefined {
  const places = Object.values(command.parameters).filter(({ place }) => place !== undefined);
  const given = words.slice(1).filter((word, index) => {
    return !word.startsWith("-") && flagBefore(command, words.slice(0, index + 1)) === undefined;
  });
  return places[given.length];
}

function numbered(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}${index + 1}`);
}
