/**
 * Commands written as method calls, in Python's notation: `mesh.heal(target='SECTOR-12')`. A call is read whole or
 * refused, because a dropped argument could turn a change of one sector into a change of the whole mesh.
 */

import { didYouMean } from "../../base/coordination/nearest.ts";
import { usageError } from "../terminal/exit.ts";
import { type Command, checkArguments } from "./command.ts";
import { commandNamed } from "./help-commands.ts";

/** A command with its checked arguments. */
export interface Call {
  readonly command: Command;
  readonly args: Readonly<Record<string, unknown>>;
}

const OPENING = /^(?:>>>\s*)?(?:await\s+)?(?:mesh\.(\w+)\s*|(\w+))\(/;
const STRING = String.raw`"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'`;
const VALUE = String.raw`${STRING}|Task\(\s*(?:${STRING})\s*\)|[\w./-]+|\{.*\}|\[.*\]`;
const ARGUMENT = new RegExp(String.raw`\s*(?:(\w+)\s*=\s*)?(${VALUE})\s*(?:,|$)`, "y");

/** The order of unnamed arguments, where it is not that of the command line. */
const ORDER: Readonly<Record<string, readonly string[]>> = {
  broadcast: ["message", "priority", "require_ack"],
  ask: ["question", "sample_size", "capability_filter"],
  delegate: ["task", "to", "timeout_seconds"],
};

/** Keywords that differ from the parameter they set. An undefined value leaves the default. */
const KEYWORDS = new Map<string, (value: unknown) => readonly [string, unknown]>([
  ["question", (value) => ["message", value]],
  ["sample_size", (value) => ["sample", value]],
  ["capability_filter", (value) => ["capability", value ?? undefined]],
  ["timeout_seconds", (value) => ["timeout", `${value}s`]],
  ["require_ack", (value) => ["quorum", typeof value === "boolean" ? Number(value) : value]],
]);

const CONSTANTS: ReadonlyMap<string, unknown> = new Map([
  ["True", true],
  ["False", false],
  ["None", null],
]);

/** Whether a line starts like a call and continues on the next line. */
export function isUnfinishedCall(line: string): boolean {
  return OPENING.test(line) && /[(,]$/.test(line);
}

/** Reads a call. Returns undefined for a line that is not a call; throws UsageError for a call it cannot read whole. */
export function readCall(commands: readonly Command[], line: string): Call | undefined {
  const opening = OPENING.exec(line.trim());
  if (opening === null) return undefined;
  const [written, method, bare] = opening;
  if (method === undefined && !commands.some(({ name }) => name === bare)) return undefined;
  const command = commandNamed(commands, (method ?? bare).replaceAll("_", "-"));
  const inside = /^(.*)\)\s*;?$/.exec(line.trim().slice(written.length))?.[1].trim();
  if (inside === undefined) throw usageError(command.name, "expected the call to end with )");
  return { command, args: checkArguments(command, argumentsIn(command, inside)) };
}

function argumentsIn(command: Command, text: string): Record<string, unknown> {
  const names = Object.keys(command.parameters);
  const unnamed = [
    ...(ORDER[command.name] ?? names.filter((name) => command.parameters[name].place)),
  ];
  const args: Record<string, unknown> = {};
  for (let at = 0; at < text.length; at = ARGUMENT.lastIndex) {
    ARGUMENT.lastIndex = at;
    const found = ARGUMENT.exec(text);
    if (found === null)
      throw usageError(
        command.name,
        `expected name='value', got ${JSON.stringify(text.slice(at).trim())}`,
      );
    const keyword = found[1] ?? unnamed.shift();
    if (keyword === undefined) throw usageError(command.name, `too many arguments: ${found[2]}`);
    const given = literalOf(command, found[2]);
    const [name, value] = KEYWORDS.get(keyword)?.(given) ?? [camelCase(keyword), given];
    if (!names.includes(name)) {
      const hint = didYouMean(keyword, names) || `; expected one of ${names.join(", ")}`;
      throw usageError(command.name, `unknown argument "${keyword}"${hint}`);
    }
    if (name in args) throw usageError(command.name, `${keyword} is given twice`);
    args[name] = command.parameters[name].complete === undefined ? value : addressIn(value);
  }
  return args;
}

function literalOf(command: Command, written: string): unknown {
  const text = written.replace(/^Task\(\s*(.*?)\s*\)$/, "$1");
  if (/^["']/.test(text))
    return text
      .slice(1, -1)
      .replaceAll(/\\([nt\\"'])/g, (_, letter: string) => ({ n: "\n", t: "\t" })[letter] ?? letter);
  if (CONSTANTS.has(text)) return CONSTANTS.get(text);
  try {
    return JSON.parse(text) as unknown;
  } catch {
    throw usageError(command.name, `expected a quoted text, a number or JSON, got ${text}`);
  }
}

/** `SECTOR7-CLUSTER4-AGENT-12` is `sector-7/cluster-4/agent-12`. */
function addressIn(value: unknown): unknown {
  const parts = /^sector-?(\d+)(?:-cluster-?(\d+)(?:-agent-?(\d+))?)?$/i.exec(String(value));
  if (parts === null) return value;
  return ["sector", "cluster", "agent"]
    .flatMap((level, at) => (parts[at + 1] ? [`${level}-${Number(parts[at + 1])}`] : []))
    .join("/");
}

function camelCase(keyword: string): string {
  return keyword.replaceAll(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
}
