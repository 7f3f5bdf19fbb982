/** Locates a data directory's control socket and keeps the directory private to its owner. */
import { createHash, randomUUID } from "node:crypto";
import { chmodSync, lstatSync, mkdirSync, readdirSync, readFileSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isGroupDirectory } from "../../base/platform/files/private-file.ts";
import { ConsoleError, EXIT, errorMessageOf } from "../terminal/exit.ts";

/** Longest portable socket path in bytes: Linux allows 107, macOS 103. */
const MAX_SOCKET_BYTES = 103;
const OWNER_ONLY = 0o700;

/**
 * The socket path for a data directory. If that path is too long, the socket goes in the runtime directory under a hash
 * of the path, which both client and server can compute.
 */
export function socketPath(data: string, env: NodeJS.ProcessEnv): string {
  const path = join(data, "mesh.sock");
  if (hasPipes() || Buffer.byteLength(path) <= MAX_SOCKET_BYTES) return path;
  const name = createHash("sha256").update(data).digest("hex").slice(0, 16);
  const short = join(runtimeFolder(env), `${name}.sock`);
  if (Buffer.byteLength(short) <= MAX_SOCKET_BYTES) return short;
  throw new ConsoleError(
    "CONSOLE_SOCKET_PATH",
    `no path for the control socket is short enough (${MAX_SOCKET_BYTES} bytes): neither ${path} nor ${short}`,
  );
}

/** Whether the control socket is a named pipe, as on Windows. The file at its path then contains the pipe's name. */
export function hasPipes(): boolean {
  return process.platform === "win32";
}

/** A name for a new pipe. All users share one namespace, so a predictable name could be taken by another first. */
export function newPipeName(): string {
  return `\\\\.\\pipe\\mesh-30k-${randomUUID()}`;
}

/** What a client connects to for a socket path. Throws ENOENT if there is no file with a pipe's name. */
export function socketAddress(path: string): string {
  if (!hasPipes()) return path;
  const name = readFileSync(path, "utf8");
  // A crash may have left the file empty. No one listens on a new name.
  return name.startsWith("\\\\.\\pipe\\") ? name : newPipeName();
}

/** Path of the mesh's pid file in a data directory. */
export function pidPath(data: string): string {
  return join(data, "mesh.pid");
}

/** Creates the data directory and the socket's directory, accessible only to the owner. */
export function makeFolders(data: string, socket: string): void {
  makePrivate(data);
  if (socket.startsWith(join(data, "/"))) return;
  const folder = join(socket, "..");
  makePrivate(folder);
  // The runtime directory may be in /tmp, where another user could have created it first.
  const found = lstatSync(folder);
  const foreign = process.getuid !== undefined && found.uid !== process.getuid();
  if (!found.isDirectory() || foreign || (found.mode & 0o077) !== 0) {
    throw new ConsoleError(
      "CONSOLE_SOCKET_PATH",
      `${folder}: expected a directory that you own with mode 0700 for the control socket`,
    );
  }
}

function runtimeFolder(env: NodeJS.ProcessEnv): string {
  if (env.XDG_RUNTIME_DIR) return join(env.XDG_RUNTIME_DIR, "mesh-30k");
  return join(tmpdir(), `mesh-30k-${process.getuid?.() ?? "user"}`);
}

function makePrivate(folder: string): void {
  try {
    mkdirSync(folder, { recursive: true, mode: OWNER_ONLY });
    // Do not change the mode of a directory that holds other files, or of a volume that belongs to another user or is
    // shared with a group. The modes of the socket and the files protect them there.
    const { uid, mode } = statSync(folder);
    const isOwn = uid === (process.geteuid?.() ?? uid) && !isGroupDirectory(mode);
    if (isOwn && readdirSync(folder).length === 0) chmodSync(folder, OWNER_ONLY);
  } catch (error) {
    throw new ConsoleError(
      "CONSOLE_DATA",
      `data: expected a directory that can be created and written, got ${JSON.stringify(folder)}: ${errorMessageOf(error)}`,
      EXIT.usage,
    );
  }
}
