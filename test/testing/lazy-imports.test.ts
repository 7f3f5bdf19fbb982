import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect, test } from "vitest";

const PROGRAM = fileURLToPath(new URL("../support/lazy-features.mjs", import.meta.url));

async function resultsWithDelay(delayMs) {
  const { stdout } = await promisify(execFile)(process.execPath, [PROGRAM, String(delayMs)]);
  return JSON.parse(stdout);
}

test("no result of a test mesh depends on how long the runtime's imports take", async () => {
  const [quick, slow] = await Promise.all([resultsWithDelay(0), resultsWithDelay(50)]);
  expect(slow).toEqual(quick);
  expect(slow).toEqual({
    add: { value: 1, tookMs: 0 },
    browse: { value: true, tookMs: 0 },
    model: { value: "hello", tookMs: 0 },
    destroy: { value: 1, tookMs: 0 },
  });
});
