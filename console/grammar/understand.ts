/**
 * Maps a natural-language sentence to a command, without running it. The classifiers are trained on thousands of
 * model-written, model-labelled sentences (phrasebook.txt). A read-only request gets the benefit of the doubt; a
 * request to change the mesh has to be unambiguous.
 *
 *   sentence ─▶ words and placeholders ─▶ mood × meaning ─▶ arguments ─▶ unambiguous? ─▶ command
 */

import { defined } from "../../base/coordination/primitives/values.ts";
import { readWords } from "../command/arguments.ts";
import { targetOf } from "../command/blast-radius.ts";
import { argumentsSchema, type Command, checkArguments } from "../command/command.ts";
import { readCall } from "../command/method-call.ts";
import { wordsOf } from "../command/words.ts";
import { writtenCommand } from "../command/written-command.ts";
import { UsageError } from "../terminal/exit.ts";
import type { Guess } from "./classifier.ts";
import { type Call, COMPARING, callOf } from "./lines.ts";
import { hintsAtScope, isCancelled, isNoneOf, isOnlyTime, mayForbid } from "./negation-guard.ts";
import { Reader } from "./reader.ts";
import { LONGEST, type Token, textOf, tidied } from "./tokens.ts";

/** The interpretation of a sentence. */
export interface Understanding {
  readonly understood: boolean;
  readonly command: string | null;
  /** The validated arguments of the command. */
  readonly arguments: Readonly<Record<string, unknown>>;
  /** Whether it would change the mesh. */
  readonly changes: boolean;
  /** Suggested command lines, if the sentence was not understood. */
  readonly nearest: readonly string[];
}

/** Loaded on first use, so that typed commands do not pay for it. */
let learned: Reader | undefined;
const reader = (): Reader => {
  learned ??= Reader.load();
  return learned;
};

/** Minimum probabilities for a change: that the sentence requests one, and that it requests this one. */
const ORDERED = 0.6;
const CLEAR = 0.6;
/** Minimum probability of a command when the sentence lacks only its target. */
const NAMED = 0.9;
/** How much likelier a change must be than its command's reads: `quarantine release` against `quarantine show`. */
const APART = 2;
/** Minimum probability of a read, and minimum ratio to the likeliest candidate, even a doubtful one. */
const FAINT = 0.05;
const NEARLY = 1 / 4;
/** Number of top meanings considered. */
const MAX_MEANINGS = 4;
/** Number of top meaning and mood pairs considered. The rest are neither chosen nor suggested. */
const MAX_INTENTS = 8;
const MAX_OFFERED = 3;

/** Interprets a sentence as one of these commands. Runs nothing. */
export function understand(sentence: string, table: readonly Command[]): Understanding {
  // `say` is never the meaning of a sentence.
  const commands = table.filter(({ name }) => name !== "say");
  const typed = calledCommand(sentence, commands) ?? typedCommand(sentence, commands);
  if (typed !== undefined) return typed;
  const said = tidied(sentence);
  if (said.length > LONGEST || TYPED.test(said)) return LOST;
  if (WHAT_IS_STUCK.test(said)) return typedCommand("why", commands) ?? LOST;
  const failing = WHO_IS_FAILING.exec(said)?.groups;
  if (failing !== undefined) {
    const args = { failing: true, within: failing.place ?? failing.selection };
    return checked({ command: "agents", args }, commands) ?? LOST;
  }
  const tokens = reader().tokensOf(said);
  // A bare command name, even misspelled, is treated as that typed command.
  const alone = tokens.length === 1 && /^\p{L}+$/u.test(said) ? tokens[0].word : "";
  if (commands.some(({ name }) => name === alone)) return typedCommand(alone, commands) ?? LOST;
  if (tokens.length === 0 || isOnlyTime(tokens) || !reader().isFamiliar(tokens)) return LOST;
  const intents = intentsIn(said, tokens, commands);
  return clearest(intents) ?? { ...LOST, nearest: nearest(suggestible(said, intents), commands) };
}

/** A word of letters and digits, such as a serial number. It is no amount, like `5m`, and no address, which has a hyphen. */
const CODE_WORD = /(?<![\w-])\p{L}+\d\w*/u;

/** Whether a sentence has a word that the grammar would ignore, although it may be the name of a target. */
export function hasStrangeWord(sentence: string): boolean {
  const said = tidied(sentence);
  const isStrange = (token: Token): boolean =>
    /^\p{L}/u.test(token.word) && !reader().isFamiliar([token]);
  return CODE_WORD.test(said) || reader().tokensOf(said).some(isStrange);
}

/** A question for whatever is stuck, which names no place. */
const WHAT_IS_STUCK =
  /^(?:(?:what|which|who|is|are|s|there|any\w*|some\w+|show|me|list|find|the|agents?|turns?)\W+)*(?:stuck|hung|hanging|stalled)(?:\W+(?:right|now|here|agents?|turns?))*\W*$/i;

/** A question for the agents that fail. A role or kind arrives as the address of a sector. */
const WHO_IS_FAILING =
  /^(?:which|what|(?:are|is)(?: there)?(?: any)?)(?: of)?(?: the)? (?:agents?|(?<selection>sector-\d+))(?: are| is| keep)? (?:failing|broken|crashing)(?: in (?<place>sector-\d+(?:\/cluster-\d+)?))?(?: right)?(?: now)?\W*$/i;

/** An agent in quarantine is down too, but the grammar reads "down" as the state offline. */
function withDown(meaning: Understanding, sentence: string): Understanding {
  const { state, ...others } = meaning.arguments;
  const isOffline = meaning.command === "agents" && state === "offline";
  if (!isOffline || !/\b(?:down|dead|crashed|unavailable)\b/i.test(sentence)) return meaning;
  return { ...meaning, arguments: { ...others, down: true } };
}

/** Words that ask a restart to discard the agents' state. */
const RESETTING =
  /\b(?:from scratch|(?:clean|blank) slate|(?:fresh|empty|new|clean|blank) state|wip(?:e|ed|ing))\b/i;

/** A restart in plain words keeps the agents' state, unless the sentence asks to discard it and forbids nothing. */
export function withReset(
  meaning: Understanding,
  sentence: string,
  commands: readonly Command[],
): Understanding {
  const restart = commands.find(({ name }) => name === "restart");
  if (meaning.command !== "restart" || restart?.parameters.reset === undefined) return meaning;
  const isReset = RESETTING.test(sentence) && !mayForbid(sentence) && !/\bkeep/i.test(sentence);
  if (!isReset || /\s--[a-z]/.test(sentence)) return meaning;
  return { ...meaning, arguments: { ...meaning.arguments, reset: true } };
}

/** An option, a method call, or unclosed JSON: a mistyped command gets an error, not a guess. */
const TYPED = /\s--[a-z]|\bmesh\.\w+\s*\(|[[{][^\]}]*$/;

/** The interpretation of a sentence that was not understood, without suggestions. */
export const LOST: Understanding = {
  understood: false,
  command: null,
  arguments: {},
  changes: false,
  nearest: [],
};

/** A candidate interpretation, its probability, and any reason not to run it. */
interface Intent {
  readonly found: Understanding;
  readonly share: number;
  readonly isDoubtful: boolean;
  /** Whether it was read as a change, or as the dry run or help page of one. */
  readonly isAboutChange: boolean;
  /** Whether it would change the whole mesh, although the sentence may have named a part. */
  readonly widens: boolean;
}

/** The candidates that may be suggested for a sentence that was not understood. */
function suggestible(sentence: string, intents: readonly Intent[]): readonly Intent[] {
  const forbids = mayForbid(sentence);
  return intents.filter(({ isAboutChange, widens }) => !widens && !(forbids && isAboutChange));
}

/** Commands that carry no message, so that any unread word may be their scope. */
const SCOPED = /^(?:freeze|thaw|heal|keys|stop)$/;

/** Whether a change accepts a scope but has none, so that it applies to the whole mesh. */
function isMeshWide({ command, changes, arguments: args }: Understanding): boolean {
  const mayBeScoped =
    SCOPED.test(command ?? "") || /^(?:cascade|scatter|broadcast)$/.test(command ?? "");
  return changes && mayBeScoped && targetOf({ ...args, to: undefined }) === "all";
}

/** The likeliest unambiguous candidate; undefined if another one is much likelier. */
function clearest(intents: readonly Intent[]): Understanding | undefined {
  const least = NEARLY * (intents[0]?.share ?? 0);
  return intents.find(
    ({ found, share, isDoubtful }) =>
      !isDoubtful && share >= Math.max(least, found.changes ? CLEAR : FAINT),
  )?.found;
}

/** The candidates that are valid commands, likeliest first. */
function intentsIn(
  sentence: string,
  tokens: readonly Token[],
  commands: readonly Command[],
): readonly Intent[] {
  const moods = reader().moods(tokens);
  const meanings = reader().meanings(tokens).slice(0, MAX_MEANINGS);
  const pairs = meanings.flatMap(({ label: meaning, share }) =>
    moods.flatMap(({ label: mood, share: own }) =>
      reader().isSaid(meaning, mood) ? [{ meaning, mood, share: share * own }] : [],
    ),
  );
  // Normalize over all candidates and the chance that nothing is requested.
  const nothing = moods.find(({ label }) => label === "nothing")?.share ?? 0;
  const whole = pairs.reduce((sum, { share }) => sum + share, nothing);
  const ordered = moods.find(({ label }) => label === "order")?.share ?? 0;
  return pairs
    .sort((one, other) => other.share - one.share)
    .slice(0, MAX_INTENTS)
    .flatMap(({ meaning, mood, share }) => {
      const filled = reader().fill(sentence, tokens, meaning, mood, commands);
      const call = callOf({ mood, meaning, args: filled.args }, commands);
      const found = call && checked(call, commands);
      // Drop a candidate whose mood disagrees with whether its command changes anything.
      const isReadOnly = found?.command === COMPARING ? mood === "look" : found?.changes === false;
      if (found === undefined || isReadOnly === (mood === "order")) return [];
      // The sentence is about an agent that it does not name, and that the conversation may supply.
      if (meaning === "why" && mood !== "help" && filled.args.agents === undefined) return [];
      const isCut = mood === "order" && reader().isCut(meaning, filled);
      const hidesScope = SCOPED.test(found.command ?? "") && hintsAtScope(sentence, filled.said);
      const widens = isMeshWide(found) && (hidesScope || isCut || filled.isPartial);
      const isDoubtful =
        widens ||
        isCut ||
        filled.isPartial ||
        isCancelled(sentence, found) ||
        (mood === "order" &&
          (!(ordered >= ORDERED && isApart(meaning, meanings)) ||
            isNoneOf(tokens, filled.said, found.command)));
      const isAboutChange = mood !== "look" && mood !== "watch";
      const kept = withDown(withReset(found, sentence, commands), sentence);
      return [{ found: kept, share: share / whole, isDoubtful, isAboutChange, widens }];
    });
}

/** Whether a change is clearly likelier than the read-only actions of the same command. */
function isApart(order: string, meanings: readonly Guess[]): boolean {
  const [name] = order.split(" ");
  let apart = 0;
  for (const { label, share } of meanings)
    if (label === order) apart += share;
    else if (label.split(" ")[0] === name && !reader().isSaid(label, "order"))
      apart -= APART * share;
  return apart >= 0;
}

/** The top candidates as command lines. */
function nearest(intents: readonly Intent[], commands: readonly Command[]): readonly string[] {
  const lines = intents.flatMap(({ found }) => {
    const command = commands.find(({ name }) => name === found.command);
    return command === undefined ? [] : [writtenCommand(command, found.arguments)];
  });
  return [...new Set(lines)].slice(0, MAX_OFFERED);
}

/** The command that a sentence is about, whatever its target: `route` for "route around", undefined for "cool". */
export function topicOf(sentence: string): string | undefined {
  const shares = new Map<string, number>();
  const tokens = reader().tokensOf(tidied(sentence.slice(0, LONGEST)));
  for (const { label, share } of reader().meanings(tokens)) {
    const [command] = label.split(" ");
    shares.set(command, (shares.get(command) ?? 0) + share);
  }
  return [...shares].find(([, share]) => share >= NAMED)?.[0];
}

const LOCATING = /^(?:in|of|at|on|from|within|inside)$/;
/** After a place, these words make it the subject of a remark: "restart sector 1, sector 2 is fine". */
const STATING =
  /^(?:is|are|was|were|has|have|had|do|does|did|can|will|must|(?:keep|look|seem|need|want|hang|fail|lag)s?|went|got|\w+ed)$/;

/** Splits a change that names several places into one command per place; empty if the sentence is not such a change. */
export function understandEach(
  sentence: string,
  commands: readonly Command[],
): readonly Understanding[] {
  const said = tidied(sentence);
  if (said.length > LONGEST) return [];
  const tokens = reader().tokensOf(said);
  const places = tokens.filter(({ word, value }) => /^[ASW]$/.test(word) && value !== undefined);
  if (places.length < 2) return [];
  const isJoint = ({ word, from }: Token): boolean =>
    /^(?:and|,)$/.test(word) && from >= places[0].from && from <= places[places.length - 1].from;
  // In "the agents of cluster 1 in sector 2" and "the office printer", one place narrows the other.
  const isNarrowed = places.slice(1).some((place, at) => {
    const between = tokens.slice(tokens.indexOf(places[at]) + 1, tokens.indexOf(place));
    const isWithin =
      place.noun !== places[at].noun || between.some(({ word }) => LOCATING.test(word));
    return isWithin && !between.some(isJoint);
  });
  const isRange = /\b[ASW] (?:to|through|until|-) [ASW]\b/.test(textOf(tokens));
  if (isNarrowed || isRange || hasRemarkOnPlace(tokens, places)) return [];
  const each = places.map((place) => {
    const others = tokens.filter(
      (token) => token === place || !(places.includes(token) || isJoint(token)),
    );
    return clearest(intentsIn(said, others, commands));
  });
  const isOne = each.every((one) => one?.changes === true && one.command === each[0]?.command);
  return isOne ? (each as readonly Understanding[]) : [];
}

/**
 * Whether the sentence says something about some of its places, which are then no targets. It may say that about all of them:
 * "sector 1 and sector 2 are down, restart them".
 */
function hasRemarkOnPlace(tokens: readonly Token[], places: readonly Token[]): boolean {
  const subjects = places.filter((place) =>
    STATING.test(tokens[tokens.indexOf(place) + 1]?.word ?? ""),
  );
  if (subjects.length === 0) return false;
  const last = tokens.indexOf(places[places.length - 1]);
  const isAboutAll =
    tokens.slice(last).some(({ word }) => /^(?:them|both)$/.test(word)) &&
    subjects.every((subject) => subject === tokens[last]);
  return !isAboutAll;
}

/** The command of a method call, `mesh.thaw("sector-7")`. A call that cannot be read whole is not understood. */
function calledCommand(sentence: string, commands: readonly Command[]): Understanding | undefined {
  return ifUsable(() => {
    const call = readCall(commands, sentence);
    return call && meant(call.command, call.args);
  }, LOST);
}

/** The result of `read`, or `otherwise` if it throws UsageError. */
function ifUsable<T>(read: () => T | undefined, otherwise?: T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof UsageError) return otherwise;
    throw error;
  }
}

/**
 * Parses an exact command line: `mode set FULL`. A sentence that only starts like one is not: `watch over my agents`.
 */
function typedCommand(sentence: string, commands: readonly Command[]): Understanding | undefined {
  return ifUsable(() => {
    const [name = "", ...words] = wordsOf(sentence.trim());
    const command = commands.find((known) => known.name === name);
    if (command === undefined || (command.needs === "none" && command.raw && words.length > 0))
      return undefined;
    const isFlagged = words.some((word) => word.startsWith("--"));
    // Strip the schema's keys, so that argument names do not count as known words: "cascade at 12".
    const schema = JSON.stringify(argumentsSchema(command)).replaceAll(/"\w+":/g, "");
    const isKnown = (word: string): boolean =>
      !/^[a-z?!,.;]+$/i.test(word) ||
      schema.includes(`"${word}"`) ||
      commands.some((known) => known.name === word);
    if (!isFlagged && !words.every(isKnown)) return undefined;
    const { args, help } = readWords(command, words);
    return help || isMisplaced(command, args) ? undefined : meant(command, args);
  });
}

const PLACE = /^(?:sector-\d|worker-\d|spawned-\d|orchestrator$|outside#|CLASS_|auto$|all$)/;

/** Whether an address fills a non-address argument, or the reverse: `restore sector-7`, `heal s12`. */
const isMisplaced = ({ parameters }: Command, args: Readonly<Record<string, unknown>>): boolean =>
  Object.entries(args).some(([name, value]) => {
    const { place, complete } = parameters[name];
    if (place !== "positional") return false;
    const isPlace = complete === "address" || complete === "worker";
    return (complete === undefined || isPlace) && PLACE.test(String(value)) !== isPlace;
  });

function checked(call: Call, commands: readonly Command[]): Understanding | undefined {
  const command = commands.find(({ name }) => name === call.command);
  return command && ifUsable(() => meant(command, checkArguments(command, defined(call.args))));
}

function meant(command: Command, args: Readonly<Record<string, unknown>>): Understanding {
  const changes = command.changesWith(args as Record<string, unknown>);
  return {
    understood: true,
    command: command.name,
    arguments: defined(args),
    changes,
    nearest: [],
  };
}
