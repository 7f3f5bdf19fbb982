/**
 * The entry point of the small bundle, which serves `help` and the commands for a running mesh. That bundle has its own
 * copy of each class, so it must load neither the runtime nor a user's code.
 */

import { runCommandLine } from "./command-line.ts";

/** Like `main`. Returns undefined, and has printed and changed nothing, if the command needs the whole package. */
export function remoteMain(argv: readonly string[]): Promise<number | undefined> {
  return runCommandLine(argv, undefined);
}
