/**
 * One MCP client's session: runs its tool calls as mesh commands over any mesh connection. It does not depend on the
 * optional SDK, which mcp-server.ts uses.
 *
 *   read-only call                     ──▶ command ──▶ text and data
 *   change, client can ask the user    ──▶ dry run ──▶ question ──yes──▶ command
 *   change, client cannot ask          ──▶ dry run ──▶ affected agents and a token
 *   the same change with the token     ──▶ dry run ──▶ command
 */
import {
  type Command,
  checkArguments,
  isServedRemotely,
  type MeshCommand,
} from "../command/command.ts";
import { elsewhere, meshCommandNamed } from "../command/line.ts";
import type { MeshConnection } from "../command/mesh-connection.ts";
import { undoTargetOf } from "../command/undo-entries.ts";
import { writtenCommand } from "../command/written-command.ts";
import { ConsoleError, codeOf, errorMessageOf, problemOf } from "../terminal/exit.ts";
import { formatNumber } from "../terminal/format.ts";
import { createStyle } from "../terminal/style.ts";
import { escapeControls } from "../terminal/text-width.ts";
import { CONFIRM_WITHIN_MS, Confirmations } from "./mcp-confirmations.ts";
import { boundedData, boundedText } from "./mcp-output.ts";
import { readingOf } from "./mcp-resources.ts";
import { CONFIRM } from "./mcp-tools.ts";

/** Maximum concurrent tool calls and resource reads per client. */
export const MAX_CALLS = 16;
/** Maximum characters of a command in a confirmation question. Truncation is noted in the question. */
const MAX_WRITTEN = 1_000;

/** What a session needs. */
export interface McpSessionOptions {
  readonly line: MeshConnection;
  readonly commands: readonly Command[];
  /** Milliseconds, monotonic. */
  readonly nowMs: () => number;
  /** For tokens that outlive the session. Default: its own. */
  readonly confirmations?: Confirmations | undefined;
}

/** The context and capabilities of a tool call. */
export interface McpCaller {
  /** Aborts when the client disconnects or cancels the call. */
  readonly signal: AbortSignal;
  /** Asks the client's user a question; absent if the client does not support that. */
  readonly ask?: ((question: string) => Promise<boolean>) | undefined;
  readonly onProgress?: ((progress: string) => void) | undefined;
}

/** The result of a tool call. */
export interface McpResult {
  readonly text: string;
  readonly data: Record<string, unknown>;
  readonly isError: boolean;
  /** Present if nothing was done, because the change needs confirmation. */
  readonly offer?: { readonly token: string; readonly question: string };
}

/**
 * The session of one MCP client.
 *
 * If the client supports elicitation, its user is asked and tokens are not accepted; anything but a yes within 120 s
 * does nothing. A token proves that the client saw the preview, not that a person did. An operation that missed its
 * quorum is an error result with its data.
 */
export class McpSession {
  readonly line: MeshConnection;
  readonly commands: readonly Command[];
  readonly #confirmations: Confirmations;
  #inFlight = 0;

  constructor({ line, commands, nowMs, confirmations }: McpSessionOptions) {
    this.line = line;
    this.commands = commands;
    this.#confirmations = confirmations ?? new Confirmations(nowMs);
  }

  /** Why there is no tool of this name; undefined when there is one. */
  whyNoTool(name: string): string | undefined {
    const command = this.commands.find((known) => known.name === name);
    if (command === undefined) return `unknown tool "${name.slice(0, 100)}"`;
    return isServedRemotely(command) ? undefined : elsewhere(command);
  }

  /** Runs a command. Errors are returned as results with `isError` set. */
  async call(
    name: string,
    given: Readonly<Record<string, unknown>>,
    caller: McpCaller,
  ): Promise<McpResult> {
    try {
      return await this.#bounded(() => this.#call(name, given, caller));
    } catch (error) {
      return failure(error);
    }
  }

  /** Withdraws the token of an offer that the user has declined. */
  decline(name: string, token: string): McpResult {
    this.#confirmations.withdraw(token);
    return failure(declined(name));
  }

  /** Reads a resource as JSON. Rejects with CONSOLE_NO_RESOURCE if it does not exist. */
  async read(uri: string, signal: AbortSignal): Promise<string> {
    const reading = readingOf(uri);
    if (reading === undefined) throw noResource(uri);
    const read = (): Promise<unknown> => this.line.call(reading.command, reading.args, signal);
    try {
      const data = await this.#bounded(read);
      return JSON.stringify(boundedData(data).record);
    } catch (error) {
      throw codeOf(error) === "MESH_UNKNOWN_ACTOR" ? noResource(uri, errorMessageOf(error)) : error;
    }
  }

  async #bounded<T>(task: () => Promise<T>): Promise<T> {
    if (this.#inFlight >= MAX_CALLS) {
      const message = `${MAX_CALLS} calls are in progress, which is the limit: wait for one to finish`;
      throw new ConsoleError("CONSOLE_BUSY", message);
    }
    this.#inFlight++;
    try {
      return await task();
    } finally {
      this.#inFlight--;
    }
  }

  async #call(
    name: string,
    given: Readonly<Record<string, unknown>>,
    caller: McpCaller,
  ): Promise<McpResult> {
    const { signal, ask, onProgress } = caller;
    const command = meshCommandNamed(this.commands, name);
    // If the user can be asked, a token must not replace their confirmation.
    const takesToken = command.changes && ask === undefined;
    const { [CONFIRM]: token, ...words } = given;
    const args = checkArguments(command, takesToken ? words : given);
    if (command.changesWith(args)) {
      const dryRun = (): Promise<unknown> =>
        this.line.call(name, { ...args, dryRun: true }, signal);
      const plan = await dryRun();
      const step = stepOf(command, args, plan);
      if (ask !== undefined) {
        if (!(await ask(questionOf(command, args, plan)))) throw declined(name);
        // The change may have become a different one while the user was deciding.
        const now = stepOf(command, args, await dryRun());
        if (JSON.stringify(now) !== JSON.stringify(step)) {
          const message = `${name}: not run, its effect has changed since the preview; call again`;
          throw new ConsoleError("CONSOLE_CONFIRM", message);
        }
      } else if (token === undefined) return this.#offer(command, args, plan, step);
      else this.#confirmations.redeem(String(token), step);
    }
    const data = await this.line.call(name, args, signal, onProgress);
    // Truncate before rendering, because a table of all agents is slow to render and would be cut anyway.
    const { shown, record, note } = boundedData(data);
    const page = shown === undefined ? "" : boundedText(command.render(shown, PLAIN));
    const text = page !== "" && note !== "" ? `${page}\n${note}` : page + note;
    return { text, data: record, isError: command.failed(data) };
  }

  /** Returns the dry run, with a token and instructions for confirming it. */
  #offer(
    command: MeshCommand,
    args: Record<string, unknown>,
    plan: unknown,
    step: unknown,
  ): McpResult {
    const token = this.#confirmations.issue(step);
    const how =
      `Nothing has been done. To do it, call ${command.name} again within ` +
      `${CONFIRM_WITHIN_MS / 1_000} s with the same arguments and "${CONFIRM}": "${token}".`;
    return {
      text: `${boundedText(command.render(plan, PLAIN))}\n${how}`,
      data: boundedData({
        done: false,
        command: command.name,
        arguments: args,
        plan,
        [CONFIRM]: token,
        confirmWithinMs: CONFIRM_WITHIN_MS,
      }).record,
      isError: false,
      offer: { token, question: questionOf(command, args, plan) },
    };
  }
}

const PLAIN = createStyle(false);

/**
 * What a confirmation is bound to. The affected agents are left out, because they vary from moment to moment. The
 * target of `undo` is included, because a change by another user would make it revert something else.
 */
function stepOf(command: MeshCommand, args: Record<string, unknown>, plan: unknown): unknown {
  const step = { command: command.name, args };
  const takesBack = undoTargetOf(plan);
  return takesBack === undefined ? step : { ...step, takesBack };
}

function questionOf(command: MeshCommand, args: Record<string, unknown>, plan: unknown): string {
  const written = escapeControls(writtenCommand(command, args));
  const rest = written.length - MAX_WRITTEN;
  const shown =
    rest > 0
      ? `${written.slice(0, MAX_WRITTEN)}… and ${formatNumber(rest)} more characters`
      : written;
  return `${shown}\n\n${boundedText(command.render(plan, PLAIN))}\n\nRun this command?`;
}

function failure(error: unknown): McpResult {
  const problem = problemOf(error);
  const data = boundedData({ error: problem }).record;
  return { text: boundedText(problem.message), data, isError: true };
}

function declined(name: string): ConsoleError {
  return new ConsoleError("CONSOLE_DECLINED", `${name}: not run, the user declined`);
}

function noResource(uri: string, why?: string): ConsoleError {
  const shown = escapeControls(uri.slice(0, 200));
  const message = `no resource ${shown}${why === undefined ? "" : `: ${why}`}`;
  return new ConsoleError("CONSOLE_NO_RESOURCE", message);
}
