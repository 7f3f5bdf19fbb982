/** A short-lived lock between processes, acquired by polling. */
import { setTimeout as sleep } from "node:timers/promises";
import type { MeshError } from "../../api/actor/errors.ts";
import { type FolderLock, lockFolder } from "../../platform/files/directory-lock.ts";
import { ConsoleError } from "../terminal/exit.ts";

const RETRY_MS = 25;
const RETRIES = 400;

/** Runs `task` while holding the lock at `path`. Rejects with CONSOLE_LOCKED after waiting ten seconds. */
export async function withLock<T>(path: string, task: () => Promise<T>): Promise<T> {
  const lock = await take(path);
  try {
    return await task();
  } finally {
    lock.release();
  }
}

async function take(path: string): Promise<FolderLock> {
  for (let attempt = 0; attempt < RETRIES; attempt++) {
    try {
      return lockFolder(path);
    } catch (error) {
      if ((error as MeshError).code !== "MESH_DATA_IN_USE") throw error;
    }
    await sleep(RETRY_MS);
  }
  throw new ConsoleError(
    "CONSOLE_LOCKED",
    `${path}: another process is starting a mesh there; wait for it, or stop it`,
  );
}
