/** The thread that owns the agents' SQLite file, so that no other thread waits for the disk. See `sqlite-store.ts`. */
import {
  type MessagePort,
  parentPort,
  receiveMessageOnPort,
  workerData,
} from "node:worker_threads";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { closePort } from "../../../base/platform/databases/close-port.ts";
import type {
  DatabaseReply,
  DatabaseRequest,
} from "../../../base/platform/databases/database-thread.ts";
import { checkStore } from "./sqlite-check.ts";
import { SqliteAgents, type SqliteFile } from "./sqlite-database.ts";
import { sqliteError } from "./sqlite-errors.ts";
import type { Inspections } from "./sqlite-inspection.ts";
import { recoverStore } from "./sqlite-recovery.ts";

type Request = DatabaseRequest<keyof SqliteAgents | "connect" | "inspect">;

const INSPECTIONS: Inspections = { checkStore, recoverStore };

/** Maximum warnings about damage from one thread. */
const MAX_WARNINGS = 100;

if (parentPort === null) throw new Error("sqlite-thread.ts must be started as a worker thread");
const file = workerData as SqliteFile;
/** The open ports: one to the main thread, and one to each worker. */
const ports = new Set<MessagePort>();
const warnings = new Set<string>();
let agents: SqliteAgents | undefined;
let shrinking: NodeJS.Immediate | undefined;

/** Carries out the request at once, and replies when its result is there. */
async function serve(port: MessagePort, { id, method, args }: Request): Promise<void> {
  let reply: DatabaseReply = { id };
  try {
    if (method === "connect") connect(args[0] as MessagePort);
    else if (method === "inspect") {
      const [name, given] = args as [keyof Inspections, unknown[]];
      reply = { id, value: Reflect.apply(INSPECTIONS[name], undefined, given) };
    } else if (method !== "close" || agents !== undefined) {
      agents ??= new SqliteAgents(file, warn);
      const value: unknown = Reflect.apply(agents[method], agents, args);
      reply = { id, value: value instanceof Promise ? await value : value };
    }
  } catch (thrown) {
    const { message, code } =
      thrown instanceof MeshError ? thrown : sqliteError(file.path, (thrown as Error).message);
    reply = { id, error: message, code };
  }
  port.postMessage(reply);
  if (method === "save") shrinking ??= setImmediate(shrink);
  if (method !== "close") return;
  clearImmediate(shrinking);
  for (const each of ports) closePort(each);
}

/** Has the main thread report each warning once. */
function warn({ message, code }: MeshError): void {
  if (warnings.has(message) || warnings.size >= MAX_WARNINGS) return;
  warnings.add(message);
  parentPort?.postMessage({ value: { message, code } } satisfies DatabaseReply);
}

/** Shrinks the file one step at a time, so that requests are served between the steps. */
function shrink(): void {
  shrinking = agents?.shrinkStep() ? setImmediate(shrink) : undefined;
}

function connect(port: MessagePort): void {
  // First serve what is queued on older ports, so that a dead worker's requests run before those of its replacement.
  for (const earlier of ports) {
    if (earlier === parentPort) continue;
    for (let next = receiveMessageOnPort(earlier); next; next = receiveMessageOnPort(earlier))
      void serve(earlier, next.message);
  }
  ports.add(port);
  port.on("message", (request: Request) => serve(port, request));
  port.on("close", () => ports.delete(port));
}

connect(parentPort);
