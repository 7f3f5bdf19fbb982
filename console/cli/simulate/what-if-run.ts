/**
 * Runs `what-if` simulations in a lower-priority child process, so that they use none of the mesh's thread time or
 * heap. The request is one JSON document on stdin, and the replies are JSON lines. One simulation runs at a time, with
 * a timeout.
 */
import { spawn } from "node:child_process";
import { constants, setPriority } from "node:os";
import { fileURLToPath } from "node:url";
import type { AgentSelection } from "../../../base/api/mesh/operation-api.ts";
import { attempt } from "../../../base/coordination/primitives/values.ts";
import { codeUrl, loaderFlags } from "../../../base/platform/package-files.ts";
import { Deferred, withDeadline } from "../../../base/platform/promises.ts";
import { untilAborted } from "../../../base/platform/until-aborted.ts";
import type { WhatIfOptions, WhatIfOutcome } from "../../../testing/simulator/what-if.ts";
import type { OperationDocument } from "../../reports/operation-report.ts";
import { ConsoleError } from "../../terminal/exit.ts";
import { LineReader } from "../../terminal/lines.ts";

/** The input of the child process. */
export interface WhatIfTask extends Omit<WhatIfOptions, "faults" | "operate" | "onProgress"> {
  readonly line: string;
  /** The line's selection, in the picture's addresses. */
  readonly select: AgentSelection;
  /** The name of a fault profile. */
  readonly faults: string;
}

/** The final result: the data of the command's last run, and the outcome of the whole simulation. */
export interface WhatIfResult {
  readonly last: OperationDocument;
  readonly outcome: WhatIfOutcome;
}

/** An output line of the child process. */
export type WhatIfLine =
  | { readonly progress: string }
  | { readonly data: WhatIfResult }
  | { readonly error: { readonly code: string; readonly message: string } };

/** Timeout of a simulation, ms. */
const MAX_MS = 300_000;
/** Heap limit of the child process, MiB. */
const HEAP_MIB = 4096;
const MAX_LINE_BYTES = 64 * 1024 * 1024;
const MAX_STDERR = 4000;

let inFlight = false;

/** Runs a simulation. Rejects with CONSOLE_REHEARSAL if one is already running, or it times out or fails. */
export async function runWhatIf(
  task: WhatIfTask,
  signal: AbortSignal,
  tell: ((progress: string) => void) | undefined,
): Promise<WhatIfResult> {
  signal.throwIfAborted();
  if (inFlight) throw failure("another simulation is running: wait for it to finish");
  const file = codeUrl("console/cli/simulate/what-if-process.ts");
  const words = [`--max-old-space-size=${HEAP_MIB}`, ...loaderFlags()];
  const child = spawn(process.execPath, [...words, fileURLToPath(file)]);
  inFlight = true;
  // Let the mesh go first. This fails if the child has already exited, which the close handler reports.
  attempt(() => child.pid && setPriority(child.pid, constants.priority.PRIORITY_BELOW_NORMAL));
  const { promise, resolve, reject } = new Deferred<WhatIfResult>();
  const onLine = (line: string): void => {
    const said = JSON.parse(line) as WhatIfLine;
    if ("progress" in said) tell?.(said.progress);
    else if ("data" in said) resolve(said.data);
    else reject(new ConsoleError(said.error.code, said.error.message));
  };
  const end = (why: string): void => reject(failure(why));
  const lines = new LineReader(MAX_LINE_BYTES, onLine, () => end("the result is too large"));
  let stderrTail = "";
  child.stdout.on("data", (chunk: Buffer) => lines.push(chunk));
  child.stderr.on("data", (chunk: Buffer) => {
    stderrTail = `${stderrTail}${chunk}`.slice(-MAX_STDERR);
  });
  child.on("error", (error) => end(error.message));
  // Rejecting has no effect if the result has already arrived.
  child.on("close", (code) =>
    end(`the simulation ended with ${code}: ${stderrTail.trim().split("\n").at(-1) ?? ""}`),
  );
  // A write fails if the child has died; the close handler reports why.
  child.stdin.on("error", () => {});
  child.stdin.end(JSON.stringify(task));
  const late = (): Error => failure(`the simulation did not finish within ${MAX_MS / 1000} s`);
  return withDeadline(untilAborted(promise, [signal]), MAX_MS, late).finally(() => {
    child.kill("SIGKILL");
    inFlight = false;
  });
}

function failure(why: string): ConsoleError {
  return new ConsoleError("CONSOLE_REHEARSAL", `what-if: ${why}`);
}
