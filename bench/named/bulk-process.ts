// Calls one agent during a backup, an export or an import of many, or during the destruction of another's rows, in a fresh process.
import assert from "node:assert/strict";
import { createWriteStream } from "node:fs";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { hashOf } from "../../actors/thread/names.ts";
import { createMesh } from "../../index.ts";
import type { NamedClient } from "../../named/client.ts";
import { createRecord } from "../../named/state/record.ts";
import { StateCodec } from "../../named/state/state-codec.ts";
import { writeBackup } from "../../runtime/backups/backup-files.ts";
import { answer, question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";

/** `size` counts stored agents of 1 kB, or rows of 200 bytes. */
export interface BulkQuestion {
  readonly dataDir: string;
  readonly work: "backup" | "destroy" | "export" | "import";
  readonly size: number;
}

/** The slowest call meanwhile, and the duration of the work. */
export interface BulkAnswer {
  readonly slowestMs: number;
  readonly workMs: number;
  /** The most memory that the process had meanwhile, bytes. */
  readonly peakBytes: number;
}

const BATCH = 2000;

const { dataDir, work, size } = question<BulkQuestion>();
const file = join(dataDir, "agents.jsonl");
const mesh = await createMesh({
  kinds: moduleUrl("named/bulk-kinds"),
  dataDir,
  log: "silent",
});
const [large, other] = [mesh.get("ledger", "large"), mesh.get("ledger", "other")];
const state = new StateCodec().copyOf({ rows: 0, text: "x".repeat(1000) }, "state");

/** Straight into the store, which is several times faster than a call of each. */
function store(from: number, length: number): Promise<unknown> {
  const agents = Array.from({ length }, (_, i) => {
    const head = {
      name: `ledger:${from + i}`,
      version: 1,
      revision: 1,
      dueMs: Number.POSITIVE_INFINITY,
    };
    const record = createRecord(head, new Uint8Array(0), state);
    return { ...head, hash: hashOf(head.name), dueMs: undefined, record, profile: undefined };
  });
  return (mesh.named as NamedClient).store.save(agents);
}

async function backUp(): Promise<void> {
  const { named } = await writeBackup(join(dataDir, "backups"), {
    cut: (await mesh.liveCut()).cut,
    dataDir,
  });
  assert.equal(named?.ledger, size + 1);
}

async function destroy(): Promise<void> {
  await large.remove();
  await mesh.named.flush();
  assert.equal(await large.first(), undefined);
}

async function exportAll(): Promise<void> {
  let agents = 0;
  const lines = mesh.named.export("ledger", { onProgress: (now) => (agents = now.agents) });
  await pipeline(lines, createWriteStream(file));
  assert.equal(agents, size + 1);
}

async function importAll(): Promise<void> {
  assert.equal((await mesh.named.import(file)).agents, size);
}

function* linesToImport(): Iterable<string> {
  const state = { rows: 0, text: "x".repeat(1000) };
  for (let i = 0; i < size; i++)
    yield `${JSON.stringify({ kind: "ledger", key: String(i), state })}\n`;
}

// Synced, or the journal's first syncs would wait for the system to write this file.
if (work === "import") await pipeline(linesToImport(), createWriteStream(file, { flush: true }));
for (let from = 0; work !== "import" && from < size; from += BATCH) {
  const count = Math.min(BATCH, size - from);
  await (work === "destroy" ? large.append(count) : store(from, count));
}
await other.append(100);
await mesh.named.flush();
for (let i = 0; i < 200; i++) await other.first();

const startMs = performance.now();
let [slowestMs, workMs] = [0, 0];
let peakBytes = process.memoryUsage.rss();
const sampling = setInterval(() => {
  peakBytes = Math.max(peakBytes, process.memoryUsage.rss());
}, 50);
const works = { backup: backUp, destroy, export: exportAll, import: importAll };
const working = works[work]().finally(() => {
  clearInterval(sampling);
  workMs = performance.now() - startMs;
});
// The read needs the store, and the write the journal.
for (let i = 0; workMs === 0; i++) {
  const fromMs = performance.now();
  await (i % 2 === 0 ? other.first() : other.write(String(i)));
  slowestMs = Math.max(slowestMs, performance.now() - fromMs);
}
await working;
await mesh.stop();
answer({ slowestMs, workMs, peakBytes } satisfies BulkAnswer);
