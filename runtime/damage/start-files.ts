/** The files besides the journal's segments and the store that can stop a start. Each is read as a start reads it. */
import { existsSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { errorText } from "../../base/coordination/primitives/values.ts";
import { logFiles } from "../../base/platform/files/data-paths.ts";
import {
  hasKeys,
  type KeyEnvironment,
  keyPaths,
  readKeys,
} from "../../base/trust/keys/key-files.ts";
import { KeyStore } from "../../base/trust/keys/key-store.ts";
import { checkLogSigner, logSignerPaths } from "../../base/trust/keys/log-signer.ts";
import { isSealedByPassphrase } from "../../base/trust/keys/sealed-file.ts";
import { readSpendingFile } from "../../features/llm/spending-file.ts";
import { NODE_FILES } from "../../features/network/nodes/node-files.ts";
import { JOURNAL_DIRECTORY, openJournalFiles } from "../../storage/journal/journal-files.ts";
import { checkLog } from "../../supervisors/conflicts/store/log-copier.ts";
import { adoptLog } from "../../supervisors/conflicts/store/sqlite-log.ts";
import { threatsFile } from "../../supervisors/safeguards/threats-file.ts";
import { PopulationFile } from "../../supervisors/scaling/population-file.ts";
import { avoidedNamesFile } from "../data/avoided-names-file.ts";
import { storedToken } from "../data/join-tokens.ts";

/** Files that are of use only together. */
export interface StartFiles {
  /** Relative to the data directory. They are read if one of them exists. */
  readonly paths: readonly string[];
  /** Throws an error that names the file, if a start would. Changes nothing. */
  read(dataDir: string): unknown;
  /** What a mesh lacks without them. */
  readonly loss: string;
  /** Adapts the rest of the directory to their removal. */
  readonly afterRemoval?: (dataDir: string) => void;
}

/** What `check` and `salvage` need from the console. */
export interface DamageContext {
  /** Has the secret of the sealed files, unless that is in the directory. */
  readonly env: KeyEnvironment;
  /** The files that only the console reads. */
  readonly consoleFiles: readonly StartFiles[];
}

/** A secret file with the wrong mode or owner stops a start too, but its contents are intact. */
const OF_PERMISSIONS = /expected (mode|a file of user|a file that only)/;

/** A line for each file that would stop a start. */
export async function checkStartFiles(dataDir: string, context: DamageContext): Promise<string[]> {
  const faults: string[] = [];
  for (const files of startFilesOf(dataDir, context)) {
    const fault = await faultOf(files, dataDir);
    if (fault !== undefined) faults.push(fault);
  }
  return faults;
}

/** Deletes the damaged ones from `copy`, a copy of `dataDir`. Resolves to a line for each, which says what is lost. */
export async function removeDamagedStartFiles(
  copy: string,
  dataDir: string,
  context: DamageContext,
): Promise<string[]> {
  const problems: string[] = [];
  for (const files of startFilesOf(copy, context)) {
    const fault = (await faultOf(files, copy))?.replaceAll(copy, dataDir);
    if (fault === undefined) continue;
    if (OF_PERMISSIONS.test(fault)) {
      problems.push(fault);
      continue;
    }
    for (const path of files.paths) rmSync(join(copy, path), { recursive: true, force: true });
    files.afterRemoval?.(copy);
    problems.push(fault, `${files.paths[0]} was left out: ${files.loss}`);
  }
  return problems;
}

async function faultOf({ paths, read }: StartFiles, dataDir: string): Promise<string | undefined> {
  if (!paths.some((path) => existsSync(join(dataDir, path)))) return undefined;
  try {
    await read(dataDir);
    return undefined;
  } catch (error) {
    const text = errorText(error);
    return text.includes(dataDir) ? text : `${join(dataDir, paths[0])}: ${text}`;
  }
}

function startFilesOf(dataDir: string, { env, consoleFiles }: DamageContext): StartFiles[] {
  const { log, anchor } = logFiles("");
  const signer = logSignerPaths("");
  /** Without its passphrase, nothing can be said of a sealed file. */
  const canOpen = (path: string): boolean =>
    Boolean(env.MESH_KEYS_PASSPHRASE) || !isSealedByPassphrase(readKeys(path));
  const journal = join(dataDir, JOURNAL_DIRECTORY);
  const inJournal = existsSync(journal) ? readdirSync(journal) : [];
  return [
    {
      paths: [log, `${log}-wal`, `${log}-shm`, anchor],
      read: checkLog,
      loss: "the conflict log begins again, without its quarantined data and inbox items",
    },
    // After the conflict log, because a new signer adopts only an intact one.
    {
      paths: [signer.sealed, signer.publicKey, join(signer.folder, "seal.key")],
      read: (directory) =>
        !canOpen(join(directory, signer.sealed)) || checkLogSigner(directory, env),
      loss: "a new key signs the logs, so audit verify reports the change",
      afterRemoval: (directory) => adoptLog(directory, env),
    },
    {
      paths: [keyPaths("").folder],
      read(directory) {
        if (!hasKeys(directory) || !canOpen(keyPaths(directory).issuers)) return;
        const store = KeyStore.open(directory, env);
        return [store.agentSigners(), store.orders];
      },
      loss: "the agents have no stored identities and no revocations; run keys init, and revoke again",
    },
    {
      paths: ["threats.json"],
      read: (directory) => threatsFile(directory).read(),
      loss: "the open threats are lifted, and their agents run again",
    },
    {
      paths: ["avoided.json"],
      read: (directory) => avoidedNamesFile(directory).read(),
      loss: "repeat your route avoid commands",
    },
    {
      paths: [join(JOURNAL_DIRECTORY, "population.json")],
      read: (directory) => new PopulationFile(join(directory, JOURNAL_DIRECTORY)).size,
      loss: "the mesh has forgotten what scale added and removed",
    },
    ...readdirSync(dataDir)
      .filter((name) => name.startsWith("join-token-"))
      .map((name) => singleFile(name, storedToken, "new devices need the new join token")),
    ...inJournal
      .filter((name) => /^llm-spending-.*\.json$/.test(name))
      .map((name) =>
        singleFile(join(JOURNAL_DIRECTORY, name), readSpendingFile, "the budget counts from zero"),
      ),
    ...Object.entries(NODE_FILES).map(([name, read]) => ({
      paths: [join(JOURNAL_DIRECTORY, name)],
      read: (directory: string) => read(openJournalFiles(join(directory, JOURNAL_DIRECTORY))),
      loss: "this node relies on what the shared store has",
    })),
    ...consoleFiles,
  ];
}

/** One file, whose `read` takes its path. */
export function singleFile(
  path: string,
  read: (path: string) => unknown,
  loss: string,
): StartFiles {
  return { paths: [path], read: (dataDir) => read(join(dataDir, path)), loss };
}
