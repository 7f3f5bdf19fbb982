/** The thread that owns the conflict log, so that no other thread waits for a disk or server. See `log-client.ts`. */

import { parentPort, workerData } from "node:worker_threads";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { type ConflictLog, promised } from "../../../base/api/services/conflict-log.ts";
import { closePort } from "../../../base/platform/databases/close-port.ts";
import type {
  DatabaseReply,
  DatabaseRequest,
} from "../../../base/platform/databases/database-thread.ts";
import { passwordFromPort } from "../../../base/platform/databases/postgres-password.ts";
import { isStructural } from "../../../base/platform/databases/sqlite-damage.ts";
import { logFiles } from "../../../base/platform/files/data-paths.ts";
import type { LogThreadData, OpenedLog } from "./log-client.ts";
import { SqliteLog } from "./sqlite-log.ts";

const port = parentPort;
if (port === null) throw new Error("log-thread.ts runs as a worker");
const { dataDir, store, passwordPort } = workerData as LogThreadData;

type OpenLog = OpenedLog & { readonly log: ConflictLog };

let opening: Promise<OpenLog> | undefined;

function send(reply: DatabaseReply): void {
  port?.postMessage(reply);
}

async function open(): Promise<OpenLog> {
  const env = process.env;
  if (store === undefined) {
    const file = new SqliteLog(String(dataDir), { env });
    return { log: promised(file), takenOver: file.takenOver };
  }
  // On demand, so that a mesh without a shared store does not load it, nor TLS.
  const { PostgresLog } = await import("./postgres-log.ts");
  const password = passwordPort && passwordFromPort(passwordPort);
  const log = await PostgresLog.open({ store: { ...store, password }, dataDir, env }, (trouble) =>
    send({ value: trouble?.message }),
  );
  return { log, node: log.node };
}

/** SQLite's errors do not say which file is damaged. */
function withFile(error: unknown): unknown {
  if (store !== undefined || !isStructural(error)) return error;
  return new MeshError(
    "MESH_CONFLICT_LOG",
    `${logFiles(String(dataDir)).log} is damaged: ${error.message}. Copy what is intact into a new directory ` +
      "(mesh-30k salvage --to DIR), or move this file and conflicts.head away to start a new log",
  );
}

port.on("message", async ({ id, method, args }: DatabaseRequest<keyof ConflictLog | "open">) => {
  try {
    opening ??= open();
    const { log, ...opened } = await opening;
    send({ id, value: method === "open" ? opened : await Reflect.apply(log[method], log, args) });
  } catch (error) {
    const { code, message } = withFile(error) as { code?: unknown; message?: unknown };
    send({
      id,
      error: String(message),
      code: typeof code === "string" ? code : "MESH_CONFLICT_LOG",
    });
    if (method === "open") closePort(port);
  }
  if (method === "close") closePort(port);
});
