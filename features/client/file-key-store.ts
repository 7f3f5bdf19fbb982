/** The key store of Node. */
import { createHash } from "node:crypto";
import { homedir } from "node:os";
import { join, resolve } from "node:path";
import { makeFile, readIfPresent, replaceFile } from "../../base/platform/files/atomic-write.ts";
import type { KeyStore } from "./key-store.ts";

/**
 * Keeps each key in a file that only its owner can read. The default directory is `mesh-30k/device-keys` in
 * `$XDG_STATE_HOME`, or else in `~/.local/state`.
 */
export function fileKeyStore(directory: string = defaultDirectory()): KeyStore {
  const root = resolve(directory);
  const pathOf = (name: string): string => {
    // A name may be any text, and some file systems ignore case.
    const hash = createHash("sha256").update(name).digest("hex").slice(0, 24);
    return join(root, `${name.replace(/[^\w-]/g, "-").slice(0, 64)}.${hash}.key`);
  };
  return {
    get: (name) => readIfPresent(pathOf(name)),
    set: (name, secret) => replaceFile(pathOf(name), Buffer.from(`${secret}\n`)),
    add: (name, secret) => makeFile(pathOf(name), Buffer.from(`${secret}\n`)),
  };
}

function defaultDirectory(): string {
  const state = process.env.XDG_STATE_HOME || join(homedir(), ".local", "state");
  return join(state, "mesh-30k", "device-keys");
}
