import { mkdir } from "node:fs/promises";
import { dirname } from "node:path";

/**
 * Creates a directory and any missing parents. Node's recursive `mkdir` never returns where the system refuses with
 * ENOENT although the parent exists, as under /proc.
 */
export async function makeFolder(path: string, mode = 0o777): Promise<void> {
  const make = (): Promise<void> =>
    mkdir(path, mode).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== "EEXIST") throw error;
    });
  try {
    await make();
  } catch (error) {
    const above = dirname(path);
    if ((error as NodeJS.ErrnoException).code !== "ENOENT" || above === path) throw error;
    await makeFolder(above, mode);
    await make();
  }
}
