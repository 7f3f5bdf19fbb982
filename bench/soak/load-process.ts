// Keeps a mesh under a light mixed load in a fresh process, and prints its memory to stderr each minute.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { peakRssBytes } from "../harness/peak-memory.ts";
import { answer, question } from "../harness/processes.ts";
import type { Heap } from "./agents.ts";
import { diskBytes, heapGauge, openDescriptors, PATIENT, startSoakMesh } from "./soak-mesh.ts";

/** A round of the load takes `roundMs`, and a line is printed after each `roundsPerLine` of them. */
export interface LoadQuestion {
  readonly directory: string;
  readonly clusters: number;
  readonly roundMs: number;
  readonly roundsPerLine: number;
  readonly lines: number;
}

/** Resident memory at each line and at its peak, and the share of a core. */
export interface LoadAnswer {
  readonly rssBytes: readonly number[];
  readonly peakBytes: number;
  readonly cores: number;
}

const MIB = 2 ** 20;
const ASKS = 100;
const NAMED_CALLS = 10;
const ACCOUNTS = 1000;

const { directory, clusters, roundMs, roundsPerLine, lines } = question<LoadQuestion>();
const mesh = await startSoakMesh(directory, clusters);
mesh.on("emit", () => {});
const heaps = await heapGauge(mesh);
const meters = mesh.select("meter");
let [asked, called] = [0, 0];
// The stride spreads a round over the clusters.
const nextMeter = (): number => meters[(asked++ * 31) % meters.length];

async function round(): Promise<void> {
  const types = ["count", "pass", "timer", "emit", "child"] as const;
  const asks = Array.from({ length: ASKS }, async (_, i) => {
    const message = { type: types[i % types.length], to: meters[(asked * 7) % meters.length] };
    assert.equal((await mesh.ask(nextMeter(), message, PATIENT)).state, 1);
  });
  const calls = Array.from({ length: NAMED_CALLS }, (_, i) => {
    const account = mesh.get("account", `a${called++ % ACCOUNTS}`, PATIENT);
    return i === 0 ? account.addSoon() : account.add();
  });
  await Promise.all([...asks, ...calls]);
}

async function rareEvents(): Promise<void> {
  await assert.rejects(mesh.ask(nextMeter(), { type: "crash" }, PATIENT));
  assert.equal((await mesh.ask(nextMeter(), { type: "conflict" }, PATIENT)).state, -1);
  for (const { itemId } of await mesh.inbox.list()) await mesh.inbox.deny(itemId);
  await mesh.cascade({ payload: { type: "count" } }, { select: "meter" });
}

function mib(bytes: number): string {
  return (bytes / MIB).toFixed(0);
}

function described({ young, old }: Heap): string {
  return `${mib(young)}+${mib(old)}`;
}

const rssBytes: number[] = [];
const fromMs = performance.now();
const before = process.cpuUsage();
let cores = 0;
for (let line = 1; line <= lines; line++) {
  await rareEvents();
  for (let i = 1; i <= roundsPerLine; i++) {
    await round();
    const dueMs = fromMs + ((line - 1) * roundsPerLine + i) * roundMs;
    await sleep(Math.max(0, dueMs - performance.now()));
  }
  const elapsedMs = performance.now() - fromMs;
  const { user, system } = process.cpuUsage(before);
  cores = (user + system) / 1000 / elapsedMs;
  const rss = process.memoryUsage.rss();
  rssBytes.push(rss);
  const facts = [
    `RSS ${mib(rss)} MiB`,
    `young+old heaps of main and workers ${(await heaps(false)).map(described).join(" ")} MiB`,
    `${openDescriptors()} descriptors`,
    `disk ${mib(diskBytes(directory))} MiB`,
    `${(100 * cores).toFixed(1)}% of a core`,
  ];
  process.stderr.write(`minute ${Math.round(elapsedMs / 60_000)}: ${facts.join(", ")}\n`);
}
assert.equal(mesh.status().lost, 0);
await mesh.stop();
answer({ rssBytes, peakBytes: peakRssBytes(), cores } satisfies LoadAnswer);
