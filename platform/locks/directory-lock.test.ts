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
import { ownLockText } from "./lock-holder.ts";

const folder = mkdtempSync(join(tmpdir(), "mesh-lock-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

test("a lock that another process has created but not yet written its name to is respected", async () => {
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

test("a lock that stays empty, as after a power cut, is taken over", () => {
  const path = join(folder, "empty");
  writeFileSync(path, "");
  const lock = lockFolder(path);
  expect(readFileSync(path, "utf8")).toContain(`${process.pid} `);
  lock.release();
});

function startTicksOf(pid) {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  return stat.slice(stat.lastIndexOf(")") + 2).split(" ")[19];
}

test.runIf(process.platform === "linux").each([
  ["garbled", () => "\0\0\0\0"],
  ["the id of an unrelated process", () => `${process.ppid}\n`],
  ["the id of a process that started at another time", () => `${process.ppid} 1\n`],
  ["from an earlier boot", () => `${process.ppid} ${startTicksOf(process.ppid)} another-boot\n`],
  ["the id of this process, which does not hold it", ownLockText],
])("a stale lock is taken over: %s", (name, text) => {
  const path = join(folder, name);
  writeFileSync(path, text());
  const lock = lockFolder(path);
  expect(readFileSync(path, "utf8")).toBe(ownLockText());
  lock.release();
});

test.runIf(process.platform === "linux")("the lock of a running 0.1.0 mesh is respected", () => {
  const path = join(folder, "released");
  writeFileSync(path, `${process.ppid} ${startTicksOf(process.ppid)}\n`);
  expect(() => lockFolder(path)).toThrow(`is in use by process ${process.ppid}`);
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
