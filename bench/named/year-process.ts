// Lets an agent wait in a test mesh, in a fresh process.
import assert from "node:assert/strict";
import { type TestMesh, testMesh } from "../../testing/index.ts";
import { answer, question } from "../harness/processes.ts";
import { usedBy } from "../harness/used.ts";
import { trial } from "./sleeping-kinds.ts";

/** The action that waits, and for how long. */
export interface YearQuestion {
  readonly action: "sleep" | "plan";
  readonly days: number;
}

const { action, days } = question<YearQuestion>();
const waitMs = days * 86_400_000;
const mesh: TestMesh = await testMesh({ kinds: { trial }, log: "silent" });

async function wait(key: string): Promise<void> {
  await mesh.get("trial", key, { oneWay: true })[action](waitMs);
  await mesh.advance(waitMs + 10_000);
  assert.equal(await mesh.get("trial", key).isEnded(), true);
}

await wait("warm-up");
const { coreMs } = await usedBy(() => wait("measured"));
await mesh.stop();
answer(coreMs);
