/**
 * The REPL shared by `start` and `attach`. On a terminal it has history, completion and Ctrl-C; it also reads commands
 * from a pipe. Each command finishes before the next starts. node:repl does not guarantee that for piped lines, so this
 * uses readline and a queue.
 */

import {
  type AsyncCompleter,
  type Completer,
  createInterface,
  type Interface,
} from "node:readline";
import type { Alert } from "../base/api/services/alert-api.ts";
import { untilAborted } from "../base/platform/until-aborted.ts";
import type { Command } from "./command/command.ts";
import { complete } from "./command/completion.ts";
import { reasonToConfirm } from "./command/confirmation.ts";
import {
  type FrontEnd,
  type LanguageModel,
  print,
  printJson,
  say,
  styleOf,
} from "./command/front-end.ts";
import type { LaterResult, MeshConnection, Size } from "./command/mesh-connection.ts";
import { type Call, isUnfinishedCall, readCall } from "./command/method-call.ts";
import { type Form, perform, report } from "./command/perform.ts";
import { isForRepl, readTyped, type TypedLine } from "./command/typed-line.ts";
import { Dialogue } from "./dialogue.ts";
import { proposedBy } from "./grammar/language-model.ts";
import { replyIn } from "./grammar/reply.ts";
import { codeOf, errorMessageOf, problemOf, UsageError } from "./terminal/exit.ts";
import { HISTORY_LINES, History, historyPath } from "./terminal/history.ts";
import { styleFor } from "./terminal/style.ts";
import { escapeControls, escapePage } from "./terminal/text-width.ts";

/** Commands of which only the mesh can tell whether their argument is a name of its tree, or a stray word. */
const TAKE_TREE_NAMES: readonly string[] = ["status", "tree", "logs", "add", "remove"];

/** Summary of a REPL session. */
export interface ReplOutcome {
  readonly interactive: boolean;
  readonly commands: number;
  readonly failed: number;
  /** The connection to the mesh was lost before the user left. */
  readonly lost: boolean;
}

/** Maximum lines queued while a command runs. Beyond that, reading pauses. */
const MAX_WAITING = 100;
/** Lines that one method call may span. */
const MAX_CALL_LINES = 20;
/** Maximum notices that are kept during a full-screen command. */
const MAX_HELD = 20;
const LEAVE: readonly string[] = [".exit", "exit", "quit", ".quit"];

/** One REPL session. */
export class Repl {
  /** Whether stdin is a terminal. */
  readonly interactive: boolean;
  readonly #frontEnd: FrontEnd;
  readonly #line: MeshConnection;
  readonly #history: History;
  readonly #dialogue: Dialogue;
  /** Abort signal of the line being handled. */
  #dialogueSignal: AbortSignal = new AbortController().signal;
  readonly #waiting: string[] = [];
  #reader: Interface | undefined;
  /** Set while the queue is empty and a line is awaited. */
  #wake: (() => void) | undefined;
  #running: AbortController | undefined;
  #ended = false;
  #commands = 0;
  #failed = 0;
  #hasStoppedMesh = false;
  /** The typed command that waits for a yes. */
  #unconfirmed: string | undefined;
  /** Set while a full-screen command runs: the newest notices, which wait for its end, and the count of all. */
  #held: { notices: readonly string[]; count: number } | undefined;

  /** `model` handles sentences that the grammar does not understand. */
  constructor(frontEnd: FrontEnd, line: MeshConnection, model?: LanguageModel) {
    this.interactive = frontEnd.stdin.isTTY === true;
    // Inside the REPL, --json and --data apply per command.
    this.#frontEnd = { ...frontEnd, meshSize: line.size };
    this.#line = line;
    this.#history = new History(historyPath(frontEnd.env));
    this.#dialogue = new Dialogue({
      commands: frontEnd.commands,
      kinds: line.size.kinds ?? [],
      services: line.size.services ?? [],
      tree: line.size.tree,
      style: styleOf(frontEnd),
      print: (text) => print(frontEnd, text),
      perform: (call, order) => this.#performCall(call, order),
      ask: async ({ command, args }) =>
        command.needs === "mesh"
          ? line.call(command.name, { ...args }, this.#dialogueSignal)
          : command.run(frontEnd, { ...args }, []),
      ...(model && {
        propose: (sentence, commands) =>
          proposedBy(model, sentence, { ...frontEnd, commands }, this.#dialogueSignal),
      }),
    });
  }

  /** Reads and runs commands until the input ends, the user leaves, or the mesh is gone. */
  async run(): Promise<ReplOutcome> {
    const { gone } = this.#line;
    const onGone = (): void => this.close();
    gone.addEventListener("abort", onGone);
    if (gone.aborted) this.#ended = true;
    try {
      for (;;) {
        const typed = await this.#next();
        if (typed === undefined || LEAVE.includes(typed.trim())) break;
        await this.#take(await this.#wholeCall(typed.trim()));
      }
      this.#settleUnconfirmed("");
    } finally {
      gone.removeEventListener("abort", onGone);
      this.close();
    }
    const lost = gone.aborted && !this.#hasStoppedMesh;
    if (lost) say(this.#frontEnd, errorMessageOf(gone.reason));
    const { interactive } = this;
    return { interactive, commands: this.#commands, failed: this.#failed, lost };
  }

  /** Ends the session; a running command is cancelled. */
  close(): void {
    this.#ended = true;
    this.#running?.abort(new Error("cancelled"));
    this.#closeReader();
    this.#wake?.();
  }

  /** Prints an alert above the line being typed. */
  noticeAlert({ state, text }: Alert): void {
    this.notice(`${state.toUpperCase()}: ${escapeControls(text)}`);
  }

  /** Prints a message above the line being typed. */
  notice(sentence: string): void {
    const reader = this.#running === undefined && this.interactive ? this.#reader : undefined;
    const { stderr } = this.#frontEnd;
    if (this.#held !== undefined) {
      this.#held.notices = [...this.#held.notices.slice(1 - MAX_HELD), sentence];
      this.#held.count++;
      return;
    }
    // A long input wraps over several rows.
    const rows = reader?.getCursorPos().rows ?? 0;
    if (reader !== undefined) stderr.write(`${rows > 0 ? `\x1b[${rows}A` : ""}\r\x1b[J`);
    // While a command runs, the line may show its progress.
    else if (stderr.isTTY) stderr.write("\r\x1b[K");
    stderr.write(`${escapePage(sentence)}\n`);
    // Otherwise readline would move up by those rows again, and erase the message.
    if (reader !== undefined) Object.assign(reader, { prevRows: 0 }).prompt(true);
  }

  #releaseNotices(): void {
    const { notices = [], count = 0 } = this.#held ?? {};
    this.#held = undefined;
    if (count > notices.length)
      this.notice(`${count - notices.length} earlier notices are left out; see logs`);
    for (const sentence of notices) this.notice(sentence);
  }

  async #next(): Promise<string | undefined> {
    while (this.#waiting.length === 0) {
      if (this.#ended) return undefined;
      const reader = this.#reader ?? this.#openReader();
      reader.resume();
      // The cursor stays behind what was typed while the last command ran.
      if (this.interactive) reader.prompt(true);
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#wake = undefined;
    }
    return this.#waiting.shift();
  }

  /** Joins the lines of a method call that was written over several, with or without Python's `...` prompt. */
  async #wholeCall(first: string): Promise<string> {
    if (!isUnfinishedCall(first)) return first;
    let call = first;
    for (let lines = 1; lines < MAX_CALL_LINES; lines++) {
      const more = (await this.#next())?.trim().replace(/^\.{3}\s*/, "") ?? "";
      call += ` ${more}`;
      if (more === "" || /\);?$/.test(more)) break;
    }
    return call.trim();
  }

  /** A script that does not answer a question must learn that its command did not run. */
  #settleUnconfirmed(nextLine: string): void {
    const line = this.#unconfirmed;
    this.#unconfirmed = undefined;
    if (line === undefined || this.interactive || replyIn(nextLine) !== undefined) return;
    this.#failed++;
    say(this.#frontEnd, `not run, because it was not confirmed: ${line}`);
  }

  #openReader(): Interface {
    const { stdin, stdout, stderr, env, commands } = this.#frontEnd;
    // The prompt is not data: keep it on the screen when stdout is redirected.
    const output = stdout.isTTY ? stdout : stderr;
    const prompt = styleFor(output, env).cyan("mesh> ");
    const { size } = this.#line;
    const reader = createInterface({
      input: stdin,
      terminal: this.interactive,
      ...(this.interactive && {
        output,
        prompt,
        history: this.#history.load(),
        historySize: HISTORY_LINES,
        removeHistoryDuplicates: true,
        completer: this.#completer(commands, size),
      }),
    });
    reader.on("line", (typed) => {
      this.#waiting.push(typed);
      if (this.#waiting.length >= MAX_WAITING) reader.pause();
      this.#wake?.();
    });
    reader.on("SIGINT", () => this.#interrupt(reader));
    reader.on("close", () => {
      // Closing the reader to hand the terminal to `top` is not the end of the input.
      if (this.#reader !== reader) return;
      this.#reader = undefined;
      this.#ended = true;
      if (this.interactive) this.#frontEnd.stderr.write("\n");
      this.#wake?.();
    });
    this.#reader = reader;
    return reader;
  }

  /** In a tree with members, each Tab first asks the mesh for their changes. */
  #completer(commands: readonly Command[], size: Size): Completer | AsyncCompleter {
    if (size.tree?.live === undefined) return (line: string) => complete(line, commands, size);
    return (line: string, done: Parameters<AsyncCompleter>[1]): void => {
      const answer = (): void => done(null, complete(line, commands, size));
      // A lost mesh is reported once, at the end of the session.
      this.#updateMembers().then(answer, () => {});
    };
  }

  async #updateMembers(): Promise<void> {
    if (await this.#line.updateMembers()) this.#dialogue.noteMembersChanged();
  }

  #closeReader(): void {
    const reader = this.#reader;
    this.#reader = undefined;
    reader?.close();
  }

  #interrupt(reader: Interface): void {
    if (this.#running !== undefined) {
      this.#running.abort(new Error("cancelled"));
      return;
    }
    this.#dialogue.withdraw();
    const hadText = reader.line !== "";
    // Ctrl-E then Ctrl-U clears the line wherever the cursor is.
    reader.write(null, { ctrl: true, name: "e" });
    reader.write(null, { ctrl: true, name: "u" });
    if (!hadText) this.notice("type .exit or press Ctrl-D to leave");
  }

  async #take(line: string): Promise<void> {
    if (line === "" || line.startsWith("#")) return;
    if (this.interactive) this.#history.add(line);
    if (line === "clear") {
      if (this.#frontEnd.stdout.isTTY) this.#frontEnd.stdout.write("\x1b[2J\x1b[H");
      return;
    }
    this.#settleUnconfirmed(line);
    this.#commands++;
    const running = new AbortController();
    this.#running = running;
    try {
      const code = await this.#perform(line, running.signal);
      if (code !== 0) this.#failed++;
    } catch (error) {
      this.#failed++;
      this.#dialogue.withdraw();
      // A lost mesh is reported once, at the end of the session.
      if (!this.#line.gone.aborted) this.#tell(line, error);
    } finally {
      this.#releaseNotices();
      this.#running = undefined;
    }
  }

  async #perform(line: string, signal: AbortSignal): Promise<number> {
    this.#dialogueSignal = signal;
    if (this.#line.size.tree?.live !== undefined)
      await untilAborted(this.#updateMembers(), [signal]);
    // In answer to a question, "stop" is a no and not the command.
    if (this.#dialogue.waitsForYes && replyIn(line)?.rest === "") return this.#dialogue.take(line);
    const call = this.#frontEnd.json
      ? undefined
      : readCall(this.#frontEnd.commands.filter(isForRepl), line);
    if (call !== undefined) {
      this.#dialogue.withdraw();
      if (call.command.changesWith(call.args)) return this.#confirm(call, line, "");
      return (await this.#performCall(call)).exitCode;
    }
    const typed = this.#read(line);
    if (typed === undefined) return this.#dialogue.take(line);
    this.#dialogue.withdraw();
    const { command, invocation } = typed;
    const asked = { command, args: invocation.args };
    // A full-screen command needs exclusive use of the terminal.
    const alone = command.needs === "mesh" && command.show !== undefined && !invocation.help;
    if (alone) this.#closeReader();
    if (alone && this.interactive) this.#held = { notices: [], count: 0 };
    const form: Form = this.#frontEnd.json ? "named-json" : invocation.json ? "json" : "page";
    const reach = (): MeshConnection => this.#line;
    const configured: FrontEnd = { ...this.#frontEnd, json: form !== "page" };
    const onData = (data: unknown): void => {
      this.#noteStop(asked);
      this.#dialogue.noted(asked, data);
    };
    try {
      // A program that reads JSON types commands, and cannot answer questions.
      const reason = this.#frontEnd.json
        ? undefined
        : (reasonToConfirm(typed, line) ?? (await this.#questionOf(typed)));
      if (reason !== undefined) return await this.#confirm(asked, line, reason);
      const onLater = form === "page" ? this.#laterOf(command) : undefined;
      return await perform(configured, { ...typed, form, signal, reach, onData, onLater });
    } catch (error) {
      // The address or kind is unknown, so nothing ran. The line may be a sentence instead.
      const isUnknown =
        codeOf(error) === "MESH_UNKNOWN_ACTOR" ||
        (codeOf(error) === "CONSOLE_USAGE" && TAKE_TREE_NAMES.includes(command.name)) ||
        (codeOf(error) === "MESH_UNKNOWN_KIND" && !namesAction(this.#frontEnd.commands, line));
      if (isUnknown && form === "page" && this.#dialogue.forms.saysElse(line))
        return this.#dialogue.take(line);
      // Commands have several codes for a name that they do not know.
      this.#dialogue.noteUnknownName();
      throw error;
    }
  }

  async #questionOf({
    command,
    invocation: { args, help },
  }: TypedLine): Promise<string | undefined> {
    const mayAsk = this.interactive && command.needs === "mesh" && !help;
    return mayAsk && command.changesWith(args) ? command.question?.(args, this.#line) : undefined;
  }

  /** Parses a typed command. Returns undefined for natural language; throws UsageError if the line is neither. */
  #read(line: string): TypedLine | undefined {
    const { commands, json } = this.#frontEnd;
    try {
      const typed = readTyped(commands, line);
      return !json && this.#dialogue.forms.saysMore(typed, line) ? undefined : typed;
    } catch (error) {
      // JSON mode accepts only commands.
      if (!(error instanceof UsageError) || json || this.#dialogue.forms.isQuery(line)) throw error;
      const understood = this.#dialogue.forms.understands(line);
      const isCommand = commands.some(({ name }) => name === line.split(/\s/)[0]);
      // A bare CLI-only command such as `bench` is not a sentence about the last target.
      if (commands.some((known) => known.name === line && !isForRepl(known))) throw error;
      const isSentence =
        understood || (!isCommand && (this.#dialogue.waitsForYes || /\s/.test(line)));
      if (!isSentence || (isCommand && /\s--[a-z]/.test(line)) || namesAction(commands, line))
        throw error;
      return undefined;
    }
  }

  async #confirm(call: Call, line: string, reason: string): Promise<number> {
    await this.#dialogue.confirm(call, reason);
    this.#unconfirmed = line;
    return 0;
  }

  /** Runs a command for the conversation. */
  async #performCall(call: Call, order?: string): Promise<{ data: unknown; exitCode: number }> {
    let data: unknown;
    const exitCode = await perform(this.#frontEnd, {
      command: call.command,
      invocation: { args: { ...call.args }, help: false, json: false, data: undefined },
      words: [],
      form: "page",
      signal: this.#dialogueSignal,
      order,
      reach: () => this.#line,
      onLater: this.#laterOf(call.command),
      onData: (heard) => {
        this.#noteStop(call);
        data = heard;
      },
    });
    return { data, exitCode };
  }

  /** Shows a command's later result above the line being typed. Undefined unless a person reads the output. */
  #laterOf(command: Command): ((later: LaterResult) => void) | undefined {
    if (!this.interactive || !this.#frontEnd.stdout.isTTY) return undefined;
    return ({ title, data }) => {
      const show = (text: string): void => {
        if (!this.#ended) this.notice(`${escapeControls(title)} has ended: ${text}`);
      };
      data
        .then((result) => command.render(result, styleOf(this.#frontEnd)))
        .then(show, (error) => show(errorMessageOf(error)));
    };
  }

  /** Notes that this session stopped the mesh, so that the disconnect is not reported as a loss. */
  #noteStop({ command, args }: Call): void {
    if (command.needs === "mesh" && command.endsMesh?.(args) && command.changesWith(args))
      this.#hasStoppedMesh = true;
  }

  #tell(line: string, error: unknown): void {
    if (this.#frontEnd.json) {
      const [command = ""] = line.split(/\s+/);
      printJson(this.#frontEnd, { command, error: problemOf(error) });
    }
    report(this.#frontEnd, error, "brief");
  }
}

/** Whether a line is a command, one of its actions and at most one more word. An error in it is then a usage error. */
function namesAction(commands: readonly Command[], line: string): boolean {
  const [name, action, ...rest] = line.trim().split(/\s+/);
  const command = commands.find((known) => known.name === name);
  const words = Object.values(command?.parameters ?? {}).flatMap(
    ({ complete: known = [] }) => known,
  );
  return rest.length < 2 && words.includes(action);
}
