/** A short-lived lock between processes, acquired by polling. */
import { whenFree } from "../../platform/deploys.ts";
import { lockFolder } from "../../platform/files/directory-lock.ts";
import { ConsoleError } from "../terminal/exit.ts";

const WAIT_MS = 10_000;

/** Runs `task` while holding the lock at `path`. Rejects with CONSOLE_LOCKED after waiting ten seconds. */
export async function withLock<T>(path: string, task: () => Promise<T>): Promise<T> {
  const lock = await whenFree(() => lockFolder(path), "MESH_DATA_IN_USE", WAIT_MS).catch(
    (error) => {
      if (error.code !== "MESH_DATA_IN_USE") throw error;
      const text = `${path}: another process is starting a mesh there; wait for it, or stop it`;
      throw new ConsoleError("CONSOLE_LOCKED", text);
    },
  );
  try {
    return await task();
  } finally {
    lock.release();
  }
}
