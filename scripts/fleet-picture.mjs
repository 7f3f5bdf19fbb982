// Takes docs/fleet.png, the guide's screenshot of a fleet. The day of outages behind it is made up.
// With a directory as its argument, it also saves the page at a phone's width there.
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { openBrowser } from "../bench/harness/browser.ts";
import { createMesh, serveMesh } from "../dist/index.js";
import { KeyRecords } from "../network/devices/key-records.ts";

const MINUTE_MS = 60_000;
const STATUSES = { legacy: 502, nas: 401 };
/** By service: how many minutes ago each outage began, how long it lasted, and its restarts. */
const OUTAGES = {
  legacy: [[190, undefined, 3]],
  checkout: [
    [1130, 2, 1],
    [425, 1, 1],
  ],
  mail: [
    [900, 14, 2],
    [820, 6, 1],
    [760, 31, 3],
  ],
  search: [[600, 75, 0]],
};
const HEALTHY = ["auth", "billing", "catalog", "gateway", "ledger", "photos", "storage", "wiki"];

const mocks = createServer(({ url }, response) =>
  response.writeHead(STATUSES[url.split("/")[1]] ?? 200).end(),
);
await once(mocks.listen(0, "127.0.0.1"), "listening");
const keys = [...new Set([...Object.keys({ ...OUTAGES, ...STATUSES }), ...HEALTHY])];
const members = Object.fromEntries(
  keys.map((key) => [key, `http://127.0.0.1:${mocks.address().port}/${key}`]),
);
const dataDir = mkdtempSync(join(tmpdir(), "fleet-picture-"));
const start = (http) =>
  createMesh({ remoteKinds: { service: { http } }, dataDir, workers: 1, log: "silent" });

const first = await start({ members: {} });
const records = new KeyRecords(first.named.store);
for (const [key, list] of Object.entries(OUTAGES)) {
  const outages = list.map(([ago, minutes, count]) => {
    const startMs = Date.now() - ago * MINUTE_MS;
    const restarts = Array.from({ length: count }, (_, i) => ({
      atMs: startMs + (2 ** (i + 1) - 2) * MINUTE_MS,
      exitCode: 0,
    }));
    const end =
      minutes === undefined ? { isGivenUp: true } : { endMs: startMs + minutes * MINUTE_MS };
    return {
      startMs,
      ...end,
      reason: "GET /health answered 502",
      restarts,
      ...(count === 0 && { isMaintenance: true }),
    };
  });
  await (await records.outages(`service:${key}`)).replace({ outages });
}
await first.stop();

const mesh = await start({ health: "/health", members });
const server = await serveMesh(mesh, { port: 0 });
const browser = await openBrowser();
try {
  const page = await browser.newPage({ viewport: { width: 1400, height: 640 } });
  await page.goto(server.url);
  await page.locator("#fleet tr", { hasText: "given up" }).locator(".restart").first().waitFor();
  await page.locator("#kpis small").waitFor();
  // Lets the load charts get some samples.
  await page.waitForTimeout(10_000);
  await page.screenshot({ path: fileURLToPath(new URL("../docs/fleet.png", import.meta.url)) });
  if (process.argv[2] !== undefined) {
    await page.setViewportSize({ width: 390, height: 844 });
    await page.screenshot({ path: join(process.argv[2], "fleet-phone.png"), fullPage: true });
  }
} finally {
  await browser.close();
  await server.close();
  await mesh.stop();
  mocks.close();
  rmSync(dataDir, { recursive: true });
}
