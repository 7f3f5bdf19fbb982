// The README's example, in a browser.
import { expect } from "vitest";
import { browse, startServer } from "../support/pages.ts";
import { testWith } from "../support/programs.ts";
import { projectWith } from "../support/project.ts";
import { blocksOf } from "../support/snippets.ts";

const fileOf = (name: string): string =>
  blocksOf("README.md").find(({ text }) => text.split("\n")[0].includes(name))?.text ?? "";
const PRINT_PORT = 'console.log("Open http://127.0.0.1:" + server.address().port + "/");';
const STOP = 'process.once("SIGTERM", () => mesh.stop().then(() => process.exit()));';

/** The lamps follow their agents, all turn green, and they are still green after a restart. */
async function playLamps(program: string, ...flags: string[]): Promise<void> {
  const { directory } = projectWith({
    "kinds.js": fileOf("kinds.js"),
    "index.html": fileOf("index.html"),
    "server.js": fileOf("server.js").replace("3000", "0") + STOP + PRINT_PORT,
  });
  const serve = () => startServer([...flags, "server.js"], directory, 0, program);
  const [{ port, stop }, open] = await Promise.all([serve(), browse()]);
  let pages = [await open(port), await open(port, "hall")];
  const colors = () =>
    Promise.all(pages.map((page) => page.evaluate("document.body.style.background")));
  const shown = (color: string) => expect.poll(colors, { timeout: 40_000 }).toEqual([color, color]);
  await shown("gray");
  await pages[0].click("#one");
  await expect.poll(colors, { timeout: 40_000 }).toEqual(["gold", "gray"]);
  await pages[0].click("#all");
  await shown("green");
  expect(await stop()).toBe(0);
  const next = await serve();
  pages = [await open(next.port), await open(next.port, "hall")];
  await shown("green");
}

testWith("chromium")("the README's example runs on Node", () => playLamps(process.execPath));
testWith("chromium", "bun")("the README's example runs on Bun", () => playLamps("bun"));
testWith("chromium", "deno")("the README's example runs on Deno", () =>
  playLamps("deno", "run", "-A"),
);
