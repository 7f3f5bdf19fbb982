/** `conflicts`: lists, shows and resolves the conflicts that agents reported, and verifies their log. */

import type {
  ConflictFilter,
  ConflictHistory,
  Conflicts,
  RecordedConflict,
  Verification,
} from "../../api/services/conflict-api.ts";
import type { ConflictLog } from "../../api/services/conflict-log.ts";
import {
  CONFLICT_TYPES,
  type ConflictPriority,
  RESOLUTION_METHODS,
} from "../../coordination/conflicts/conflict.ts";
import {
  CONFLICT_STATES,
  type ConflictRecord,
  type Resolution,
} from "../../coordination/conflicts/conflict-entry.ts";
import type { ChainHead } from "../../coordination/conflicts/log-chain.ts";
import { defined } from "../../coordination/primitives/values.ts";
import { briefly, type MeshCommand, meshCommand } from "../command/command.ts";
import { messageOf } from "../command/message.ts";
import {
  choiceArgument,
  choiceOption,
  countOption,
  durationOption,
} from "../command/parameters.ts";
import { anything, chainHead, text, wholeNumber, words } from "../command/values.ts";
import { renderSilence, type Silence, silenceOf } from "../reports/silent-nodes.ts";
import { ConsoleError, UsageError } from "../terminal/exit.ts";
import { formatDay, formatDuration, formatMoment, formatNumber } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { type Column, facts, table } from "../terminal/table.ts";
import { escapeControls } from "../terminal/text-width.ts";

const ACTIONS = ["list", "show", "resolve", "verify"] as const;
/** Maximum of `--last`, ms. */
const TEN_YEARS_MS = 10 * 366 * 86_400_000;
const MAX_SIGNERS = 1_000;

type Outcome =
  | ({ readonly conflicts: readonly RecordedConflict[] } & Silence)
  | { readonly conflict: ConflictHistory }
  | { readonly resolution: Resolution }
  | { readonly verification: Verification };

/** The part of {@link Conflicts} that needs no running mesh. */
type Readable = Pick<Conflicts, "list" | "get" | "verify">;

const COLUMNS: readonly Column[] = [
  { heading: "CONFLICT" },
  { heading: "AT" },
  { heading: "TYPE" },
  { heading: "PRIORITY", align: "right" },
  { heading: "STATE" },
  { heading: "AGENT" },
  { heading: "STRATEGY" },
  { heading: "OUTCOME" },
];

/** `conflicts [list|show ID|resolve ID|verify]`. */
export const conflictsCommand: MeshCommand = meshCommand({
  name: "conflicts",
  help: "List, show or resolve conflicts, or verify the conflict log.",
  details:
    "Without a running mesh, list, show and verify read the --data directory, or the store named by MESH_STORE. " +
    "verify detects entries that were changed, truncated or added by anyone but the log's signer. Save the head " +
    "that it prints somewhere else, pass it back with --head, and pin the signer with --signer. Exit code 1 if " +
    "verification fails, or if resolve leaves the conflict to a person.",
  parameters: {
    action: choiceArgument(ACTIONS, "list (default), show or resolve with an id, or verify"),
    id: {
      schema: text("the id of a conflict").optional(),
      help: "id of a conflict",
      place: "positional",
    },
    agent: {
      schema: text("an address").optional(),
      help: "filter by agent",
      value: "address",
      complete: "address",
    },
    type: choiceOption("type", CONFLICT_TYPES, `filter by type: ${CONFLICT_TYPES.join(", ")}`),
    priority: {
      schema: wholeNumber(0, 4).optional(),
      help: "filter by priority: 0 (background) to 4 (critical)",
      value: "0-4",
    },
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
    value: {
      schema: anything("a value").optional(),
      help: "resolve by giving the correct value: JSON, or text",
      value: "value",
    },
    outcome: {
      schema: text("a sentence").optional(),
      help: "resolve by describing what was done",
      value: "text",
    },
    by: {
      schema: text("a name").optional(),
      help: "name of the person who resolves it",
      value: "name",
    },
    signer: {
      schema: words("fingerprints of keys, separated by commas", MAX_SIGNERS).optional(),
      help: "verify: fingerprint of the expected signing key; for a shared store, those of all nodes",
      value: "fingerprint",
    },
    head: {
      schema: chainHead().optional(),
      help: "verify: a head saved earlier, as N:HASH",
      value: "N:HASH",
    },
  },
  examples: [
    "conflicts --state review --priority 4",
    "conflicts show conflict-hogw9h0rah6a4ab1",
    "conflicts resolve conflict-hogw9h0rah6a4ab1 --outcome 'sensor replaced' --by ops",
    "conflicts verify",
  ],
  changes: ({ action }) => action === "resolve",
  touches: () => null,
  find: ({ conflicts }, { id }) => id !== undefined && conflictOf(conflicts, id),
  check: ({ action = "list", id, ...rest }) => {
    const needsId = action === "show" || action === "resolve";
    if (needsId !== (id !== undefined)) {
      const wrong = needsId ? `${action} needs an <id>` : `${action} takes no <id>`;
      throw new UsageError(`conflicts: ${wrong}`, "conflicts");
    }
    const { method, value, outcome, by } = rest;
    if (action !== "resolve" && (method ?? value ?? outcome ?? by) !== undefined)
      throw new UsageError(
        "conflicts: --method, --value, --outcome and --by apply only to resolve",
        "conflicts",
      );
    if (action !== "verify" && (rest.signer ?? rest.head) !== undefined)
      throw new UsageError("conflicts: --signer and --head apply only to verify", "conflicts");
    if (method !== undefined && (value ?? outcome) !== undefined)
      throw new UsageError(
        "conflicts: --method cannot be combined with --value or --outcome",
        "conflicts",
      );
  },
  run: async ({ mesh }, args): Promise<Outcome> => {
    if (args.action !== "resolve") {
      const outcome = await look(mesh.conflicts, args);
      return "conflicts" in outcome ? { ...outcome, ...silenceOf(mesh.status().nodes) } : outcome;
    }
    const { id, method, value, outcome, by } = args;
    return {
      resolution: await mesh.conflicts.resolve(String(id), {
        ...(method !== undefined && { method }),
        ...(value !== undefined && { value: typeof value === "string" ? messageOf(value) : value }),
        ...defined({ outcome, by }),
      }),
    };
  },
  withoutMesh: (_dataDir, args, { readLog }) =>
    args.action === "resolve" ? undefined : readLog((log) => look(readableOf(log), args)),
  render: renderOutcome,
  failed: (outcome) =>
    ("verification" in outcome && !outcome.verification.ok) ||
    ("resolution" in outcome && outcome.resolution.state !== "resolved"),
});

function readableOf(log: ConflictLog): Readable {
  return {
    list: (filter = {}) => log.list(filter),
    get: (conflictId) => log.get(conflictId),
    verify: (expected) => log.verify(expected),
  };
}

interface Wanted {
  readonly action?: (typeof ACTIONS)[number] | undefined;
  readonly id?: string | undefined;
  readonly agent?: string | undefined;
  readonly type?: ConflictFilter["type"] | undefined;
  readonly priority?: number | undefined;
  readonly state?: ConflictFilter["state"] | undefined;
  readonly last?: number | undefined;
  readonly limit?: number | undefined;
  readonly signer?: readonly string[] | undefined;
  readonly head?: ChainHead | undefined;
}

async function look(conflicts: Readable, wanted: Wanted): Promise<Outcome> {
  const { action = "list", id, signer: signers, head } = wanted;
  if (action === "verify")
    return {
      verification: await conflicts.verify({ ...(signers && { signers }), ...(head && { head }) }),
    };
  if (action === "list") return { conflicts: await listed(conflicts, wanted) };
  return { conflict: await conflictOf(conflicts, String(id)) };
}

async function conflictOf(conflicts: Readable, id: string): Promise<ConflictHistory> {
  const conflict = await conflicts.get(id);
  if (conflict === undefined)
    throw new ConsoleError("MESH_NO_CONFLICT", `no conflict has the id ${id}`);
  return conflict;
}

async function listed(conflicts: Readable, wanted: Wanted): Promise<readonly RecordedConflict[]> {
  const { agent, type, priority, state, last, limit = 50 } = wanted;
  const filter: ConflictFilter = {
    ...defined({ agent, type }),
    ...(priority !== undefined && { priority: priority as ConflictPriority }),
    ...(state !== undefined && { state }),
  };
  if (last === undefined) return conflicts.list({ ...filter, limit });
  // Count back from the newest entry, because the reader's clock may be later than or different from the log's.
  const [newest] = await conflicts.list({ ...filter, limit: 1 });
  if (newest === undefined) return [];
  return conflicts.list({ ...filter, limit, sinceMs: newest.record.atMs - last });
}

function renderOutcome(outcome: Outcome, style: Style): string {
  if ("conflicts" in outcome) {
    const page = table(COLUMNS, outcome.conflicts.map(cells), "no conflicts match", style);
    return renderSilence(page, outcome, style);
  }
  if ("conflict" in outcome) return renderConflict(outcome.conflict, style);
  if ("resolution" in outcome) return renderResolution(outcome.resolution, style);
  return renderVerification(outcome.verification, style);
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

function cells({ record, state, resolution }: RecordedConflict): string[] {
  return [
    record.conflictId,
    formatDay(record.atMs),
    escapeControls(record.type),
    String(record.priority),
    state,
    record.agent,
    record.strategy.method,
    escapeControls(resolution?.outcome ?? "–"),
  ];
}

function renderConflict(conflict: ConflictHistory, style: Style): string {
  const { record, state, resolutions, quarantine } = conflict;
  const lines = [facts(pairsOf(record, state), style)];
  for (const resolution of resolutions) lines.push("", renderResolution(resolution, style));
  for (const { atMs, state: now, by, outcome } of quarantine)
    lines.push(
      "",
      `data ${now} by ${escapeControls(by)} at ${formatMoment(atMs)}: ${escapeControls(outcome)}`,
    );
  return lines.join("\n");
}

function pairsOf(record: ConflictRecord, state: string): (readonly [string, string])[] {
  const { priority, dueMs, source, operationId, missing, contextHash } = record;
  const shown = (value: unknown): string =>
    value === undefined ? "–" : escapeControls(briefly(value));
  const pairs: (readonly [string, string])[] = [
    ["conflict", record.conflictId],
    ["state", state],
    ["type", escapeControls(record.type)],
    ["priority", String(priority)],
    ["at", new Date(record.atMs).toISOString()],
    ["due", dueMs === undefined ? "no deadline" : new Date(dueMs).toISOString()],
    ["agent", record.agent],
    ["message", `${escapeControls(record.messageId)} (${record.via})`],
    ["from", source ?? "outside"],
    ["caused by", escapeControls(record.causationId)],
    ["lamport", String(record.lamport)],
    ["expected", shown(record.expected)],
    ["received", shown(record.received)],
    ["strategy", `${record.strategy.method}\n${record.strategy.steps.join("\n")}`],
  ];
  if (operationId !== undefined) pairs.push(["operation", escapeControls(operationId)]);
  if (contextHash !== undefined) pairs.push(["context", shown(contextHash)]);
  if (missing !== undefined) pairs.push(["missing", escapeControls(missing)]);
  return pairs;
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
