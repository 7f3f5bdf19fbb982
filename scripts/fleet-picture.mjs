// Run with `node --import tsx`. Takes docs/fleet.png, the guide's screenshot of a fleet. The day of outages behind it is made up.
// With a directory as its argument, it also saves the page at a phone's width there.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { openBrowser } from "../bench/harness/browser.ts";
import { createMesh } from "../dist/index.js";
import { KeyRecords } from "../features/network/devices/key-records.ts";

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
const remoteKinds = { service: { http: { members: {} } } };
const first = await createMesh({ remoteKinds, dataDir, workers: 1, log: "silent" });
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

// In a process of its own, so that the page shows the mesh's memory and not that of this script.
const program = fileURLToPath(new URL("../runtime/index.js", import.meta.url));
const kinds = JSON.stringify({ service: { http: { health: "/health", members } } });
const words = [
  "start",
  "--data",
  dataDir,
  "--remote-kinds",
  kinds,
  "--http",
  "127.0.0.1:0",
  "--no-repl",
];
const mesh = spawn(process.execPath, [program, ...words], { stdio: ["ignore", "ignore", "pipe"] });
const url = await new Promise((resolve, reject) => {
  mesh.once("exit", () => reject(new Error("the mesh has not started")));
  createInterface(mesh.stderr).on(
    "line",
    (line) => line.startsWith("dashboard ") && resolve(line.split(" ")[1]),
  );
});
const browser = await openBrowser();
try {
  const page = await browser.newPage({ viewport: { width: 1400, height: 640 } });
  await page.goto(url);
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
  mesh.kill();
  await once(mesh, "exit");
  mocks.close();
  rmSync(dataDir, { recursive: true });
}
