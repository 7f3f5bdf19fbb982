/** The trained natural-language model: spelling, and a sentence's mood, meaning and arguments. */
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import type { Command } from "../command/command.ts";
import { Classifier, type Guess, type WrittenClassifier } from "./classifier.ts";
import { examplesFrom, trainClassifier } from "./classifier-training.ts";
import { familiesOf } from "./families.ts";
import { gistOf, moodOf } from "./features.ts";
import { type Meant, type Mood, meaningOf, parametersOf } from "./lines.ts";
import { addTo, type Repertoire } from "./repertoire.ts";
import {
  type Filled,
  learnSlots,
  type SlotFiller,
  slotFiller,
  type WrittenSlots,
} from "./slots.ts";
import { Spelling } from "./spelling.ts";
import { NAME, plainTokensOf, RARE, type Token, tidied, tokensOf } from "./tokens.ts";
import { type TrainingExample, trainingExampleOf } from "./training-examples.ts";
import { isCut, type Likelihood, learnWording } from "./wording.ts";

/** A sentence and its equivalent command lines. An empty line means that it requests nothing. */
export type Phrase = readonly [sentence: string, ...lines: string[]];

/** The serialized model. */
export interface WrittenReader {
  readonly words: string;
  readonly common: string;
  readonly moods: WrittenClassifier;
  readonly meanings: WrittenClassifier;
  readonly said: Repertoire;
  readonly slots: WrittenSlots;
  readonly wording: Repertoire;
}

/** Minimum occurrences for a word to count as correctly spelled, and as a candidate for corrections. */
const RIGHT = 2;
const COMMON = 8;

/** Trains, loads and queries the model. */
export class Reader {
  readonly #spelling: Spelling;
  readonly #moods: Classifier;
  readonly #meanings: Classifier;
  /** By meaning: the moods in which it occurs in the training data. */
  readonly #moodsByMeaning: Repertoire;
  readonly #fill: SlotFiller;
  readonly #wording: Repertoire;

  constructor(written: WrittenReader) {
    this.#spelling = new Spelling(written.words.split(" "), written.common.split(" "));
    this.#moods = new Classifier(written.moods);
    this.#meanings = new Classifier(written.meanings);
    this.#moodsByMeaning = written.said;
    this.#fill = slotFiller(written.slots);
    this.#wording = written.wording;
  }

  /** Loads the model that `scripts/learn-words.mjs` has trained. The build copies it next to this module. */
  static load(): Reader {
    const packed = readFileSync(new URL("./learned.json.gz", import.meta.url));
    // A gzip file ends with its unpacked size. One larger chunk saves a copy, and its memory returns to the system.
    const chunkSize = packed.readUInt32LE(packed.length - 4) + 1;
    return new Reader(JSON.parse(gunzipSync(packed, { chunkSize }).toString()) as WrittenReader);
  }

  /** Trains the model, and calls `onStage` as each stage starts. */
  static learn(
    phrases: readonly Phrase[],
    commands: readonly Command[],
    onStage: (stage: string) => void,
  ): WrittenReader {
    onStage("words (1/4)");
    const { words, common, trainingExamples } = trainingDataOf(phrases, commands);
    const meant = trainingExamples.filter(({ mood }) => mood !== "nothing");
    const kinds: Repertoire = {};
    for (const { meaning, mood } of meant) addTo(kinds, meaning, mood);
    onStage("moods (2/4)");
    const moods = trainClassifier(
      examplesFrom(trainingExamples, ({ tokens, mood }) => [
        { features: [...moodOf(tokens), ...gistOf(tokens)], label: mood },
      ]),
      { decay: 2e-3 },
    );
    onStage("commands (3/4)");
    const meanings = trainClassifier(
      examplesFrom(meant, ({ tokens, meaning }) => [{ features: gistOf(tokens), label: meaning }]),
    );
    onStage("arguments (4/4)");
    return {
      words: words.join(" "),
      common: common.join(" "),
      moods,
      meanings,
      said: kinds,
      slots: learnSlots(meant),
      wording: learnWording(meant, likelihoodBy(new Classifier(moods), new Classifier(meanings))),
    };
  }

  /** Tokenizes a normalized sentence and corrects typos. */
  tokensOf(sentence: string): readonly Token[] {
    return read(sentence, this.#spelling);
  }

  /** Whether at least half of the words occur in the training data. Otherwise a guess would be meaningless. */
  isFamiliar(tokens: readonly Token[]): boolean {
    const words = tokens.filter(({ word }) => /^\p{L}/u.test(word));
    const known = words.filter(
      ({ word, noun }) => (noun !== RARE && noun !== NAME) || this.#spelling.knows(word),
    );
    return words.length > 0 && known.length >= words.length / 2;
  }

  moods(tokens: readonly Token[]): readonly Guess[] {
    return this.#moods.guesses([...moodOf(tokens), ...gistOf(tokens)]);
  }

  meanings(tokens: readonly Token[]): readonly Guess[] {
    return this.#meanings.guesses(gistOf(tokens));
  }

  /** Whether a meaning was seen in a mood. Help applies to every meaning, and watch to every read. */
  isSaid(meaning: string, mood: string): mood is Mood {
    const said = this.#moodsByMeaning[meaning] ?? [];
    return mood === "help" || said.includes(mood) || (mood === "watch" && said.includes("look"));
  }

  /** Whether running the command would ignore part of what the sentence said. */
  isCut(meaning: string, { said }: Filled): boolean {
    return isCut(said, meaning, this.#wording, likelihoodBy(this.#moods, this.#meanings));
  }

  /** Extracts the arguments of a meaning from the sentence. */
  fill(
    sentence: string,
    tokens: readonly Token[],
    meaning: string,
    mood: Mood,
    commands: readonly Command[],
  ): Filled {
    if (mood === "help") return { args: {}, isPartial: false, said: { tokens, used: new Set() } };
    return this.#fill(sentence, tokens, meaning, parametersOf(meaning, mood, commands));
  }
}

/** All that training uses of the phrasebook and of the command table. */
export interface TrainingData {
  /** The words that count as correctly spelled. */
  readonly words: readonly string[];
  /** The words that are candidates for corrections. */
  readonly common: readonly string[];
  readonly trainingExamples: readonly TrainingExample[];
}

/** Tokenizes each sentence, and aligns it with its command line. Throws if a command line cannot be parsed. */
export function trainingDataOf(
  phrases: readonly Phrase[],
  commands: readonly Command[],
): TrainingData {
  const times = new Map<string, number>();
  for (const [sentence] of phrases)
    plainTokensOf(tidied(sentence), (word) => {
      times.set(word, (times.get(word) ?? 0) + 1);
      return word;
    });
  const said = (least: number): readonly string[] =>
    [...times].filter(([, count]) => count >= least).map(([word]) => word);
  const [words, common] = [said(RIGHT), said(COMMON)];
  const spelling = new Spelling(words, common);
  // Many sentences share a command line.
  const parsed = new Map<string, Meant>();
  const parse = (line: string): Meant => getOrCreate(parsed, line, () => meaningOf(line, commands));
  const trainingExamples = phrases.map(([sentence, ...lines]): TrainingExample => {
    const tidy = tidied(sentence);
    const tokens = read(tidy, spelling);
    return trainingExampleOf(tidy, tokens, lines.map(parse), commands);
  });
  return { words, common, trainingExamples };
}

/** Tokenizes, corrects typos and marks rare words. */
function read(sentence: string, spelling: Spelling): readonly Token[] {
  const isKin = (word: string): boolean => familiesOf(word).length > 0;
  return tokensOf(sentence, (word) => (isKin(word) ? word : spelling.right(word))).map((token) =>
    /^[a-z]/.test(token.word) &&
    token.noun !== NAME &&
    !isKin(token.word) &&
    !spelling.isCommon(token.word)
      ? { ...token, noun: RARE }
      : token,
  );
}

/** The probability that the tokens are a change request with the given meaning. */
const likelihoodBy =
  (moods: Classifier, meanings: Classifier): Likelihood =>
  (tokens, meaning) => {
    const [gist, mood] = [gistOf(tokens), moodOf(tokens)];
    const shareOf = (guesses: readonly Guess[], wanted: string): number =>
      guesses.find(({ label }) => label === wanted)?.share ?? 0;
    return (
      shareOf(moods.guesses([...mood, ...gist]), "order") * shareOf(meanings.guesses(gist), meaning)
    );
  };
