/** `backup` and `restore`: save and restore a mesh snapshot with its conflict log. */

import { resolve } from "node:path";
import { backupsOf } from "../../../platform/files/data-paths.ts";
import {
  type FrontEndCommand,
  frontEndCommand,
  type MeshCommand,
  meshCommand,
} from "../../command/command.ts";
import { dataFolder } from "../../command/front-end.ts";
import { choiceArgument } from "../../command/parameters.ts";
import { flag, text } from "../../command/values.ts";
import { UsageError } from "../../terminal/exit.ts";
import {
  formatBytes,
  formatCount,
  formatDuration,
  formatNamed,
  formatNumber,
} from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { type Column, table } from "../../terminal/table.ts";
import { type Backup, listBackups, type Restored, restoreBackup, writeBackup } from "./backups.ts";

const ACTIONS = ["now", "list"] as const;

const COLUMNS: readonly Column[] = [
  { heading: "BACKUP" },
  { heading: "TAKEN" },
  { heading: "AGENTS", align: "right" },
  { heading: "STATES", align: "right" },
  { heading: "NAMED", align: "right" },
  { heading: "MESSAGES", align: "right" },
  { heading: "CONFLICT LOG", align: "right" },
  { heading: "SIZE", align: "right" },
];

type Outcome =
  | { readonly backups: readonly Backup[] }
  | {
      readonly backup: Backup;
      readonly stoodMs: number;
      /** Other nodes whose own conflict logs are not in this backup. */
      readonly logsElsewhere?: readonly string[];
    };

/** `backup [now|list]`. */
export const backupCommand: MeshCommand = meshCommand({
  name: "backup",
  help: "Back up states, learned impedance and the conflict log to a directory, or list backups.",
  details:
    "The mesh pauses while the snapshot is taken, but not while it is written. A frozen mesh stays frozen. The " +
    "backup is read back before it gets its final name, under backups/ in the data directory or under --to. It " +
    "contains the state, what the registry and predictors have learned, queued messages, routes, and the " +
    "conflict log with its quarantine. `backup list` works without a running mesh. --to is not available over " +
    "HTTP or MCP.",
  parameters: {
    action: choiceArgument(ACTIONS, "now (default) or list"),
    to: {
      schema: text("the path of a directory").optional(),
      help: "directory for backups (default: backups/ in the data directory)",
      value: "dir",
      file: "elsewhere",
    },
  },
  examples: ["backup", "backup --to /mnt/other-disk/mesh", "backup list"],
  changes: ({ action }) => action !== "list",
  touches: () => "all",
  run: async ({ mesh, tell }, { action = "now", to }): Promise<Outcome> => {
    const folder = folderOf(mesh.dataDir, to);
    if (action === "list") return { backups: await listBackups(folder) };
    const { cut, stoodMs } = await mesh.liveCut();
    tell?.("the mesh has resumed; writing its state");
    const backup = await writeBackup(folder, { cut, dataDir: mesh.dataDir });
    const { nodes, store } = mesh.status();
    const others =
      store?.kind === "postgres" ? [] : (nodes?.nodes.filter(({ here }) => !here) ?? []);
    return {
      backup,
      stoodMs,
      ...(others.length > 0 && { logsElsewhere: others.map(({ name }) => name) }),
    };
  },
  withoutMesh: (dataDir, { action, to }) =>
    action === "list" ? listOf(folderOf(dataDir, to)) : undefined,
  render: renderOutcome,
});

async function listOf(folder: string): Promise<Outcome> {
  return { backups: await listBackups(folder) };
}

function folderOf(dataDir: string | undefined, to: string | undefined): string {
  if (to !== undefined) return resolve(to);
  if (dataDir !== undefined) return backupsOf(dataDir);
  throw new UsageError(
    "backup: this mesh has no data directory: give a destination with --to",
    "backup",
  );
}

function renderOutcome(outcome: Outcome, style: Style): string {
  if ("backups" in outcome) {
    const rows = outcome.backups.map((backup) => [
      backup.path,
      new Date(backup.takenMs).toISOString(),
      formatNumber(backup.agents),
      formatNumber(backup.snapshots),
      backup.named === undefined
        ? "–"
        : formatNumber(Object.values(backup.named).reduce((sum, count) => sum + count, 0)),
      formatNumber(backup.messages),
      backup.conflictEntries === null ? "none" : formatNumber(backup.conflictEntries),
      formatBytes(sizeOf(backup)),
    ]);
    return table(COLUMNS, rows, "no backups: create one with backup", style);
  }
  const { backup, stoodMs, logsElsewhere = [] } = outcome;
  return [
    `${style.green("Backed up")} to ${style.bold(backup.path)}`,
    `${contentsOf(backup)}; ${formatBytes(sizeOf(backup))}, verified`,
    ...logsElsewhere.map((node) =>
      style.yellow(`the conflict log of node ${node} is not included: run backup on that node`),
    ),
    `paused for ${formatDuration(stoodMs)}`,
    `To restore: mesh-30k restore ${backup.path} --data DIR`,
  ].join("\n");
}

function contentsOf({ snapshots, agents, named, messages, conflictEntries }: Backup): string {
  const log =
    conflictEntries === null
      ? "no conflict log"
      : `a conflict log of ${formatCount(conflictEntries, "entry", "entries")}`;
  const fixed = `states of ${formatNumber(snapshots)} of ${formatNumber(agents)} agents`;
  return [
    ...(named === undefined ? [] : [formatNamed(named)]),
    ...(named === undefined || agents > 0 ? [fixed] : []),
    "latency statistics of all agents",
    `${formatNumber(messages)} messages`,
    log,
  ].join(", ");
}

function sizeOf({ files }: Backup): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0);
}

/** `restore DIR [--data DIR]`. */
export const restoreCommand: FrontEndCommand = frontEndCommand({
  name: "restore",
  help: "Restore a backup into an empty data directory, ready for start --thaw.",
  details:
    "Every file is checked against the manifest before anything is written. A folder that is not empty is " +
    "refused: name a new one with --data.",
  parameters: {
    from: {
      schema: text("the path of a backup"),
      help: "directory of the backup, as shown by backup list",
      place: "positional",
    },
    data: {
      schema: text("the path of a directory").optional(),
      help: "data directory to restore into (default: MESH_DATA, or .mesh-30k here)",
      value: "dir",
    },
    dryRun: { schema: flag().optional(), help: "check the backup without writing anything" },
  },
  examples: ["restore .mesh-30k/backups/2026-11-24T20-55-50.728Z --data /srv/mesh"],
  inRepl: true,
  changes: ({ dryRun }) => dryRun !== true,
  run: async (
    frontEnd,
    { from, data, dryRun = false },
  ): Promise<Restored & { dryRun: boolean }> => {
    const folder = dataFolder(frontEnd, data ?? frontEnd.data);
    return {
      ...(await restoreBackup(resolve(frontEnd.cwd, from), folder, { dryRun, env: frontEnd.env })),
      dryRun,
    };
  },
  render: ({ backup, data, state, dryRun }, style) =>
    [
      `${style.green(dryRun ? "Would restore" : "Restored")} to ${style.bold(data)}`,
      contentsOf(backup),
      `as of ${new Date(backup.takenMs).toISOString()}`,
      `To start: mesh-30k start --thaw ${state} --data ${data}`,
    ].join("\n"),
});
