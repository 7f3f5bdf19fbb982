/** Decides whether a file is private enough to hold a secret. */
import { fchmodSync, fstatSync, statSync } from "node:fs";
import { dirname } from "node:path";

const SET_GROUP_ID = 0o2000;

/** How to make a secret file acceptable, for error messages. */
export function privateFileFix(path: string): string {
  return `chmod 600 ${path}, or mount it with mode 0440`;
}

/** Whether a directory of this mode gives its group to new files, as a Kubernetes volume with `fsGroup` does. */
export function isGroupDirectory(mode: number): boolean {
  return (mode & SET_GROUP_ID) !== 0;
}

/**
 * The permission bits of an open file if they are too wide for a secret; otherwise undefined. Besides the owner, the
 * group may read a file that is provided to this process: a read-only one, such as a Kubernetes Secret, or one of root.
 *
 * Kubernetes may also add the group's rights to every file of a volume when it mounts it. This takes them back.
 */
export function exposedMode(file: number, path: string): number | undefined {
  const { mode, uid, gid } = fstatSync(file);
  const bits = mode & 0o777;
  const own = process.geteuid?.();
  if (own === undefined || (bits & 0o077) === 0) return undefined;
  const isProvided = (bits & 0o200) === 0 || (uid === 0 && own !== 0);
  if (isProvided && (bits & 0o037) === 0) return undefined;
  const directory = statSync(dirname(path));
  if (bits !== 0o660 || uid !== own || gid !== directory.gid || !isGroupDirectory(directory.mode))
    return bits;
  fchmodSync(file, 0o600);
  return undefined;
}
