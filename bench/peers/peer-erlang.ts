import { execFile, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { packageUrl } from "../../base/platform/package-files.ts";
import type { Contestant } from "../harness/harness.ts";

const LIMIT_MS = 240_000;
/** More than the largest `spawn` needs. */
const PROCESSES = 2_097_152;

/** Which Erlang program to run, and how. */
export interface ErlangOptions {
  /** Path below `bench/`, without `.erl`. Default `peers/erlang_peer`. */
  readonly module?: string;
  /** Scheduler threads. Default: one per core. */
  readonly schedulers?: number;
  /** Further flags of the emulator. */
  readonly flags?: readonly string[];
}

/** Runs one benchmark of an Erlang module. Measures nothing if Erlang is not installed. */
export function erlang(
  benchmark: string,
  args: readonly (number | string)[],
  { module = "peers/erlang_peer", schedulers, flags = [] }: ErlangOptions = {},
): Contestant {
  return async (measured) => {
    if (!compiled.has(module)) compiled.set(module, compile(module));
    const directory = compiled.get(module);
    if (directory === undefined) return;
    const { stdout } = await promisify(execFile)(
      "erl",
      [
        ...["-noshell", "+P", String(PROCESSES), "-pa", directory],
        ...flags,
        ...(schedulers === undefined ? [] : ["+S", String(schedulers)]),
        ...["-run", basename(module), "main", benchmark, ...args.map(String)],
      ],
      { timeout: LIMIT_MS, killSignal: "SIGKILL", cwd: directory },
    );
    for (const line of stdout.trim().split("\n")) {
      const [metric, value] = line.split(" ");
      measured(metric, Number(value));
    }
  };
}

/** Erlang's schedulers otherwise spin between timers, which would count as processor time. */
export const NO_SPINNING: readonly string[] = [
  "+sbwt",
  "none",
  "+sbwtdcpu",
  "none",
  "+sbwtdio",
  "none",
];

const compiled = new Map<string, string | undefined>();

/** Compiles a module into a temporary directory. Returns undefined without `erl` and `erlc`. */
function compile(module: string): string | undefined {
  const found = [spawnSync("erl", ["-version"]), spawnSync("erlc", [])];
  if (found.some(({ error }) => error !== undefined)) return undefined;
  const directory = mkdtempSync(join(tmpdir(), "mesh-30k-bench-"));
  process.once("exit", () => rmSync(directory, { recursive: true, force: true }));
  const source = fileURLToPath(packageUrl(`bench/${module}.erl`));
  const compiler = spawnSync("erlc", ["-o", directory, source], { encoding: "utf8" });
  if (compiler.status !== 0)
    throw new Error(`erlc failed: ${compiler.error ?? ""}${compiler.stdout}`);
  return directory;
}
