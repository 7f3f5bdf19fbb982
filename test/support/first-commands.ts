// Types the commands that `init` prints, and edits a kind while the server runs.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { expect, onTestFinished } from "vitest";

/** The command line that ends the output of `init`. */
export const printedCommands = (said: string): string =>
  /^next, in that directory: (.*)$/m.exec(said)[1];

/** Runs a command line as a terminal does, in a process group that is killed when the test ends. */
export function typeInShell(line: string, cwd: string, variables = {}) {
  const PATH = dirname(process.execPath) + delimiter + process.env.PATH;
  // A starter would use the developer's own database.
  const env = { ...process.env, PATH, DATABASE_URL: undefined, PORT: "0", ...variables };
  const shell = spawn("sh", ["-c", line], { cwd, env, detached: true });
  let [output, hasEnded] = ["", false];
  for (const stream of [shell.stdout, shell.stderr]) stream.on("data", (text) => (output += text));
  const ended = once(shell, "close").then(() => (hasEnded = true));
  const signal = async (name) => {
    try {
      if (!hasEnded) process.kill(-shell.pid, name);
    } catch (error) {
      // The processes are gone a moment before their pipes close.
      if (error.code !== "ESRCH") throw error;
    }
    await ended;
  };
  onTestFinished(() => signal("SIGKILL"));
  const urls = () => [...output.matchAll(/Open (http:\S+)/g)].map(([, url]) => url);
  return {
    output: () => output,
    interrupt: () => signal("SIGINT"),
    /** The server's URL after its `nth` start. */
    async started(nth = 1) {
      const isOver = () => urls().length >= nth || hasEnded || output.includes("Failed running");
      await expect.poll(isOver, { timeout: 280_000 }).toBe(true);
      expect(urls().length, output).toBeGreaterThanOrEqual(nth);
      return urls().at(-1);
    },
  };
}

/** Calls an action of the starter's lamp over HTTP, and returns the response's text. */
export async function callLamp(url: string, action: string, ...args): Promise<string> {
  const response = await fetch(`${url}mesh/lamp/porch/${action}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(args),
  });
  return response.text();
}

/** Replaces `text` in the project's kinds. */
export function editKinds(directory: string, text: string, replacement: string): void {
  const path = ["kinds.ts", "kinds.js"].map((name) => join(directory, name)).find(existsSync);
  const code = readFileSync(path, "utf8");
  expect(code).toContain(text);
  writeFileSync(path, code.replace(text, replacement));
}
