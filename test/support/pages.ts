// An example's server in a process, and its pages in a browser.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { expect, onTestFinished } from "vitest";
import { openBrowser } from "../../bench/harness/browser.ts";

export const textOf = (page, selector) =>
  expect.poll(() => page.textContent(selector), { timeout: 40_000 });

/** Runs `program` with these arguments, and resolves when it has printed its URL. `stop` resolves with its exit code. */
export async function startServer(args, cwd, PORT = 0, program = process.execPath, variables = {}) {
  // A starter would use the developer's own database.
  const env = { ...process.env, DATABASE_URL: undefined, PORT, ...variables };
  const child = spawn(program, args, { cwd, env });
  const ended = once(child, "close");
  const end = async (signal) => child.kill(signal) && (await ended)[0];
  let [said, talk] = ["", ""];
  onTestFinished(async () => void (await end("SIGKILL")));
  child.stderr.on("data", (text) => (talk += text));
  const port = await new Promise((resolve, reject) => {
    child.stdout.on("data", (text) => {
      said += text;
      const found = /Open http:.*:(\d+)\//.exec(said);
      if (found) resolve(Number(found[1]));
    });
    void ended.then(() => reject(new Error(`${args} has ended: ${talk}`)));
  });
  return { kill: () => end("SIGKILL"), stop: () => end("SIGTERM"), cwd, port };
}

/** Opens pages, none of which may throw. */
export async function browse() {
  const browser = await openBrowser();
  const errors = [];
  onTestFinished(async () => {
    await browser.close();
    expect(errors).toEqual([]);
  });
  return async (port, hash = "", script = "") => {
    const page = await browser.newPage();
    page.on("pageerror", ({ message }) => errors.push(message));
    await page.addInitScript(script);
    await page.goto(`http://127.0.0.1:${port}/#${hash}`);
    return page;
  };
}
