/**
 * Natural-language conversation with a mesh. Read-only requests run immediately. A change is shown as the equivalent
 * commands, with the agents they affect, and waits for a yes; any other answer cancels it.
 *
 * A sentence is split into clauses, its pronouns are resolved, and `understand` maps each clause to a command.
 */

import { randomUUID } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import type { AvoidedRoute } from "../base/api/mesh/operation-api.ts";
import type { RoleMatch } from "../base/api/mesh/role-queries.ts";
import { isRecord } from "../base/coordination/primitives/values.ts";
import { type IncidentReport, isIncidentReport } from "./catalog/observe/incident-command.ts";
import type { WhyReport } from "./catalog/observe/why-command.ts";
import { notUnderstood } from "./catalog/say-command.ts";
import { targetOf } from "./command/blast-radius.ts";
import type { Command } from "./command/command.ts";
import type { Call } from "./command/method-call.ts";
import { isForRepl, type TypedLine } from "./command/typed-line.ts";
import { undoTargetOf } from "./command/undo-entries.ts";
import { writtenCommand } from "./command/written-command.ts";
import type { KnownTree } from "./dashboard/tree-names.ts";
import {
  askedAbout,
  type Described,
  questionAbout,
  restrictionIn,
} from "./grammar/described-roles.ts";
import { LanguageModelError } from "./grammar/language-model.ts";
import { mayForbid } from "./grammar/negation-guard.ts";
import { asOvernightOutages } from "./grammar/overnight.ts";
import { replyIn } from "./grammar/reply.ts";
import { StandIns } from "./grammar/stand-ins.ts";
import {
  hasStrangeWord,
  topicOf,
  type Understanding,
  understand,
  understandEach,
  withReset,
} from "./grammar/understand.ts";
import type { Concern } from "./reports/concerns.ts";
import { type PlaceReport, suspectsOf } from "./reports/place-report.ts";
import { stateWordsOf } from "./state-questions.ts";
import { errorMessageOf } from "./terminal/exit.ts";
import type { AgentRow } from "./terminal/row.ts";
import type { Style } from "./terminal/style.ts";

/** What a conversation needs from its front end. */
export interface DialoguePorts {
  readonly commands: readonly Command[];
  /** The names of the mesh's kinds, by which names are recognized in a sentence. */
  readonly kinds?: readonly string[];
  /** The names of its services, which a sentence may mention by their keys alone. */
  readonly services?: readonly string[];
  /** The names in the mesh's tree. */
  readonly tree?: KnownTree | undefined;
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

const SHALL_I = "Shall I do this?";
const BETWEEN = /(?:\s*[;,]\s*(?:and\s+)?(?:then\s+)?|\s+and\s+then\s+|\s+and\s+|\s+then\s+)/i;
/** Quotes, flags and addresses mark a line as a typed command. */
const AS_TYPED = /["'`]|\s--|\b(?:sector|worker)-\d/;
/** A command whose first argument is `kind:key`. It is meant as typed, whatever words its key has. */
const NAMED_ARGUMENT = /^\S+\s+(?:\$?['"])?[\p{L}_$][\p{L}\p{N}_$-]*:(?!\s)/u;
/** Changes that affect only the agents that need them. */
const SELF_LIMITING: readonly string[] = ["heal", "thaw"];
/** Maximum number of agents named in an offer. */
const MAX_NAMED = 10;

/** One conversation. Remembers the last place or kind mentioned, its agents in trouble, and the pending offer. */
export class Dialogue {
  readonly #ports: DialoguePorts;
  readonly #standIns: StandIns;
  #offered: readonly Call[] = [];
  #place: string | undefined;
  #agents: readonly string[] = [];
  /** The question to ask when a read-only command leads to an offer. */
  #question = "";
  /** The sentence being answered may rule an action out, so no change is offered that it did not ask for. */
  #mayForbid = false;
  /** What the pending `undo` would revert, as shown to the user. */
  #undoTarget: unknown;

  constructor(ports: DialoguePorts) {
    // Leave out commands that are not available in a REPL, such as `start`.
    const commands = ports.commands.filter(isForRepl);
    this.#ports = { ...ports, commands };
    this.#standIns = new StandIns(ports.kinds ?? [], ports.services, ports.tree);
  }

  /** Call it when the members in the ports' `tree` have changed. */
  noteMembersChanged(): void {
    this.#standIns.noteMembersChanged();
  }

  /** True while an offer awaits confirmation. */
  get waitsForYes(): boolean {
    return this.#offered.length > 0;
  }

  /** Whether a sentence can be understood in the current context. */
  understands(sentence: string): boolean {
    return replyIn(sentence)?.rest === "" || this.#interpretations(sentence).length > 0;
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
    if (isPointing) return this.#interpretations(line).length > 0;
    const text = Object.entries(command.parameters).find(([, { place }]) => place === "rest")?.[0];
    if (text === undefined || command.needs !== "mesh" || this.#isAsTyped(line)) return false;
    if (!/\s/.test(String(invocation.args[text]))) return false;
    const said = this.#understood(line);
    if (said === undefined) return false;
    const typed = { ...invocation.args, [text]: said.arguments[text] };
    return said.command !== command.name || !isDeepStrictEqual(said.arguments, typed);
  }

  /** Whether a line is a `find` with a condition, or for a role. As a sentence, it would lose its conditions. */
  isQuery(line: string): boolean {
    const [name, role] = line.split(/\s+/);
    return (
      name === "find" && (/[<=>]/.test(line) || this.#ports.tree?.parts.includes(role) === true)
    );
  }

  /** Whether a command line with an unknown address makes sense as a sentence: `freeze it`, `restart everything`. */
  saysElse(line: string): boolean {
    if (this.isQuery(line)) return false;
    // As a sentence, `kill pump` and `inspect SN7` would lose their only argument.
    const [, word = "", ...more] = line.split(/\s+/);
    if (this.#ports.tree?.parts.includes(word) === true) return false;
    if (
      more.length === 0 &&
      hasStrangeWord(this.#standIns.hideAll(word)) &&
      !this.#namesTarget(line)
    )
      return false;
    return (
      !this.#isAsTyped(line) && !NAMED_ARGUMENT.test(line) && this.#interpretations(line).length > 0
    );
  }

  /** Whether a line means a kind, or another place, without the targets that the conversation remembers. */
  #namesTarget(line: string): boolean {
    return targetOf(this.#understood(line)?.arguments ?? {}) !== "all";
  }

  #isAsTyped(line: string): boolean {
    return AS_TYPED.test(line) || this.#standIns.hasTreeName(line);
  }

  /** Remembers a typed command's result, so that "they" can refer to it next. Makes no offer. */
  noted(call: Call, data: unknown): void {
    this.#remember(call, data);
    this.withdraw();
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
    this.#standIns.clear();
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
      this.#meaningsOf(withoutOpening(sentence)).some((meaning) => meaning.arguments.dryRun)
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
    const further = clauses.filter((clause) => !this.#repeats(clause, offered));
    if (further.length === 0) return [];
    if (!isMore && further[0] === clauses[0]) return undefined;
    const more = this.#interpretations(further.join(" and "));
    return more.length > 0 ? more : undefined;
  }

  /** Whether a clause only repeats the offer: the same commands and the same targets. */
  #repeats(clause: string, offered: readonly Call[]): boolean {
    const isOffered = (meaning: Understanding | undefined): boolean =>
      meaning?.changes === true &&
      offered.some(
        ({ command, args }) =>
          command.name === meaning.command &&
          Object.entries(meaning.arguments).every(([name, value]) =>
            isDeepStrictEqual(value, args[name]),
          ),
      );
    const meanings = this.#meaningsOf(clause);
    if (meanings.length > 0 && meanings.every(isOffered)) return true;
    // In "restart it", the pronoun refers to the target of the offer.
    return offered
      .flatMap(({ args }) => Object.values(args))
      .some(
        (name) =>
          typeof name === "string" && isOffered(this.#interpretWithName(name, clause, THAT_ONE)),
      );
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
    const { style, print } = this.#ports;
    const exitCode = await this.#answerFromStates(sentence);
    if (exitCode !== undefined) return exitCode;
    // The mesh lists children with its other agents.
    const meanings = this.#interpretations(
      sentence.replace(/^(which|what|how many) children\b/i, "$1 agents"),
    );
    const lost = this.#lostRestriction(sentence, meanings);
    if (lost !== undefined) {
      print(
        `I cannot tell which agents of ${lost.role} you mean, so nothing was changed. List them with \`find ${lost.role} FIELD=VALUE\`, and name each.`,
      );
      return 1;
    }
    if (meanings.length > 0) return this.#follow(meanings);
    const proposal = await this.#proposed(sentence);
    if (proposal !== undefined) return this.#follow([proposal]);
    print(notUnderstood(this.#read(sentence), style));
    return 1;
  }

  /** Answers a question about the states of a role, or refuses one that `find` cannot take as it is. Undefined for any other sentence. */
  async #answerFromStates(sentence: string): Promise<number | undefined> {
    const { commands, tree, ask, perform, print, style } = this.#ports;
    const simple = askedAbout(sentence, tree?.parts ?? []);
    const { role, words = [] } = simple
      ? { role: simple.role, words: [simple.word] }
      : (questionAbout(sentence, tree?.parts ?? []) ?? {});
    const command = commands.find(({ name }) => name === "find");
    if (role === undefined || command === undefined) return undefined;
    const { condition, namesField } = await stateWordsOf(role, words, command, ask);
    if (simple !== undefined && condition !== undefined) {
      const args = { kind: role, where: condition };
      print(style.dim(`running: ${writtenCommand(command, args)}`));
      const { data, exitCode } = await perform({ command, args });
      this.#remember({ command, args }, data);
      return exitCode;
    }
    if (simple !== undefined || (condition === undefined && !namesField)) return undefined;
    print(
      `I cannot read that condition. Write it for \`find\`, as in \`find ${role} FIELD=VALUE FIELD>NUMBER\`.`,
    );
    return 1;
  }

  /** What a sentence says about some agents of a role, if its change would affect them all. */
  #lostRestriction(sentence: string, meanings: readonly Understanding[]): Described | undefined {
    const restriction = restrictionIn(sentence, this.#ports.tree?.parts ?? []);
    if (restriction === undefined) return undefined;
    const isForAll = ({ changes, command, arguments: args }: Understanding): boolean =>
      changes && !SELF_LIMITING.includes(command ?? "") && targetOf(args) === restriction.role;
    if (!meanings.some(isForAll)) return undefined;
    // A word before the role that the change cannot do without is its verb.
    const shorter = sentence.replace(restriction.word, "").replace("  ", " ");
    return restriction.isClause || this.#interpretations(shorter).some(isForAll)
      ? restriction
      : undefined;
  }

  /** The language model's proposal. It is shown as a command before anything runs. */
  async #proposed(sentence: string): Promise<Understanding | undefined> {
    const { commands, style, print, propose } = this.#ports;
    try {
      const proposal = await propose?.(sentence, commands);
      if (proposal === undefined) return undefined;
      if (proposal.changes)
        return this.#mayForbid ? undefined : withReset(proposal, sentence, commands);
      const { command, args } = this.#callOf(proposal);
      print(`the model proposes: ${style.bold(writtenCommand(command, args))}`);
      return proposal;
    } catch (error) {
      if (!(error instanceof LanguageModelError)) throw error;
      print(errorMessageOf(error));
      return undefined;
    }
  }

  /**
   * Interprets a sentence as a whole or clause by clause; empty if a part was not understood. A read-only
   * interpretation of the whole can ignore extra words, so in that case the clauses are tried first.
   */
  #interpretations(sentence: string): readonly Understanding[] {
    const whole = this.#meaningsOf(sentence);
    if (whole.some(({ changes }) => changes)) return whole;
    const clauses = clausesOf(sentence);
    if (whole.length > 0 && clauses.length === 1) return whole;
    const meanings = clauses.map((clause) => this.#meaningsOf(clause));
    // Never run only some of the clauses: one that was not understood may be a condition.
    if (!meanings.every(({ length }) => length > 0)) return whole;
    const mayWiden = AFTERTHOUGHT.test(sentence) && !WHOLE_MESH.test(sentence);
    if (mayWiden && meanings.flat().some((meaning) => this.#lacksScope(meaning))) return whole;
    const each = new Map(meanings.flat().map((meaning) => [JSON.stringify(meaning), meaning]));
    return [...each.values()];
  }

  /** Whether a change accepts a target but was given none. */
  #lacksScope(meaning: Understanding): boolean {
    const { command, args } = this.#callOf(meaning);
    const takesPlace = Object.values(command.parameters).some(
      ({ complete }) => complete === "address" || complete === "worker",
    );
    return meaning.changes && takesPlace && targetOf(args) === "all";
  }

  /** Runs the read-only commands, and offers the changes together with those in `before`. */
  async #follow(meanings: readonly Understanding[], before: readonly Call[] = []): Promise<number> {
    const { style, print } = this.#ports;
    const changes = [...before];
    for (const meaning of meanings) {
      const call = this.#callOf(meaning);
      if (meaning.changes) {
        changes.push(call);
        continue;
      }
      print(style.dim(`running: ${writtenCommand(call.command, call.args)}`));
      const { data, exitCode } = await this.#ports.perform(call);
      this.#remember(call, data);
      if (this.#mayForbid) this.withdraw();
      else if (meaning.command === "why") await this.#offerFixes(data as WhyReport);
      else if (this.#offered.length > 0) await this.#forgetAvoided();
      // An ongoing incident does not fail the request: it leads to an offer.
      if (exitCode !== 0 && !(isIncidentReport(data) && this.waitsForYes)) return exitCode;
    }
    if (changes.length > 0) await this.#offer(SHALL_I, changes);
    else if (this.#offered.length > 0) await this.#offer(this.#question, this.#offered);
    return 0;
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
    if (calls.length === 1) this.#rememberNamed(calls[0].args);
  }

  #remember(call: Call, data: unknown): void {
    if (isIncidentReport(data)) {
      this.#place = data.target;
      this.#offered = this.#wantedOf(data);
      this.#question = SHALL_I;
      return;
    }
    if (call.command.name === "find") {
      const { matches } = data as { readonly matches: readonly RoleMatch[] };
      this.#agents = matches.slice(0, MAX_NAMED).map(({ address }) => address);
      this.#place = undefined;
      return;
    }
    const { concerns = [] } = (isRecord(data) ? data : {}) as { concerns?: readonly Concern[] };
    if (call.command.name !== "status" || !(isPlaceReport(data) || concerns.length > 0)) {
      this.#rememberNamed(call.args);
      if (call.command.name === "agents") this.#agents = listedIn(data).slice(0, MAX_NAMED);
      return;
    }
    this.#place = call.args.target === undefined ? undefined : (data as PlaceReport).target;
    const suspects =
      concerns.length > 0
        ? concerns.slice(0, MAX_NAMED).map(({ address, what }) => ({ address, reason: what }))
        : suspectsOf(data as PlaceReport, MAX_NAMED);
    this.#agents = suspects.map(({ address }) => address);
    const route = this.#ports.commands.find(({ name }) => name === "route");
    if (route === undefined) return;
    this.#question = "Shall I route around them for now?";
    this.#offered = suspects.map(({ address, reason }) => ({
      command: route,
      args: { action: "avoid", target: address, reason },
    }));
  }

  /** Makes the command's target the only referent of "it". */
  #rememberNamed(args: Call["args"]): void {
    const affected = Array.isArray(args.agents) ? args.agents.map(String) : [targetOf(args)];
    const isAgents = affected.every((name) => /\/(?!cluster-)/.test(name) || /:(?!\*$)/.test(name));
    if (isAgents) this.#agents = affected;
    if (isAgents && affected.length === 1) this.#place = undefined;
    const [first = ""] = affected;
    const isPlace = /^sector-|:\*$/.test(first) || this.#standIns.isTreeName(first);
    if (isAgents || !isPlace || first === this.#place) return;
    [this.#place] = affected;
    this.#agents = [];
  }

  /**
   * Interprets a sentence, resolving "they" and "there" to the last targets; empty if it was not understood. A command
   * that takes a single agent is repeated for each agent.
   */
  #meaningsOf(sentence: string): readonly Understanding[] {
    const agents = this.#agents.map((agent) => this.#standIns.of(agent)).join(" and ");
    // Resolve pronouns first: "what they're stuck on" also parses without them, but with another meaning.
    const they = this.#interpretWithName(
      agents,
      sentence,
      this.#agents.length === 1 ? THAT_ONE : THEY,
    );
    const together = they ?? this.#understood(sentence) ?? this.#lacking(agents, sentence);
    const there = this.#interpretWithPlace(sentence);
    // Prefer the last place mentioned. Otherwise "heal it" and "who is slow there?" would cover the whole mesh.
    const isOpen = together?.changes === true || they === undefined;
    if (isOpen && there !== undefined && there.command === together?.command) return [there];
    const meaning = together ?? there;
    if (meaning !== undefined) return [meaning];
    const each = understandEach(this.#standIns.hideAll(sentence), this.#ports.commands);
    if (each.length > 0) return each.map((one) => this.#standIns.reveal(one));
    const apart = this.#interpretPerAgent(sentence);
    if (apart.length > 1) return apart;
    const meant = this.#lacking(this.#place ?? "", sentence);
    return meant === undefined ? [] : [meant];
  }

  /** One interpretation per remembered agent; empty unless the sentence applies to all of them. */
  #interpretPerAgent(sentence: string): readonly Understanding[] {
    const meanings = this.#agents.map(
      (agent) => this.#interpretWithName(agent, sentence, THEY) ?? this.#lacking(agent, sentence),
    );
    return meanings.every((meaning) => meaning !== undefined) ? meanings : [];
  }

  #read(sentence: string): Understanding {
    const { commands, services = [] } = this.#ports;
    const meaning = this.#standIns.read(sentence, (said) => understand(said, commands));
    return services.length === 0 ? meaning : (asOvernightOutages(meaning, sentence) ?? meaning);
  }

  #understood(sentence: string): Understanding | undefined {
    const { commands } = this.#ports;
    const meaning = this.#read(sentence);
    // "Restart it" reads like a typed command once "it" is replaced by an address.
    return meaning.understood ? withReset(meaning, sentence, commands) : undefined;
  }

  /** Interprets a sentence with `name` in place of its pronouns. This never turns "leave it" into a command. */
  #interpretWithName(name: string, sentence: string, pronouns: RegExp): Understanding | undefined {
    const said = this.#standIns
      .hide(sentence)
      .replaceAll(/\bthey're\b/gi, "they are")
      .replaceAll(pronouns, this.#standIns.of(name));
    const meaning =
      name === "" || said === this.#standIns.hide(sentence) ? undefined : this.#understood(said);
    if (meaning?.changes !== true) return meaning;
    const ordered = [topicOf(sentence), this.#understood(sentence)?.command];
    return ordered.includes(meaning.command) ? meaning : undefined;
  }

  /**
   * Like `#interpretWithName`, for the last place mentioned. A statement such as "it's fine" is not a question about the place.
   */
  #interpretWithPlace(sentence: string): Understanding | undefined {
    const meaning = this.#interpretWithName(this.#place ?? "", sentence, THERE);
    const isMeant = meaning?.changes || IN_PLACE.test(sentence);
    if (isMeant) return meaning;
    return !STATEMENT.test(sentence) && topicOf(sentence) === meaning?.command
      ? meaning
      : undefined;
  }

  /** Interprets a sentence that lacks only a target, such as "route around", by appending `name`. An unknown word may be another target. */
  #lacking(name: string, sentence: string): Understanding | undefined {
    if (name === "" || STATEMENT.test(sentence)) return undefined;
    const topic = hasStrangeWord(this.#standIns.hide(sentence)) ? undefined : topicOf(sentence);
    const meaning = topic && this.#understood(`${sentence} ${this.#standIns.of(name)}`);
    return meaning && meaning.command === topic ? meaning : undefined;
  }

  /**
   * Offers the fix for misassigned tasks: stop routing the capability to the agent class, reassign its current tasks,
   * and allow again the agents that were avoided for being stuck. Other overdue tasks are only reassigned.
   */
  async #offerFixes({ rootCauses, overdue = [] }: WhyReport): Promise<void> {
    const { commands } = this.#ports;
    const [route, reassign] = ["route", "reassign"].map((wanted) =>
      commands.find(({ name }) => name === wanted),
    );
    if (route === undefined || reassign === undefined) return;
    if (rootCauses.length === 0) {
      const agents = [...new Set(overdue.map(({ agent }) => agent))];
      if (agents.length === 0) return;
      this.#question = `Shall I reassign the ${overdue.length === 1 ? "task" : "tasks"}?`;
      this.#offered = [{ command: reassign, args: { agents } }];
      return;
    }
    const routes = await this.#avoided(route);
    const stuck = [...new Set(rootCauses.flatMap(({ agents }) => agents))];
    const avoided = routes.filter(({ target }) => stuck.includes(target));
    this.#question = "Shall I reassign the task and fix the capability mapping?";
    this.#offered = [
      ...rootCauses.map(({ agentClass, capability, suited }) => ({
        command: route,
        args: {
          action: "avoid",
          target: agentClass,
          capability,
          reason: `these agents do not finish it; it needs ${suited}`,
        },
      })),
      { command: reassign, args: { agents: stuck } },
      ...avoided.map(({ target }) => ({ command: route, args: { action: "allow", target } })),
    ];
  }

  async #avoided(route: Command): Promise<readonly AvoidedRoute[]> {
    const listed = await this.#ports.ask({ command: route, args: { action: "list" } });
    return (listed as { readonly routes: readonly AvoidedRoute[] }).routes;
  }

  /** Removes from the offer any target that routing already avoids. */
  async #forgetAvoided(): Promise<void> {
    const detours = this.#offered.filter(({ args }) => args.action === "avoid");
    if (detours.length === 0) return;
    const routes = await this.#avoided(detours[0].command);
    const targets = routes
      .filter(({ capability }) => capability === undefined)
      .map(({ target }) => target);
    this.#offered = this.#offered.filter(({ args }) => !targets.includes(String(args.target)));
  }

  /** The commands that an incident's runbook recommends. */
  #wantedOf({ steps }: IncidentReport): readonly Call[] {
    return steps
      .flatMap(({ commands }) => commands.filter(({ state }) => state === "wanted"))
      .flatMap(({ command: name, arguments: args }) => {
        const command = this.#ports.commands.find((known) => known.name === name);
        return command === undefined ? [] : [{ command, args }];
      });
  }

  #callOf(meaning: Understanding): Call {
    const command = this.#ports.commands.find(({ name }) => name === meaning.command) as Command;
    return { command, args: meaning.arguments };
  }
}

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
const WHOLE_MESH = /\b(?:all|every\w*|whole|entire|mesh)\b/i;
const isPronoun = (value: unknown): boolean =>
  /^(?:them|they|those|these|it|there)$/i.test(String(value));
const IN_PLACE = new RegExp(String.raw`\b(?:${PLACE}|in it)\b`, "i");

function clausesOf(sentence: string): readonly string[] {
  return sentence
    .split(BETWEEN)
    .map(withoutOpening)
    .filter((clause) => clause !== "");
}

function withoutOpening(clause: string): string {
  return clause.replace(/^[\s,.!]+(?:and\s+)?|^and\s+/i, "").trim();
}

function isPlaceReport(data: unknown): data is PlaceReport {
  return typeof data === "object" && data !== null && "target" in data && "notable" in data;
}

/** The agent ids in the output of `agents`. */
function listedIn(rows: unknown): readonly string[] {
  // `agents --stored` gives a page of names instead of rows.
  return Array.isArray(rows) ? rows.map(({ agentId }: AgentRow) => agentId) : [];
}
