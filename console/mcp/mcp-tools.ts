/** Exposes the command table as MCP tools. */
import {
  argumentsSchema,
  type Command,
  isServedRemotely,
  type MeshCommand,
} from "../command/command.ts";
import { CONFIRM_WITHIN_MS } from "./mcp-confirmations.ts";

/** An MCP tool definition. */
export interface McpTool {
  readonly name: string;
  readonly title: string;
  readonly description: string;
  readonly inputSchema: {
    readonly type: "object";
    readonly properties: Record<string, object>;
    readonly required?: string[];
  };
  readonly annotations: {
    readonly readOnlyHint: boolean;
    readonly destructiveHint: boolean;
    /** True for changing commands, because agents may have arbitrary side effects. */
    readonly openWorldHint: boolean;
  };
}

/** Name of the argument that carries the confirmation token. No command may have a parameter with this name. */
export const CONFIRM = "confirm";

/** The tools for these commands. If the server can ask the user (`asks`), changing tools take no token. */
export function toolsOf(commands: readonly Command[], asks: boolean): McpTool[] {
  return commands.filter(isServedRemotely).map((row) => toolOf(row, asks));
}

function toolOf(command: MeshCommand, asks: boolean): McpTool {
  const { name, help, details, changes } = command;
  const schema = argumentsSchema(command) as McpTool["inputSchema"];
  const isConfirmed = changes && !asks;
  // Omit the details of full-screen commands, which describe their keys.
  const more = details === undefined || command.show !== undefined ? [] : [details];
  const rule = asks ? "Changes to the mesh run only after the user confirms." : CONFIRM_RULE;
  return {
    name,
    title: name,
    description: [help, ...more, ...(changes ? [rule] : [])].join(" "),
    inputSchema: isConfirmed
      ? { ...schema, properties: { ...schema.properties, [CONFIRM]: CONFIRM_SCHEMA } }
      : schema,
    annotations: { readOnlyHint: !changes, destructiveHint: changes, openWorldHint: changes },
  };
}

const CONFIRM_RULE =
  "A change to the mesh requires two calls: the first only shows the affected agents and returns a " +
  `token; the second, with the same arguments and the token as \`${CONFIRM}\`, runs the command.`;

const CONFIRM_SCHEMA = Object.freeze({
  type: "string",
  description: `the token of a call with the same arguments, at most ${CONFIRM_WITHIN_MS / 1_000} s old`,
});
