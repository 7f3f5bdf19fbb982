/** Maps a sentence to commands in the context of a conversation: splits it into clauses, and resolves its pronouns. */
import { isDeepStrictEqual } from "node:util";
import { targetOf } from "../command/blast-radius.ts";
import type { Command } from "../command/command.ts";
import type { Call } from "../command/method-call.ts";
import type { KnownTree } from "../dashboard/tree-names.ts";
import { asOvernightOutages } from "../grammar/overnight.ts";
import { StandIns } from "../grammar/stand-ins.ts";
import {
  hasStrangeWord,
  topicOf,
  type Understanding,
  understand,
  understandEach,
  withReset,
} from "../grammar/understand.ts";
import { ignoredName } from "./ignored-words.ts";
import { Referents } from "./referents.ts";

/** The commands and names that sentences may use. */
export interface Vocabulary {
  readonly commands: readonly Command[];
  /** The names of the mesh's kinds, by which names are recognized in a sentence. */
  readonly kinds?: readonly string[];
  /** The names of its services, which a sentence may mention by their keys alone. */
  readonly services?: readonly string[];
  /** The names in the mesh's tree. */
  readonly tree?: KnownTree | undefined;
}

const BETWEEN = /(?:\s*[;,]\s*(?:and\s+)?(?:then\s+)?|\s+and\s+then\s+|\s+and\s+|\s+then\s+)/i;
const SEVERAL = [
  "they(?='re\\b)",
  "they",
  "them",
  "those(?: agents| two)?",
  "these(?: agents)?",
  "both(?: of them)?",
  "the slow (?:ones|agents)",
  "the agents",
].join("|");
const THEY = new RegExp(String.raw`\b(?:${SEVERAL})\b`, "gi");
/** Pronouns for a single agent. When several agents are remembered, "it" means their sector or cluster. */
const THAT_ONE = new RegExp(String.raw`\b(?:${SEVERAL}|it|that one|the agent)\b`, "gi");
/** Words that refer to a place. Excludes the "there" of "are there any?". */
const PLACE = [
  String.raw`(?<!\b(?:are|is|was|were) )there(?! (?:are|is|was|were)\b|')`,
  "its",
  "(?:that|this) (?:sector|cluster)",
].join("|");
const THERE = new RegExp(String.raw`\b(?:${PLACE}|it|that|this)\b`, "gi");
const STATEMENT = /^(?:it|that|this)(?:'s| is)\b[^?]*$/i;
/** A comma, unlike "and" or "then", may add a scope to the command before it: "freeze, payments only". */
const AFTERTHOUGHT = /,(?!\s*(?:and|then)\b)/i;
/** Words that ask for all agents. */
export const WHOLE_MESH: RegExp = /\b(?:all|every\w*|whole|entire|mesh)\b/i;
const IN_PLACE = new RegExp(String.raw`\b(?:${PLACE}|in it)\b`, "i");

/** The interpreter of one conversation. It runs nothing. */
export class Interpreter {
  readonly standIns: StandIns;
  readonly referents: Referents;
  /** The names of the tree's roles and groups. */
  readonly roles: readonly string[];
  readonly #vocabulary: Vocabulary;

  constructor(vocabulary: Vocabulary) {
    const { kinds = [], services, tree } = vocabulary;
    this.#vocabulary = vocabulary;
    this.roles = tree?.parts ?? [];
    this.standIns = new StandIns(kinds, services, tree);
    this.referents = new Referents((name) => this.standIns.isTreeName(name));
  }

  /**
   * Interprets a sentence as a whole or clause by clause; empty if a part was not understood. A read-only
   * interpretation of the whole can ignore extra words, so in that case the clauses are tried first.
   */
  interpretations(sentence: string): readonly Understanding[] {
    const whole = this.meaningsOf(sentence);
    if (whole.some(({ changes }) => changes)) return whole;
    const clauses = clausesOf(sentence);
    if (whole.length > 0 && clauses.length === 1) return whole;
    // In "restart shop 1 and 2", the last clause is no request of its own.
    const meanings = clauses.map((clause) =>
      /\p{L}/u.test(clause) ? this.meaningsOf(clause) : [],
    );
    // Never run only some of the clauses: one that was not understood may be a condition.
    if (!meanings.every(({ length }) => length > 0)) return whole;
    const mayWiden = AFTERTHOUGHT.test(sentence) && !WHOLE_MESH.test(sentence);
    if (mayWiden && meanings.flat().some((meaning) => this.#lacksScope(meaning))) return whole;
    const each = new Map(meanings.flat().map((meaning) => [JSON.stringify(meaning), meaning]));
    return [...each.values()];
  }

  /** Whether a change accepts a target but was given none. */
  #lacksScope(meaning: Understanding): boolean {
    const { command, args } = this.callOf(meaning);
    const takesPlace = Object.values(command.parameters).some(
      ({ complete }) => complete === "address" || complete === "worker",
    );
    return meaning.changes && takesPlace && targetOf(args) === "all";
  }

  /** Whether a change is for the remembered agents, although the last listing had more than are remembered. */
  missesListed(sentence: string, meanings: readonly Understanding[]): boolean {
    const { agents, hasMore } = this.referents;
    const targets = meanings
      .filter(({ changes }) => changes)
      .flatMap(({ arguments: args }) => args.agents ?? targetOf(args));
    const isRemembered = agents.every((agent) => targets.includes(agent));
    return hasMore && isRemembered && !sentence.includes(agents[0]);
  }

  /** Whether a clause only repeats the offer: the same commands and the same targets. */
  repeats(clause: string, offered: readonly Call[]): boolean {
    const isOffered = (meaning: Understanding | undefined): boolean =>
      meaning?.changes === true &&
      offered.some(
        ({ command, args }) =>
          command.name === meaning.command &&
          Object.entries(meaning.arguments).every(([name, value]) =>
            isDeepStrictEqual(value, args[name]),
          ),
      );
    const meanings = this.meaningsOf(clause);
    if (meanings.length > 0 && meanings.every(isOffered)) return true;
    // In "restart it", the pronoun refers to the target of the offer.
    return offered
      .flatMap(({ args }) => Object.values(args))
      .some(
        (name) =>
          typeof name === "string" && isOffered(this.#interpretWithName(name, clause, THAT_ONE)),
      );
  }

  /**
   * Interprets a sentence, resolving "they" and "there" to the last targets; empty if it was not understood. A command
   * that takes a single agent is repeated for each agent.
   */
  meaningsOf(sentence: string): readonly Understanding[] {
    const agents = this.referents.agents.map((agent) => this.standIns.of(agent)).join(" and ");
    // Resolve pronouns first: "what they're stuck on" also parses without them, but with another meaning.
    const they = this.#interpretWithName(
      agents,
      sentence,
      this.referents.agents.length === 1 ? THAT_ONE : THEY,
    );
    const together = they ?? this.understood(sentence) ?? this.#lacking(agents, sentence);
    const there = this.#interpretWithPlace(sentence);
    // Prefer the last place mentioned. Otherwise "heal it" and "who is slow there?" would cover the whole mesh.
    const isOpen = together?.changes === true || they === undefined;
    if (isOpen && there !== undefined && there.command === together?.command) return [there];
    // Without its pronoun, "freeze them" would be for the whole mesh.
    const isWidened = they === undefined && sentence.search(THEY) >= 0;
    const perAgent =
      isWidened && together !== undefined && this.#lacksScope(together)
        ? this.#interpretPerAgent(sentence)
        : [];
    if (perAgent.length > 1) return perAgent;
    const meaning = together ?? there;
    if (meaning !== undefined) return [meaning];
    const each = understandEach(this.standIns.hideAll(sentence), this.#vocabulary.commands);
    if (each.length > 0) return each.map((one) => this.standIns.reveal(one));
    const apart = this.#interpretPerAgent(sentence);
    if (apart.length > 1) return apart;
    const meant = this.#lacking(this.referents.place ?? "", sentence);
    return meant === undefined ? [] : [meant];
  }

  /** One interpretation per remembered agent; empty unless the sentence applies to all of them. */
  #interpretPerAgent(sentence: string): readonly Understanding[] {
    const meanings = this.referents.agents.map(
      (agent) => this.#interpretWithName(agent, sentence, THEY) ?? this.#lacking(agent, sentence),
    );
    return meanings.every((meaning) => meaning !== undefined) ? meanings : [];
  }

  /** What the grammar makes of a sentence without its context, with suggestions if it does not understand it. */
  read(sentence: string): Understanding {
    const { commands, services = [] } = this.#vocabulary;
    const meaning = this.standIns.read(sentence, (said) => understand(said, commands));
    return services.length === 0 ? meaning : (asOvernightOutages(meaning, sentence) ?? meaning);
  }

  /** The meaning of a sentence without its context; undefined if it has none. */
  understood(sentence: string): Understanding | undefined {
    const { commands } = this.#vocabulary;
    const meaning = this.read(sentence);
    // "Restart it" reads like a typed command once "it" is replaced by an address.
    return meaning.understood ? withReset(meaning, sentence, commands) : undefined;
  }

  /** Interprets a sentence with `name` in place of its pronouns. This never turns "leave it" into a command. */
  #interpretWithName(name: string, sentence: string, pronouns: RegExp): Understanding | undefined {
    const said = this.standIns
      .hide(sentence)
      .replaceAll(/\bthey're\b/gi, "they are")
      .replaceAll(pronouns, this.standIns.of(name));
    const meaning =
      name === "" || said === this.standIns.hide(sentence) ? undefined : this.understood(said);
    if (meaning?.changes !== true) return meaning;
    const ordered = [topicOf(sentence), this.understood(sentence)?.command];
    return ordered.includes(meaning.command) ? meaning : undefined;
  }

  /**
   * Like `#interpretWithName`, for the last place mentioned. A statement such as "it's fine" is not a question about the place.
   */
  #interpretWithPlace(sentence: string): Understanding | undefined {
    const meaning = this.#interpretWithName(this.referents.place ?? "", sentence, THERE);
    const isMeant = meaning?.changes || IN_PLACE.test(sentence);
    if (isMeant) return meaning;
    return !STATEMENT.test(sentence) && topicOf(sentence) === meaning?.command
      ? meaning
      : undefined;
  }

  /** Interprets a sentence that lacks only a target, such as "route around", by appending `name`. An unknown or ignored word may be another target. */
  #lacking(name: string, sentence: string): Understanding | undefined {
    if (name === "" || STATEMENT.test(sentence)) return undefined;
    const topic = hasStrangeWord(this.standIns.hide(sentence)) ? undefined : topicOf(sentence);
    if (topic === undefined) return undefined;
    const completed = (said: string): Understanding | undefined =>
      this.understood(`${said} ${this.standIns.of(name)}`);
    const meaning = completed(sentence);
    if (meaning?.command !== topic) return undefined;
    const meansTheSame = (said: string): boolean => isDeepStrictEqual(completed(said), meaning);
    return ignoredName(sentence, meansTheSame) === undefined ? meaning : undefined;
  }

  /** The command and arguments of a meaning that was understood. */
  callOf(meaning: Understanding): Call {
    const { commands } = this.#vocabulary;
    const command = commands.find(({ name }) => name === meaning.command) as Command;
    return { command, args: meaning.arguments };
  }
}

/** The clauses of a sentence, without the words that join them. */
export function clausesOf(sentence: string): readonly string[] {
  return sentence
    .split(BETWEEN)
    .map(withoutOpening)
    .filter((clause) => clause !== "");
}

/** A clause without the punctuation or the "and" before it. */
export function withoutOpening(clause: string): string {
  return clause.replace(/^[\s,.!]+(?:and\s+)?|^and\s+/i, "").trim();
}
