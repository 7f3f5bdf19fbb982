import { randomUUID } from "node:crypto";
import { rm, stat, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";

/**
 * Rejects with the file system's error if no backup could be written to `directory`. A missing directory is tested by
 * its nearest parent and is not created, because it may be a disk that is mounted later.
 */
export async function assertWritable(directory: string): Promise<void> {
  const probe = join(directory, `.probe-${randomUUID()}`);
  try {
    await writeFile(probe, "\n", { flag: "wx", mode: 0o600 });
  } catch (error) {
    if (Object(error).code !== "ENOENT" || dirname(directory) === directory) throw error;
    if (await stat(directory).then(Boolean, () => false)) throw error;
    await assertWritable(dirname(directory));
  } finally {
    await rm(probe, { force: true }).catch(() => {});
  }
}
