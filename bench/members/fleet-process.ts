import assert from "node:assert/strict";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { startMesh } from "../harness/mesh.ts";
import { answer, question } from "../harness/processes.ts";

/** Stored sensors in sites of 200, which are declared or added. Each gets `rounds` readings by its name, after a warm-up. */
export interface FleetQuestion {
  readonly sites: number;
  readonly rounds: number;
  /** With `vacant`, no sensor is added. */
  readonly way: "fixed" | "members" | "idle" | "vacant";
}

/** The time for all adds, the process's processor time for a reading, and its resident memory at the end. */
export interface FleetAnswer {
  readonly addsMs: number;
  readonly readingUs: number;
  readonly rssBytes: number;
}

const SENSORS_A_SITE = 200;
const PLACES_A_SITE = 250;
const BURST = 2000;
/** Until then, the spare thread is still starting, ms. */
const SETTLE_MS = 7000;

const { sites, rounds, way } = question<FleetQuestion>();
const role = way === "idle" ? "watchful" : "sensor";
const siteNames = Array.from({ length: sites }, (_, site) => `s${site}`);
const keysOf = (site: string): string[] =>
  Array.from({ length: SENSORS_A_SITE }, (_, nth) => `${site}_${nth}`);

using directory = mkdtempDisposableSync(join(tmpdir(), "members-"));
const startedMs = performance.now();
const mesh = await startMesh("members/agents", {
  tree:
    way === "fixed"
      ? Object.fromEntries(siteNames.map((site) => [site, { agents: { sensor: keysOf(site) } }]))
      : { site: { max: Math.ceil(1.2 * sites), agents: { [role]: { max: PLACES_A_SITE } } } },
  dataDir: directory.path,
});

const added = way === "members" || way === "idle" ? siteNames : [];
await Promise.all(added.map((site) => mesh.add("site", site)));
const addingMs = performance.now();
await Promise.all(
  added.flatMap((site) =>
    keysOf(site).map((key) => mesh.add(`site-${site}/${role}`, key, { limit: 8 })),
  ),
);
const addsMs = performance.now() - addingMs;

const names = (way === "vacant" ? [] : siteNames).flatMap((site) =>
  keysOf(site).map((key) => (way === "fixed" ? `${site}/sensor-${key}` : `${role}-${key}`)),
);

async function flood(): Promise<void> {
  for (let sent = 0; sent < rounds * names.length; sent++) {
    // A prime stride, so that consecutive readings are for different sites.
    const receipt = mesh.tell(names[(sent * 7919) % names.length], { celsius: sent % 8 });
    if (sent % BURST === 0) await Promise.all([receipt, sleep(0)]);
  }
  while (mesh.status().messages.inFlight > 0) await sleep(5);
}

await flood();
const before = process.cpuUsage();
await flood();
const { user, system } = process.cpuUsage(before);
for (const name of names.slice(0, 1))
  assert.deepEqual(await mesh.ask(name, "count"), { state: 1, value: 2 * rounds });
if (rounds > 1) await sleep(Math.max(0, startedMs + SETTLE_MS - performance.now()));
const rssBytes = process.memoryUsage.rss();
await mesh.stop();
const readingUs = (user + system) / Math.max(1, rounds * names.length);
answer({ addsMs, readingUs, rssBytes } satisfies FleetAnswer);
