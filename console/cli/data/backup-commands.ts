/** `backup` and `restore`: save and restore a mesh snapshot with its conflict log. */

import { dirname, resolve } from "node:path";
import type { Backup, BackupResult } from "../../../base/api/mesh/backup-api.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import { backupsOf } from "../../../base/platform/files/data-paths.ts";
import {
  type BackupList,
  latestBackup,
  listBackups,
} from "../../../runtime/backups/backup-files.ts";
import { readBackupRecord } from "../../../runtime/backups/backup-record.ts";
import {
  type FrontEndCommand,
  frontEndCommand,
  type MeshCommand,
  meshCommand,
} from "../../command/command.ts";
import { dataFolder } from "../../command/front-end.ts";
import { argument, choiceArgument, directoryOption, flagOption } from "../../command/parameters.ts";
import { beforeProcessEnds } from "../../command/stop-signals.ts";
import { text } from "../../command/values.ts";
import { requestStop } from "../../process/stop-requests.ts";
import { ConsoleError, usageError } from "../../terminal/exit.ts";
import {
  formatBytes,
  formatCount,
  formatDuration,
  formatNamed,
  formatNumber,
} from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { tableOf } from "../../terminal/table.ts";
import { escapeControls } from "../../terminal/text-width.ts";
import { keepOwner } from "./keep-owner.ts";
import { type Restored, restoreBackup } from "./restore.ts";

const ACTIONS = ["now", "list"] as const;

type Tell = ((progress: string) => void) | undefined;

type Outcome =
  | BackupList
  | (BackupResult & {
      /** With `--stop`: the other nodes that did not confirm that they stop. */
      readonly stopping?: { readonly unconfirmed: readonly string[] };
    });

/** `backup [now|list]`. */
export const backupCommand: MeshCommand = meshCommand({
  name: "backup",
  help: "Back up states, learned impedance and the conflict log to a directory, or list backups.",
  details:
    "The mesh pauses while the snapshot is taken, but not while it is written. A frozen mesh stays frozen. The " +
    "backup is read back before it gets its final name, under backups/ in the data directory or under --to. It " +
    "contains the state, what the registry and predictors have learned, queued messages, routes, and the " +
    "conflict log with its quarantine. `backup list` works without a running mesh, and reports missing and truncated " +
    "files; `restore --dry-run` verifies their contents. --to is not available over " +
    "HTTP or MCP. With --stop, the mesh is frozen first and all its nodes then stop, so the backup has every answered call.",
  parameters: {
    action: choiceArgument(ACTIONS, "now (default) or list"),
    to: {
      schema: text("the path of a directory").optional(),
      help: "directory for backups, relative to the mesh's working directory (default: that of the option backups, or backups/ in the data directory)",
      value: "dir",
      file: "elsewhere",
    },
    stop: flagOption("take a final backup, and stop all nodes"),
  },
  examples: ["backup", "backup --to /mnt/other-disk/mesh", "backup --stop", "backup list"],
  changes: ({ action }) => action !== "list",
  touches: () => "all",
  endsMesh: ({ stop }) => stop === true,
  need: ({ stop }) => (stop === true ? { role: "admin", stepUp: true } : {}),
  run: async ({ mesh, tell }, { action = "now", to, stop }): Promise<Outcome> => {
    const folder = folderOf(mesh.dataDir, to ?? mesh.status("node").backups?.schedule?.to);
    if (action === "list") return listBackups(folder);
    return stop === true ? backUpAndStop(mesh, folder, tell) : backUp(mesh, folder, tell);
  },
  withoutMesh: (dataDir, { action, to }) =>
    action === "list"
      ? listBackups(folderOf(dataDir, to ?? scheduledFolderOf(dataDir)))
      : undefined,
  render: renderOutcome,
});

function backUp(mesh: Mesh, to: string, tell: Tell): Promise<Outcome> {
  tell?.("writing the mesh's state");
  return mesh.backup({
    to,
    onProgress: ({ phase, bytes, totalBytes }) =>
      tell?.(
        phase === "writing"
          ? `wrote ${formatBytes(bytes)} of ${formatBytes(totalBytes)}`
          : `verifying ${formatBytes(bytes)}`,
      ),
  });
}

/** If the backup fails, the mesh continues as it was. */
async function backUpAndStop(mesh: Mesh, folder: string, tell: Tell): Promise<Outcome> {
  const { state, frozen = [] } = mesh.status();
  let outcome: Outcome;
  try {
    if (state !== "frozen" || frozen.length === 0) await mesh.freeze("all", { file: false });
    outcome = await backUp(mesh, folder, tell);
    if (mesh.status().state !== "frozen")
      throw new ConsoleError(
        "CONSOLE_BACKUP",
        "backup: the mesh was thawed meanwhile, so the backup is not final",
      );
  } catch (error) {
    if (frozen.length === 0) await mesh.thaw().catch(() => {});
    throw error;
  }
  const unconfirmed = (await mesh.nodes?.stopOthers()) ?? [];
  requestStop(mesh);
  return { ...outcome, stopping: { unconfirmed } };
}

/** A stopped mesh's options are unknown, but one with a schedule has recorded where its last backup went. */
function scheduledFolderOf(dataDir: string): string | undefined {
  const { id, last } = readBackupRecord(dataDir);
  return id === undefined || last === undefined ? undefined : dirname(last.path);
}

function folderOf(dataDir: string | undefined, to: string | undefined): string {
  if (to !== undefined) return resolve(to);
  if (dataDir !== undefined) return backupsOf(dataDir);
  throw usageError("backup", "this mesh has no data directory: give a destination with --to");
}

function renderList({ backups, unreadable = [] }: BackupList, style: Style): string {
  const total = (counts: Backup["named"]) =>
    counts && Object.values(counts).reduce((sum, count) => sum + count, 0);
  const table = tableOf(backups, "no backups: create one with backup", style, {
    BACKUP: ({ path, damaged }) => (damaged ? `${path} (has damaged agents)` : path),
    TAKEN: ({ takenMs }) => new Date(takenMs).toISOString(),
    AGENTS: { right: ({ agents }) => formatNumber(agents) },
    STATES: { right: ({ snapshots }) => formatNumber(snapshots) },
    NAMED: { right: ({ named }) => formatNumber(total(named)) },
    MESSAGES: { right: ({ messages }) => formatNumber(messages) },
    EVENTS: backups.some(({ events }) => events !== undefined) && {
      right: ({ events = 0 }) => formatNumber(events),
    },
    "CONFLICT LOG": {
      right: ({ conflictEntries: count }) => (count === null ? "none" : formatNumber(count)),
    },
    SIZE: { right: (backup) => formatBytes(sizeOf(backup)) },
  });
  const faults = [...backups, ...unreadable].flatMap(({ path, fault }) =>
    fault === undefined ? [] : style.red(escapeControls(`${path} cannot be restored: ${fault}`)),
  );
  return [table, ...faults].join("\n");
}

function renderOutcome(outcome: Outcome, style: Style): string {
  if ("backups" in outcome) return renderList(outcome, style);
  const { backup, stoodMs, logsElsewhere = [], stopping } = outcome;
  return [
    `${style.green("Backed up")} to ${style.bold(backup.path)}`,
    `${contentsOf(backup)}; ${formatBytes(sizeOf(backup))}${backup.damaged ? "" : ", verified"}`,
    ...damageLines(backup, style),
    ...logsElsewhere.map((node) =>
      style.yellow(`the conflict log of node ${node} is not included: run backup on that node`),
    ),
    stopping ? "stopping the mesh" : `paused for ${formatDuration(stoodMs)}`,
    ...(stopping?.unconfirmed ?? []).map((node) =>
      style.yellow(`node ${node} is frozen, but may still be running: stop it there`),
    ),
    `To restore: mesh-30k restore ${backup.path} --data DIR`,
  ].join("\n");
}

function damageLines({ damaged }: Backup, style: Style): string[] {
  if (damaged === undefined) return [];
  return [
    style.yellow(
      `these agents are damaged in the backup: ${escapeControls(damaged.join(", "))}; check lists all damage`,
    ),
  ];
}

function contentsOf(backup: Backup): string {
  const { snapshots, agents, named, messages, events, conflictEntries } = backup;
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
    ...(events === undefined ? [] : [formatCount(events, "event")]),
    log,
  ].join(", ");
}

function sizeOf({ files }: Backup): number {
  return files.reduce((sum, { bytes }) => sum + bytes, 0);
}

/** `restore DIR [--data DIR]`. */
export const restoreCommand: FrontEndCommand = frontEndCommand({
  name: "restore",
  help: "Restore a backup into an empty data directory. The next start there continues from it.",
  details:
    "Every file is checked against the manifest before anything is written. No action runs. A directory that is not empty is " +
    "refused: name a new one with --data.",
  parameters: {
    from: argument(
      text("the path of a backup"),
      "directory of the backup, as shown by backup list",
    ),
    data: directoryOption("data directory to restore into (default: MESH_DATA, or .mesh-30k here)"),
    latest: flagOption("FROM is a directory of backups: restore the one that was made last"),
    dryRun: flagOption("check the backup without writing anything"),
  },
  examples: [
    "restore .mesh-30k/backups/2026-11-24T20-55-50.728Z --data /srv/mesh",
    "restore /mnt/backups --latest",
  ],
  inRepl: true,
  changes: ({ dryRun }) => dryRun !== true,
  run: async (
    frontEnd,
    { from, data, latest, dryRun = false },
  ): Promise<Restored & { dryRun: boolean }> => {
    const folder = dataFolder(frontEnd, data ?? frontEnd.data);
    const named = resolve(frontEnd.cwd, from);
    const source = latest === true ? await latestBackup(named) : named;
    using _ = dryRun ? undefined : keepOwner(frontEnd, folder, source);
    const restored = await restoreBackup(source, folder, {
      dryRun,
      env: frontEnd.env,
      beforeEnd: (cleanUp) => beforeProcessEnds(frontEnd, cleanUp),
    });
    return { ...restored, dryRun };
  },
  render: ({ backup, data, dryRun, droppedOperations }, style) =>
    [
      `${style.green(dryRun ? "Would restore" : "Restored")} to ${style.bold(data)}`,
      contentsOf(backup),
      ...damageLines(backup, style),
      ...droppedOperations.map(({ id, verb, arrivalMs }) => {
        const at = arrivalMs === null ? "" : ` at ${new Date(arrivalMs).toISOString()}`;
        return style.yellow(
          `The operation ${id} (${verb}${at}) is dropped; issue it again if it is still wanted.`,
        );
      }),
      `as of ${new Date(backup.takenMs).toISOString()}`,
      ...(dryRun ? [] : ["Start the app or mesh as usual: it continues from this backup."]),
    ].join("\n"),
});
