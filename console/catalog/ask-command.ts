/** `ask`: asks one agent, or asks a sample of agents and groups their answers by value. */

import type { Answer } from "../../base/api/actor/result.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { AgentSelection, AskGroups, AskSelection } from "../../base/api/mesh/operation-api.ts";
import { kindOfName } from "../../base/api/named/name.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { withProgress } from "../command/agent-progress.ts";
import { type MeshCommand, meshCommand } from "../command/command.ts";
import {
  MESSAGE_OR_CALL,
  PRIORITY,
  type Printed,
  renderAnswer,
  SELECT,
  TTL,
  tellOptions,
  timeoutParameter,
  withPrinted,
} from "../command/message.ts";
import { askNamed, isNameIn, messageFor } from "../command/named-call.ts";
import { countOption, flagOption, textOption } from "../command/parameters.ts";
import { leftOutLines } from "../reports/operation-page.ts";
import { formatCount, formatDuration, formatNumber } from "../terminal/format.ts";
import { shownAddress } from "../terminal/names.ts";
import type { Style } from "../terminal/style.ts";
import { escapeControls } from "../terminal/text-width.ts";
import { ADDRESS } from "./agent-commands.ts";

/** Hex digests are shown by their prefix, which is enough to tell groups apart. */
const DIGEST = /^[0-9a-f]{32,}$/i;
const DIGEST_LETTERS = 8;
/** Maximum characters shown of any other value. */
const VALUE_LETTERS = 80;
/** Default sample size, the same as the mesh's own. */
const SAMPLE = 100;

/** Flags that select a sample. */
const OF_SAMPLES: readonly string[] = ["sample", "capability", "select"];
/** A word that can only be an address. If it stands alone, the message is missing. */
const ADDRESSED = /^(?:\S+\/\S*|orchestrator|(?:sector|worker|spawned|outside)[-#]\S*)$/i;

const ABSENCES = {
  offline: "it is offline",
  unknown: "no device has enrolled under this name; `devices` lists the names",
} as const;
type Absence = keyof typeof ABSENCES;

/** The result of `ask`. */
type AskOutcome =
  | (Answer & {
      readonly address: string;
      readonly elapsedMs: number;
      readonly truncated?: true;
      /** Why a device did not answer. */
      readonly device?: Absence;
    })
  | AskGroups;

/** `ask <address> <message>`, `ask <message>`, `ask --sample N <message>`. */
export const askCommand: MeshCommand = meshCommand({
  name: "ask",
  help: "Send a message to an agent, or to a sample of agents, and print the answers.",
  details:
    "With an address, prints READY, CONFLICT or TRANSIT. Exit code 1 if no answer came in time (TRANSIT); " +
    "CONFLICT counts as an answer. A quoted message without an address goes to 100 random agents, or to those " +
    "chosen by --sample, --capability and --select. Their answers are grouped by value, largest group first. " +
    "Exit code 1 if none answered. For a named agent, the message is an action and its arguments, each JSON or " +
    "text; `lamp:*` asks a sample of a kind's active agents. Of a stream, up to 1,000 items are read. " +
    "A terminal shows the action's ctx.progress meanwhile.",
  parameters: {
    address: {
      ...ADDRESS,
      schema: ADDRESS.schema.optional(),
      isLeftOut: (flags, words) => {
        const isAddressed = ADDRESSED.test(words[0] ?? "");
        // An address that is read as part of the message would have the wrong agents asked, and quarantined.
        if (isAddressed && flags.includes("oneTruth")) return false;
        return (
          flags.some((name) => OF_SAMPLES.includes(name)) || (words.length === 1 && !isAddressed)
        );
      },
    },
    message: MESSAGE_OR_CALL,
    sample: countOption(
      1,
      1_000_000,
      "number of agents to ask when there is no address (default: 100)",
    ),
    capability: textOption(
      "name",
      "the name of a capability",
      "sample only agents with this capability",
    ),
    select: SELECT,
    oneTruth: flagOption(
      "the question has one right answer: quarantine the agents that contradict a clear majority of the sample",
    ),
    timeout: timeoutParameter("5s"),
    priority: PRIORITY,
    ttl: TTL,
  },
  examples: [
    `ask sector-7/cluster-4/agent-12 '{"add": 1}'`,
    "ask sector-1/cluster-1/agent-1 hello --timeout 2s",
    "ask lamp:porch flash red",
    `ask "What's your current context hash?"`,
    "ask --sample 20 --one-truth version",
    "ask --sample 10 --capability inference --select sector-7 status",
  ],
  changes: true,
  changed: () => true,
  // A quarantine stops agents, which is more than asking them.
  need: ({ oneTruth }) => (oneTruth ? { role: "admin", stepUp: true } : {}),
  touches: ({ address, select, capability, sample = SAMPLE }) =>
    address ?? { from: select ?? capability ?? "all", most: sample },
  check: (args, refuse) => {
    const isKind = args.address?.endsWith(":*") && args.select === undefined;
    if (args.address !== undefined && !isKind && Object.keys(selectionOf(args)).length > 0)
      refuse(
        "expected an address, or --sample, --capability, --select or --one-truth, got both",
        "address",
      );
  },
  run: async ({ mesh, signal, tell }, args): Promise<AskOutcome> => {
    const { address, message, timeout, priority, ttl } = args;
    const options = { ...tellOptions(priority, ttl), ...defined({ timeoutMs: timeout }), signal };
    const select = /^[^:]+:\*$/.test(address ?? "") ? address : args.select;
    if (isNameIn(mesh, select)) {
      const call = messageFor(mesh, select, "ask", message);
      return printedGroups(await mesh.ask(selectionOf({ ...args, select }), call, options));
    }
    if (address === undefined)
      return printedGroups(await mesh.ask(selectionOf(args), message, options));
    const startedMs = systemClock.nowMs();
    const answer = isNameIn(mesh, address)
      ? await withProgress(
          { mesh, tell },
          address,
          askNamed(mesh, address, messageFor(mesh, address, "ask", message), options),
        )
      : await mesh.ask(address, message, options);
    const elapsedMs = systemClock.nowMs() - startedMs;
    // Only a hint, so a store that is down does not replace the result.
    const device =
      answer.state === 0 ? await absenceOf(mesh, address).catch(() => undefined) : undefined;
    return { address, ...withPrinted(answer), elapsedMs, ...(device !== undefined && { device }) };
  },
  render: (outcome, style) =>
    "groups" in outcome
      ? [
          renderGroups(outcome, style),
          ...quarantineLines(outcome, style),
          ...leftOutLines(outcome.leftOut, style),
        ].join("\n")
      : renderAnswer(outcome, outcome.elapsedMs, style) +
        (outcome.device === undefined ? "" : `: ${ABSENCES[outcome.device]}`) +
        (outcome.truncated ? `\n${style.yellow("the stream had not ended")}` : ""),
  failed: (outcome) => ("groups" in outcome ? outcome.responses === 0 : outcome.state === 0),
});

/** Undefined for a device that is online, and for any other agent. */
async function absenceOf(mesh: Mesh, address: string): Promise<Absence | undefined> {
  const { devices } = mesh;
  if (!isNameIn(mesh, address) || !devices?.kinds.has(kindOfName(address))) return undefined;
  const { http, mqtt, docker } = devices.kinds.get(kindOfName(address)) ?? {};
  const enrolls = (http ?? mqtt ?? docker) === undefined;
  if (enrolls && (await devices.keys.get(address)) === undefined) return "unknown";
  return (await mesh.why(address)).state === "offline" ? "offline" : undefined;
}

function printedGroups(sample: AskGroups): AskGroups {
  const groups = sample.groups.map((group) => ({ ...group, outcome: withPrinted(group.outcome) }));
  return { ...sample, groups };
}

type AskTargets = {
  [Name in "select" | "capability" | "sample" | "oneTruth"]: AskSelection<AgentSelection>[Name];
};

/** The selection for a sample, without the options that were not given. */
function selectionOf({
  sample,
  capability,
  select,
  oneTruth,
}: AskTargets): AskSelection<AgentSelection> {
  return defined({ select, capability, sample, oneTruth: oneTruth || undefined });
}

function renderGroups({ asked, responses, groups }: AskGroups, style: Style): string {
  const of = responses < asked ? ` of ${formatNumber(asked)}` : "";
  const noun = responses === 1 && of === "" ? "response" : "responses";
  const lines = groups.map(({ count, outcome }) => {
    return `- ${formatCount(count, "agent")}: ${renderOutcome(outcome, style)}`;
  });
  const head = `${formatNumber(responses)}${of} ${noun}`;
  return lines.length === 0 ? head : [`${head}:`, ...lines].join("\n");
}

function quarantineLines({ quarantined }: AskGroups, style: Style): string[] {
  if (quarantined === undefined) return [];
  const agents = formatCount(quarantined.length, "agent");
  return [
    style.yellow(`Quarantined ${agents} for contradicting the majority; see \`threats\`:`),
    ...quarantined.map((address) => `- ${escapeControls(shownAddress(address))}`),
  ];
}

function renderOutcome(
  outcome: AskGroups["groups"][number]["outcome"] & Printed,
  style: Style,
): string {
  if ("error" in outcome) {
    const { code, error } = outcome;
    if (code === undefined) return `${style.red("FAILED")} (${brief(error)})`;
    return `${style.yellow("REFUSED")} (${brief(`${code}: ${error}`)})`;
  }
  switch (outcome.state) {
    case 1:
      return outcome.value === undefined
        ? style.green("READY")
        : brief(outcome.printed ?? outcome.value);
    case 0:
      return `${style.yellow("TRANSIT")} (no answer in ${formatDuration(outcome.waitedMs)})`;
    case -1: {
      const type = brief(outcome.conflict.type.toLowerCase().replaceAll("_", " "));
      return `${style.red("CONFLICT")} (${type} detected)`;
    }
  }
}

/** Shortens a value to fit on one line. */
function brief(value: unknown): string {
  const written = typeof value === "string" ? value : JSON.stringify(value);
  const line = escapeControls(written.replaceAll(/\s+/g, " "));
  if (DIGEST.test(line)) return `${line.slice(0, DIGEST_LETTERS)}...`;
  return line.length > VALUE_LETTERS ? `${line.slice(0, VALUE_LETTERS)}...` : line;
}
