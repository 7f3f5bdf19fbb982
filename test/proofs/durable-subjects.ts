// Subjects for power cuts and kills. Each writes data and reports what is durable.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { readCut } from "../../storage/freeze/cut-file.ts";
import { SqliteLog } from "../../supervisors/conflicts/store/sqlite-log.ts";
import { journal } from "./durable-kills.ts";
import type { DurableSubject } from "./power-cut.ts";

function script(name: string): string {
  return fileURLToPath(new URL(`../support/${name}`, import.meta.url));
}

/** The last number of a log of numbers from 1 without a gap; a torn last line does not count. */
function lastOf(folder: string): number {
  let text: string;
  try {
    text = readFileSync(join(folder, "log"), "utf8");
  } catch {
    return 0;
  }
  let last = 0;
  for (const line of text.split("\n")) {
    if (!/^\d+ x{100}$/.test(line)) break;
    if (Number(line.split(" ")[0]) !== last + 1)
      throw new Error(`${line.slice(0, 20)} after ${last}`);
    last++;
  }
  return last;
}

function missingNumbers(folder: string, acked: readonly string[]): number {
  const last = lastOf(folder);
  return acked.filter((line) => Number(line) > last).length;
}

/** Syncs before it acknowledges: nothing may be lost. */
export const safeLog: DurableSubject = {
  name: "append log that syncs (baseline)",
  writer: (folder) => [script("append-log-run.mjs"), "safe", folder],
  missing: missingNumbers,
};

/** Acknowledges without syncing. A power cut must lose data here, or the test proves nothing. */
export const hastyLog: DurableSubject = {
  name: "append log that does not sync (control)",
  writer: (folder) => [script("append-log-run.mjs"), "hasty", folder],
  missing: missingNumbers,
};

/** Every conflict reported as recorded is in the log, and the hash chain verifies. */
export const conflictLog: DurableSubject = {
  name: "conflict log",
  writer: (folder) => [script("conflict-teller.mjs"), folder],
  missing: (folder, acked) => {
    const log = new SqliteLog(folder, { toRead: true });
    try {
      const verification = log.verify();
      if (!verification.ok) throw new Error(`the chain does not verify: ${verification.fault}`);
      const there = new Set(log.list({ limit: 1e9 }).map(({ record }) => record.conflictId));
      return acked.filter((id) => !there.has(id)).length;
    } finally {
      log.close();
    }
  },
};

/** One file that each freeze rewrites. It must be intact and no older than the last acknowledged freeze. */
const freezeFile: DurableSubject = {
  name: "freeze file, rewritten repeatedly",
  writer: (folder) => [script("freeze-run.mjs"), folder],
  missing: async (folder, acked) => {
    const { takenMs } = await readCut(join(folder, "cut.mesh"));
    return acked.filter((line) => Number(line) > takenMs).length;
  },
};

/** Subjects that must not lose anything they acknowledge. */
export const durableSubjects: readonly DurableSubject[] = [
  safeLog,
  conflictLog,
  freezeFile,
  journal,
];
