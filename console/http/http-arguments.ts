/** Reads a command's arguments from a JSON body or the query string. */

import type { IncomingMessage } from "node:http";
import { attempt, isRecord, parseJson } from "../../base/coordination/primitives/values.ts";
import { readBody } from "../../base/platform/http/request-body.ts";
import type { MeshCommand } from "../command/command.ts";
import { fieldError, HttpError } from "./http-answer.ts";

/** Maximum size of a request body, bytes. */
export const MAX_BODY_BYTES: number = 1_048_576;
/** Maximum nesting of objects and arrays in one argument. */
const MAX_DEPTH = 1_000;
/** Query parameter for authentication. It is never a command argument. */
const TOKEN = "token";
/** Maximum length of the path and query, in characters. */
export const MAX_TARGET_LENGTH = 8_192;

/** Reads the arguments from the body of a POST, or otherwise from the query. Throws HttpError for invalid input. */
export async function argumentsIn(
  request: IncomingMessage,
  command: MeshCommand,
  query: URLSearchParams,
): Promise<Record<string, unknown>> {
  if (request.method !== "POST") return argumentsInQuery(command, query);
  const name = [...query.keys()].find((key) => key !== TOKEN);
  // Reject rather than ignore query arguments: ignoring `dryRun` would make a real change.
  if (name !== undefined)
    throw fieldError(
      400,
      "CONSOLE_USAGE",
      name,
      "expected in the body of a POST, as JSON, got it in the query",
    );
  return argumentsInBody(request);
}

/** Reads a JSON object from the body; an empty body means no arguments. Throws HttpError for invalid input. */
export async function argumentsInBody(request: IncomingMessage): Promise<Record<string, unknown>> {
  const bytes = await consoleBody(request);
  if (bytes.length === 0) return {};
  const [type] = (request.headers["content-type"] ?? "").split(";");
  if (type.trim().toLowerCase() !== "application/json") {
    const problem = `expected application/json, got ${JSON.stringify(type)}`;
    throw fieldError(415, "CONSOLE_MEDIA_TYPE", "content-type", problem);
  }
  const text = attempt(() => new TextDecoder("utf-8", { fatal: true }).decode(bytes), "");
  const document = parseJson(text);
  if (document === undefined)
    throw fieldError(400, "CONSOLE_BODY", "body", "expected JSON, got something else");
  if (!isRecord(document))
    throw fieldError(400, "CONSOLE_BODY", "body", "expected an object of arguments");
  for (const [name, value] of Object.entries(document)) checkDepth(name, value);
  return document;
}

/** Throws HttpError if a value is nested deeply enough to overflow the stack of recursive code. */
export function checkDepth(field: string, value: unknown): void {
  if (!isDeeper(value, MAX_DEPTH)) return;
  throw fieldError(400, "CONSOLE_BODY", field, `expected at most ${MAX_DEPTH} levels of nesting`);
}

function isDeeper(value: unknown, levels: number): boolean {
  if (typeof value !== "object" || value === null) return false;
  return levels === 0 || Object.values(value).some((inner) => isDeeper(inner, levels - 1));
}

/** Reads arguments from the query, parsed as on the command line. Only repeatable arguments may occur twice. */
export function argumentsInQuery(
  command: MeshCommand,
  query: URLSearchParams,
): Record<string, unknown> {
  const given: Record<string, unknown> = {};
  for (const name of new Set(query.keys())) {
    if (name === TOKEN) continue;
    const values = query.getAll(name);
    const parameter = Object.hasOwn(command.parameters, name)
      ? command.parameters[name]
      : undefined;
    if (values.length > 1 && parameter?.repeats !== true) {
      const message = `${command.name}: ${name}: expected one value, got ${values.length}`;
      throw new HttpError(400, "CONSOLE_USAGE", message, name);
    }
    // A flag is set by its name alone, as on the command line.
    const isFlag = parameter !== undefined && parameter.value === undefined && values[0] === "";
    const read = values.map((value) => parameter?.fromText?.(value) ?? value);
    given[name] =
      isFlag && parameter.place === undefined ? true : values.length > 1 ? read : read[0];
  }
  return given;
}

/** The body of a request to the console. Rejects with HttpError if it is too long, or if the sender has gone with MESH_DISCONNECTED. */
export async function consoleBody(request: IncomingMessage): Promise<Buffer> {
  // The connection stays open and the rest is discarded, because many clients read no answer until they have sent it.
  const tooLong = (): HttpError =>
    fieldError(413, "CONSOLE_BODY", "body", `expected at most ${MAX_BODY_BYTES} bytes`);
  if (Number(request.headers["content-length"] ?? 0) > MAX_BODY_BYTES) throw tooLong();
  return readBody(request, MAX_BODY_BYTES, tooLong);
}
