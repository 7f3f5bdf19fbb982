/** A member's restart command, and the warning of one that could not start. */
import { canRun } from "../../../base/platform/run-command.ts";
import type { Member } from "./options.ts";

/** The program and its arguments, with the member's key in place of `{key}`; empty without `restart`. */
export function restartCommandOf(key: string, restart: readonly string[] = []): string[] {
  return restart.map((word) => word.split("{key}").join(key));
}

/** Emits a process warning for each program that is missing, which would otherwise show only in an outage. */
export function warnOfMissingPrograms(kind: string, members: readonly Member[]): void {
  const programs = new Set(
    members.flatMap(({ key, restart }) => restartCommandOf(key, restart).slice(0, 1)),
  );
  const problems = new Set([...programs].filter((program) => !canRun(program)).map(problemOf));
  for (const problem of problems)
    process.emitWarning(`remoteKinds.${kind}.http: restart: ${problem}`, {
      code: "MESH_RESTART_PROGRAM",
    });
}

/** Quotes only the first word, because a whole command line could contain a password. */
function problemOf(program: string): string {
  const [first, ...others] = program.split(/\s+/);
  return others.length === 0
    ? `"${first}" is not found or not executable; correct it, or give its full path`
    : `"${first} …" is no program; make each argument an item of the list, as in [docker, restart, "{key}"]`;
}
