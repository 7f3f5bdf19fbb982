/** What agents and process warnings print while `start` has a prompt, where it would garble the typed line. */
import type { Worker } from "node:worker_threads";
import { RateLimitedLines } from "../../terminal/rate-limited-lines.ts";
import { escapeControls } from "../../terminal/text-width.ts";

/** Maximum lines in five seconds. */
const MAX_LINES = 50;

/**
 * Passes to `print` the process warnings, and what threads that start from now on write to the terminal. Output that is
 * redirected to a file or a pipe stays as it is.
 */
export function captureAgentOutput(print: (line: string) => void): Disposable {
  const lines = new RateLimitedLines(
    print,
    MAX_LINES,
    (count) => `${count} of agents' output not shown; ctx.log keeps every line in the log`,
  );
  const onData = (chunk: Buffer): void => {
    for (const line of String(chunk).replace(/\n$/, "").split("\n"))
      lines.add(escapeControls(line));
  };
  const onWorker = (worker: Worker): void => {
    for (const name of ["stdout", "stderr"] as const)
      if (process[name].isTTY) worker[name].unpipe(process[name]).on("data", onData).resume();
  };
  // Node's own listener prints a warning. It is absent with --no-warnings.
  const printers = process.stderr.isTTY
    ? process.listeners("warning").filter(({ name }) => name === "onWarning")
    : [];
  const onWarning = ({ message, code }: Error & { code?: string }): void =>
    print(escapeControls(`warning: ${message}${code === undefined ? "" : ` (${code})`}`));
  process.on("worker", onWorker);
  for (const printer of printers) process.off("warning", printer).on("warning", onWarning);
  return {
    [Symbol.dispose]() {
      process.off("worker", onWorker);
      for (const printer of printers) process.off("warning", onWarning).on("warning", printer);
      lines.flush();
    },
  };
}
