// The kind of docs/first-mesh.md, with a server and a page in a browser.
import { expect } from "vitest";
import { browse, startServer } from "../support/pages.ts";
import { testWith } from "../support/programs.ts";
import { projectWith } from "../support/project.ts";
import { fileOf } from "../support/snippets.ts";

const PAGE = `<button id="one">Gold</button> <button id="all">All green in a second</button>
<script type="module">
  import { connectMesh } from "/mesh/client.js";

  const mesh = await connectMesh({});
  const key = location.hash.slice(1) || "porch";
  one.onclick = () => mesh.get("lamp", key).set("gold");
  all.onclick = () => mesh.all("lamp", { at: "in 1s" }).set("green");

  const status = await mesh.watch("lamp", key).status(); // stays current, also across restarts
  status.subscribe(({ color }) => (document.body.style.background = color));
</script>
`;
const SERVER = `import { createReadStream } from "node:fs";
import { createServer } from "node:http";
import { attachMesh, createMesh } from "mesh-30k";

const mesh = await createMesh({ kinds: "./kinds.js", dataDir: ".lamps" });
for (const key of ["porch", "hall"]) await mesh.get("lamp", key).status(); // creates them
const server = createServer((_, response) => createReadStream("index.html").pipe(response));
await attachMesh(mesh, server.listen(0, "127.0.0.1"), {});
`;
const PRINT_PORT = 'console.log("Open http://127.0.0.1:" + server.address().port + "/");';
const STOP = 'process.once("SIGTERM", () => mesh.stop().then(() => process.exit()));';

/** The lamps follow their agents, all turn green, and they are still green after a restart. */
async function playLamps(program: string, ...flags: string[]): Promise<void> {
  const { directory } = projectWith({
    "kinds.js": fileOf("docs/first-mesh.md", "kinds.js").text,
    "index.html": PAGE,
    "server.js": SERVER + STOP + PRINT_PORT,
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

testWith("chromium")("the guide's kind runs on Node", () => playLamps(process.execPath));
testWith("chromium", "bun")("the guide's kind runs on Bun", () => playLamps("bun"));
testWith("chromium", "deno")("the guide's kind runs on Deno", () => playLamps("deno", "run", "-A"));
