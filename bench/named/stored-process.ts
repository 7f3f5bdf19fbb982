// Fills a data directory with stored counters, or starts a mesh on it and activates some, in a fresh process.
import assert from "node:assert/strict";
import { hashOf } from "../../actors/thread/names.ts";
import { createMesh } from "../../index.ts";
import type { NamedClient } from "../../named/client.ts";
import { createRecord } from "../../named/state/record.ts";
import { StateCodec } from "../../named/state/state-codec.ts";
import type { StoredAgent } from "../../named/stores/store.ts";
import { answer, question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";
import { liveBytes } from "../harness/used.ts";
import type * as kinds from "./kinds.ts";

/** Without `active`, the process only stores the agents. */
export interface StoredQuestion {
  readonly dataDir: string;
  readonly stored: number;
  readonly active?: number;
}

/** The time until the mesh has answered its first call, and the resident memory once the agents are active. */
export interface StoredAnswer {
  readonly startMs: number;
  readonly rssBytes: number;
}

const BATCH = 10_000;
const OUTSTANDING = 1_000;

const { dataDir, stored, active } = question<StoredQuestion>();
const codec = new StateCodec();
const beganMs = performance.now();
const mesh = await createMesh<typeof kinds>({
  kinds: moduleUrl("named/kinds"),
  dataDir,
  log: "silent",
});

/** Counter `i` has the count `i`. */
function counterOf(i: number): StoredAgent {
  const head = { name: `counter:${i}`, version: 1, revision: 1, dueMs: Number.POSITIVE_INFINITY };
  const record = createRecord(head, new Uint8Array(0), codec.copyOf({ count: i }, "state"));
  return { ...head, hash: hashOf(head.name), dueMs: undefined, record, profile: undefined };
}

/** Straight into the store, which is several times faster than a call of each. */
async function fill(): Promise<null> {
  for (let from = 0; from < stored; from += BATCH) {
    const length = Math.min(BATCH, stored - from);
    const agents = Array.from({ length }, (_, i) => counterOf(from + i));
    await (mesh.named as NamedClient).store.save(agents);
  }
  return null;
}

/** Changes counters that are spread evenly over the store. */
async function activate(count: number): Promise<StoredAnswer> {
  assert.equal(await mesh.get("counter", "1").add(0), 1);
  const startMs = performance.now() - beganMs;
  const step = Math.floor(stored / count);
  const lanes = Array.from({ length: OUTSTANDING }, async (_, lane) => {
    for (let i = lane * step; i < count * step; i += OUTSTANDING * step)
      assert.equal(await mesh.get("counter", String(i)).add(1), i + 1);
  });
  await Promise.all(lanes);
  const { counter } = await mesh.named.counts();
  assert.equal(counter.stored, stored);
  assert.ok(counter.active >= count);
  return { startMs, rssBytes: liveBytes().resident };
}

const result = await (active === undefined ? fill() : activate(active));
await mesh.stop();
answer(result);
