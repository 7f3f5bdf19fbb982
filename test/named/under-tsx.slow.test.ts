import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { temporaryDirectory } from "../support/named.ts";

test("under node --import tsx, an async action that awaits nothing is answered", async () => {
  const [main, kinds] = ["../../dist/index.js", "../agents/group-kinds.mjs"].map((path) =>
    JSON.stringify(new URL(path, import.meta.url)),
  );
  const program = join(temporaryDirectory(), "main.mjs");
  writeFileSync(
    program,
    `import { createMesh } from ${main};
     const mesh = await createMesh({ kinds: new URL(${kinds}), maxActive: 8, workers: 1, log: "silent" });
     await mesh.get("lamp", "porch").flash("red");
     console.log((await mesh.all("lamp", { timeoutMs: 20_000 }).hang("no key")).ready);
     await mesh.stop();`,
  );
  const { stdout } = await promisify(execFile)(process.execPath, ["--import", "tsx", program]);
  expect(stdout.trim()).toBe("1");
});
