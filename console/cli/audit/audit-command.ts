/** `audit`: lists, shows and verifies the audit log. */

import type { AuditStore } from "../../../base/api/services/store-api.ts";
import type { ChainHead } from "../../../base/coordination/conflicts/log-chain.ts";
import { authorizerOf } from "../../catalog/operators-command.ts";
import { type Arguments, type MeshCommand, meshCommand } from "../../command/command.ts";
import {
  argument,
  choiceArgument,
  choiceOption,
  countOption,
  flagOption,
  nameOption,
  option,
  textOption,
} from "../../command/parameters.ts";
import { chainHead, wholeNumber } from "../../command/values.ts";
import type { NumberedEntry } from "../../operator/audit-entry.ts";
import { type AuditQuery, type AuditSink, fits } from "../../operator/audit-sink.ts";
import { ConsoleError } from "../../terminal/exit.ts";
import { formatNumber, shortened } from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { tableOf } from "../../terminal/table.ts";
import { escapeControls, jsonText } from "../../terminal/text-width.ts";
import { type AuditVerdict, checkAudit, readAudit } from "./audit-check.ts";
import { type AuditPaths, auditPaths } from "./audit-file.ts";
import { AuditLog } from "./audit-log.ts";

const ACTIONS = ["list", "show", "verify"] as const;
const OUTCOMES = ["begun", "done", "failed", "error", "refused"] as const;
/** Number of newest entries searched in a shared store. */
const SHARED = 10_000;
/** Default number of entries listed. */
const LISTED = 50;
const MAX_CELL = 60;

type Outcome =
  | { readonly action: "list" | "show"; readonly entries: readonly ListedEntry[] }
  | ({ readonly action: "verify" } & AuditVerdict);

/** A listed entry. In a shared store, `elsewhere` names its node if that is not this one. */
interface ListedEntry extends NumberedEntry {
  readonly elsewhere?: string;
}

const PARAMETERS = {
  action: choiceArgument(ACTIONS, "list (default), show or verify"),
  number: argument(wholeNumber(1, 1e15).optional(), "the number of the entry to show"),
  who: nameOption("filter by user"),
  what: textOption("name", "a command", "filter by command or event"),
  outcome: choiceOption("outcome", OUTCOMES, `filter by outcome: ${OUTCOMES.join(", ")}`),
  limit: countOption(1, 100_000, `number of newest entries to list (default: ${LISTED})`),
  shared: flagOption(
    "list entries of all nodes that share the store, from among its newest 10,000",
  ),
  signer: textOption(
    "fingerprint",
    "the fingerprint of a key",
    "verify: fingerprint of the expected signing key",
  ),
  head: option("N:HASH", chainHead(), "verify: a head saved earlier, as N:HASH"),
};
type Given = Arguments<typeof PARAMETERS>;

/** `audit [list|show N|verify]`. */
export const auditCommand: MeshCommand = meshCommand({
  name: "audit",
  help: "List, show or verify the audit log: each command with its user, role, front end and outcome.",
  details:
    "The log is stored under audit/ in the data directory, hash-chained and signed at checkpoints. Beyond 256 MiB, " +
    "the oldest segments are deleted. A command that changes the mesh is logged before it runs, and again with " +
    "its outcome. Repeats of a read-only command within a minute are only counted. verify detects changed, " +
    "truncated, removed and reordered entries. Save the head that it prints somewhere else, pass it back with " +
    "--head, and pin the signer with --signer. With --store, the log is also copied to the store, and --shared " +
    "lists the entries of all nodes. Works without a running mesh (--shared then needs MESH_STORE). Exit code 1 " +
    "if verification fails or the entry to show does not exist.",
  parameters: PARAMETERS,
  examples: [
    "audit",
    "audit --outcome refused",
    "audit --shared --who alice",
    "audit show 17",
    "audit verify --json",
  ],
  changes: false,
  check: ({ action = "list", number, who, what, outcome, limit, shared, signer, head }, refuse) => {
    if ((action === "show") !== (number !== undefined))
      refuse(
        action === "show" ? "show needs the <number> of an entry" : `${action} takes no <number>`,
        "number",
      );
    if (action !== "list" && (who ?? what ?? outcome ?? limit ?? shared) !== undefined)
      refuse("--who, --what, --outcome, --limit and --shared apply only to list");
    if (action !== "verify" && (signer ?? head) !== undefined)
      refuse("--signer and --head apply only to verify");
  },
  run: async (session, args): Promise<Outcome> => {
    if (args.shared === true) return inStore(session.mesh.audits, args);
    const { auditLog } = authorizerOf(session, "audit");
    if (auditLog instanceof AuditLog) return report(auditLog.paths, args, auditLog.head);
    return inMemory(auditLog, args);
  },
  withoutMesh: (dataDir, args, { env, readLog }) => {
    if (args.shared !== true) return report(auditPaths(dataDir), args);
    if (!env.MESH_STORE) return inStore(undefined, args);
    return readLog((log) => inStore({ list: (limit) => log.audits(limit) }, args));
  },
  render: renderOutcome,
  failed: (outcome) =>
    outcome.action === "verify"
      ? !outcome.ok
      : outcome.action === "show" && outcome.entries.length === 0,
});

async function report(paths: AuditPaths, args: Given, live?: ChainHead): Promise<Outcome> {
  const { action = "list", signer, head } = args;
  if (action === "verify") return { action, ...(await checkAudit(paths, { signer, head, live })) };
  return { action, entries: await readAudit(paths, queryOf(args)) };
}

function queryOf({ number, who, what, outcome, limit = LISTED }: Given): AuditQuery {
  return { number, who, what, outcome, limit };
}

async function inStore(store: Pick<AuditStore, "list"> | undefined, args: Given): Promise<Outcome> {
  if (store === undefined)
    throw new ConsoleError("CONSOLE_AUDIT", "audit: --shared requires a mesh started with --store");
  const query = queryOf(args);
  const entries = (await store.list(SHARED))
    .map(({ entry, elsewhere }) => ({
      ...(entry as NumberedEntry),
      ...(elsewhere && { elsewhere }),
    }))
    .filter((entry) => fits(entry.number, entry, query));
  return { action: "list", entries: entries.slice(0, query.limit).reverse() };
}

async function inMemory(log: AuditSink, args: Given): Promise<Outcome> {
  const { action = "list" } = args;
  if (action !== "verify") return { action, entries: await log.read(queryOf(args)) };
  const text = "audit: this mesh has no data directory: its log is in memory only";
  throw new ConsoleError("CONSOLE_AUDIT", text);
}

function renderOutcome(outcome: Outcome, style: Style): string {
  if (outcome.action === "verify") return renderVerdict(outcome, style);
  if (outcome.action === "show") {
    const [entry] = outcome.entries;
    return entry === undefined ? "there is no such entry, or it was pruned" : jsonText(entry, 2);
  }
  const isShared = outcome.entries.some(({ elsewhere }) => elsewhere !== undefined);
  return tableOf(outcome.entries, "no audit entries", style, {
    N: { right: ({ number }) => String(number) },
    WHEN: ({ atMs }) => new Date(atMs).toISOString(),
    WHO: ({ who, role }) => (role === undefined ? who : `${who} (${role})`),
    BY: ({ face }) => face ?? "",
    WHAT: (entry) => cell(`${entry.what} ${argumentsOf(entry)}`),
    OUTCOME: ({ outcome: end, repeated, why }) =>
      cell([end, repeated && `× ${repeated}`, why].filter(Boolean).join(" ")),
    NODE: isShared && (({ elsewhere }) => escapeControls(elsewhere ?? "–")),
  });
}

function argumentsOf({ args = {} }: NumberedEntry): string {
  return Object.entries(args)
    .map(([name, value]) => `${name}=${typeof value === "string" ? value : JSON.stringify(value)}`)
    .join(" ");
}

function cell(written: string): string {
  return shortened(escapeControls(written.trim()), MAX_CELL);
}

function renderVerdict(verdict: AuditVerdict, style: Style): string {
  const { ok, fault, entries, first, last, head, checkpoints, unsigned, signer, segments } =
    verdict;
  const lines = [
    ok ? style.green("The audit log is intact") : `${style.red("NOT intact")}: ${fault}`,
    `${formatNumber(entries)} entries in ${formatNumber(segments)} segments, ${first} to ${last}`,
    `${formatNumber(checkpoints)} checkpoints signed by ${signer ?? "no key"}, ${formatNumber(unsigned)} entries since`,
    `head ${last}:${head}`,
  ];
  return lines.join("\n");
}
