/** The thread that owns the agents' SQLite file, so that no other thread waits for the disk. See `sqlite-store.ts`. */
import { parentPort, workerData } from "node:worker_threads";
import { MeshError } from "../../api/actor/errors.ts";
import type { DatabaseReply, DatabaseRequest } from "../../platform/databases/database-thread.ts";
import type { Dump } from "./dump.ts";
import { SqliteAgents, type SqliteFile } from "./sqlite-database.ts";

const port = parentPort;
if (port === null) throw new Error("sqlite-thread.ts runs as a worker");
let agents: SqliteAgents | undefined;

function answer({ id, method, args }: DatabaseRequest<keyof SqliteAgents>): DatabaseReply {
  try {
    if (method === "close" && agents === undefined) return { id };
    agents ??= new SqliteAgents(workerData as SqliteFile);
    return { id, value: Reflect.apply(agents[method], agents, args) };
  } catch (error) {
    if (error instanceof MeshError) return { id, error: error.message, code: error.code };
    return { id, error: String((error as Error).message) };
  }
}

port.on("message", (request: DatabaseRequest<keyof SqliteAgents>) => {
  const reply = answer(request);
  const chunks = request.method === "dump" ? ((reply.value ?? []) as Dump) : [];
  port.postMessage(
    reply,
    chunks.map(({ buffer }) => buffer as ArrayBuffer),
  );
  if (request.method === "close") port.close();
});
