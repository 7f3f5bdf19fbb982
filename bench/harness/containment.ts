/** Runs a Node program so that none of its processes or temporary files outlive it, however it ends. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const STOP_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
/** Time for servers to release what a kill would leave behind, such as PostgreSQL's shared memory. */
const GRACE_MS = 2_000;
const POLL_MS = 20;
const HAS_PROCESS_GROUPS = process.platform !== "win32";

/**
 * Runs Node with `args` in a new process group, and with a new temporary directory. Removes both when the program ends,
 * or when this process gets a stop signal. Returns the exit code, which after a signal is 128 plus its number.
 */
export async function runContained(args: readonly string[]): Promise<number> {
  // The name is short, because the paths of Unix sockets below it have a limit of about 100 bytes.
  const directory = mkdtempSync(join(tmpdir(), "b-"));
  // Under root, PostgreSQL runs as another user, which has to reach its subdirectory.
  chmodSync(directory, 0o711);
  // The listeners stay, so that a second signal does not interrupt the cleanup. npm forwards one after the terminal's.
  const signalled = new Promise<number>((resolve) => {
    for (const signal of STOP_SIGNALS) process.on(signal, () => resolve(exitCodeOf(signal)));
  });
  const child = spawn(process.execPath, args, {
    detached: HAS_PROCESS_GROUPS,
    // Nothing is written to stdin: see `endWithParent`.
    stdio: ["pipe", "inherit", "inherit"],
    env: { ...process.env, TMPDIR: directory, TEMP: directory },
  });
  const exited = once(child, "exit").then(([code, signal]): number => code ?? exitCodeOf(signal));
  try {
    return await Promise.race([exited, signalled]);
  } finally {
    await stopGroup(child);
    await exited;
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** In the contained program: stops its process group if the parent is killed before it can do so. */
export function endWithParent(): void {
  process.stdin.once("end", () => process.kill(HAS_PROCESS_GROUPS ? 0 : process.pid, "SIGINT"));
  process.stdin.resume().unref();
}

function exitCodeOf(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}

async function stopGroup(leader: ChildProcess): Promise<void> {
  signalGroup(leader, "SIGINT");
  for (let waitedMs = 0; waitedMs < GRACE_MS; waitedMs += POLL_MS) {
    if (!signalGroup(leader, 0)) return;
    await sleep(POLL_MS);
  }
  signalGroup(leader, "SIGKILL");
}

/** Returns whether the group still has a process. Signal 0 only checks that. */
function signalGroup(leader: ChildProcess, signal: NodeJS.Signals | 0): boolean {
  if (!HAS_PROCESS_GROUPS || leader.pid === undefined) return leader.kill(signal);
  try {
    return process.kill(-leader.pid, signal);
  } catch (error) {
    // macOS reports EPERM for a group whose processes have all exited but are not yet reaped.
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ESRCH" || code === "EPERM") return false;
    throw error;
  }
}
