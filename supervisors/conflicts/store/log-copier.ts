import { existsSync } from "node:fs";
import { Worker } from "node:worker_threads";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { logFiles } from "../../../base/platform/files/data-paths.ts";
import { codeUrl, loaderFlags } from "../../../base/platform/package-files.ts";
import { onThreadMessage } from "../../../base/platform/thread-messages.ts";

/** Input of the copy thread. */
export interface CopyTask {
  readonly dataDir: string;
  /** Undefined only verifies the log. */
  readonly into: string | undefined;
}

/**
 * Copies a data directory's conflict log and quarantined data to another directory, and verifies the copy's hash chain.
 * The mesh may keep writing meanwhile. Runs on a dedicated thread, so that the disk does not block the mesh. Resolves
 * to the number of entries, or undefined if there is no log. Rejects with MESH_CONFLICT_LOG if copying or verification
 * fails.
 */
export async function copyLog(dataDir: string, into: string): Promise<number | undefined> {
  if (!existsSync(logFiles(dataDir).log)) return undefined;
  return runThread({ dataDir, into }, "the conflict log could not be copied");
}

/** Reads all pages of a data directory's conflict log, and verifies its chain. Rejects with MESH_CONFLICT_LOG. */
export async function checkLog(dataDir: string): Promise<void> {
  await runThread({ dataDir, into: undefined }, `${logFiles(dataDir).log} is damaged`);
}

function runThread(workerData: CopyTask, failure: string): Promise<number> {
  const url = codeUrl("supervisors/conflicts/store/log-copy-thread.ts");
  const worker = new Worker(url, { workerData, execArgv: loaderFlags() });
  return new Promise((resolve, reject) => {
    const fail = (fault: string): void =>
      reject(new MeshError("MESH_CONFLICT_LOG", `${failure}: ${fault}`));
    onThreadMessage(worker, resolve);
    worker.once("error", (error: Error) => fail(error.message));
    worker.once("exit", (code) => fail(`its thread exited with code ${code}`));
  });
}
