// Real threads on a disk whose sync does not return until the test allows it.
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { agentModule } from "../support/mesh.ts";

const PRELOAD = fileURLToPath(new URL("../support/held-disk.cjs", import.meta.url));
const built = (path: string) => JSON.stringify(new URL(`../../dist/${path}`, import.meta.url).href);

/** Runs a script beside a `mesh` whose disk is held, and returns what the script passes to `report`. */
function runOnHeldDisk(options: object, stateBytes: number, script: string) {
  const dataDir = mkdtempSync(join(tmpdir(), "slow-disk-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  const all = { ...options, agent: agentModule("padded-state").href, dataDir, log: "silent" };
  const whole = `
    import { setTimeout as sleep } from "node:timers/promises";
    import { createMesh } from ${built("index.js")};
    const mesh = await createMesh({ ...${JSON.stringify(all)}, workers: 2 });
    const report = (found) => console.log(JSON.stringify(found));
    holdDisk(true);
    ${script}
    await mesh.stop();
  `;
  const run = spawnSync(process.execPath, ["--input-type=module", "--eval", whole], {
    env: { ...process.env, BYTES: `${stateBytes}`, NODE_OPTIONS: `--require "${PRELOAD}"` },
    encoding: "utf8",
    timeout: 100_000,
  });
  expect(run.stderr).toBe("");
  return JSON.parse(run.stdout);
}

test("30,000 agents prepare and act during one sync, and only the result waits for it", () => {
  const found = runOnHeldDisk(
    {},
    200,
    `let ready = 0;
    let hasResult = false;
    let acts = 0;
    mesh.on("emit", () => acts++);
    const result = mesh.cascade(
      { payload: { prepare: true }, at: "in 5s" },
      { windowMs: 60_000, onProgress: (progress) => { if (progress.sectors === 100) ready = progress.ready; } },
    );
    result.then(() => (hasResult = true));
    while (ready === 0) await sleep(20);
    while (acts < 30_000) await sleep(20);
    const held = { ready, acts, hasResult, syncMs: mesh.journal.status().syncMs };
    holdDisk(false);
    report({ held, acted: (await result).acting.count });`,
  );
  expect(found).toMatchObject({
    held: { ready: 30_000, acts: 30_000, hasResult: false },
    acted: 30_000,
  });
  expect(found.held.syncMs).toBeGreaterThan(250);
});
