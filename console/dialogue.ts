/**
 * Natural-language conversation with a mesh. Read-only requests run immediately. A change is shown as the equivalent
 * commands, with the agents they affect, and waits for a yes; any other answer cancels it.
 *
 * `conversation/` has its parts: what a sentence means, what its pronouns refer to, and what a report leads to.
 */

import { randomUUID } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { isIncidentReport } from "./catalog/observe/incident-command.ts";
import { notUnderstood } from "./catalog/say-command.ts";
import type { Command } from "./command/command.ts";
import type { Call } from "./command/method-call.ts";
import { isForRepl } from "./command/typed-line.ts";
import { undoTargetOf } from "./command/undo-entries.ts";
import { writtenCommand } from "./command/written-command.ts";
import { followUpOf, type Offer, SHALL_I } from "./conversation/follow-ups.ts";
import {
  clausesOf,
  Interpreter,
  type Vocabulary,
  withoutOpening,
} from "./conversation/interpreter.ts";
import { LineForms } from "./conversation/line-forms.ts";
import { lostLimit, unclearAgents } from "./conversation/lost-limit.ts";
import { MAX_NAMED } from "./conversation/referents.ts";
import { stateQuestionIn } from "./conversation/state-questions.ts";
import { LanguageModelError } from "./grammar/language-model.ts";
import { mayForbid } from "./grammar/negation-guard.ts";
import { replyIn } from "./grammar/reply.ts";
import { hasStrangeWord, type Understanding, withReset } from "./grammar/understand.ts";
import { errorMessageOf } from "./terminal/exit.ts";
import type { Style } from "./terminal/style.ts";

/** What a conversation needs from its front end. */
export interface DialoguePorts extends Vocabulary {
  readonly style: Style;
  readonly print: (text: string) => void;
  /**
   * Runs a command, prints its data, and returns the data and exit code. Commands confirmed together share an `order`.
   */
  readonly perform: (
    call: Call,
    order?: string,
  ) => Promise<{ readonly data: unknown; readonly exitCode: number }>;
  /** Runs a command and prints nothing. */
  readonly ask: (call: Call) => Promise<unknown>;
  /** Asks a language model about a sentence that the grammar does not understand. Rejects with LanguageModelError. */
  readonly propose?: (
    sentence: string,
    commands: readonly Command[],
  ) => Promise<Understanding | undefined>;
}

/** One conversation. It keeps the pending offer. */
export class Dialogue {
  /** Tells typed commands from sentences. */
  readonly forms: LineForms;
  readonly #ports: DialoguePorts;
  readonly #interpreter: Interpreter;
  #offered: readonly Call[] = [];
  /** The sentence being answered may rule an action out, so no change is offered that it did not ask for. */
  #mayForbid = false;
  /** What the pending `undo` would revert, as shown to the user. */
  #undoTarget: unknown;

  constructor(ports: DialoguePorts) {
    // Leave out commands that are not available in a REPL, such as `start`.
    const commands = ports.commands.filter(isForRepl);
    this.#ports = { ...ports, commands };
    this.#interpreter = new Interpreter(this.#ports);
    this.forms = new LineForms(this.#interpreter);
  }

  /** Call it when the members in the ports' `tree` have changed. */
  noteMembersChanged(): void {
    this.#interpreter.standIns.noteMembersChanged();
  }

  /** True while an offer awaits confirmation. */
  get waitsForYes(): boolean {
    return this.#offered.length > 0;
  }

  /** Remembers a typed command's result, so that "they" can refer to it next. Makes no offer. */
  noted(call: Call, data: unknown): void {
    this.#interpreter.referents.noteResult(call, data);
    this.withdraw();
  }

  /** Call it when a line has named an unknown agent. "It" would then mean that one, and not an earlier one. */
  noteUnknownName(): void {
    this.#interpreter.referents.clear();
  }

  /** Prints the reason for asking and what a typed command would do, then waits for a yes. */
  async confirm(call: Call, reason: string): Promise<void> {
    await this.#offer(SHALL_I, [call], reason);
  }

  /** Drops the offer, so that a later yes does nothing. */
  withdraw(): void {
    this.#offered = [];
  }

  /** Handles a sentence. Returns the exit code of what ran, or 1 if the sentence was not understood. */
  async take(sentence: string): Promise<number> {
    const offered = this.#offered;
    this.#offered = [];
    this.#interpreter.standIns.clear();
    const reply = replyIn(sentence);
    this.#mayForbid = mayForbid(reply?.rest ?? sentence);
    if (offered.length > 0 && this.#asksAboutOffer(reply?.rest ?? sentence)) {
      await this.#offer(SHALL_I, offered);
      return 0;
    }
    if (reply === undefined) return this.#handleSentence(sentence);
    const { isYes } = reply;
    const rest = withoutOpening(reply.rest);
    if (offered.length === 0) {
      if (rest !== "") return this.#handleSentence(sentence);
      this.#ports.print("There is nothing to confirm.");
      return 1;
    }
    if (!isYes) {
      this.#ports.print("Nothing was changed.");
      return rest === "" ? 0 : this.#handleSentence(rest);
    }
    const more = this.#additionalCommands(reply.rest, offered);
    if (more === undefined) return this.#handleSentence(rest);
    // Additional changes need their own confirmation, and may be meant to replace the offer.
    if (more.some(({ changes }) => changes)) return this.#follow(more, offered);
    return this.#accept(offered, more);
  }

  /**
   * Whether the sentence asks about the offer ("What would that touch?"). It is answered by showing the offer again.
   */
  #asksAboutOffer(sentence: string): boolean {
    return (
      /\b(?:that|this|it)\b/i.test(sentence) &&
      this.#interpreter
        .meaningsOf(withoutOpening(sentence))
        .some((meaning) => meaning.arguments.dryRun)
    );
  }

  /**
   * The extra requests that follow a yes. "Yeah, route around, and show me …" repeats the offer and adds a request.
   * Returns undefined for anything else, which may be a correction or a condition and so does not count as a yes.
   */
  #additionalCommands(
    rest: string,
    offered: readonly Call[],
  ): readonly Understanding[] | undefined {
    const isMore = /^[\s,.!]*and\s/i.test(rest);
    const clauses = clausesOf(rest);
    const further = clauses.filter((clause) => !this.#interpreter.repeats(clause, offered));
    if (further.length === 0) return [];
    if (!isMore && further[0] === clauses[0]) return undefined;
    const more = this.#interpreter.interpretations(further.join(" and "));
    return more.length > 0 ? more : undefined;
  }

  async #accept(offered: readonly Call[], more: readonly Understanding[]): Promise<number> {
    if (await this.#isUndoOutdated(offered)) {
      this.#ports.print("Nothing was undone: another change was made meanwhile.");
      await this.#offer(SHALL_I, offered);
      return 1;
    }
    const order = randomUUID();
    for (const call of offered) {
      const { exitCode } = await this.#ports.perform(call, order);
      if (exitCode !== 0) return exitCode;
    }
    if (offered.length > 1) this.#ports.print("Done.");
    return more.length === 0 ? 0 : this.#follow(more);
  }

  async #isUndoOutdated(offered: readonly Call[]): Promise<boolean> {
    const undo = offered.find(({ command }) => command.name === "undo");
    if (undo === undefined) return false;
    const plan = await this.#ports.ask({ ...undo, args: { dryRun: true } });
    return !isDeepStrictEqual(undoTargetOf(plan), this.#undoTarget);
  }

  async #handleSentence(sentence: string): Promise<number> {
    const { style } = this.#ports;
    // The mesh lists children with its other agents.
    const meanings = this.#interpreter.interpretations(
      sentence.replace(/^(which|what|how many) children\b/i, "$1 agents"),
    );
    const exitCode = await this.#answerFromStates(sentence, meanings);
    if (exitCode !== undefined) return exitCode;
    const refusal = this.#refusalOf(sentence, meanings);
    if (refusal !== undefined) return this.#refuse(sentence, refusal);
    if (meanings.length > 0) return this.#follow(meanings);
    const proposal = await this.#proposed(sentence);
    if (proposal !== undefined) return this.#follow([proposal]);
    return this.#refuse(sentence, notUnderstood(this.#interpreter.read(sentence), style));
  }

  /** Says why a sentence is not followed, and returns the exit code. */
  #refuse(sentence: string, reason: string): number {
    if (hasStrangeWord(this.#interpreter.standIns.hideAll(sentence))) this.noteUnknownName();
    this.#ports.print(reason);
    return 1;
  }

  /** Why a sentence is not followed: it would reach other agents than the sentence means. */
  #refusalOf(sentence: string, meanings: readonly Understanding[]): string | undefined {
    if (this.#interpreter.missesListed(sentence, meanings))
      return `That list has more than ${MAX_NAMED} agents, so nothing was changed. Name each agent, or their role or cluster.`;
    const lost = lostLimit(this.#interpreter, sentence, meanings);
    return lost && unclearAgents(lost);
  }

  /** Answers a question about the states of a role, or refuses one that `find` cannot take as it is. Undefined for any other sentence. */
  async #answerFromStates(
    sentence: string,
    meanings: readonly Understanding[],
  ): Promise<number | undefined> {
    const { commands, ask, print } = this.#ports;
    const find = commands.find(({ name }) => name === "find");
    if (find === undefined || meanings.some(({ changes }) => changes)) return undefined;
    const isListing = meanings.some(({ command }) => command === "agents");
    const { roles } = this.#interpreter;
    const question = await stateQuestionIn(sentence, isListing, { roles, find, ask });
    if (question === undefined) return undefined;
    const { role, condition } = question;
    if (condition !== undefined)
      return (await this.#show({ command: find, args: { kind: role, where: condition } })).exitCode;
    // "Them" would now mean the agents that were not found.
    this.#interpreter.referents.clear();
    print(
      `I cannot read that condition. Write it for \`find\`, as in \`find ${role} FIELD=VALUE FIELD>NUMBER\`.`,
    );
    return 1;
  }

  /** The language model's proposal. It is shown as a command before anything runs. */
  async #proposed(sentence: string): Promise<Understanding | undefined> {
    const { commands, style, print, propose } = this.#ports;
    try {
      const proposal = await propose?.(sentence, commands);
      if (proposal === undefined) return undefined;
      if (proposal.changes)
        return this.#mayForbid ? undefined : withReset(proposal, sentence, commands);
      const { command, args } = this.#interpreter.callOf(proposal);
      print(`the model proposes: ${style.bold(writtenCommand(command, args))}`);
      return proposal;
    } catch (error) {
      if (!(error instanceof LanguageModelError)) throw error;
      print(errorMessageOf(error));
      return undefined;
    }
  }

  /** Runs the read-only commands, and offers the changes together with those in `before`. */
  async #follow(meanings: readonly Understanding[], before: readonly Call[] = []): Promise<number> {
    const changes = [...before];
    let followUp: Offer | undefined;
    for (const meaning of meanings) {
      const call = this.#interpreter.callOf(meaning);
      if (meaning.changes) {
        changes.push(call);
        continue;
      }
      const { data, exitCode } = await this.#show(call);
      if (!this.#mayForbid) followUp = (await followUpOf(call, data, this.#ports)) ?? followUp;
      // An ongoing incident does not fail the request: it leads to an offer.
      if (exitCode !== 0 && !(isIncidentReport(data) && followUp !== undefined)) return exitCode;
    }
    if (changes.length > 0) await this.#offer(SHALL_I, changes);
    else if (followUp !== undefined) await this.#offer(followUp.question, followUp.calls);
    return 0;
  }

  /** Prints a read-only command, runs it, and remembers the agents that it shows. */
  async #show(call: Call): Promise<{ readonly data: unknown; readonly exitCode: number }> {
    const { style, print, perform } = this.#ports;
    print(style.dim(`running: ${writtenCommand(call.command, call.args)}`));
    // Also if the command fails, "it" now means its target.
    this.#interpreter.referents.noteNamed(call.args);
    const outcome = await perform(call);
    this.#interpreter.referents.noteResult(call, outcome.data);
    return outcome;
  }

  /** Shows the commands and what they would affect, and keeps them until the user answers. */
  async #offer(question: string, calls: readonly Call[], reason = ""): Promise<void> {
    const { print, style, ask } = this.#ports;
    this.#offered = [];
    for (const call of calls) {
      const radius = await ask({ ...call, args: { ...call.args, dryRun: true } });
      this.#undoTarget = undoTargetOf(radius) ?? this.#undoTarget;
      // Let the command render its dry run, because some commands have their own plan format.
      const shown = call.command.render(radius, style).replaceAll("\n", "\n    ");
      if (call === calls[0] && !shown.includes(reason)) print(reason);
      print(`  ${style.bold(writtenCommand(call.command, call.args))}`);
      print(`    ${shown}`);
    }
    print(`${question} (yes or no)`);
    this.#offered = calls;
    if (calls.length === 1) this.#interpreter.referents.noteNamed(calls[0].args);
  }
}
