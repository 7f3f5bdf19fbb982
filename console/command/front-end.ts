/** The front end's environment: streams, variables, signals and the command table. */

import type { EventEmitter } from "node:events";
import { resolve } from "node:path";
import type { LlmAnswer, LlmMessage } from "../../base/api/mesh/llm-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import type { Input, Output } from "../terminal/streams.ts";
import { type Style, styleFor } from "../terminal/style.ts";
import { escapePage, jsonText } from "../terminal/text-width.ts";
import type { Command } from "./command.ts";
import type { Size } from "./mesh-connection.ts";
import { SETTINGS } from "./settings.ts";

/** Everything the console uses from its process, so that tests can replace it. */
export interface FrontEnd {
  readonly stdin: Input;
  /** Data. */
  readonly stdout: Output;
  /** Diagnostics. */
  readonly stderr: Output;
  readonly env: NodeJS.ProcessEnv;
  readonly cwd: string;
  readonly commands: readonly Command[];
  /** Emits SIGINT and SIGTERM. */
  readonly signals: EventEmitter;
  /** Whether the end of stdin means that the writer has finished. */
  readonly stdinEnds: boolean;
  /** True when data is to be printed as JSON. */
  readonly json: boolean;
  /** `--data`, when it was given. */
  readonly data: string | undefined;
  /** In a REPL: the size of its mesh. */
  readonly meshSize?: Size;
  createMesh(options: MeshOptions): Promise<Mesh>;
  /** Sends one request to a model. Rejects with CONSOLE_MODEL if it fails or times out. */
  askModel(model: LanguageModel, message: LlmMessage, signal?: AbortSignal): Promise<LlmAnswer>;
  /** Ends the process at once. */
  exit(code: number): void;
}

/** Colours for what goes to stdout. */
export function styleOf(frontEnd: FrontEnd): Style {
  return styleFor(frontEnd.stdout, frontEnd.env);
}

/** Prints text to stdout with a trailing newline. Prints nothing for empty text. */
export function print(frontEnd: FrontEnd, text: string): void {
  if (text !== "") frontEnd.stdout.write(escapePage(text.endsWith("\n") ? text : `${text}\n`));
}

/** Prints a diagnostic line to stderr. */
export function say(frontEnd: FrontEnd, message: string): void {
  frontEnd.stderr.write(`${escapePage(message)}\n`);
}

/** Prints one JSON document on a line of its own. */
export function printJson(frontEnd: FrontEnd, data: unknown): void {
  if (data !== undefined) frontEnd.stdout.write(`${jsonText(data)}\n`);
}

/** The data directory in which commands look for a running mesh. */
export function dataFolder(from: Pick<FrontEnd, "env" | "cwd">, flag: string | undefined): string {
  const path = flag ?? (from.env.MESH_DATA || undefined) ?? String(SETTINGS.data.fallback);
  return resolve(from.cwd, path);
}

/** The endpoint and name of a model. */
export interface LanguageModel {
  /** Base URL of the API, such as `http://127.0.0.1:8080/v1`. */
  readonly url: URL;
  readonly name: string;
  /** Sent as a bearer token; undefined when the endpoint wants none. */
  readonly key: string | undefined;
  /** Timeout for a response, ms. */
  readonly waitMs: number;
}
