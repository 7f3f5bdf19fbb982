import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { lockFolder } from "./directory-lock.ts";

const folder = mkdtempSync(join(tmpdir(), "mesh-lock-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

test.each([
  ["empty", ""],
  ["garbled", "\0\0\0\0"],
  ["the id of a live process", `${process.ppid} \n`],
])("a file that a crash has left does not lock: %s", (name, text) => {
  const path = join(folder, name);
  writeFileSync(path, text);
  const lock = lockFolder(path);
  expect(readFileSync(path, "utf8")).toContain(`${process.pid} `);
  lock.release();
});

test.each(["a-file", "a-file/below"])("a directory that cannot be created is named: %s", (name) => {
  writeFileSync(join(folder, "a-file"), "kept");
  expect(() => lockFolder(join(folder, name, "lock"))).toThrow(
    expect.objectContaining({
      code: "MESH_DATA_UNWRITABLE",
      message: expect.stringContaining(
        `dataDir: cannot create the directory ${join(folder, name)}`,
      ),
    }),
  );
  expect(readFileSync(join(folder, "a-file"), "utf8")).toBe("kept");
});

test("a lock of this process is not taken over by way of a symbolic link", () => {
  const lock = lockFolder(join(folder, "real", "lock"));
  symlinkSync(join(folder, "real"), join(folder, "link"));
  expect(() => lockFolder(join(folder, "link", "lock"))).toThrow("another mesh in this process");
  lock.release();
});

test("a holder whose process id means nothing here keeps its lock until it is killed", async () => {
  const path = join(folder, "container");
  const program = `(await import(process.argv[1])).lockFolder(process.argv[2]);
    console.log("locked");
    process.stdin.resume();`;
  const module = new URL("./directory-lock.ts", import.meta.url).href;
  const flags = ["--import", "tsx", "--input-type=module"];
  const other = spawn(process.execPath, [...flags, "-e", program, module, path]);
  try {
    await once(other.stdout, "data");
    expect(() => lockFolder(path)).toThrow(`is in use by process ${other.pid}`);
    // The id of another container's process is either unused here, or that of an unrelated process.
    for (const pid of [4194305, process.pid]) {
      writeFileSync(path, `${pid} 1\n`);
      expect(() => lockFolder(path)).toThrow("possibly in another container");
    }
  } finally {
    other.kill("SIGKILL");
  }
  await once(other, "exit");
  lockFolder(path).release();
}, 30_000);

test("a garbled file does not keep the kernel from locking, and a release leaves no file", () => {
  const directory = mkdtempSync(join(folder, "garbled-"));
  writeFileSync(join(directory, "lock.kernel-lock"), "x".repeat(5000));
  lockFolder(join(directory, "lock")).release();
  expect(readdirSync(directory)).toEqual([]);
});
