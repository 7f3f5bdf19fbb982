/**
 * A backup is a directory with a mesh snapshot, the conflict log, and a manifest of file hashes.
 *
 *   2026-11-24T20-55-50.728Z/
 *     state.mesh         the snapshot: states, messages, learned impedance and arrival times, routes
 *     conflicts.sqlite   the conflict log and its quarantine; absent if there is none
 *     conflicts.head     the length of that log
 *     manifest.json
 *
 * A backup continues if you interrupt the command. If the mesh's process is killed meanwhile, it leaves a directory
 * that ends in `.part`, which a later backup deletes once it is a day old.
 */

import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { mkdir, readdir, readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { thrownMessage } from "../../base/api/actor/error-details.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type {
  Backup,
  BackupFile,
  BackupOptions,
  BackupManifest as Manifest,
} from "../../base/api/mesh/backup-api.ts";
import { type Cut, checkCoverage, type LiveCut } from "../../base/api/mesh/cut.ts";
import { VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import { createTopology, isNamedRow } from "../../base/coordination/topology/topology.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { retentionDateMs } from "../../base/platform/dates.ts";
import { flushDirectory, flushFile } from "../../base/platform/files/atomic-write.ts";
import { closeChunks } from "../../base/platform/files/file-chunks.ts";
import { makeFolder } from "../../base/platform/files/make-directory.ts";
import { packageVersion } from "../../base/platform/version.ts";
import { countNamedInSteps, damagedIn } from "../../features/named/stores/cut-counts.ts";
import { readCut, writeCut } from "../../storage/freeze/cut-file.ts";
import { countStates } from "../../storage/freeze/cut-states.ts";
import { copyLog } from "../../supervisors/conflicts/store/log-copier.ts";
import { withoutOperations } from "./without-operations.ts";

/** The name of the snapshot in a backup. */
export const STATE = "state.mesh";
const MANIFEST = "manifest.json";
/** The name of a backup that is being written, and the age at which it counts as abandoned, ms. */
const UNFINISHED = /^\d{4}-\d\d-\d\dT[\d.-]+Z(-\d+)?\.part$/;
const ABANDONED_MS = 86_400_000;
const VERSION = 1;
/** Maximum size of a manifest, bytes. */
const MAX_MANIFEST_BYTES = 1024 * 1024;
/** Maximum damaged agents that a manifest names. */
const MAX_DAMAGED_NAMES = 100;
/** Maximum backups listed, newest first. */
const MAX_LISTED = 1_000;

/** What goes into a backup. */
export interface BackupContents extends Omit<LiveCut, "stoodMs"> {
  /** The directory of the conflict log. */
  readonly dataDir: string | undefined;
  readonly scheduledBy?: Manifest["scheduledBy"];
}

/**
 * Writes a backup under `folder`, named after the snapshot's time, plus a number if that name is taken (a frozen mesh
 * backed up twice). It is written to a temporary directory, synced, verified and then renamed, so a backup under its
 * final name is always complete.
 *
 * The journal is not copied, because the snapshot has everything that it would restore. The conflict log is copied
 * while the mesh runs, so it may have entries from after the snapshot.
 */
export async function writeBackup(
  folder: string,
  { cut, sectorsByNode, dataDir, scheduledBy }: BackupContents,
  onProgress?: BackupOptions["onProgress"],
): Promise<Backup> {
  const name = new Date(cut.takenMs).toISOString().replaceAll(":", "-");
  await makeFolder(folder, 0o700);
  await removeUnfinished(folder, retentionDateMs(systemClock, ABANDONED_MS));
  const [newest] = (await readManifests(folder)).backups;
  const { path, part } = await newPlace(join(folder, name));
  try {
    const bytes = await writeCut(join(part, STATE), withoutOperations(cut), (written, total) =>
      onProgress?.({ phase: "writing", bytes: written, totalBytes: total }),
    );
    onProgress?.({ phase: "verifying", bytes, totalBytes: bytes });
    const entries = dataDir === undefined ? undefined : await copyLog(dataDir, part);
    const damaged = (await damagedIn(cut.stored)).slice(0, MAX_DAMAGED_NAMES);
    const manifest: Manifest = {
      version: VERSION,
      takenMs: cut.takenMs,
      counter: (newest?.counter ?? 0) + 1,
      madeBy: packageVersion(),
      ...(await agentsIn(cut)),
      ...(sectorsByNode && { sectorsByNode }),
      messages: cut.messages.length,
      ...(cut.events?.length ? { events: cut.events.length } : {}),
      conflictEntries: entries ?? null,
      ...(damaged.length > 0 && { damaged }),
      ...(scheduledBy && { scheduledBy }),
      files: await filesIn(part),
    };
    const sealed = { manifest, sha256: sealOf(manifest) };
    await writeFile(join(part, MANIFEST), `${JSON.stringify(sealed, undefined, 2)}\n`, {
      mode: 0o600,
    });
    for (const file of [...manifest.files.map((each) => each.name), MANIFEST])
      await flushFile(join(part, file));
    await flushDirectory(part);
    await verifyBackup(part);
    await rename(part, path);
    await flushDirectory(folder);
    return { ...manifest, path };
  } catch (error) {
    await rm(part, { recursive: true, force: true });
    throw error;
  }
}

/** Reads and verifies a whole backup. Rejects with CONSOLE_BACKUP if a file is missing or altered, or with MESH_CUT. */
export async function verifyBackup(path: string): Promise<Backup> {
  const manifest = await readManifest(path);
  for (const { name, bytes, sha256 } of manifest.files) {
    const found = await fileAt(join(path, name)).catch((error: unknown) => {
      throw broken(path, `${name} cannot be read: ${thrownMessage(error, 500)}`);
    });
    if (found.sha256 !== sha256)
      throw broken(path, `${name} is corrupt: ${bytes} bytes were written, ${found.bytes} found`);
  }
  const cut = await readCut(join(path, STATE));
  try {
    if (manifest.sectorsByNode !== undefined) checkCoverage(cut, manifest.sectorsByNode);
    return { ...manifest, ...(manifest.named === undefined && (await agentsIn(cut))), path };
  } finally {
    closeChunks(cut.stored);
  }
}

/** A backup in a listing. */
export interface ListedBackup extends Backup {
  /** Why it cannot be restored, if a file is missing or has the wrong size. */
  readonly fault?: string;
}

/** The backups in a directory, newest first. */
export interface BackupList {
  readonly backups: readonly ListedBackup[];
  /** The directories that are named like a backup, but whose manifest cannot be read. Absent if there are none. */
  readonly unreadable?: readonly { readonly path: string; readonly fault: string }[];
}

/**
 * Lists the backups in a directory from their manifests, and compares the sizes of their files. Only
 * {@link verifyBackup} reads those files. Other entries are skipped.
 */
export async function listBackups(folder: string, limit: number = MAX_LISTED): Promise<BackupList> {
  const found = await readManifests(folder);
  const backups: ListedBackup[] = [];
  for (const backup of found.backups.slice(0, limit)) {
    const fault = await sizeFault(backup.path, backup);
    backups.push({ ...backup, ...(fault !== undefined && { fault }) });
  }
  const fault = `${MANIFEST} is missing, corrupt or of a later release`;
  const unreadable = found.unreadable.slice(0, limit).map((path) => ({ path, fault }));
  return { backups, ...(unreadable.length > 0 && { unreadable }) };
}

/**
 * The path of the newest backup in a directory, except those that were renamed. Rejects with CONSOLE_BACKUP if there is
 * none, or if one with a later date cannot be read.
 */
export async function latestBackup(folder: string): Promise<string> {
  const { backups, unreadable } = await readManifests(folder);
  const latest = backups.find(({ path }) => isBackupName(basename(path)))?.path ?? "";
  const doubtful = unreadable.find((path) => path > latest);
  if (doubtful !== undefined)
    throw broken(
      doubtful,
      `this may be the latest backup, but its ${MANIFEST} cannot be read; move it away, or name another`,
    );
  if (latest === "") throw broken(folder, "expected a directory with backups, found none");
  return latest;
}

/** The backups in a directory, newest first, and the paths of those whose manifest cannot be read. */
async function readManifests(folder: string): Promise<{ backups: Backup[]; unreadable: string[] }> {
  const names = await readdir(folder).catch(() => []);
  const backups: Backup[] = [];
  const unreadable: string[] = [];
  for (const name of names.sort().reverse()) {
    if (name.endsWith(".part")) continue;
    const path = join(folder, name);
    const manifest = await readManifest(path).catch(() => undefined);
    if (manifest !== undefined) backups.push({ ...manifest, path });
    else if (isBackupName(name)) unreadable.push(path);
  }
  backups.sort((a, b) => (b.counter ?? 0) - (a.counter ?? 0) || b.takenMs - a.takenMs);
  return { backups, unreadable };
}

async function sizeFault(path: string, { files }: Manifest): Promise<string | undefined> {
  for (const { name, bytes } of files) {
    try {
      const { size } = await stat(join(path, name));
      if (size !== bytes) return `${name} has ${size} bytes instead of ${bytes}`;
    } catch (error) {
      if (Object(error).code === "ENOENT") return `${name} is missing`;
      return `${name} cannot be read: ${thrownMessage(error, 200)}`;
    }
  }
  return undefined;
}

/** Whether a directory has the name that a backup is given. */
function isBackupName(name: string): boolean {
  return UNFINISHED.test(`${name}.part`);
}

/** Deletes older scheduled backups of the mesh that made `latest`, so that `keep` remain in its directory. */
export async function pruneBackups(latest: Backup, keep: number): Promise<void> {
  const { backups: all } = await listBackups(dirname(latest.path), Number.POSITIVE_INFINITY);
  // A backup that its owner has renamed is meant to stay.
  const others = all.filter(
    ({ path, scheduledBy }) =>
      path !== latest.path &&
      scheduledBy !== undefined &&
      scheduledBy.id === latest.scheduledBy?.id &&
      isBackupName(basename(path)),
  );
  // Truncated and damaged backups go first, or they could displace the last good one.
  const rankOf = ({ fault, damaged }: ListedBackup): number =>
    fault !== undefined ? 2 : Number(damaged !== undefined);
  others.sort((a, b) => rankOf(a) - rankOf(b));
  for (const { path } of others.slice(keep - 1)) {
    // Renamed first, so that a backup under its final name is always complete.
    await rename(path, `${path}.part`);
    await rm(`${path}.part`, { recursive: true, force: true });
  }
}

async function readManifest(path: string): Promise<Manifest> {
  let sealed: { manifest?: Partial<Manifest>; sha256?: unknown };
  try {
    const file = join(path, MANIFEST);
    const { size } = await stat(file);
    if (size > MAX_MANIFEST_BYTES) throw new Error(`${size} bytes exceed the limit`);
    sealed = JSON.parse(await readFile(file, "utf8"));
  } catch (error) {
    const hint = "name one backup, as `backup list --to DIR` shows them";
    throw broken(path, `expected a ${MANIFEST}: ${thrownMessage(error, 500)}; ${hint}`);
  }
  const { manifest, sha256 } = sealed;
  if (manifest === undefined || sealOf(manifest) !== sha256)
    throw broken(path, `${MANIFEST} is corrupt`);
  if (manifest.version !== VERSION)
    throw broken(path, `expected version ${VERSION} of a backup, got ${manifest.version}`);
  const files = manifest.files ?? [];
  // Names become paths, so reject any that could escape the directory.
  const foreign = files.find(({ name }) => basename(name) !== name || name === "..");
  if (foreign !== undefined || !files.some(({ name }) => name === STATE))
    throw broken(path, `${MANIFEST} does not list the files of a backup`);
  return manifest as Manifest;
}

function sealOf(manifest: unknown): string {
  return createHash("sha256").update(JSON.stringify(manifest)).digest("hex");
}

async function filesIn(folder: string): Promise<BackupFile[]> {
  const names = (await readdir(folder)).sort();
  return Promise.all(names.map(async (name) => ({ name, ...(await fileAt(join(folder, name))) })));
}

async function fileAt(path: string): Promise<Omit<BackupFile, "name">> {
  const hash = createHash("sha256");
  let bytes = 0;
  for await (const piece of createReadStream(path)) {
    hash.update(piece);
    bytes += piece.length;
  }
  return { bytes, sha256: hash.digest("hex") };
}

/** Deletes what crashes have left of earlier backups. A recent one may belong to another mesh that is still writing it. */
async function removeUnfinished(folder: string, nowMs: number): Promise<void> {
  for (const name of await readdir(folder)) {
    if (!UNFINISHED.test(name)) continue;
    const path = join(folder, name);
    // It may have been completed since it was listed.
    const changedMs = (await stat(path).catch(() => undefined))?.mtimeMs ?? nowMs;
    if (nowMs - changedMs > ABANDONED_MS) await rm(path, { recursive: true, force: true });
  }
}

/** Reserves an unused backup name by creating its temporary `.part` directory. */
async function newPlace(wanted: string): Promise<{ readonly path: string; readonly part: string }> {
  for (let number = 1; ; number++) {
    const path = number === 1 ? wanted : `${wanted}-${number}`;
    const part = `${path}.part`;
    try {
      await mkdir(part, { mode: 0o700 });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "EEXIST") continue;
      throw error;
    }
    // Only the holder of the `.part` directory can create the final path, so this check has no race.
    const found = await stat(path).catch(() => undefined);
    if (found === undefined) return { path, part };
    await rm(part, { recursive: true });
  }
}

function broken(path: string, message: string): MeshError {
  return new MeshError("CONSOLE_BACKUP", `${path}: ${message}`);
}

/** Counts existing agents, without the vacant slots reserved for growth. */
async function agentsIn(cut: Cut): Promise<Pick<Manifest, "agents" | "snapshots" | "named">> {
  const topology = createTopology(cut.topology);
  const fixed = cut.registry.columns.state
    .subarray(0, topology.agents)
    .filter((state, row) => state !== VACANT_SLOT && !isNamedRow(topology, row));
  const named = await countNamedInSteps(cut);
  return { agents: fixed.length, snapshots: countStates(cut).snapshots, ...(named && { named }) };
}
