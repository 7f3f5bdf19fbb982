// Takes the docs/dashboard*.png screenshots of a 30,000-agent mesh after some cascades: halfway through another
// cascade, then idle in the light theme, for one agent, and on a phone. Needs the build, Chromium
// (CHROMIUM=/path/to/it) and an otherwise idle machine, or the figures shown are skewed.
//   node scripts/dashboard-picture.mjs [FOLDER]
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { openBrowser } from "../dist/bench/harness/browser.js";
import { createMesh, serveMesh } from "../dist/index.js";

const [folder = fileURLToPath(new URL("../docs", import.meta.url))] = process.argv.slice(2);
const BEFORE = 12;
const OPERATION = { payload: null, verb: "sync" };
/** Time before T at which the first screenshot is taken, ms. Taking it stalls the mesh for that long. */
const EARLY_MS = 320;
const DESK = { viewport: { width: 1_440, height: 900 } };
const PHONE = { viewport: { width: 390, height: 844 }, deviceScaleFactor: 2, isMobile: true };

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const mesh = await createMesh({
  agent: new URL("../dist/demo/trace-agent.js", import.meta.url),
  log: "silent",
});
const server = await serveMesh(mesh);
const browser = await openBrowser();

/** Opens the dashboard, runs `act`, and saves a screenshot. */
async function take(name, options, act = async () => {}) {
  const context = await browser.newContext(options);
  const page = await context.newPage();
  await page.goto(server.url);
  await page.waitForSelector('#link[data-state="live"]');
  await pause(2_000);
  await act(page);
  await page.screenshot({ path: join(folder, `${name}.png`) });
  await context.close();
}

try {
  // Estimates settle within two heartbeats.
  await pause(10_000);
  let running;
  await take("dashboard", { ...DESK, colorScheme: "dark" }, async () => {
    // With the page open, because the charts are only sampled while it is.
    for (let i = 0; i < BEFORE; i++) {
      await mesh.cascade(OPERATION, { strategy: "wave" });
      await pause(500);
    }
    running = mesh.cascade(OPERATION, { strategy: "wave" });
    let out;
    while (out === undefined || out.arrivalMs - Date.now() > EARLY_MS) {
      await pause(2);
      [out] = mesh.live.operations();
    }
  });
  await running;
  await take("dashboard-light", { ...DESK, colorScheme: "light" });
  await take("dashboard-agent", { ...DESK, colorScheme: "dark" }, async (page) => {
    await page.focus("#cells");
    // Zoom in where clusters of several classes meet, close enough to read the agents' numbers.
    for (let i = 0; i < 23; i++) await page.keyboard.press("ArrowRight");
    for (let i = 0; i < 5; i++) await page.keyboard.press("ArrowDown");
    for (let i = 0; i < 6; i++) await page.keyboard.press("+");
    await page.keyboard.press("Enter");
    await page.waitForSelector("#agent dl");
  });
  await take("dashboard-phone", { ...PHONE, colorScheme: "light" });
} finally {
  await browser.close();
  await server.close();
  await mesh.stop();
}
