/** Keeps connections from using up the open files that the journal and the store need. */
import { readFileSync } from "node:fs";
import type { Server, Socket } from "node:net";
import { availableParallelism } from "node:os";
import { attempt } from "../../coordination/primitives/values.ts";

/** Assumed where the limit cannot be read; it is the least that Node gets on macOS. */
const USUAL_LIMIT = 10_240;
/** The reserve is this share of the limit, but at least what a mesh and its threads open, and at most half. */
const RESERVED_SHARE = 0.15;
const MESH_FILES = 96;
const THREAD_FILES = 8;
/** Share of the reserve that surplus connections may take while they are told that they are refused. */
const REFUSAL_SHARE = 1 / 4;

/** How many files and sockets this process may have open; Infinity if that is unlimited. */
export function openFileLimit(): number {
  if (process.platform === "win32") return Number.POSITIVE_INFINITY;
  const limits = attempt(() => readFileSync("/proc/self/limits", "utf8"));
  const soft =
    limits === undefined ? reportedLimit() : /^Max open files\s+(\w+)/m.exec(limits)?.[1];
  return soft === "unlimited" ? Number.POSITIVE_INFINITY : Number(soft) || USUAL_LIMIT;
}

/** For systems without /proc. */
function reportedLimit(): number | string | undefined {
  type Report = { readonly userLimits?: { readonly open_files?: { soft: number | string } } };
  const report: { excludeNetwork?: boolean; getReport(): object } = process.report;
  const { excludeNetwork = false } = report;
  // Otherwise the report looks up the name of every peer.
  report.excludeNetwork = true;
  const limit = attempt(() => (report.getReport() as Report).userLimits?.open_files?.soft);
  report.excludeNetwork = excludeNetwork;
  return limit;
}

/** How many clients or devices may be connected under a limit of open files. */
export function connectionLimit(
  files: number = openFileLimit(),
  cores: number = availableParallelism(),
): number {
  const least = Math.min(files / 2, MESH_FILES + THREAD_FILES * cores);
  return Math.floor(Math.min(files * (1 - RESERVED_SHARE), files - least));
}

/** The open connections of all guarded servers. */
const guarded = new Set<Socket>();
let hasWarned = false;

function forget(this: Socket): void {
  guarded.delete(this);
}

/**
 * Closes a server's new connections at once while those of all guarded servers would use up the reserve. That also
 * covers connections that never send a request. Returns a function that ends the guard.
 */
export function guardOpenFiles(server: Server): () => void {
  const files = openFileLimit();
  if (!Number.isFinite(files)) return () => {};
  const served = connectionLimit(files);
  const maxSockets = served + (files - served) * REFUSAL_SHARE;
  const onConnection = (socket: Socket): void => {
    if (guarded.has(socket)) return;
    if (guarded.size < maxSockets) {
      guarded.add(socket.on("close", forget));
      return;
    }
    socket.destroy();
    if (hasWarned) return;
    hasWarned = true;
    const text = `new connections are being closed, because ${guarded.size} are open and this process may open only ${files} files; raise that limit (ulimit -n, LimitNOFILE)`;
    process.emitWarning(text, { code: "MESH_OPEN_FILES" });
  };
  server.on("connection", onConnection);
  return () => void server.off("connection", onConnection);
}
