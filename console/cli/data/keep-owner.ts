/**
 * A command that root runs leaves files that the app's user can open. The command itself stays root, because its input
 * and output may be files of root.
 */
import { existsSync, readdirSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { attempt } from "../../../base/coordination/primitives/values.ts";
import { filesOfRoot, giveNewFiles, identityOf } from "../../../base/platform/files/ownership.ts";
import { JOURNAL_DIRECTORY } from "../../../storage/journal/journal-files.ts";
import { type FrontEnd, say } from "../../command/front-end.ts";
import { beforeProcessEnds } from "../../command/stop-signals.ts";
import { errorMessageOf } from "../../terminal/exit.ts";
import { escapeControls } from "../../terminal/text-width.ts";

/**
 * At disposal, or when the process ends, gives what root has meanwhile created in `dataDir` to the app's user. That is
 * the owner of its journal, or without one of the directory or its parent, or else of the `source` that it is filled from.
 * Undefined unless root runs this, and the app's user is another.
 */
export function keepOwner(
  frontEnd: FrontEnd,
  dataDir: string,
  source?: string,
): Disposable | undefined {
  if (process.geteuid?.() !== 0) return undefined;
  let top = dataDir;
  while (!existsSync(dirname(top))) top = dirname(top);
  const journal = join(dataDir, JOURNAL_DIRECTORY);
  const isNew = !existsSync(dataDir);
  const hints = existsSync(journal) ? [journal] : [isNew ? dirname(top) : dataDir, source];
  const owner = hints
    .map((path) => attempt(() => statSync(path as string)))
    .find((each) => each?.uid);
  // A root without its privileges, as in some containers, can neither read nor write there.
  const earlier = owner && attempt(() => filesOfRoot(top));
  if (owner === undefined || earlier === undefined) return undefined;
  // An empty volume belongs to root, and the app's user has to write there.
  if (
    source !== undefined &&
    attempt(() => readdirSync(dataDir))?.every((name) => name === "lost+found")
  )
    earlier.delete(identityOf(statSync(dataDir)));
  const give = (): void => {
    try {
      giveNewFiles(top, earlier, owner);
    } catch (error) {
      const fix = escapeControls(`chown -R ${owner.uid}:${owner.gid} ${dataDir}`);
      say(frontEnd, `some files still belong to root (${errorMessageOf(error)}); run ${fix}`);
    }
  };
  const ending = beforeProcessEnds(frontEnd, give);
  return {
    [Symbol.dispose]() {
      ending[Symbol.dispose]();
      give();
    },
  };
}
