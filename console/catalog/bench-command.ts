/** `bench`: runs the benchmarks in a child process, so that this process does not affect them. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { packageUrl } from "../../base/platform/package-files.ts";
import { type FrontEndCommand, frontEndCommand } from "../command/command.ts";
import type { FrontEnd } from "../command/front-end.ts";
import { onStopSignals } from "../command/stop-signals.ts";
import { ConsoleError, EXIT } from "../terminal/exit.ts";

/** `bench [NAME… | --all] [--json] [--smoke]`. */
export const benchCommand: FrontEndCommand = frontEndCommand({
  name: "bench",
  help: "Run the benchmarks. All arguments are passed to them unchanged.",
  details:
    "Without a name, runs an overview that takes about a minute; --all runs every benchmark. " +
    "--json prints one line per metric, and --smoke runs at a small size. " +
    "The benchmarks are in the repository, not in the package.",
  parameters: {},
  examples: ["bench", "bench workload.ask --json", "bench --all --smoke"],
  raw: true,
  run: (frontEnd, _, words) => runBenches(frontEnd, words),
  render: () => "",
  exitCode: (code) => code ?? EXIT.ok,
});

async function runBenches(frontEnd: FrontEnd, words: readonly string[]): Promise<number> {
  const script = fileURLToPath(packageUrl("dist/bench/index.js"));
  if (!existsSync(script)) {
    throw new ConsoleError(
      "CONSOLE_NO_BENCH",
      "the benchmarks are not part of this installation: run them in a clone of the repository, after `npm ci`",
    );
  }
  // Inherit the process's real streams; pipe to substitutes, as in tests.
  const ours = frontEnd.stdout === process.stdout;
  const child = spawn(process.execPath, ["--expose-gc", script, ...words], {
    stdio: ours ? "inherit" : ["ignore", "pipe", "pipe"],
    env: { ...frontEnd.env },
  });
  child.stdout?.pipe(frontEnd.stdout, { end: false });
  child.stderr?.pipe(frontEnd.stderr, { end: false });
  // Forward signals to the child, and report its exit code.
  using _ = onStopSignals(frontEnd, (signal) => child.kill(signal));
  const [code, signal] = await once(child, "close");
  return code ?? (signal === "SIGTERM" ? EXIT.terminated : EXIT.interrupted);
}
