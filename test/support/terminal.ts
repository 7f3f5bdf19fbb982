// A shell in which a test runs the guide's commands verbatim, without changing the machine.
import { type ChildProcess, spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import { assert } from "vitest";
import { BIN, environmentOf } from "./program.ts";

const STAND_INS = fileURLToPath(new URL("./terminal.bash", import.meta.url));

/** Shorter than the test timeout, so that a failure includes the output. */
const PATIENCE_MS = 50_000;

/** Substitutions for the guide's ports and directories. */
export type Places = Readonly<Record<string, string>>;

/** A text from the guide with this machine's ports and directories. */
export function placed(text: string, places: Places): string {
  return Object.entries(places).reduce((all, [from, to]) => all.replaceAll(from, to), text);
}

export class Terminal implements AsyncDisposable {
  readonly #shell: ChildProcess;
  readonly #places: Places;
  readonly #ended: Promise<unknown>;
  #said = "";

  /** Runs in `cwd`, which is also the home directory. `env` holds the values that the guide leaves to its readers. */
  constructor(cwd: string, places: Places = {}, env: Readonly<Record<string, string>> = {}) {
    this.#places = places;
    const shell = { HOME: cwd, BASH_ENV: STAND_INS, MESH_PROGRAM: BIN, MESH_ROOT: cwd };
    const own = { ...shell, MESH_HTTP: "127.0.0.1:0" };
    this.#shell = spawn("bash", {
      cwd,
      env: { ...environmentOf(cwd), ...own, ...env },
      // A separate process group, so that its background jobs end with it.
      detached: true,
    });
    for (const stream of [this.#shell.stdout, this.#shell.stderr])
      stream?.on("data", (chunk) => (this.#said += chunk));
    this.#ended = new Promise((resolve) => this.#shell.once("close", resolve));
  }

  /** Types lines into the shell, or into the program that it is running. */
  type(...lines: readonly string[]): void {
    for (const line of lines) this.#shell.stdin?.write(`${placed(line, this.#places)}\n`);
  }

  /** Resolves when the output matches. */
  async says(pattern: RegExp): Promise<void> {
    const endMs = performance.now() + PATIENCE_MS;
    while (!pattern.test(this.#said)) {
      const waits = this.#shell.exitCode === null && performance.now() < endMs;
      assert.isTrue(waits, `${pattern} is not in what was said:\n${this.#said}`);
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }

  /** Types lines that must each succeed, and returns their output. */
  async run(...lines: readonly string[]): Promise<string> {
    this.type("set -e", ...lines);
    this.#shell.stdin?.end();
    await this.#ended;
    assert.equal(this.#shell.exitCode, 0, this.#said);
    return this.#said;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const { pid = 0 } = this.#shell;
    try {
      process.kill(-pid, "SIGKILL");
    } catch {
      // All its processes have already exited.
    }
    await this.#ended;
  }
}
