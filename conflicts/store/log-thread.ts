/** The thread that owns the conflict log, so that no other thread waits for a disk or server. See `log-client.ts`. */
import { parentPort, workerData } from "node:worker_threads";
import { type ConflictLog, LOG_VERBS, promised } from "../../api/mesh/conflict-log.ts";
import type { LogAnswer, LogError, LogRequest, LogTask, OpenedLog } from "./log-client.ts";
import { SqliteLog } from "./sqlite-log.ts";

const port = parentPort;
if (port === null) throw new Error("log-thread.ts runs as a worker");
const { dataDir, store } = workerData as LogTask;

/** Converts an error to a form that can cross threads. */
function spoken(error: unknown): LogError {
  const { code, message } = error as { code?: unknown; message?: unknown };
  return { code: typeof code === "string" ? code : "MESH_CONFLICT_LOG", sentence: String(message) };
}

function say(answer: LogAnswer): void {
  port?.postMessage(answer);
}

async function open(): Promise<OpenedLog & { readonly log: ConflictLog }> {
  const env = process.env;
  if (store === undefined) {
    const file = new SqliteLog(String(dataDir), { env });
    return { log: promised(file), takenOver: file.takenOver };
  }
  // On demand, so that a mesh without a shared store does not load it, nor TLS.
  const { PostgresLog } = await import("./postgres-log.ts");
  const log = await PostgresLog.open({ store, dataDir, env }, (trouble) =>
    say({ id: -1, ...(trouble && { error: spoken(trouble) }) }),
  );
  return { log, node: log.node };
}

function serve(log: ConflictLog): void {
  port?.on("message", async ({ id, verb, args }: LogRequest) => {
    try {
      if (!LOG_VERBS.includes(verb)) throw new Error(`unknown request ${verb}`);
      const act = log[verb] as (...args: readonly unknown[]) => Promise<unknown>;
      say({ id, value: await act.apply(log, [...args]) });
    } catch (error) {
      say({ id, error: spoken(error) });
    }
    if (verb === "close") port?.close();
  });
}

open().then(
  ({ log, ...value }) => {
    serve(log);
    say({ id: 0, value });
  },
  (error) => {
    say({ id: 0, error: spoken(error) });
    port.close();
  },
);
