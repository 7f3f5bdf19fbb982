/** Decides whether a line at the prompt is a typed command or a sentence. Many lines parse as both. */
import { isDeepStrictEqual } from "node:util";
import { targetOf } from "../command/blast-radius.ts";
import type { TypedLine } from "../command/typed-line.ts";
import { replyIn } from "../grammar/reply.ts";
import { hasStrangeWord } from "../grammar/understand.ts";
import { ignoredName } from "./ignored-words.ts";
import type { Interpreter } from "./interpreter.ts";

/** Quotes, flags and addresses mark a line as a typed command. */
const AS_TYPED = /["'`]|\s--|\b(?:sector|worker)-\d/;
/** A command whose first argument is `kind:key`. It is meant as typed, whatever words its key has. */
const NAMED_ARGUMENT = /^\S+\s+(?:\$?['"])?[\p{L}_$][\p{L}\p{N}_$-]*:(?!\s)/u;

const isPronoun = (value: unknown): boolean =>
  /^(?:them|they|those|these|it|there)$/i.test(String(value));

/** Judges lines in the context of one conversation. */
export class LineForms {
  readonly #interpreter: Interpreter;

  constructor(interpreter: Interpreter) {
    this.#interpreter = interpreter;
  }

  /** Whether a sentence can be understood in the current context. */
  understands(sentence: string): boolean {
    return replyIn(sentence)?.rest === "" || this.#interpreter.interpretations(sentence).length > 0;
  }

  /**
   * Whether a line that parses as a command is better read as a sentence: `route avoid them`, or `cascade to sector 2`,
   * which would send "to sector 2" to every agent. The second case applies only to free text of several words.
   */
  saysMore({ command, invocation }: TypedLine, line: string): boolean {
    // The grammar knows no kinds or index fields either.
    if (NAMED_ARGUMENT.test(line) || ["find", "runs"].includes(command.name)) return false;
    const isPointing = Object.entries(invocation.args).some(
      ([name, value]) => command.parameters[name].complete === "address" && isPronoun(value),
    );
    if (isPointing) return this.#interpreter.interpretations(line).length > 0;
    const text = Object.entries(command.parameters).find(([, { place }]) => place === "rest")?.[0];
    if (text === undefined || command.needs !== "mesh" || this.#isAsTyped(line)) return false;
    if (!/\s/.test(String(invocation.args[text]))) return false;
    const said = this.#interpreter.understood(line);
    if (said === undefined) return false;
    const typed = { ...invocation.args, [text]: said.arguments[text] };
    return said.command !== command.name || !isDeepStrictEqual(said.arguments, typed);
  }

  /** Whether a line is a `find` with a condition, or for a role. As a sentence, it would lose its conditions. */
  isQuery(line: string): boolean {
    const [name, role] = line.split(/\s+/);
    return name === "find" && (/[<=>]/.test(line) || this.#interpreter.roles.includes(role));
  }

  /** Whether a command line with an unknown address makes sense as a sentence: `freeze it`, `restart everything`. */
  saysElse(line: string): boolean {
    if (this.isQuery(line)) return false;
    // As a sentence, `kill pump` and `inspect SN7` would lose their only argument.
    const [, word = "", ...more] = line.split(/\s+/);
    if (this.#interpreter.roles.includes(word)) return false;
    if (more.length === 0 && this.#dropsArgument(line, word)) return false;
    return (
      !this.#isAsTyped(line) &&
      !NAMED_ARGUMENT.test(line) &&
      this.#interpreter.interpretations(line).length > 0
    );
  }

  /** Whether the sentence would ignore the only argument of a command. A word that names a kind or a place is not ignored. */
  #dropsArgument(line: string, word: string): boolean {
    const interpreter = this.#interpreter;
    const meaning = interpreter.understood(line);
    if (targetOf(meaning?.arguments ?? {}) !== "all") return false;
    const meansTheSame = (said: string): boolean =>
      isDeepStrictEqual(interpreter.understood(said), meaning);
    return (
      hasStrangeWord(interpreter.standIns.hideAll(word)) ||
      (meaning !== undefined && ignoredName(line, meansTheSame) !== undefined)
    );
  }

  #isAsTyped(line: string): boolean {
    return AS_TYPED.test(line) || this.#interpreter.standIns.hasTreeName(line);
  }
}
