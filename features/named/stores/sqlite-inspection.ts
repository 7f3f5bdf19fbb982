import { DatabaseThread } from "../../../base/platform/databases/database-thread.ts";
import type { checkStore } from "./sqlite-check.ts";
import { sqliteError } from "./sqlite-errors.ts";
import type { recoverStore } from "./sqlite-recovery.ts";

/** The functions that read a whole store. Each opens the file that its first argument names. */
export interface Inspections {
  readonly checkStore: typeof checkStore;
  readonly recoverStore: typeof recoverStore;
}

/**
 * Runs one of them on a new thread, so that no call waits for it.
 * Rejects with MESH_STORE or MESH_STORE_FULL.
 */
export async function inspectStore<Name extends keyof Inspections>(
  name: Name,
  ...args: Parameters<Inspections[Name]>
): Promise<ReturnType<Inspections[Name]>> {
  const [path] = args;
  const thread = new DatabaseThread("features/named/stores/sqlite-thread.ts", {
    workerData: { path },
    toError: ({ message }) => sqliteError(path, message),
  });
  try {
    return await thread.call("inspect", [name, args]);
  } finally {
    thread.call("close").catch(() => {});
    await thread.exited;
  }
}
