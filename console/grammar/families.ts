/** Synonym families (families.txt), matched by stem, so that what is learned about one word applies to its synonyms. */

import { readFileSync } from "node:fs";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";

/** Irregular forms that suffix stripping cannot handle. */
const IRREGULAR = tableOfWords(
  "froze frozen=freeze,sent=send,told=tell,said=say,gone went=go,did done=do,made=make,took taken=take," +
    "gave given=give,kept=keep,held=hold,lost=lose,ran=run,shot=shoot,slept=sleep,broke broken=break," +
    "fell fallen=fall,got gotten=get,thought=think,knew known=know,undid undone=undo,slowest slower=slow," +
    "worst worse=bad,has had having=have,is are was were been being am=be,brought=bring,threw thrown=throw," +
    "began begun=begin,left=leave,spoke spoken=speak,wrote written=write,woke woken=wake,stood=stand,hung=hang," +
    "fought=fight,forgot forgotten=forget,stole stolen=steal,let=let,chose chosen=choose,drew=draw," +
    "grew grown=grow,came=come,saw seen=see,dying=die,lies lying=lie,thaws thawed thawing=thaw,using used=use," +
    "does=do,agents=agent,its=its,their=its,his=its,her=its,my=its,our=its,your=its,others=other," +
    "everybody=everyone,anybody=anyone,somebody=someone,synch synced syncing syncs=sync",
);

/** Reads groups such as `gone went=go,sent=send` as a map from each word to the value of its group. */
export function tableOfWords(groups: string): ReadonlyMap<string, string> {
  return new Map(
    groups.split(",").flatMap((group) => {
      const [words, value] = group.split("=");
      return words.split(" ").map((word) => [word, value] as const);
    }),
  );
}

const stems = new Map<string, string>();

/** The stem of a word. */
export function stemOf(word: string): string {
  return getOrCreate(stems, word, () => cut(IRREGULAR.get(word) ?? word));
}

function cut(word: string): string {
  if (!/^[a-z]{4,}$/.test(word)) return word;
  const bare = word
    .replace(/ies$/, "y")
    .replace(/(?<=s|x|z|ch|sh)es$|(?<![su])s$/, "")
    .replace(/(?<=[aeiouy].*[a-z])(?:ing|ed)$/, "");
  const single = bare === word ? bare : bare.replace(/([bdgklmnprt])\1$/, "$1");
  return single.replace(/(?<=..)e$/, "");
}

/** Stop words: politeness and pure grammar. */
export const FILLERS: ReadonlySet<string> = new Set(
  "a an the please kindly just that of to".split(" "),
);

/** A family that a phrase belongs to, and the phrase's length in words. */
export interface Kin {
  readonly name: string;
  readonly length: number;
}

/** Maximum words in a family phrase. */
const LONGEST = 5;

/** A trie of phrases by stem: the families of the phrase so far, and its continuations. */
interface PhraseTrie {
  readonly names: string[];
  readonly next: Map<string, PhraseTrie>;
}

/** Loaded on first use. */
let families: PhraseTrie | undefined;

function readFamilies(): PhraseTrie {
  const root: PhraseTrie = { names: [], next: new Map() };
  const text = readFileSync(new URL("./families.txt", import.meta.url), "utf8");
  for (const [, name, members] of text.matchAll(/^([a-z]+): (.+)$/gm))
    for (const member of members.split(",")) {
      const words = member
        .trim()
        .split(/[\s-]+/)
        .map(stemOf);
      let node = root;
      for (const word of words) {
        if (FILLERS.has(word)) continue;
        node = getOrCreate(node.next, word, () => ({ names: [], next: new Map() }));
      }
      if (!node.names.includes(name)) node.names.push(name);
    }
  return root;
}

/** The families of the phrases that start at `at`, longest phrase first. */
export function kinAt(stems: readonly string[], at: number): readonly Kin[] {
  families ??= readFamilies();
  const kin: Kin[] = [];
  let node = families.next.get(stems[at]);
  for (let length = 1; node !== undefined && length <= LONGEST; length++) {
    kin.unshift(...node.names.map((name) => ({ name, length })));
    node = node.next.get(stems[at + length]);
  }
  return kin;
}

/** The families of one word. */
export function familiesOf(word: string): readonly string[] {
  families ??= readFamilies();
  return families.next.get(stemOf(word))?.names ?? [];
}
