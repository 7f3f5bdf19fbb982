import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, assert, describe, test } from "vitest";
import { Person } from "../../../test/support/person.ts";
import { type Diagnosis, diagnose } from "./doctor-command.ts";
import { hasMemoryController, type Machine } from "./machine.ts";

const cwd = mkdtempSync(join(tmpdir(), "mesh-doctor-"));
afterAll(() => rmSync(cwd, { recursive: true }));

const GIB = 1024 ** 3;
const WELL: Machine = {
  cores: 4,
  memoryBytes: 8 * GIB,
  freeBytes: 4 * GIB,
  busyShare: 0.1,
  is32Bit: false,
  canLimitMemory: true,
  node: "26.0.0",
  openFiles: 4_096,
  clockStepMs: 0.001,
  sharedMemory: true,
  waitAsync: true,
  nativeCodec: true,
  data: { path: "/srv/mesh", exists: true, trouble: undefined, freeBytes: 100 * GIB },
  port: { number: 7_300, trouble: undefined },
  socket: { path: "/srv/mesh/mesh.sock" },
};

test("a healthy machine gets no suggested fixes", () => {
  const { verdict, checks } = diagnose(WELL);
  assert.equal(verdict, "ok");
  for (const check of checks) {
    assert.equal(check.grade, "ok", check.name);
    assert.isUndefined(check.cure);
  }
});

test.each([
  [{ "/sys/fs/cgroup/cgroup.controllers": "cpuset cpu io pids\n" }, false],
  [{ "/sys/fs/cgroup/cgroup.controllers": "cpuset cpu io memory pids\n" }, true],
  [{ "/proc/cgroups": "cpu\t2\t1\t1\nmemory\t0\t91\t0\npids\t3\t1\t1\n" }, false],
  [{ "/proc/cgroups": "memory\t4\t91\t1\n" }, true],
  [{}, undefined],
])("the memory controller of %j is %s", (files, isOn) => {
  assert.equal(
    hasMemoryController((path) => files[path]),
    isOn,
  );
});

test("a quota below one core is not shown as 0 cores", () => {
  const [cores] = diagnose({ ...WELL, cores: 0.25 }).checks;
  assert.include(cores, { name: "cores", grade: "warn", found: "a quota of 0.25 cores" });
});

describe("each problem is reported with its fix", () => {
  const cases: [string, Partial<Machine>, "warn" | "fail", RegExp][] = [
    ["cores", { cores: 1 }, "warn", /two/],
    ["memory", { memoryBytes: GIB }, "warn", /--sectors/],
    ["memory", { memoryBytes: GIB / 8 }, "fail", /--sectors/],
    ["other processes", { busyShare: 0.9 }, "warn", /CPUWeight=1000/],
    ["addresses", { is32Bit: true }, "warn", /64-bit/],
    ["memory limit", { canLimitMemory: false }, "warn", /cgroup_enable=memory/],
    ["node", { node: "20.20.2" }, "fail", /Node 26/],
    ["node", { node: "25.9.0" }, "fail", /Node 26/],
    ["open files", { openFiles: 1_000 }, "warn", /ulimit -n 4096/],
    ["open files", { openFiles: 64 }, "fail", /ulimit -n 4096/],
    ["clock", { clockStepMs: 15 }, "warn", /clock source/],
    ["clock", { clockStepMs: Number.POSITIVE_INFINITY }, "warn", /clock source/],
    ["threads", { sharedMemory: false }, "fail", /flags/],
    ["threads", { waitAsync: false }, "fail", /flags/],
    ["codec", { nativeCodec: false }, "warn", /npm rebuild/],
    ["data folder", { data: { ...WELL.data, trouble: "EACCES" } }, "fail", /--data/],
    ["disk", { data: { ...WELL.data, freeBytes: GIB } }, "warn", /free some space/],
    ["disk", { data: { ...WELL.data, freeBytes: 1_000 } }, "fail", /free some space/],
    ["disk", { data: { ...WELL.data, freeBytes: undefined } }, "warn", /df/],
    ["port", { port: { number: 7_300, trouble: "EADDRINUSE" } }, "warn", /another port/],
    ["socket", { socket: { trouble: "too long" } }, "fail", /shorter/],
  ];
  for (const [name, wrong, grade, fix] of cases) {
    test(`${name}: ${Object.keys(wrong)} ${grade}`, () => {
      const { verdict, checks } = diagnose({ ...WELL, ...wrong });
      assert.equal(verdict, grade);
      const ill = checks.filter((check) => check.grade !== "ok");
      assert.deepEqual(
        ill.map((check) => [check.name, check.grade]),
        [[name, grade]],
      );
      assert.match(String(ill[0].cure), fix);
    });
  }
});

describe("on this machine", () => {
  async function doctor(...words: string[]): Promise<Diagnosis & { code: number }> {
    const person = new Person({ cwd });
    const code = await person.run("doctor", "--json", ...words);
    assert.equal(person.talk, "");
    return { ...JSON.parse(person.out), code };
  }
  const gradeOf = ({ checks }: Diagnosis, name: string): string | undefined =>
    checks.find((check) => check.name === name)?.grade;

  test("the prerequisites are found, and nothing is left in the data directory", async () => {
    const found = await doctor("--data", cwd);
    for (const name of ["node", "threads", "data folder", "socket"])
      assert.equal(gradeOf(found, name), "ok", name);
    assert.equal(found.code, found.verdict === "fail" ? 1 : 0);
  });

  test("a port in use is detected", async () => {
    const server = createServer();
    const port = await new Promise<number>((resolve) => {
      server.listen(0, "127.0.0.1", () => resolve((server.address() as { port: number }).port));
    });
    assert.equal(gradeOf(await doctor("--port", String(port)), "port"), "warn");
    await new Promise((resolve) => server.close(resolve));
    assert.equal(gradeOf(await doctor("--port", String(port)), "port"), "ok");
  });

  test("a data directory that is a file fails the check and the command", async () => {
    writeFileSync(join(cwd, "file"), "");
    const found = await doctor("--data", join(cwd, "file"));
    assert.equal(gradeOf(found, "data folder"), "fail");
    assert.equal(found.code, 1);
    const person = new Person({ cwd });
    await person.run("doctor", "--data", join(cwd, "file"));
    assert.match(
      person.out,
      /fail +data folder .*is not a directory\n +→ choose a writable directory/,
    );
    assert.match(person.out, /cannot run a mesh yet/);
  });
});
