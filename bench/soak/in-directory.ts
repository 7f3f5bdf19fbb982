import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { askProcess } from "../harness/processes.ts";

/** Like {@link askProcess}, but adds a temporary `directory` to the question, and deletes it afterward. */
export function askInDirectory<Answer>(
  name: string,
  question: object,
  limitMs: number,
): Promise<Answer> {
  const directory = mkdtempSync(join(tmpdir(), "soak-"));
  return askProcess<Answer>(name, { ...question, directory }, limitMs).finally(() =>
    rmSync(directory, { recursive: true, force: true }),
  );
}
