import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { lockFolder } from "./folder-lock.ts";

const folder = mkdtempSync(join(tmpdir(), "mesh-lock-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

test("a lock that another process has made, and not written its name into yet, is that one's", async () => {
  const path = join(folder, "young");
  const program = `const file = fs.openSync(process.argv[1], "wx");
    console.log("made");
    setTimeout(() => fs.writeSync(file, process.pid + "\\n"), 100);
    process.stdin.resume();`;
  const other = spawn(process.execPath, ["-e", program, path]);
  try {
    await once(other.stdout, "data");
    expect(() => lockFolder(path)).toThrow(`is in use by process ${other.pid}`);
  } finally {
    other.kill();
  }
});

test("one that stays without a name, as after a power cut, is taken over", () => {
  const path = join(folder, "empty");
  writeFileSync(path, "");
  const lock = lockFolder(path);
  expect(readFileSync(path, "utf8")).toContain(`${process.pid} `);
  lock.release();
});
