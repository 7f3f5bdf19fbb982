/** Deletes the temporary files, named `NAME.PID.part`, that killed processes have left. */
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";

const PART = /^(.*)\.(\d+)\.part$/s;

/**
 * Deletes the temporary files in `directory` whose processes have ended; with `file`, only those of that file name. One
 * that cannot be deleted stays. Rejects if the directory cannot be listed.
 */
export async function removeAbandonedParts(directory: string, file?: string): Promise<void> {
  for (const name of await readdir(directory)) {
    const [, target, pid] = PART.exec(name) ?? [];
    if (pid === undefined || (file !== undefined && target !== file)) continue;
    if (!isAlive(Number(pid))) await rm(join(directory, name)).catch(() => {});
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EPERM";
  }
}
