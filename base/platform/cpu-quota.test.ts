import { expect, test } from "vitest";
import { quotaCores, usableCores } from "./cpu-quota.ts";

const coresWith = (files) => quotaCores((path) => files[path]);

test("a container's quota is a share of cores", () => {
  const files = { "/proc/self/cgroup": "0::/\n", "/sys/fs/cgroup/cpu.max": "25000 100000\n" };
  expect(coresWith(files)).toBe(0.25);
});

test("the lowest quota above a service counts", () => {
  expect(
    coresWith({
      "/proc/self/cgroup": "0::/system.slice/mesh.service\n",
      "/sys/fs/cgroup/system.slice/mesh.service/cpu.max": "max 100000\n",
      "/sys/fs/cgroup/system.slice/cpu.max": "150000 100000\n",
      "/sys/fs/cgroup/cpu.max": "300000 100000\n",
    }),
  ).toBe(1.5);
});

test("version 1 of control groups has the quota in two files", () => {
  const files = {
    "/proc/self/cgroup": "3:cpuset:/other\n2:cpu,cpuacct:/docker/4f2a\n0::/\n",
    "/sys/fs/cgroup/cpu/docker/4f2a/cpu.cfs_quota_us": "50000\n",
    "/sys/fs/cgroup/cpu/docker/4f2a/cpu.cfs_period_us": "100000\n",
    "/sys/fs/cgroup/cpu/cpu.cfs_quota_us": "-1\n",
    "/sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
  };
  expect(coresWith(files)).toBe(0.5);
});

test("a system without control groups has no quota", () => {
  expect(coresWith({})).toBe(Number.POSITIVE_INFINITY);
});

test.each([
  [0.25, 0.25],
  [1.5, 1],
  [2, 2],
  [3.9, 3],
  [16, 8],
  [Number.POSITIVE_INFINITY, 8],
])("a quota of %d on eight cores counts as %d, whether or not Node applies it", (quota, cores) => {
  const applied = Math.min(8, Math.max(1, Math.floor(quota)));
  expect([usableCores(8, quota), usableCores(applied, quota)]).toEqual([cores, cores]);
});
