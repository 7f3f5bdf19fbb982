// The worker threads are created before the data directory is opened, so a start that fails has to end them.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Worker } from "node:worker_threads";
import { expect, onTestFinished, test } from "vitest";
import { createMesh } from "../../dist/index.js";

const PACKAGE = new URL("../../dist/index.js", import.meta.url);

function meshOptions() {
  const directory = mkdtempSync(join(tmpdir(), "mesh-early-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const kinds = join(directory, "kinds.mjs");
  writeFileSync(
    kinds,
    `import { defineKind } from "${PACKAGE}";
     export const lamp = defineKind({ state: () => ({}), actions: { on: () => true } });`,
  );
  return { kinds, dataDir: join(directory, "data"), workers: 2, log: "silent" } as const;
}

/** Records the threads that are created from now on. */
function watchThreads(): Worker[] {
  const threads: Worker[] = [];
  const add = (thread: Worker) => threads.push(thread);
  process.on("worker", add);
  onTestFinished(() => void process.off("worker", add));
  return threads;
}

function expectEnded(threads: readonly Worker[]): void {
  expect(threads.length).toBeGreaterThanOrEqual(2);
  expect(threads.filter(({ threadId }) => threadId >= 0)).toEqual([]);
}

test("a start on a locked data directory fails and leaves no thread", async () => {
  const options = meshOptions();
  const first = await createMesh(options);
  const threads = watchThreads();
  await expect(createMesh(options)).rejects.toMatchObject({ code: "MESH_DATA_IN_USE" });
  expectEnded(threads);
  expect(await first.get("lamp", "porch").on()).toBe(true);
  await first.stop();
});

test("a stop right after the start leaves no thread, and neither does a start on a corrupt store", async () => {
  const options = meshOptions();
  const threads = watchThreads();
  await (await createMesh(options)).stop();
  expectEnded(threads.splice(0));
  writeFileSync(join(options.dataDir, "journal", "agents.sqlite"), "no database".repeat(1_000));
  await expect(createMesh(options)).rejects.toMatchObject({ code: "MESH_STORE" });
  expectEnded(threads);
});
