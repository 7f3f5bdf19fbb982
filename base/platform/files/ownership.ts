/** Finds the files of root in a directory of another user, and gives them to that user. */
import {
  closeSync,
  constants,
  existsSync,
  fchownSync,
  fstatSync,
  openSync,
  readdirSync,
  type Stats,
} from "node:fs";
import { join } from "node:path";

const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = constants;
/** Entries that have gone, or have been replaced by a link, since they were listed. */
const GONE: readonly unknown[] = ["ENOENT", "ELOOP", "ENOTDIR"];

/** A user and a group. */
export type Owner = Pick<Stats, "uid" | "gid">;

/** The identities of root's files and directories in `directory`, itself included. Throws the error of the file system. */
export function filesOfRoot(directory: string): Set<string> {
  const found = new Set<string>();
  walk(directory, O_RDONLY, (_, file) => {
    if (file.uid === 0) found.add(identityOf(file));
  });
  return found;
}

/** Gives root's files and directories there to `owner`, except those in `earlier`. Throws the error of the file system. */
export function giveNewFiles(directory: string, earlier: ReadonlySet<string>, owner: Owner): void {
  walk(directory, O_RDONLY, (descriptor, file) => {
    // A hard link may lead to any file of the system.
    const isOnlyHere = file.isDirectory() || file.nlink === 1;
    if (file.uid === 0 && isOnlyHere && !earlier.has(identityOf(file)))
      fchownSync(descriptor, owner.uid, owner.gid);
  });
}

/** What tells a file from all others, under any name. */
export function identityOf({ dev, ino }: Stats): string {
  return `${dev} ${ino}`;
}

/** The user can change the directory meanwhile, so this works on descriptors, and follows no link inside it. */
function walk(path: string, flags: number, visit: (descriptor: number, file: Stats) => void): void {
  let descriptor: number | undefined;
  try {
    descriptor = openSync(path, flags | O_NONBLOCK);
    const file = fstatSync(descriptor);
    if (file.isDirectory()) {
      const opened = existsSync("/proc/self/fd") ? `/proc/self/fd/${descriptor}` : path;
      for (const entry of readdirSync(opened, { withFileTypes: true }))
        if (entry.isFile() || entry.isDirectory())
          walk(join(opened, entry.name), O_RDONLY | O_NOFOLLOW, visit);
    }
    visit(descriptor, file);
  } catch (error) {
    if (!GONE.includes((error as NodeJS.ErrnoException).code)) throw error;
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}
