import { UnknownActorError } from "../../base/api/actor/errors.ts";
import type {
  ConflictFilter,
  ConflictHistory,
  RecordedConflict,
  Verification,
} from "../../base/api/services/conflict-api.ts";
import type { ConflictLog } from "../../base/api/services/conflict-log.ts";
import {
  CONFLICT_TYPES,
  type ConflictPriority,
  RESOLUTION_METHODS,
} from "../../base/coordination/conflicts/conflict.ts";
import {
  CONFLICT_STATES,
  type ConflictRecord,
  type Resolution,
} from "../../base/coordination/conflicts/conflict-entry.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { expectedAgent, isTreeSelection } from "../../base/coordination/topology/address.ts";
import { type Arguments, briefly, type MeshCommand, meshCommand } from "../command/command.ts";
import { messageOf } from "../command/message.ts";
import { NO_EXPORT } from "../command/name-sorts.ts";
import {
  addressOption,
  choiceArgument,
  choiceOption,
  countOption,
  durationOption,
  nameOption,
  option,
  textArgument,
  textOption,
} from "../command/parameters.ts";
import { anything, chainHead, wholeNumber, words } from "../command/values.ts";
import { deciderOf } from "../operator/role.ts";
import { renderSilence, type Silence, silenceOf } from "../reports/silent-nodes.ts";
import { ConsoleError, usageError } from "../terminal/exit.ts";
import { formatDay, formatDuration, formatMoment, formatNumber } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { type Fact, facts, tableOf, withTotal } from "../terminal/table.ts";
import { escapeControls } from "../terminal/text-width.ts";
import { wholeValue } from "../terminal/whole-value.ts";

const ACTIONS = ["list", "show", "resolve", "verify"] as const;
/** Maximum of `--last`, ms. */
const TEN_YEARS_MS = 10 * 366 * 86_400_000;
const MAX_SIGNERS = 1_000;

const SIDES = ["expected", "received"] as const;

/** The newest conflicts that match, and the number of all that do. */
interface Listed {
  readonly conflicts: readonly RecordedConflict[];
  readonly total: number;
}

type Outcome =
  | (Listed & Silence)
  | { readonly conflict: ConflictHistory }
  | { readonly resolution: Resolution }
  | { readonly verification: Verification };

/** The part of `mesh.conflicts` that a conflict log has too, without a running mesh. */
type Readable = Pick<ConflictLog, "list" | "total" | "get" | "verify">;

const PARAMETERS = {
  action: choiceArgument(ACTIONS, "list (default), show or resolve with an id, or verify"),
  id: textArgument("the id of a conflict", "id of a conflict"),
  agent: addressOption("an address", "filter by agent", NO_EXPORT),
  type: choiceOption("type", CONFLICT_TYPES, `filter by type: ${CONFLICT_TYPES.join(", ")}`),
  priority: option("0-4", wholeNumber(0, 4), "filter by priority: 0 (background) to 4 (critical)"),
  state: choiceOption("state", CONFLICT_STATES, `filter by state: ${CONFLICT_STATES.join(", ")}`),
  last: durationOption(
    1,
    TEN_YEARS_MS,
    "only conflicts in this period, counted back from the newest match",
  ),
  limit: countOption(1, 1_000_000, "maximum number of conflicts to list (default: 50)"),
  method: choiceOption(
    "method",
    RESOLUTION_METHODS,
    "resolve with this strategy (default: the suggested one)",
  ),
  keep: choiceOption("expected|received", SIDES, "resolve by choosing one of its two values"),
  value: option("value", anything("a value"), "resolve by giving the correct value: JSON, or text"),
  outcome: textOption("text", "a sentence", "resolve by describing what was done"),
  by: nameOption("name of the person who resolves it"),
  signer: option(
    "fingerprint",
    words("fingerprints of keys, separated by commas", MAX_SIGNERS),
    "verify: fingerprint of the expected signing key; for a shared store, those of all nodes",
  ),
  head: option("N:HASH", chainHead(), "verify: a head saved earlier, as N:HASH"),
};
type Wanted = Arguments<typeof PARAMETERS>;

/** `conflicts [list|show ID|resolve ID|verify]`. */
export const conflictsCommand: MeshCommand = meshCommand({
  name: "conflicts",
  help: "List, show or resolve conflicts, or verify the conflict log.",
  details:
    "Without a running mesh, list, show and verify read the --data directory, or the store named by MESH_STORE. " +
    "verify detects entries that were changed, truncated or added by anyone but the log's signer. Save the head " +
    "that it prints somewhere else, pass it back with --head, and pin the signer with --signer. Exit code 1 if " +
    "verification fails, or if resolve leaves the conflict to a person. A person's decision is final: resolve " +
    "refuses a second one, unless --method human_review has asked for a new review.",
  parameters: PARAMETERS,
  examples: [
    "conflicts --state review --priority 4",
    "conflicts show conflict-hogw9h0rah6a4ab1",
    "conflicts resolve conflict-hogw9h0rah6a4ab1 --outcome 'sensor replaced' --by ops",
    "conflicts verify",
  ],
  changes: ({ action }) => action === "resolve",
  touches: () => null,
  find: ({ conflicts }, { id }) => id !== undefined && conflictOf(conflicts, id),
  check: ({ action = "list", id, ...rest }, refuse) => {
    const needsId = action === "show" || action === "resolve";
    if (needsId !== (id !== undefined))
      refuse(needsId ? `${action} needs an <id>` : `${action} takes no <id>`);
    const { method, keep, value, outcome, by } = rest;
    if (action !== "resolve" && (method ?? keep ?? value ?? outcome ?? by) !== undefined)
      refuse("--method, --keep, --value, --outcome and --by apply only to resolve");
    if (action !== "verify" && (rest.signer ?? rest.head) !== undefined)
      refuse("--signer and --head apply only to verify");
    if (method !== undefined && (value ?? outcome) !== undefined)
      refuse("--method cannot be combined with --value or --outcome");
    if (keep !== undefined && (method ?? value) !== undefined)
      refuse("--keep cannot be combined with --method or --value");
  },
  run: async ({ mesh, watch }, args): Promise<Outcome> => {
    // The log is searched for one address, so the name of several agents would find nothing.
    const { agent = "" } = args;
    if (isTreeSelection(mesh.topology, agent) || mesh.topology.tree?.clusterNamed.has(agent))
      throw new UnknownActorError(agent, expectedAgent(mesh.topology, agent));
    if (args.action !== "resolve") {
      const outcome = await look(mesh.conflicts, args);
      return "conflicts" in outcome ? { ...outcome, ...silenceOf(mesh.status().nodes) } : outcome;
    }
    const { id, method, keep, value, outcome } = args;
    const by = deciderOf(watch?.caller, args.by);
    if (keep !== undefined) {
      const { record } = await conflictOf(mesh.conflicts, String(id));
      if (!(keep in record) && !record.agent.includes(":"))
        throw usageError(
          "conflicts",
          `keep: ${id} has no ${keep} value; give --value or --outcome`,
          "keep",
        );
      const kept = {
        outcome: `the ${keep} value is kept${outcome === undefined ? "" : `: ${outcome}`}`,
        // The values of a named agent's conflict stay out of the log.
        ...(keep in record && { value: record[keep] }),
        ...defined({ by }),
      };
      return { resolution: await mesh.conflicts.resolve(record.conflictId, kept) };
    }
    const how = defined({
      method,
      value: typeof value === "string" ? messageOf(value) : value,
      outcome,
      by,
    });
    return { resolution: await mesh.conflicts.resolve(String(id), how) };
  },
  withoutMesh: (_dataDir, args, { readLog }) =>
    args.action === "resolve" ? undefined : readLog((log) => look(log, args)),
  render: renderOutcome,
  failed: (outcome) =>
    ("verification" in outcome && !outcome.verification.ok) ||
    ("resolution" in outcome && outcome.resolution.state !== "resolved"),
});

async function look(conflicts: Readable, wanted: Wanted): Promise<Outcome> {
  const { action = "list", id, signer: signers, head } = wanted;
  if (action === "verify")
    return { verification: await conflicts.verify(defined({ signers, head })) };
  if (action === "list") return listed(conflicts, wanted);
  return { conflict: await conflictOf(conflicts, String(id)) };
}

async function conflictOf(conflicts: Readable, id: string): Promise<ConflictHistory> {
  const conflict = await conflicts.get(id);
  if (conflict === undefined)
    throw new ConsoleError("MESH_NO_CONFLICT", `no conflict has the id ${id}`);
  return conflict;
}

async function listed(conflicts: Readable, wanted: Wanted): Promise<Listed> {
  const { agent, type, priority, state, last, limit = 50 } = wanted;
  const filter = defined({
    agent,
    type,
    priority: priority as ConflictPriority | undefined,
    state,
  });
  const read = async (matching: ConflictFilter): Promise<Listed> => {
    const found = await conflicts.list({ ...matching, limit });
    const total = found.length < limit ? found.length : await conflicts.total(matching);
    return { conflicts: found, total };
  };
  if (last === undefined) return read(filter);
  // Count back from the newest entry, because the reader's clock may be later than or different from the log's.
  const [newest] = await conflicts.list({ ...filter, limit: 1 });
  if (newest === undefined) return { conflicts: [], total: 0 };
  return read({ ...filter, sinceMs: newest.record.atMs - last });
}

function renderOutcome(outcome: Outcome, style: Style): string {
  if ("conflicts" in outcome) {
    const page = tableOf(outcome.conflicts, "no conflicts match", style, {
      CONFLICT: ({ record }) => record.conflictId,
      AT: ({ record }) => formatDay(record.atMs),
      TYPE: ({ record }) => escapeControls(record.type),
      PRIORITY: { right: ({ record }) => String(record.priority) },
      STATE: ({ state }) => state,
      AGENT: agentOf,
      STRATEGY: ({ record }) => record.strategy.method,
      OUTCOME: ({ resolution }) => escapeControls(resolution?.outcome ?? "–"),
    });
    return renderSilence(
      withTotal(page, outcome.conflicts.length, outcome.total, style),
      outcome,
      style,
    );
  }
  if ("conflict" in outcome) return renderConflict(outcome.conflict, style);
  if ("resolution" in outcome) return renderResolution(outcome.resolution, style);
  return renderVerification(outcome.verification, style);
}

/** Each node numbers its own children. In a shared log, `elsewhere` is `store.node`, which an address cannot have. */
function agentOf({ record: { agent }, elsewhere }: RecordedConflict): string {
  const isRemoteChild = elsewhere !== undefined && /^spawned-\d/.test(agent);
  return isRemoteChild ? `${agent} on ${escapeControls(elsewhere)}` : agent;
}

function renderVerification(found: Verification, style: Style): string {
  const { ok, entries, fault, head, signer, takenOver, chains, elapsedMs } = found;
  const size = `${formatNumber(entries)} entries`;
  if (!ok)
    return `${style.red("the log is NOT intact")}: ${escapeControls(fault ?? "")}; valid before that: ${size}`;
  const lines = [`${style.green("the log is intact")}: ${size} in ${formatDuration(elapsedMs)}`];
  if (takenOver !== undefined)
    lines.push(
      `the first ${formatNumber(takenOver)} predate log signing: verified only since they were first signed`,
    );
  for (const chain of chains ?? [{ ...head, signer, node: undefined }]) {
    const whose = chain.node === undefined ? "" : `node ${escapeControls(chain.node)}: `;
    lines.push(`${whose}signed by ${chain.signer ?? "no key"}, head ${chain.count}:${chain.hash}`);
  }
  return lines.join("\n");
}

function renderConflict(conflict: ConflictHistory, style: Style): string {
  const { record, state, resolutions, quarantine } = conflict;
  const lines = [facts(pairsOf(record, state, agentOf(conflict)), style)];
  for (const resolution of resolutions) lines.push("", renderResolution(resolution, style));
  for (const { atMs, state: now, by, outcome } of quarantine)
    lines.push(
      "",
      `data ${now} by ${escapeControls(by)} at ${formatMoment(atMs)}: ${escapeControls(outcome)}`,
    );
  return lines.join("\n");
}

function pairsOf(record: ConflictRecord, state: string, agent: string): Fact[] {
  const { priority, dueMs, source, operationId, missing, contextHash } = record;
  const shown = (value: unknown): string => (value === undefined ? "–" : wholeValue(value));
  return [
    ["conflict", record.conflictId],
    ["state", state],
    ["type", escapeControls(record.type)],
    ["priority", String(priority)],
    ["at", new Date(record.atMs).toISOString()],
    ["due", dueMs === undefined ? "no deadline" : new Date(dueMs).toISOString()],
    ["agent", agent],
    ["message", `${escapeControls(record.messageId)} (${record.via})`],
    ["from", source ?? "outside"],
    ["caused by", escapeControls(record.causationId)],
    ["lamport", String(record.lamport)],
    ["expected", shown(record.expected)],
    ["received", shown(record.received)],
    ["strategy", `${record.strategy.method}\n${record.strategy.steps.join("\n")}`],
    ["operation", operationId !== undefined && escapeControls(operationId)],
    ["context", contextHash !== undefined && shown(contextHash)],
    ["missing", missing !== undefined && escapeControls(missing)],
  ];
}

function renderResolution(resolution: Resolution, style: Style): string {
  const { state, method, by, outcome, atMs, steps } = resolution;
  const colour = state === "resolved" ? style.green : style.yellow;
  const lines = [
    `${colour(state)} by ${escapeControls(by)} at ${formatMoment(atMs)}, ${method}: ${escapeControls(outcome)}`,
  ];
  if ("value" in resolution) lines.push(`  value: ${escapeControls(briefly(resolution.value))}`);
  for (const { step, found } of steps) lines.push(`  ${step}: ${escapeControls(found)}`);
  return lines.join("\n");
}
