/** `logs`: the newest lines of the mesh's log. */

import type { AgentList } from "../../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import type { LogEntry, LogEntryLevel } from "../../../base/api/services/log-api.ts";
import {
  agentsInScope,
  isInTreePart,
  isTreeName,
} from "../../../base/coordination/topology/address.ts";
import {
  childAddressOn,
  hasChildAddressForm,
  parseChildAddress,
} from "../../../base/coordination/topology/child-address.ts";
import { namesOfMember } from "../../../base/coordination/topology/live-names.ts";
import { systemClock } from "../../../base/platform/clock.ts";
import { RECENT_LINES } from "../../../base/platform/logging/recent-log.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import {
  addressArgument,
  choiceOption,
  countOption,
  durationOption,
  textOption,
} from "../../command/parameters.ts";
import { text } from "../../command/values.ts";
import { logsAbout, warningLine } from "../../reports/node-logs.ts";
import { usageError } from "../../terminal/exit.ts";
import { DAY_MS, formatNumber } from "../../terminal/format.ts";
import { NAME } from "../../terminal/names.ts";
import type { Style } from "../../terminal/style.ts";
import { escapeControls, escapeLines } from "../../terminal/text-width.ts";

const LEVELS: readonly LogEntryLevel[] = ["debug", "info", "warn", "error"];
const COLOURS = { debug: "dim", info: "green", warn: "yellow", error: "red" } as const;
const DEFAULT_LIMIT = 50;
const ADDRESS = /^(?:sector|worker|spawned)-\d[\p{L}\p{N}_.@+/-]*$/u;
/** Also the path of a child. */
const TREE_NAME = /^[A-Za-z_][\w/-]*(?:\/[\p{L}\p{N}_.@+-]+)?$/u;
/** The addresses of children in a line. */
const CHILD = /(?<!\/)spawned-\d+(?:\/[\p{L}\p{N}_.@+-]+)?/gu;

/** `logs [address] [--level L] [--since D] [--grep TEXT] [--limit N]`. */
export const logsCommand: MeshCommand = meshCommand({
  name: "logs",
  help: "Show the newest log lines from all threads.",
  details:
    `The mesh keeps its last ${formatNumber(RECENT_LINES)} log lines in memory, at the level of start --log and ` +
    "above, wherever the log is written. Lines over 4 KiB are truncated. Each node has its own log. " +
    "With the name of an agent, the logs of all nodes are searched. Lines can " +
    "contain stack traces and agent data, so this command needs the operate role. `watch logs` follows the log.",
  parameters: {
    about: addressArgument(
      text("an address or a worker such as worker-1").optional(),
      "only lines that name this agent, cluster, group, role, sector or worker, or a living child of its agents",
    ),
    level: choiceOption("level", LEVELS, `only this level and above: ${LEVELS.join(", ")}`),
    since: durationOption(1, 366 * DAY_MS, "only lines newer than this, such as 5m"),
    grep: textOption("text", "some text", "only lines that contain this text, ignoring case"),
    limit: countOption(
      1,
      RECENT_LINES,
      `number of newest lines to show (default: ${DEFAULT_LIMIT})`,
    ),
  },
  examples: ["logs", "logs --level warn --since 10m", "logs sector-7/cluster-4 --grep timeout"],
  changes: false,
  leastRole: "operate",
  check: ({ about }, refuse) => {
    if (about === undefined || ADDRESS.test(about) || NAME.test(about)) return;
    if (TREE_NAME.test(about) || hasChildAddressForm(about)) return;
    refuse(noAddress(about), "about");
  },
  run: async (
    { mesh },
    { about, level = "debug", since, grep, limit },
  ): Promise<readonly LogEntry[]> => {
    const fromMs = since === undefined ? 0 : systemClock.dateMs() - since;
    const agents: AgentList = about === undefined ? [] : await agentsWithChildren(mesh, about);
    const isAbout = about === undefined ? () => true : matcherWithChildren(mesh, about, agents);
    const matches = (entry: LogEntry, node: string | undefined): boolean => {
      if (entry.timeMs < fromMs || LEVELS.indexOf(entry.level) < LEVELS.indexOf(level))
        return false;
      const line = `${entry.thread} ${entry.message} ${JSON.stringify(entry.fields)}`;
      return isAbout(line, node) && line.toLowerCase().includes(grep?.toLowerCase() ?? "");
    };
    const logs = await logsAbout(mesh, about);
    const found = logs.flatMap(({ node, entries }) =>
      entries
        .filter((entry) => matches(entry, node))
        .map((entry) =>
          node === undefined ? entry : { ...entry, thread: `${node}/${entry.thread}` },
        ),
    );
    if (logs.length > 1) found.sort((one, other) => one.timeMs - other.timeMs);
    const silences = logs.flatMap(({ silence }) => silence ?? []);
    if (silences.length === 0 && agents.silent !== undefined)
      silences.push(
        warningLine(`${agents.silent.join("; ")}, so lines of children may be missing`),
      );
    return [...found.slice(-(limit ?? DEFAULT_LIMIT)), ...silences];
  },
  render: (entries, style) =>
    entries.length === 0
      ? "no log lines match"
      : entries.map((entry) => renderEntry(entry, style)).join("\n"),
});

/** The agents of a place with their living children; empty if `about` is no place, or the mesh has no children. */
async function agentsWithChildren(mesh: Mesh, about: string): Promise<AgentList> {
  const { topology } = mesh;
  const isPlace = isTreeName(topology, about) || agentsInScope(topology, about) !== undefined;
  if (!isPlace || about === "orchestrator" || mesh.status().children === undefined) return [];
  return mesh.listAgents({ within: about, children: true, limit: Number.MAX_SAFE_INTEGER });
}

/** Returns whether a line mentions `about` or a living child of its agents. `node` is undefined for this node's lines. */
function matcherWithChildren(
  mesh: Mesh,
  about: string,
  rows: AgentList,
): (line: string, node: string | undefined) => boolean {
  const isAbout = matcherOf(mesh, parseChildAddress(mesh.topology, about)?.address ?? about);
  const children = new Set(rows.flatMap(({ agentId, childOf }) => (childOf ? agentId : [])));
  return (line, node) =>
    isAbout(line) ||
    (line.match(CHILD) ?? []).some((word) =>
      children.has(node === undefined ? word : childAddressOn(node, word)),
    );
}

/** Returns whether a line mentions `about`. A word that is no name of the tree was probably meant as a text to search for. */
function matcherOf({ topology }: Mesh, about: string): (line: string) => boolean {
  const { tree } = topology;
  if (isTreeName(topology, about) || namesOfMember(tree, about).length > 0)
    return (line) =>
      (line.match(/[\w-]+(?:\/[\w-]+)?/g) ?? []).some(
        (word) =>
          [word, word.replace(/-\d+$/, ""), ...namesOfMember(tree, word)].includes(about) ||
          isInTreePart(topology, word, about),
      );
  const isAddress = ADDRESS.test(about) || NAME.test(about);
  if (!isAddress && !(about === "orchestrator" && topology.tree !== undefined))
    throw usageError("logs", noAddress(about), "about");
  const pattern = patternOf(about);
  return (line) => pattern.test(line);
}

function noAddress(about: string): string {
  return `about: expected an address or a worker, got ${JSON.stringify(about)}; --grep searches for text`;
}

/** Matches an address, a name or a kind (`lamp:*`) in a line: sector-1 is not sector-12, nor lamp:a lamp:ab. */
function patternOf(about: string): RegExp {
  if (!NAME.test(about)) return new RegExp(`${RegExp.escape(about)}(?!\\d)`);
  const isKind = about.endsWith(":*");
  // A line's fields are JSON.
  const written = JSON.stringify(isKind ? about.slice(0, -1) : about).slice(1, -1);
  const literal = written.replaceAll(/[\\^$.*+?()[\]{}|]/g, "\\$&");
  return new RegExp(`(?<![\\w$-])${literal}${isKind ? "" : "(?![\\w-])"}`);
}

/** Stack traces follow their line, indented, so that an agent's text cannot pass for a line of its own. */
function renderEntry({ timeMs, level, thread, message, fields }: LogEntry, style: Style): string {
  const stacks: string[] = [];
  const withoutStacks = (name: string, value: unknown): unknown => {
    if (name !== "stack" || typeof value !== "string") return value;
    stacks.push(`    ${escapeLines(value, "    ")}`);
    return undefined;
  };
  const facts = JSON.stringify(fields, withoutStacks);
  const colour = style[COLOURS[level]];
  const head = `${new Date(timeMs).toISOString()} ${colour(level.toUpperCase().padEnd(5))}`;
  const line = `${head} ${escapeControls(`${thread}: ${message}`)}`;
  return [facts === "{}" ? line : `${line} ${style.dim(escapeControls(facts))}`, ...stacks].join(
    "\n",
  );
}
