import { type ChildProcess, fork } from "node:child_process";
import { fileURLToPath } from "node:url";
import { loaderFlags } from "../../base/platform/package-files.ts";
import { moduleUrl } from "./threads.ts";

const LIMIT_MS = 240_000;

/**
 * Runs a module below `bench/`, or at a URL, in a fresh process and returns its answer, so that earlier benchmarks do not affect its
 * memory or time. Throws if the process fails, or takes longer than `limitMs`.
 */
export async function askProcess<Answer>(
  name: string | URL,
  question: object,
  limitMs: number = LIMIT_MS,
): Promise<Answer> {
  const child = fork(
    fileURLToPath(name instanceof URL ? name : moduleUrl(name)),
    [JSON.stringify(question)],
    {
      execArgv: [...loaderFlags(), "--expose-gc"],
      stdio: ["ignore", "ignore", "inherit", "ipc"],
      serialization: "advanced",
    },
  );
  const limit = setTimeout(() => child.kill("SIGKILL"), limitMs);
  let answer: { readonly value: Answer } | undefined;
  child.once("message", (value) => {
    answer = { value: value as Answer };
  });
  try {
    const code = await new Promise<number | null>((resolve, reject) => {
      child.once("error", reject);
      child.once("close", resolve);
    });
    if (code !== 0 || answer === undefined) throw new Error(`${name} ended with ${code}`);
    return answer.value;
  } finally {
    clearTimeout(limit);
    child.kill("SIGKILL");
  }
}

/** Starts a module below `bench/` in a process that keeps running. The caller must kill it. */
export function startProcess(name: string, question: object): ChildProcess {
  const path = fileURLToPath(moduleUrl(name));
  return fork(path, [JSON.stringify(question)], { execArgv: [...loaderFlags()] });
}

/** The next message of a process. Rejects if it ends first. */
export function reply<Answer>(child: ChildProcess): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const onExit = (code: number | null): void =>
      reject(new Error(`${child.spawnargs.at(-2)} ended with ${code}`));
    child.once("exit", onExit).once("message", (answer) => {
      child.off("exit", onExit);
      resolve(answer as Answer);
    });
  });
}

/** In the child process: the parent's question. */
export function question<Question>(): Question {
  return JSON.parse(process.argv[2]) as Question;
}

/** In the child process: sends the answer and disconnects. */
export function answer(value: unknown): void {
  process.send?.(value, undefined, undefined, () => process.disconnect?.());
}
