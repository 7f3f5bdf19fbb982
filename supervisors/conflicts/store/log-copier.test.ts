import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { logFiles } from "../../../base/platform/files/data-paths.ts";
import { copyLog } from "./log-copier.ts";

test("a log that cannot be copied is reported with the database's reason", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "mesh-log-copy-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  writeFileSync(logFiles(dataDir).log, "x".repeat(9_000));
  await expect(copyLog(dataDir, mkdtempSync(join(dataDir, "copy-")))).rejects.toMatchObject({
    code: "MESH_CONFLICT_LOG",
    message: expect.stringMatching(/could not be copied: .*not a database/),
  });
}, 60_000);
