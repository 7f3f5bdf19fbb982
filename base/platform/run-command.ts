/** Runs an operator's command without a shell. */
import { spawn } from "node:child_process";
import { accessSync, constants, statSync } from "node:fs";
import type { Socket } from "node:net";
import { delimiter, resolve as resolvePath } from "node:path";
import type { Scheduler } from "./scheduler.ts";

/** The last characters of a command's output that are kept. */
const MAX_OUTPUT = 2000;
/** How long the output is awaited after the exit, ms. A daemon that the command has started may keep the pipes open. */
const OUTPUT_MS = 100;

/** How a command has ended. */
export interface CommandEnd {
  /** Absent if it could not start or was killed. */
  readonly exitCode?: number;
  /** Why it has no exit code. */
  readonly error?: string;
  /** The end of its stdout and stderr. */
  readonly output: string;
}

/** The limits of {@link runCommand}. */
export interface CommandBounds {
  readonly timeoutMs: number;
  /** Kills the command. Its reason becomes the `error`. */
  readonly signal: AbortSignal;
  readonly later: Scheduler;
}

/** Runs a program without the mesh's own variables. At the timeout, it is killed with its children. Never rejects. */
export function runCommand(
  [program, ...args]: readonly string[],
  { timeoutMs, signal, later }: CommandBounds,
): Promise<CommandEnd> {
  return new Promise<CommandEnd>((resolve) => {
    const hasGroups = process.platform !== "win32";
    const env = withoutMeshVariables(process.env);
    const child = spawn(program, args, {
      env,
      stdio: ["ignore", "pipe", "pipe"],
      detached: hasGroups,
    });
    let output = "";
    const end = (how: Omit<CommandEnd, "output">): void => {
      disarm();
      resolve({ ...how, output: output.trim() });
    };
    // It does not wait for the exit, which never comes if the command runs as another user, as under sudo.
    const kill = (why: string): void => {
      try {
        process.kill(hasGroups ? -Number(child.pid) : Number(child.pid), "SIGKILL");
        end({ error: `killed ${why}` });
      } catch (error) {
        end({ error: `abandoned ${why}; the kill failed with ${Object(error).code}` });
      }
      child.unref();
    };
    const onAbort = (): void => kill(`because ${signal.reason}`);
    const cancelTimeout = later(timeoutMs, () => kill(`after ${timeoutMs / 1000} s`));
    const disarm = (): void => {
      cancelTimeout();
      signal.removeEventListener("abort", onAbort);
    };
    signal.addEventListener("abort", onAbort);
    child.on("error", (error) => end({ error: `could not start: ${error.message}` }));
    child.on("exit", (exitCode, name) => {
      const ended = (): void =>
        end(exitCode === null ? { error: `ended by ${name}` } : { exitCode });
      disarm();
      const cancelWait = later(OUTPUT_MS, ended);
      child.on("close", cancelWait).on("close", ended);
    });
    for (const pipe of [child.stdout, child.stderr] as Socket[])
      pipe
        .unref()
        .setEncoding("utf8")
        .on("data", (text: string) => {
          output = (output + text).slice(-MAX_OUTPUT);
        });
  }).catch((error: Error) => ({ error: `could not start: ${error.message}`, output: "" }));
}

/** Whether {@link runCommand} would find the program. Always true on Windows, which has other rules for the search. */
export function canRun(program: string): boolean {
  if (process.platform === "win32") return true;
  const { PATH = "/usr/bin:/bin" } = process.env;
  const directories = program.includes("/") ? ["."] : PATH.split(delimiter);
  return directories.some((directory) => isExecutable(resolvePath(directory, program)));
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/** These variables have the mesh's secrets, and would also point a `mesh-30k` command at this mesh's data. */
function withoutMeshVariables(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(
    Object.entries(env).filter(([name]) => !/^(?:MESH_|DATABASE_URL$)/i.test(name)),
  );
}
