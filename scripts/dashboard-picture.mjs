// Takes docs/dashboard.png, of a 30,000-agent mesh halfway through a cascade. Needs the build, Chromium
// (CHROMIUM=/path/to/it) and an otherwise idle machine, or the figures shown are skewed.
//   node scripts/dashboard-picture.mjs [FOLDER]
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { openBrowser } from "../dist/bench/harness/browser.js";
import { createMesh, serveMesh } from "../dist/index.js";

const [folder = fileURLToPath(new URL("../docs", import.meta.url))] = process.argv.slice(2);
const BEFORE = 12;
const OPERATION = { payload: { type: "sync" }, verb: "sync" };
/** Time before T at which the screenshot is taken, ms. Taking it stalls the mesh for that long. */
const EARLY_MS = 320;
/** Estimates settle within two heartbeats, ms. */
const SETTLE_MS = 10_000;
const WINDOW = { viewport: { width: 1_440, height: 900 }, colorScheme: "dark" };

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const firstMs = Date.now() + SETTLE_MS;
const hourly = (after) => new Date(Number(after) < firstMs ? firstMs : Number(after) + 3_600_000);
const mesh = await createMesh({
  agent: new URL("../dist/demo/trace-agent.js", import.meta.url),
  log: "silent",
  schedules: { survey: { at: hourly, select: "sector-1", payload: { type: "report" } } },
});
const server = await serveMesh(mesh);
const browser = await openBrowser();

try {
  await pause(SETTLE_MS);
  await mesh.restart("sector-7/cluster-4/agent-12");
  const page = await browser.newPage(WINDOW);
  await page.goto(server.url);
  await page.waitForSelector('#link[data-state="live"]');
  await pause(2_000);
  // With the page open, because the charts are only sampled while it is.
  for (let i = 0; i < BEFORE; i++) {
    await mesh.cascade(OPERATION, { strategy: "wave" });
    await pause(500);
  }
  const running = mesh.cascade({ ...OPERATION, id: "resync" }, { strategy: "wave" });
  let out;
  while (out === undefined || out.arrivalMs - Date.now() > EARLY_MS) {
    await pause(2);
    [out] = mesh.live.operations();
  }
  await page.screenshot({ path: join(folder, "dashboard.png") });
  await running;
} finally {
  await browser.close();
  await server.close();
  await mesh.stop();
}
