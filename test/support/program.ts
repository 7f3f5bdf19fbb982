// Runs the program as users do: the bin file and the built package, in a separate process.
import { type ChildProcess, spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import { assert } from "vitest";

/** The script that `node` runs to start mesh-30k. */
export const BIN: string = fileURLToPath(new URL("../../runtime/index.js", import.meta.url));

/** How it ended. */
export interface Ended {
  readonly code: number | null;
  readonly out: string;
  readonly talk: string;
}

/** The environment for a program that runs in a dedicated directory. */
export function environmentOf(cwd: string): Record<string, string> {
  return { ...(process.env as Record<string, string>), XDG_STATE_HOME: cwd, MESH_SOURCE: "0" };
}

/** A running program, until it exits or the test that started it kills it. */
export class Program {
  readonly child: ChildProcess;
  readonly ended: Promise<Ended>;
  out = "";
  talk = "";

  /** `input` is its whole stdin; "nothing" is /dev/null, and without `input` the pipe stays open. */
  constructor(cwd: string, words: readonly string[], input?: string | "nothing") {
    this.child = spawn(process.execPath, [BIN, ...words], {
      cwd,
      env: environmentOf(cwd),
      stdio: [input === "nothing" ? "ignore" : "pipe", "pipe", "pipe"],
    });
    this.child.stdout?.on("data", (chunk) => (this.out += chunk));
    this.child.stderr?.on("data", (chunk) => (this.talk += chunk));
    if (input !== undefined && input !== "nothing") this.child.stdin?.end(input);
    this.ended = new Promise((resolve) => {
      this.child.on("close", (code) => resolve({ code, out: this.out, talk: this.talk }));
    });
  }

  /** Resolves when the output on either stream matches. Only the test's timeout limits the wait. */
  async says(pattern: RegExp): Promise<RegExpExecArray> {
    for (;;) {
      const said = pattern.exec(this.talk) ?? pattern.exec(this.out);
      if (said !== null) return said;
      if (this.child.exitCode !== null) assert.fail(`${pattern}: ${this.talk}`);
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }
}
