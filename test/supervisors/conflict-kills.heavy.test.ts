import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, assert, test } from "vitest";
import { SqliteLog } from "../../supervisors/conflicts/store/sqlite-log.ts";
import { printedSeed, randomOf } from "../support/mesh.ts";
import { sizeOf } from "../support/release-check.ts";

/** Number of kills; set `CONFLICT_KILLS=100` for more than CI has time for. */
const KILLS = Number(process.env.CONFLICT_KILLS ?? sizeOf({ usual: 5, release: 10 }));
/** Latest moment of a kill after the first conflict is recorded, ms. */
const LATEST_MS = 150;

const dataDir = mkdtempSync(join(tmpdir(), "mesh-kills-"));
afterAll(() => rmSync(dataDir, { recursive: true, force: true }));

/** Ids that a process printed before it was killed `afterMs` after the first. */
function killedAfter(afterMs: number): Promise<readonly string[]> {
  const script = fileURLToPath(new URL("../support/conflict-teller.mjs", import.meta.url));
  const child = spawn(process.execPath, [script, dataDir], { stdio: ["ignore", "pipe", "pipe"] });
  let printed = "";
  let said = "";
  let armed = false;
  child.stderr.setEncoding("utf8").on("data", (text) => {
    said += text;
  });
  child.stdout.setEncoding("utf8").on("data", (text) => {
    printed += text;
    if (armed) return;
    armed = true;
    setTimeout(() => child.kill("SIGKILL"), afterMs);
  });
  return new Promise((resolve, reject) => {
    child.on("close", (_code, signal) => {
      // The last line may have been cut by the kill.
      if (signal === "SIGKILL") resolve(printed.split("\n").slice(0, -1));
      else reject(new Error(`it ended by itself: ${said}`));
    });
  });
}

test(`${KILLS} processes killed while recording conflicts lose no recorded conflict`, async () => {
  const seed = printedSeed();
  const random = randomOf(seed);
  const recorded: string[] = [];
  for (let kill = 0; kill < KILLS; kill++) {
    const ids = await killedAfter(Math.floor(random() * LATEST_MS));
    assert.isNotEmpty(ids);
    recorded.push(...ids);
    const log = new SqliteLog(dataDir, { toRead: true });
    const verification = log.verify();
    assert.isTrue(verification.ok, `seed ${seed}, kill ${kill}: ${verification.fault}`);
    const there = new Set(log.list({ limit: 1e9 }).map(({ record }) => record.conflictId));
    const missing = recorded.filter((id) => !there.has(id));
    assert.isEmpty(missing, `seed ${seed}, kill ${kill}`);
    log.close();
  }
}, 300_000);
