/**
 * Lets the grammar read sentences about named agents and the places of a tree. It knows only numeric addresses, and
 * would read a key as words. So each name is replaced with the address of an agent or cluster that no mesh has, each kind
 * and role with that of a sector, and the names are put back into the result.
 */
import { keyOfName } from "../../base/api/named/name.ts";
import type { KnownTree } from "../dashboard/tree-names.ts";
import { CHILD_NAME, type Extent, TreeWords } from "./tree-words.ts";
import type { Understanding } from "./understand.ts";

/** The number of the first sector that stands for something. No mesh has so many sectors. */
const FIRST_SECTOR = 900_001;
const STAND_IN = /sector-9\d{5}(?:\/cluster-1(?:\/agent-1)?)?/g;
/** A child's address, and its path below a numeric address. */
const CHILD = new RegExp(
  String.raw`\b(?:(?:[\w-]+/)?spawned-\d+(?:${CHILD_NAME})?|sector-\d+/cluster-\d+/agent-\d+${CHILD_NAME})`,
  "g",
);
const BELOW_SECTOR = { several: "", cluster: "/cluster-1", agent: "/cluster-1/agent-1" };
/** The commands for which a kind's plain word, as in "the services", may mean that kind. They carry no free text. */
const TAKES_KIND: ReadonlySet<string | null> = new Set(["status", "agents", "top", "heal"]);

/** The places in a sentence where a word can only be a name. Elsewhere, a key such as `slow` is an ordinary word. */
const KEY_PLACES: readonly RegExp[] = [
  /(?<=^(?:why )?is )[^\s:]+(?= [a-z]+[\s.?!]*$)/i,
  /(?<=\b(?:route around|stop avoiding) )[^\s:]+?(?=[\s.?!]*$)/i,
];

/** The stand-ins of one conversation. */
export class StandIns {
  readonly #kinds: readonly string[];
  readonly #services: readonly string[];
  /** Matches a name in a sentence, without the punctuation after it. */
  readonly #namePattern: RegExp;
  readonly #tree: TreeWords;
  /** The names that have a stand-in, in the order of their sectors. */
  #names: string[] = [];
  /** By name: the ordinary words that the sentence last had for it, such as "the lamps". A message keeps those. */
  readonly #spoken = new Map<string, string>();

  /** `kinds` are the names of the mesh's kinds, `services` those of its services, and `tree` those in its tree. */
  constructor(kinds: readonly string[], services: readonly string[] = [], tree?: KnownTree) {
    this.#tree = new TreeWords(tree);
    this.#services = services;
    this.#kinds = kinds;
    const anyKind = kinds.map(escaped).join("|") || "(?!)";
    const name = String.raw`(?<![\p{L}\p{N}_$-])(?:${anyKind}):[^\s"]+?(?=[.,;?!]*(?:[\s"]|$))`;
    this.#namePattern = new RegExp(name, "gu");
  }

  /** The stand-in of a name, valid until {@link clear}. Any other address is returned as it is. */
  of(address: string): string {
    const extent = this.#extentOf(address);
    if (extent === undefined) return address;
    if (!this.#names.includes(address)) this.#names.push(address);
    return `sector-${FIRST_SECTOR + this.#names.indexOf(address)}${BELOW_SECTOR[extent]}`;
  }

  #extentOf(address: string): Extent | undefined {
    if (!address.includes(":"))
      return address.search(CHILD) === 0 ? "agent" : this.#tree.extentOf(address);
    return address.endsWith(":*") ? "several" : "agent";
  }

  /** Whether an address is a name of the tree, or is meant as one. */
  isTreeName(address: string): boolean {
    return this.#tree.extentOf(address) !== undefined;
  }

  /** Whether the tree has exactly one cluster or agent of this name. */
  isUnique(name: string): boolean {
    return this.#tree.isUnique(name);
  }

  /** Whether a text has a word that can only be a name of the tree. */
  hasTreeName(text: string): boolean {
    return this.#tree.hasName(text);
  }

  /** Whether a word is the name of one cluster, or its key. */
  namesCluster(word: string): boolean {
    return (
      this.#tree.clusterOfKey(word) !== undefined ||
      (this.#tree.hasName(word) && this.#tree.extentOf(word) === "cluster")
    );
  }

  /** Call it when the members of the tree have changed. */
  noteMembersChanged(): void {
    this.#tree.forgetSpellings();
  }

  /** Forgets all stand-ins. Call it between sentences. */
  clear(): void {
    this.#names = [];
    this.#spoken.clear();
  }

  /** The sentence with stand-ins in place of its names. */
  hide(sentence: string): string {
    let said = sentence;
    for (const place of KEY_PLACES)
      said = said.replace(place, (key) => this.#serviceOf(key) ?? key);
    said = said.replaceAll(this.#namePattern, (name) => this.of(name));
    said = said.replaceAll(CHILD, (name) => this.of(name));
    return this.#tree.withNames(said, (name) => this.of(name));
  }

  /** Like {@link hide}, also for names of the tree that may be ordinary words. */
  hideAll(sentence: string): string {
    return this.#tree.withPossibleNames(this.hide(sentence), (name, words) => {
      this.#spoken.set(name, words);
      return this.of(name);
    });
  }

  /** The name of the only service that has this key. */
  #serviceOf(key: string): string | undefined {
    const names = this.#services.filter((name) => keyOfName(name) === key);
    return names.length === 1 ? names[0] : undefined;
  }

  /** An interpretation with names in place of its stand-ins. */
  reveal(meaning: Understanding): Understanding {
    if (this.#names.length === 0) return meaning;
    const args = Object.entries(meaning.arguments).map(([name, value]) => [
      name,
      Array.isArray(value) ? value.map((item) => this.#revealed(item)) : this.#revealed(value),
    ]);
    const nearest = meaning.nearest.map((line) => this.#withNames(line, false));
    return { ...meaning, arguments: Object.fromEntries(args), nearest };
  }

  /** Interprets a sentence that may mention agents or a kind, by passing it to `understand` with stand-ins. */
  read(sentence: string, understand: (sentence: string) => Understanding): Understanding {
    const hidden = this.hide(sentence);
    for (const kind of hidden === sentence ? this.#kinds : []) {
      const word = String.raw`(?<=^|\s)(?:(?:the|my|our|all) )*${escaped(kind)}(?:e?s)?(?=[\s.,;?!]|$)`;
      const said = sentence.replace(new RegExp(word, "iu"), () => this.of(`${kind}:*`));
      if (said === sentence) continue;
      const meaning = this.reveal(understand(said));
      const isAboutKind = Object.values(meaning.arguments).includes(`${kind}:*`);
      if (isAboutKind && TAKES_KIND.has(meaning.command)) return meaning;
    }
    const meaning = this.#readHidden(hidden, understand);
    const said = this.hideAll(sentence);
    if (said === hidden) return meaning;
    // A word such as "office" is a name only if the sentence then has it as an argument, and not within a message.
    const named = this.#readHidden(said, understand);
    const isArgument = Object.values(named.arguments)
      .flat()
      .some(
        (value) =>
          this.#names.includes(value as string) && !hidden.includes(this.of(value as string)),
      );
    // Several places make one command each, which `understandEach` finds.
    const isList = !named.understood && (said.match(STAND_IN)?.length ?? 0) > 1;
    return isArgument || isList || !meaning.understood ? named : meaning;
  }

  /** The grammar knows incidents only of sectors, and the command takes a tree's clusters too. */
  #readHidden(hidden: string, understand: (sentence: string) => Understanding): Understanding {
    const asSectors = hidden.replaceAll(/(?<=sector-9\d{5})\/cluster-1(?!\/)/g, "");
    const ofSector = asSectors === hidden ? undefined : understand(asSectors);
    return this.reveal(ofSector?.command === "incident" ? ofSector : understand(hidden));
  }

  #revealed<Value>(value: Value): Value | string {
    return typeof value === "string" ? this.#withNames(value, value.includes(" ")) : value;
  }

  #withNames(text: string, isFreeText: boolean): string {
    return text.replaceAll(STAND_IN, (standIn) => {
      const sector = Number.parseInt(standIn.slice("sector-".length), 10);
      const name = this.#names[sector - FIRST_SECTOR] ?? standIn;
      return isFreeText ? (this.#spoken.get(name) ?? name) : name;
    });
  }
}

/** A kind's name as a pattern. Of its characters, only `$` is special. */
function escaped(kind: string): string {
  return kind.replaceAll("$", "\\$");
}
