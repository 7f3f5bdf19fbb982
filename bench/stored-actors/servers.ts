import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";

/** The system calls that make written data durable. */
const SYNC_CALLS = "fsync,fdatasync,syncfs,msync";

interface ProcessRow {
  readonly pid: number;
  readonly parent: number;
  readonly residentKiB: number;
}

/** The processes of one contestant, with all that they start. They are killed with the block that holds them. */
export class Servers implements AsyncDisposable {
  /** An empty directory for their data. */
  readonly directory: string;
  readonly #syncDelayMs: number;
  readonly #pids = new Set<number>();
  readonly #exits: Promise<unknown>[] = [];

  /** With a `syncDelayMs` above 0, strace makes each sync of the processes take that much longer. */
  constructor(directory: string, syncDelayMs: number) {
    this.directory = directory;
    this.#syncDelayMs = syncDelayMs;
    process.on("exit", this.#kill);
  }

  /** Starts a program, and does not wait for it. Rejects if it cannot be started. */
  async start(command: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<void> {
    const [program, ...args] = [...this.#tracer(), ...command];
    const child = spawn(program, args, {
      cwd: this.directory,
      env: { ...process.env, DO_NOT_TRACK: "true", ...env },
      stdio: ["ignore", "ignore", "inherit"],
    });
    await once(child, "spawn");
    const pid = child.pid as number;
    this.#pids.add(pid);
    this.#exits.push(once(child, "exit").then(() => this.#pids.delete(pid)));
  }

  /** The sum of their resident memory, MiB. */
  get residentMiB(): number {
    return this.#processes().reduce((sum, { residentKiB }) => sum + residentKiB, 0) / 1024;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    process.off("exit", this.#kill);
    this.#kill();
    await Promise.all(this.#exits);
  }

  #tracer(): string[] {
    if (this.#syncDelayMs === 0) return [];
    return [
      "strace",
      "--follow-forks",
      "--seccomp-bpf",
      `--output=${join(this.directory, `syncs-${this.#exits.length}.log`)}`,
      `--trace=${SYNC_CALLS}`,
      `--inject=${SYNC_CALLS}:delay_exit=${this.#syncDelayMs * 1000}`,
    ];
  }

  readonly #kill = (): void => {
    for (const { pid } of this.#processes()) {
      try {
        process.kill(pid, "SIGKILL");
      } catch (error) {
        // It may have ended with its parent.
        if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
      }
    }
  };

  /** By parentage and not by process group, because Rivet starts its engine in a group of its own. */
  #processes(): ProcessRow[] {
    const rows = allProcesses();
    const found = rows.filter(({ pid }) => this.#pids.has(pid));
    for (const { pid } of found) found.push(...rows.filter(({ parent }) => parent === pid));
    return found;
  }
}

function allProcesses(): ProcessRow[] {
  const text = execFileSync("ps", ["-A", "-o", "pid=,ppid=,rss="], { encoding: "utf8" });
  return text
    .trim()
    .split("\n")
    .map((line) => {
      const [pid, parent, residentKiB] = line.trim().split(/\s+/).map(Number);
      return { pid, parent, residentKiB };
    });
}
