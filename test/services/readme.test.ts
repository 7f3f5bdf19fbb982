// The README's example, in a browser.
import { expect } from "vitest";
import { browse, startServer } from "../support/pages.ts";
import { testWith } from "../support/programs.ts";
import { projectWith } from "../support/project.ts";
import { blocksOf } from "../support/snippets.ts";

const fileOf = (name: string): string =>
  blocksOf("README.md").find(({ text }) => text.split("\n")[0].includes(name))?.text ?? "";
const PRINT_PORT = 'console.log("Open http://127.0.0.1:" + server.address().port + "/");';

testWith("chromium")("the README's lamps follow their agents, and all turn green", async () => {
  const { directory } = projectWith({
    "kinds.js": fileOf("kinds.js"),
    "index.html": fileOf("index.html"),
    "server.js": fileOf("server.js").replace("3000", "0") + PRINT_PORT,
  });
  const [{ port }, open] = await Promise.all([startServer(["server.js"], directory), browse()]);
  const pages = [await open(port), await open(port, "hall")];
  const colors = () =>
    Promise.all(pages.map((page) => page.evaluate("document.body.style.background")));
  const shown = (color: string) => expect.poll(colors, { timeout: 40_000 }).toEqual([color, color]);
  await shown("gray");
  for (const page of pages) await page.click("#one");
  await shown("gold");
  await pages[0].click("#all");
  await shown("green");
});
