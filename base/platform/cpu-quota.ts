/** How many cores this process can use, given its CPU quota: `docker run --cpus`, or systemd's `CPUQuota`. */
import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { posix } from "node:path";
import { attempt } from "../coordination/primitives/values.ts";

const CGROUPS = "/sys/fs/cgroup";

/** Reads a system file; undefined if the system does not have it. */
export type ReadSystemFile = (path: string) => string | undefined;

const readSystemFile: ReadSystemFile = (path) => attempt(() => readFileSync(path, "latin1"));

/**
 * The cores that this process can keep busy: a whole number, or a fraction under a quota below one core. A larger quota
 * is rounded down, as `availableParallelism` does, which never reports less than one core.
 */
export function usableCores(
  available: number = availableParallelism(),
  quota: number = quotaCores(),
): number {
  return Math.min(available, quota < 1 ? quota : Math.floor(quota));
}

/** The lowest quota of this process's control group and of those above it, in cores; Infinity without one. */
export function quotaCores(read: ReadSystemFile = readSystemFile): number {
  const groups = read("/proc/self/cgroup") ?? "";
  const version2 = ancestorsOf(/^0::(.*)/m.exec(groups)?.[1]).map((group) =>
    read(posix.join(CGROUPS, group, "cpu.max"))?.split(" "),
  );
  const version1 = ancestorsOf(/^\d+:(?:.*,)?cpu(?:,.*)?:(.*)/m.exec(groups)?.[1]).map((group) =>
    ["quota", "period"].map((name) =>
      read(posix.join(CGROUPS, "cpu", group, `cpu.cfs_${name}_us`)),
    ),
  );
  // Without a quota, the files have "max" or -1.
  const cores = [...version2, ...version1].map((limit) => Number(limit?.[0]) / Number(limit?.[1]));
  return Math.min(...cores.filter((each) => each > 0));
}

/** The group and those above it. A container sees its own group as the root. */
function ancestorsOf(group = "/"): string[] {
  const parent = posix.dirname(group);
  return parent === group ? [group] : [group, ...ancestorsOf(parent)];
}
