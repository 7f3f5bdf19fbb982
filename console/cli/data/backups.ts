/**
 * A backup is a directory with a mesh snapshot, the conflict log, and a manifest of file hashes.
 *
 *   2026-11-24T20-55-50.728Z/
 *     state.mesh         the snapshot: states, messages, learned impedance and arrival times, routes
 *     conflicts.sqlite   the conflict log and its quarantine; absent if there is none
 *     conflicts.head     the length of that log
 *     manifest.json
 */

import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import {
  chmod,
  copyFile,
  mkdir,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  writeFile,
} from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import {
  type Cut,
  checkCoverage,
  type LiveCut,
  type SectorsByNode,
} from "../../../api/mesh/cut.ts";
import { VACANT_SLOT } from "../../../coordination/registry/agent-state.ts";
import { createTopology, isNamedRow } from "../../../coordination/topology/topology.ts";
import { countNamedInSteps } from "../../../named/stores/cut-counts.ts";
import { flushDirectory, flushFile } from "../../../platform/files/atomic-write.ts";
import { closeChunks } from "../../../platform/files/file-chunks.ts";
import { makeFolder } from "../../../platform/files/make-directory.ts";
import type { KeyEnvironment } from "../../../platform/trust/keys/key-files.ts";
import { packageVersion } from "../../../platform/version.ts";
import { frozenFile, readCut, writeCut } from "../../../storage/freeze/cut-file.ts";
import { countStates } from "../../../storage/freeze/cut-states.ts";
import { copyLog } from "../../../supervisors/conflicts/store/log-copier.ts";
import { adoptLog } from "../../../supervisors/conflicts/store/sqlite-log.ts";
import { ConsoleError, errorMessageOf } from "../../terminal/exit.ts";
import { formatBytes } from "../../terminal/format.ts";
import { checkTarget, type Filling, fillDirectory } from "./restore-directory.ts";

const STATE = "state.mesh";
const MANIFEST = "manifest.json";
/** The name of a backup that is being written, and the age at which it counts as abandoned, ms. */
const UNFINISHED = /^\d{4}-\d\d-\d\dT[\d.-]+Z(-\d+)?\.part$/;
const ABANDONED_MS = 86_400_000;
const VERSION = 1;
/** Maximum size of a manifest, bytes. */
const MAX_MANIFEST_BYTES = 1024 * 1024;
/** Maximum backups listed, newest first. */
const MAX_LISTED = 1_000;

/** One file of a backup. */
export interface BackupFile {
  readonly name: string;
  readonly bytes: number;
  /** Hexadecimal. */
  readonly sha256: string;
}

/** The metadata of a backup. */
export interface Manifest {
  readonly version: typeof VERSION;
  /** When the snapshot was taken, ms since the epoch. */
  readonly takenMs: number;
  /** Version of the package that made it. */
  readonly madeBy: string;
  /** Agents of the fixed topology, and their saved states. */
  readonly agents: number;
  readonly snapshots: number;
  /** The number of named agents by kind. Absent without kinds, and in the manifests of earlier releases. */
  readonly named?: Readonly<Record<string, number>>;
  /** With several nodes: the sectors that each contributed, from 0. Absent in the manifests of earlier releases. */
  readonly sectorsByNode?: SectorsByNode;
  readonly messages: number;
  /** Entries in the conflict log; null if there was no log. */
  readonly conflictEntries: number | null;
  readonly files: readonly BackupFile[];
}

/** A backup and where it is. */
export interface Backup extends Manifest {
  readonly path: string;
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
  {
    cut,
    sectorsByNode,
    dataDir,
  }: Omit<LiveCut, "stoodMs"> & { readonly dataDir: string | undefined },
  tell?: (progress: string) => void,
): Promise<Backup> {
  const name = new Date(cut.takenMs).toISOString().replaceAll(":", "-");
  await makeFolder(folder, 0o700);
  await removeUnfinished(folder, cut.takenMs);
  const { path, part } = await newPlace(join(folder, name));
  try {
    const bytes = await writeCut(join(part, STATE), cut, (written, total) =>
      tell?.(`wrote ${formatBytes(written)} of ${formatBytes(total)}`),
    );
    tell?.(`verifying ${formatBytes(bytes)}`);
    const entries = dataDir === undefined ? undefined : await copyLog(dataDir, part);
    const manifest: Manifest = {
      version: VERSION,
      takenMs: cut.takenMs,
      madeBy: packageVersion(),
      ...(await agentsIn(cut)),
      ...(sectorsByNode && { sectorsByNode }),
      messages: cut.messages.length,
      conflictEntries: entries ?? null,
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
      throw broken(path, `${name} cannot be read: ${errorMessageOf(error)}`);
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

/** Lists the backups in a directory from their manifests, newest first. Other entries are skipped. */
export async function listBackups(folder: string): Promise<readonly Backup[]> {
  const names = await readdir(folder).catch(() => []);
  const found: Backup[] = [];
  for (const name of names.sort().reverse()) {
    if (found.length === MAX_LISTED) break;
    const path = join(folder, name);
    const manifest = await readManifest(path).catch(() => undefined);
    if (manifest !== undefined && !name.endsWith(".part")) found.push({ ...manifest, path });
  }
  return found;
}

/** A restored data directory. */
export interface Restored {
  readonly backup: Backup;
  readonly data: string;
  /** The file to start from. */
  readonly state: string;
}

/** Options of {@link restoreBackup}. */
export interface RestoreOptions extends Pick<Filling, "beforeEnd"> {
  /** Only reports the plan. */
  readonly dryRun: boolean;
  readonly env: KeyEnvironment;
}

/**
 * Verifies a backup and restores it into an empty or new data directory. Rejects with CONSOLE_DATA_USED if the directory
 * is not empty or cannot be written, and MESH_DATA_IN_USE if another process has locked it.
 */
export async function restoreBackup(
  from: string,
  data: string,
  { dryRun, env, beforeEnd }: RestoreOptions,
): Promise<Restored> {
  const backup = await verifyBackup(from);
  await checkTarget(data);
  const restored = { backup, data, state: frozenFile(data, backup.takenMs) };
  if (dryRun) return restored;
  async function write(part: string): Promise<void> {
    const state = frozenFile(part, backup.takenMs);
    for (const { name } of backup.files) {
      const place = name === STATE ? state : join(part, name);
      await makeFolder(dirname(place), 0o700);
      await copyFile(join(from, name), place);
      // A data directory that exists keeps its mode, which may let others in.
      await chmod(place, 0o600);
      await flushFile(place);
    }
    await flushDirectory(dirname(state));
    adoptLog(part, env);
  }
  await fillDirectory(data, { write, last: basename(dirname(restored.state)), beforeEnd });
  return restored;
}

async function readManifest(path: string): Promise<Manifest> {
  let sealed: { manifest?: Partial<Manifest>; sha256?: unknown };
  try {
    const file = join(path, MANIFEST);
    const { size } = await stat(file);
    if (size > MAX_MANIFEST_BYTES) throw new Error(`${size} bytes exceed the limit`);
    sealed = JSON.parse(await readFile(file, "utf8"));
  } catch (error) {
    throw broken(path, `expected a ${MANIFEST}: ${errorMessageOf(error)}`);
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

function broken(path: string, message: string): ConsoleError {
  return new ConsoleError("CONSOLE_BACKUP", `${path}: ${message}`);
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
