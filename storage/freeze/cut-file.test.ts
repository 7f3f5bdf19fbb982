import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert, test } from "vitest";
import { readCut } from "./cut-file.ts";

test.skipIf(process.platform === "win32")(
  "a file that reports no size is not read, because it may be endless",
  async () => {
    const folder = mkdtempSync(join(tmpdir(), "mesh-cut-"));
    const empty = join(folder, "empty.mesh");
    writeFileSync(empty, "");
    for (const path of [empty, folder, "/dev/zero"])
      assert.match(
        String(await readCut(path).catch(String)),
        /expected a frozen mesh, found something else/,
      );
    rmSync(folder, { recursive: true });
  },
);
