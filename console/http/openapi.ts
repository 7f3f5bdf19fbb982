/** Generates the OpenAPI 3.1 document from the same command table and schemas as the routes. */

import { packageVersion } from "../../base/platform/version.ts";
import { argumentsSchema, isRequired, type MeshCommand } from "../command/command.ts";

type Json = Readonly<Record<string, unknown>>;

const JSON_TYPE = "application/json";
const FAILURES: readonly (readonly [status: number, description: string])[] = [
  [400, "An argument is wrong; `field` names it."],
  [401, "The token or login is missing, invalid or expired."],
  [
    403,
    "Host or Origin is not allowed, the role is insufficient, or a step-up is missing: see `code`.",
  ],
  [404, "No such address, or no agent matches."],
  [409, "The mesh cannot do this in its current state."],
  [413, "The body or the message is too long."],
  [415, "The body is not JSON."],
  [429, "Too many requests; see Retry-After."],
  [501, "A package that this needs is not installed."],
  [503, "Too many commands are in progress, or the mesh is starting or stopping."],
];

/** The document for these commands. */
export function openapiOf(commands: readonly MeshCommand[]): Json {
  const paths: Record<string, Json> = {
    "/healthz": { get: open("healthz", "Whether the process answers.") },
    "/readyz": {
      get: open("readyz", "Whether the mesh runs and this node can serve: 200, or else 503."),
    },
    "/metrics": {
      get: guarded(
        "metrics",
        "Mesh metrics in the Prometheus format.",
        "text/plain; version=0.0.4",
      ),
    },
    "/openapi.json": { get: open("openapi", "This document.") },
    "/mcp": {
      post: guarded("mcp", "The Model Context Protocol, over streamable HTTP."),
    },
    "/.well-known/agent-card.json": {
      get: open("agent-card", "The A2A agent card; with the token, it includes the current load."),
    },
    "/a2a": { post: guarded("a2a", "The Agent2Agent protocol, as JSON-RPC.") },
    "/v1/login": {
      get: open("login", "This browser's session, and the available login methods."),
    },
    "/v1/commands": { get: guarded("commands", "The commands and their arguments.") },
    "/v1/feed": {
      get: {
        ...guarded("feed", "Live mesh data over WebSocket (mesh30k.feed.1)."),
        responses: { "101": { description: "The WebSocket is open." }, ...failures() },
      },
    },
  };
  for (const command of commands) paths[`/v1/commands/${command.name}`] = pathOf(command);
  return {
    openapi: "3.1.0",
    info: {
      title: "mesh-30k",
      version: packageVersion(),
      summary: "The commands of a running mesh over HTTP.",
      description:
        "A command that may change the mesh also accepts GET if its arguments make it " +
        "read-only, such as dryRun.",
      license: { name: "MIT", identifier: "MIT" },
    },
    servers: [{ url: "/" }],
    paths,
    components: {
      securitySchemes: {
        bearer: { type: "http", scheme: "bearer" },
        query: { type: "apiKey", in: "query", name: "token" },
      },
      schemas: { Error: ERROR },
    },
  };
}

const ERROR: Json = {
  type: "object",
  required: ["error"],
  properties: {
    error: {
      type: "object",
      required: ["code", "message"],
      properties: {
        code: { type: "string", description: "Stable; match on it." },
        message: { type: "string" },
        field: { type: "string", description: "The argument or header that is wrong." },
        cause: {
          type: "object",
          description:
            "With MESH_AGENT_FAILED: what the agent threw. `stack` needs the role operate.",
          required: ["name", "message"],
          properties: {
            name: { type: "string" },
            message: { type: "string" },
            stack: { type: "string" },
            cause: { type: "object" },
          },
        },
        step: {
          type: "object",
          description: "With CONSOLE_STEP_UP: the command that needs an assertion.",
          required: ["command", "arguments"],
          properties: { command: { type: "string" }, arguments: { type: "object" } },
        },
      },
    },
  },
};

const SECURITY: readonly Json[] = [{ bearer: [] }, { query: [] }];

function pathOf(command: MeshCommand): Json {
  const post = {
    ...describe(command),
    requestBody: {
      required: Object.values(command.parameters).some(isRequired),
      content: { [JSON_TYPE]: { schema: argumentsSchema(command) } },
    },
  };
  if (command.changes) return { post };
  const get = {
    ...describe(command),
    operationId: `get-${command.name}`,
    parameters: queryOf(command),
  };
  return { get, post };
}

function describe(command: MeshCommand): Json {
  return {
    operationId: command.name,
    summary: command.help,
    ...(command.details !== undefined && { description: command.details }),
    tags: [command.changes ? "changes" : "looks"],
    // The lowest role that can use every action of the command.
    "x-role": command.role,
    security: SECURITY,
    responses: {
      "200": {
        description:
          "What `--json` prints. The header `mesh-failed` means that the command ran but did not succeed.",
        headers: { "mesh-failed": { schema: { type: "string", const: "true" } } },
        content: {
          [JSON_TYPE]: { schema: {} },
          "text/event-stream": { schema: { type: "string" } },
          "application/x-ndjson": { schema: { type: "string" } },
        },
      },
      ...failures(),
    },
  };
}

function queryOf(command: MeshCommand): readonly Json[] {
  const { properties = {} } = argumentsSchema(command) as { properties?: Record<string, Json> };
  return Object.entries(command.parameters).map(([name, parameter]) => ({
    name,
    in: "query",
    required: isRequired(parameter),
    description: parameter.help,
    schema: properties[name] ?? {},
    // A list is one value with commas, as on the command line.
    ...(properties[name]?.type === "array" && { explode: false }),
  }));
}

function open(operationId: string, summary: string, type = JSON_TYPE): Json {
  const content = {
    [type]: { schema: type === JSON_TYPE ? { type: "object" } : { type: "string" } },
  };
  return { operationId, summary, responses: { "200": { description: summary, content } } };
}

function guarded(operationId: string, summary: string, type = JSON_TYPE): Json {
  const { responses, ...rest } = open(operationId, summary, type);
  return { ...rest, security: SECURITY, responses: { ...(responses as Json), ...failures() } };
}

function failures(): Json {
  const content = { [JSON_TYPE]: { schema: { $ref: "#/components/schemas/Error" } } };
  return Object.fromEntries(
    FAILURES.map(([status, description]) => [String(status), { description, content }]),
  );
}
