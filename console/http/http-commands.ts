/**
 * Commands over HTTP. The arguments are those of the CLI, and the response is what `--json` prints. A client that
 * accepts a stream receives progress first:
 *
 *   Accept: text/event-stream      event: progress / data / error, each with a JSON document
 *   Accept: application/x-ndjson   {"progress":"…"} zero or more times, then {"data":…} or {"error":…}
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import {
  type Command,
  type CommandWatch,
  checkArguments,
  isServedRemotely,
  type MeshCommand,
} from "../command/command.ts";
import { localLine, runOnMesh } from "../command/line.ts";
import type { LaterResult } from "../command/mesh-connection.ts";
import { ACTION_HEADER, type ActionAnswer } from "../dashboard/wire.ts";
import { createStyle } from "../terminal/style.ts";
import { jsonText } from "../terminal/text-width.ts";
import {
  type Asked,
  busy,
  errorDocument,
  HttpError,
  openStream,
  sendError,
  sendJson,
} from "./http-answer.ts";
import { argumentsIn } from "./http-arguments.ts";

/** Maximum concurrent commands across all callers. */
export const MAX_IN_FLIGHT = 64;

/**
 * Runs commands for requests.
 *
 * POST takes the arguments as a JSON object and none in its query; GET takes a query, for read-only calls. A command
 * that ran but would exit with 1 has the header `mesh-failed: true`. Closing the connection cancels the command as
 * Ctrl-C does, and what has reached agents stays. The dashboard's actions differ: see {@link ACTION_HEADER}.
 */
export class HttpCommands {
  /** The commands that have a route. */
  readonly routed: readonly MeshCommand[];
  readonly #commands: readonly Command[];
  readonly #ends = new Set<AbortController>();

  constructor(commands: readonly Command[]) {
    this.#commands = commands;
    this.routed = commands.filter(isServedRemotely);
  }

  /** Handles a request for `command`. Errors are sent as responses, or thrown if the response has already started. */
  async answer(
    command: MeshCommand,
    request: IncomingMessage,
    response: ServerResponse,
    query: URLSearchParams,
    mesh: Mesh,
    watch?: CommandWatch,
  ): Promise<void> {
    const names = Object.keys(command.parameters);
    const asked: Record<string, unknown> = Object.fromEntries(
      names.map((name) => [name, undefined]),
    );
    try {
      const args = await argumentsIn(request, command, query);
      // The session may have ended while the body was being read.
      const ended = watch?.caller.ended;
      ended?.throwIfAborted();
      Object.assign(asked, args);
      Object.assign(asked, checkArguments(command, args));
      // Whether a command changes the mesh depends on its arguments; a dry run never does.
      if (request.method !== "POST" && command.changesWith(asked)) {
        const message = `${command.name} changes the mesh: expected POST, got ${request.method}`;
        throw new HttpError(405, "CONSOLE_METHOD", message, "method", { allow: "POST" });
      }
      await this.#limited(ended, async (abort) => {
        if (request.headers[ACTION_HEADER] !== undefined)
          return sendJson(response, 200, await this.#act(mesh, command, args, abort.signal, watch));
        response.once("close", () => {
          if (this.#ends.has(abort)) abort.abort(new Error("the client disconnected"));
        });
        const run = (tell?: (progress: string) => void): Promise<unknown> =>
          runOnMesh(this.#commands, mesh, command.name, args, abort.signal, tell, watch);
        const form = streamOf(request.headers.accept);
        if (form !== undefined) return stream(response, form, run, asked);
        const data = (await run()) ?? null;
        sendJson(response, 200, data, command.failed(data) ? { "mesh-failed": "true" } : {});
      });
    } catch (error) {
      if (response.headersSent) throw error;
      sendError(response, error, asked);
    }
  }

  async #act(
    mesh: Mesh,
    command: MeshCommand,
    args: Readonly<Record<string, unknown>>,
    signal: AbortSignal,
    watch: CommandWatch | undefined,
  ): Promise<ActionAnswer> {
    // The feed reports how a scheduled operation ends.
    const onLater = (later: LaterResult): void => void later.data.catch(() => {});
    const connection = localLine(mesh, this.#commands, watch);
    const data = await connection.call(
      command.name,
      args,
      signal,
      undefined,
      undefined,
      undefined,
      onLater,
    );
    return { data, text: command.render(data, createStyle(false)), isFailed: command.failed(data) };
  }

  /** Runs a command for a caller that writes its own response, under the same concurrency limit. */
  async run(
    mesh: Mesh,
    name: string,
    args: Readonly<Record<string, unknown>>,
    signal?: AbortSignal,
    tell?: (progress: string) => void,
    watch?: CommandWatch,
  ): Promise<unknown> {
    signal?.throwIfAborted();
    return this.#limited(signal, (abort) =>
      runOnMesh(this.#commands, mesh, name, args, abort.signal, tell, watch),
    );
  }

  /** Runs a task under the concurrency limit. Its controller also aborts with `signal`, and at {@link close}. */
  async #limited<T>(
    signal: AbortSignal | undefined,
    task: (abort: AbortController) => Promise<T>,
  ): Promise<T> {
    if (this.#ends.size >= MAX_IN_FLIGHT)
      throw busy(`${MAX_IN_FLIGHT} commands are in progress`, 1);
    const abort = new AbortController();
    const onAbort = (): void => abort.abort(signal?.reason);
    this.#ends.add(abort);
    signal?.addEventListener("abort", onAbort);
    try {
      return await task(abort);
    } finally {
      signal?.removeEventListener("abort", onAbort);
      this.#ends.delete(abort);
    }
  }

  /** Cancels all running commands. */
  close(): void {
    for (const abort of this.#ends) abort.abort(new Error("the mesh is stopping"));
  }
}

type StreamForm = "events" | "lines";

function streamOf(accept = ""): StreamForm | undefined {
  const types = accept.split(",").map((part) => part.split(";")[0].trim().toLowerCase());
  if (types.includes("text/event-stream")) return "events";
  const isLines = types.includes("application/x-ndjson") || types.includes("application/jsonl");
  return isLines ? "lines" : undefined;
}

async function stream(
  response: ServerResponse,
  form: StreamForm,
  run: (tell: (progress: string) => void) => Promise<unknown>,
  asked: Asked,
): Promise<void> {
  const type = form === "events" ? "text/event-stream" : "application/x-ndjson";
  using _ = openStream(response, `${type}; charset=utf-8`, form === "events" ? ":\n\n" : "\n");
  const say = (kind: "progress" | "data" | "error", document: unknown): void => {
    const text = jsonText(document);
    response.write(
      form === "events" ? `event: ${kind}\ndata: ${text}\n\n` : `{"${kind}":${text}}\n`,
    );
  };
  try {
    // Drop progress for a slow reader instead of buffering it.
    const data = await run((progress) => {
      if (!response.writableNeedDrain) say("progress", progress);
    });
    say("data", data ?? null);
  } catch (error) {
    say("error", errorDocument(error, asked).error);
  }
}
