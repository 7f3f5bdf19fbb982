/** Finds the names of a tree in a sentence. */
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { agentNamesIn, type KnownTree, livePartsOf } from "../dashboard/tree-names.ts";

/** What a name stands for: one agent, one cluster, or the agents of a role or of a group with several clusters. */
export type Extent = "agent" | "cluster" | "several";

/** Gives the text that replaces a name, for which the sentence has these `words`. */
type Replace = (name: string, words: string) => string;

/** A name is not part of a longer word, an address or a quotation. */
const BEFORE = String.raw`(?<![\w/:"'-])`;
/** The end of a child's path, without the full stop of a sentence. */
export const CHILD_NAME: string = String.raw`/[^\s/:,;?!"']*[^\s/:,;?!"'.]`;
/** A word that may be a cluster's key, such as `oslo`. Shorter keys are too often ordinary words. */
const KEY = new RegExp(String.raw`${BEFORE}[a-z][\w-]{2,}(?![\w/:"-])`, "gi");
const ARTICLES = "(?:(?:the|my|our|all) )*";

/** The words of one tree. Names are matched in any case, and replaced in the tree's own spelling. */
export class TreeWords {
  readonly #tree: KnownTree;
  /** Matches what can only be meant as a name, whether or not the tree has it: `line-7`, `office/reader`, `cab07`. */
  readonly #certain: RegExp;
  /** Matches what may also be ordinary words: `office`, `the lamps`, `lamp p17`. */
  readonly #possible: RegExp;
  /** By each name in lower case, and by an agent's name without its cluster: the full names. Built on first use. */
  #spellings: Map<string, string[]> | undefined;

  /** Without a tree, no word is a name. */
  constructor(tree: KnownTree = { clusterNames: [], groupOf: [], agentNames: [], parts: [] }) {
    this.#tree = tree;
    const anyOf = (words: readonly string[]): string =>
      `(?:${[...new Set(words)].join("|") || "(?!)"})`;
    const part = anyOf(tree.parts);
    // In a tree with `cab07`, `cab99` is a mistaken name too.
    const coded = anyOf(
      tree.parts.filter((name) => /\d/.test(name)).map((name) => name.replaceAll(/\d+/g, "\\d+")),
    );
    const { groups, roles } = livePartsOf(tree);
    const forms = [
      // A member's key needs no digit. The name of one that has left must not read as ordinary words.
      String.raw`${anyOf(groups)}-[\w-]+/[\w-]+`,
      String.raw`(?:${part}|${coded})(?:-\d+)?/[\w-]+`,
      String.raw`${part}-(?:\w+-)*\w*\d[\w-]*`,
      String.raw`${anyOf([...groups, ...roles])}-[\w-]+`,
      coded,
    ];
    this.#certain = new RegExp(
      String.raw`${BEFORE}${anyOf(forms)}(?:${CHILD_NAME})?(?![\w:-])`,
      "gi",
    );
    this.#possible = new RegExp(
      String.raw`${BEFORE}${ARTICLES}(${part})(?:e?s|([ -][\w-]+))?(?![\w/:"-])`,
      "gi",
    );
  }

  /** Whether a text has a word that can only be a name. */
  hasName(text: string): boolean {
    return text.search(this.#certain) >= 0;
  }

  /** What an address stands for; undefined if it is not of the tree. */
  extentOf(address: string): Extent | undefined {
    const { clusterNames, parts } = this.#tree;
    if (address !== "" && clusterNames.includes(address)) return "cluster";
    if (parts.includes(address)) return "several";
    if (!this.hasName(address)) return undefined;
    const [, own, child] = address.split("/");
    if (child !== undefined) return "agent";
    if (own === undefined)
      return livePartsOf(this.#tree).roles.some((role) => address.startsWith(`${role}-`))
        ? "agent"
        : "cluster";
    return parts.includes(own) && this.#fullName(address) === undefined ? "several" : "agent";
  }

  /** Whether the tree has exactly one cluster or agent of this name. */
  isUnique(name: string): boolean {
    return this.#fullName(name) !== undefined;
  }

  /** Replaces each word that can only be a name by what `replace` makes of that name. */
  withNames(sentence: string, replace: (name: string) => string): string {
    return sentence.replaceAll(this.#certain, (word) => replace(this.#fullName(word) ?? word));
  }

  /** The only cluster that has this word as its key: `site-oslo` for "Oslo". */
  clusterOfKey(word: string): string | undefined {
    const names = this.#tree.parts.flatMap((part) => this.#fullName(`${part}-${word}`) ?? []);
    const clusters = names.filter((name) => !name.includes("/"));
    return clusters.length === 1 && word.search(KEY) === 0 ? clusters[0] : undefined;
  }

  /** Replaces the words that may be names. */
  withPossibleNames(sentence: string, replace: Replace): string {
    return this.#withParts(sentence, replace).replaceAll(KEY, (word) => {
      const cluster = this.clusterOfKey(word);
      return cluster === undefined ? word : replace(cluster, word);
    });
  }

  #withParts(sentence: string, replace: Replace): string {
    return sentence.replaceAll(this.#possible, (words, part: string, next = "") => {
      const one = next === "" ? undefined : this.#fullName(`${part}-${next.slice(1)}`);
      if (one !== undefined) return replace(one, words);
      if (next.startsWith("-")) return words;
      const name = this.#tree.parts.find((each) => each.toLowerCase() === part.toLowerCase());
      return replace(name ?? part, words.slice(0, words.length - next.length)) + next;
    });
  }

  /** Call it when the members of the tree have changed. */
  forgetSpellings(): void {
    this.#spellings = undefined;
  }

  /** The cluster or agent that a word names; undefined unless there is exactly one. */
  #fullName(word: string): string | undefined {
    this.#spellings ??= spellingsOf(this.#tree);
    const names = this.#spellings.get(word.toLowerCase()) ?? [];
    return names.length === 1 ? names[0] : names.find((name) => name === word);
  }
}

function spellingsOf(tree: KnownTree): Map<string, string[]> {
  const spellings = new Map<string, string[]>();
  const add = (word: string, name: string): void =>
    void getOrCreate(spellings, word.toLowerCase(), () => []).push(name);
  for (const [index, cluster] of tree.clusterNames.entries()) {
    if (cluster !== "") add(cluster, cluster);
    for (const own of agentNamesIn(tree, index))
      for (const word of own === "" ? [] : [own, `${cluster}/${own}`])
        add(word, `${cluster}/${own}`);
  }
  return spellings;
}
