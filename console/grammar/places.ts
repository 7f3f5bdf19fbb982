/**
 * Parses spoken addresses (`cluster 7-4`, `the fourth cluster of sector 7`, `agent 12, s7 c4`), workers and agent
 * classes.
 */

import type { ImpedanceClass } from "../../base/coordination/topology/impedance-class.ts";
import { rankOf, replaced } from "./amounts.ts";
import { type Token, textOf } from "./tokens.ts";

type Level = "sector" | "cluster" | "agent" | "worker";
/** The parts of an address that were given. */
type Place = Partial<Record<Level, number>>;
interface Named extends Token {
  readonly place?: Place;
}

const NOUNS: readonly (readonly [Level, RegExp])[] = [
  ["sector", /^(?:sectors?|sektor|secs?|s)(\d*)$/],
  ["cluster", /^(?:clusters?|cl|c)(\d*)$/],
  ["agent", /^(?:agents?|ag|a)(\d*)$/],
  ["worker", /^(?:workers?|threads?|shards?|w)(\d*)$/],
];
/** Words that may join the parts of one address. Punctuation separates more strongly than a word. */
const JOINTS = /^(?:of|in|from|on|at|the|within|inside|over|its?|[,()/-])$/;
const WIDEST = 4;

/** Replaces addresses, workers and classes with placeholder tokens. */
export function withPlaces(tokens: readonly Token[]): readonly Token[] {
  const parts = joined(partsOf(tokens));
  return withClasses(parts.map((token, at) => marked(token, at, parts)));
}

/** Marks each address part separately: `agents 12 and 19 in cluster 7-4` has three. */
function partsOf(tokens: readonly Token[]): readonly Named[] {
  const word = (at: number): string => tokens[at]?.word ?? "";
  const parts: Named[] = [];
  for (let at = 0; at < tokens.length; at++) {
    const token = tokens[at];
    if (token.noun === "place") {
      parts.push({ ...token, place: addressIn(token.word) });
      continue;
    }
    if (token.word === "orchestrator") {
      parts.push({ ...token, word: "S", value: "orchestrator", noun: "orchestrator" });
      continue;
    }
    if (/^(?:threat|fork)$/.test(token.word) && word(at + 1) === "N") {
      const value = `${token.word}-${tokens[at + 1].value}`;
      parts.push({ word: "I", value, noun: token.word, from: token.from, to: tokens[at + 1].to });
      at++;
      continue;
    }
    const [level, number] = nounIn(token.word);
    if (level !== undefined && number !== undefined) {
      parts.push({ ...token, place: { [level]: number } });
      continue;
    }
    const ranked = rankedAt(tokens, at);
    if (ranked !== undefined) {
      parts.push({ ...token, to: tokens[ranked.end].to, place: ranked.place });
      at = ranked.end;
      continue;
    }
    // A single letter is a noun only before a number: not in `a 10 s wait`.
    if (
      level === undefined ||
      token.word === "a" ||
      (token.word.length < 2 && word(at + 1) !== "N")
    ) {
      parts.push(token);
      continue;
    }
    const first = /^(?:number|no|nr|#|num)$/.test(word(at + 1)) ? at + 2 : at + 1;
    if (tokens[first]?.noun === "place") {
      // "Sectors 7-9" is a range of sectors, not a cluster.
      if (level !== "cluster" && /^\d+-\d+$/.test(tokens[first].word)) {
        parts.push({ word: "S", noun: "sector", from: token.from, to: tokens[first].to });
        at = first;
      }
      continue;
    }
    if (word(first) !== "N" || /^levels?$/.test(word(first + 1))) {
      parts.push(token);
      continue;
    }
    at = listed(tokens, at, first, level, parts);
  }
  return parts;
}

/** Adds the parts of a list such as `agents 12, 19 and 20`, and returns the index of its last token. */
function listed(
  tokens: readonly Token[],
  noun: number,
  first: number,
  level: Level,
  parts: Named[],
): number {
  const isList = tokens[noun].word.endsWith("s") && tokens[noun].word.length > 2;
  let at = first;
  for (let from = noun; ;) {
    parts.push({
      word: "place",
      from: tokens[from].from,
      to: tokens[at].to,
      place: { [level]: Number(tokens[at].value) },
    });
    let next = at + 1;
    while (/^(?:,|and|&)$/.test(tokens[next]?.word ?? "")) next++;
    if (!isList || next === at + 1 || tokens[next]?.word !== "N") return at;
    for (const between of tokens.slice(at + 1, next)) parts.push(between);
    from = next;
    at = next;
  }
}

function nounIn(word: string): [Level | undefined, number | undefined] {
  for (const [level, names] of NOUNS) {
    const digits = names.exec(word)?.[1];
    if (digits !== undefined) return [level, digits === "" ? undefined : Number(digits)];
  }
  return [undefined, undefined];
}

/** `the fourth cluster`, `the 12th agent`, `the twenty first agent`. */
function rankedAt(
  tokens: readonly Token[],
  start: number,
): { readonly place: Place; readonly end: number } | undefined {
  let at = start;
  let rank = 0;
  if (tokens[at].word === "N") rank = Number(tokens[at++].value);
  const word = tokens[at]?.word;
  const isWritten = at > start && /^(?:st|nd|rd|th)$/.test(word ?? "");
  const more = rankOf(word);
  if (!isWritten && (more === undefined || (at > start && (rank < 20 || more > 9))))
    return undefined;
  const noun = tokens[at + 1]?.word ?? "";
  const [level] = noun.length > 3 && !noun.endsWith("s") ? nounIn(noun) : [undefined];
  return level && { place: { [level]: isWritten ? rank : rank + (more ?? 0) }, end: at + 1 };
}

function addressIn(written: string): Place {
  const [sector, cluster, agent] = (written.match(/\d+/g) ?? []).map(Number);
  return { sector, cluster, ...(agent !== undefined && { agent }) };
}

/** Merges adjacent parts into addresses, closest first. */
function joined(parts: readonly Named[]): readonly Named[] {
  const all = [...parts];
  for (let gap = 0; gap <= WIDEST; gap += 0.5) {
    for (let at = 0; at < all.length; at++) {
      const next = nextPart(all, at, gap);
      if (next === undefined) continue;
      all.splice(at, next - at + 1, {
        word: "place",
        from: all[at].from,
        to: all[next].to,
        place: { ...all[at].place, ...all[next].place },
      });
      at = -1;
    }
  }
  return all;
}

/** The index of the next part that extends the address at `at`, if it is exactly `gap` away. */
function nextPart(all: readonly Named[], at: number, gap: number): number | undefined {
  const place = all[at].place;
  if (place === undefined || place.worker !== undefined) return undefined;
  let distance = 0;
  for (let next = at + 1; next < all.length; next++) {
    const other = all[next].place;
    if (other !== undefined) {
      const fits =
        other.worker === undefined && Object.keys(other).every((level) => !(level in place));
      return fits && distance === gap ? next : undefined;
    }
    if (!JOINTS.test(all[next].word)) return undefined;
    distance += /\w/.test(all[next].word) ? 1 : 1.5;
  }
  return undefined;
}

const DEPTH = ["sector", "cluster", "agent"] as const;
const isWhole = (place: Place): boolean =>
  DEPTH.slice(0, depthOf(place)).every((level) => place[level] !== undefined);
const depthOf = (place: Place): number =>
  DEPTH.findLastIndex((level) => place[level] !== undefined);

/**
 * Turns a part into a placeholder, taking missing levels from elsewhere in the sentence: `restart agent 7 … it's in
 * sector 4, cluster 1`.
 */
function marked(token: Named, at: number, all: readonly Named[]): Token {
  const { place, from, to } = token;
  if (place === undefined) return token;
  if (place.worker !== undefined) return { word: "W", value: `worker-${place.worker}`, from, to };
  const others = all
    .map((other, where) => ({ place: other.place, distance: Math.abs(where - at - 0.25) }))
    .filter((other) => other.place !== undefined && other.place !== place)
    .sort((one, other) => one.distance - other.distance)
    .map((other) => other.place as Place);
  const isContext =
    isWhole(place) && others.some((other) => !isWhole(other) && depthOf(other) > depthOf(place));
  const noun = DEPTH[depthOf(place)];
  const word = noun === "agent" ? "A" : "S";
  // This part only locates another one.
  if (isContext) return { word: "there", from, to };
  const whole = { ...place };
  for (const other of others) {
    if (isWhole(whole)) break;
    const upper = DEPTH.slice(0, depthOf(place)).filter((level) => other[level] !== undefined);
    if (upper.every((level) => whole[level] === undefined || whole[level] === other[level]))
      for (const level of upper) whole[level] = other[level] as number;
  }
  const levels = DEPTH.slice(0, depthOf(place) + 1).map((level) => `${level}-${whole[level]}`);
  const value = isWhole(whole) ? levels.join("/") : undefined;
  return { word, value, noun, from, to };
}

/** Pattern for a class by its letter, its name, or another word for its agents. */
const named = (letter: string, name: string, others: string): RegExp =>
  new RegExp(`^(?:class[ _]${letter}(?:[ _]${name})?|${others})(?= |$)`);

const CLASSES: readonly (readonly [ImpedanceClass, RegExp])[] = [
  ["CLASS_A_EDGE", named("a", "edge", "edge(?! case)")],
  ["CLASS_B_SERVERLESS", named("b", "serverless", "serverless|lambdas?")],
  ["CLASS_C_PERSISTENT", named("c", "persistent", "persistent")],
  ["CLASS_D_GPU", named("d", "gpu", "gpus?|graphics? cards?|jetsons?")],
  [
    "CLASS_E_LOCAL",
    named(
      "e",
      "local",
      "raspberry pis?|raspberr(?:y|ies)|rpis?|pis?|iot|" +
        "local(?= (?:class|agents?|machines?|devices?|hardware|ones?|nodes?|boxes))",
    ),
  ],
  ["CLASS_F_HUMAN", named("f", "human", "humans?")],
];

function withClasses(tokens: readonly Token[]): readonly Token[] {
  return replaced(tokens, (at) => {
    const ahead = textOf(tokens.slice(at, at + 3));
    for (const [value, pattern] of CLASSES) {
      const length = pattern.exec(ahead)?.[0].split(" ").length;
      if (length !== undefined) return { token: { word: "C", value }, length };
    }
    return undefined;
  });
}
