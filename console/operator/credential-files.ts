/**
 * The credentials in a data directory, in files that only their owner can read.
 *
 *   operators/operators.json     { version, isCopy?, operators }
 *   operators/break-glass.json   { version, isCopy?, salt, nonce, encrypted secret + tag, time step of the last code }
 *
 * `isCopy` marks a copy of what the nodes share. A single node reads such a file like any other, and drops the mark
 * when it changes the file.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { readIfPresent, replaceFile } from "../../base/platform/files/atomic-write.ts";
import { ConsoleError, errorMessageOf } from "../terminal/exit.ts";
import type { Credentials, Operator, SealedSecret } from "./credentials.ts";
import { ROLES, type Role } from "./role.ts";

/** The contents of the files. */
export interface StoredCredentials {
  readonly all: Credentials;
  /** Without the copies. */
  readonly own: Credentials;
}

/** Where a data directory has its operators. */
export const operatorsPath = (dataDir: string): string =>
  join(dataDir, "operators", "operators.json");
/** Where it has its break-glass secret. */
export const breakGlassPath = (dataDir: string): string =>
  join(dataDir, "operators", "break-glass.json");

/** Throws CONSOLE_OPERATORS or CONSOLE_BREAK_GLASS for a damaged file: damage must not disable authentication. */
export function readCredentials(dataDir: string): StoredCredentials {
  const { operators, isCopy } = readOperators(operatorsPath(dataDir));
  const secret = readBreakGlass(breakGlassPath(dataDir));
  return {
    all: { operators, breakGlass: secret?.breakGlass },
    own: {
      operators: isCopy ? [] : operators,
      breakGlass: secret?.isCopy ? undefined : secret?.breakGlass,
    },
  };
}

/** Writes the files whose contents differ from `before`, or both without it. Throws the file system's error. */
export function writeCredentials(
  dataDir: string,
  { operators, breakGlass }: Credentials,
  { before, isCopy }: { readonly before?: Credentials; readonly isCopy?: true },
): void {
  const write = (path: string, contents: object): void =>
    replaceFile(
      path,
      Buffer.from(`${JSON.stringify({ version: 1, isCopy, ...contents }, null, 2)}\n`),
    );
  if (operators !== before?.operators) write(operatorsPath(dataDir), { operators });
  if (before !== undefined && breakGlass === before.breakGlass) return;
  if (breakGlass) write(breakGlassPath(dataDir), breakGlass);
  else rmSync(breakGlassPath(dataDir), { force: true });
}

/** Throws CONSOLE_OPERATORS for a damaged file. */
export function readOperators(path: string): { operators: readonly Operator[]; isCopy: boolean } {
  const invalid = (why: string): Error => new ConsoleError("CONSOLE_OPERATORS", `${path}: ${why}`);
  let document: unknown;
  try {
    const text = readIfPresent(path);
    if (text === undefined) return { operators: [], isCopy: false };
    document = JSON.parse(text);
  } catch (error) {
    throw invalid(`expected operators as JSON: ${errorMessageOf(error)}`);
  }
  const { operators, isCopy } = (document ?? {}) as { operators?: unknown; isCopy?: unknown };
  if (Array.isArray(operators) && operators.every(isOperator))
    return { operators, isCopy: isCopy === true };
  throw invalid("expected operators, got something else");
}

/** Throws CONSOLE_BREAK_GLASS for a damaged file. */
export function readBreakGlass(
  path: string,
): { breakGlass: SealedSecret; isCopy: boolean } | undefined {
  const text = attempt(() => readIfPresent(path), "");
  if (text === undefined) return undefined;
  const { salt, nonce, sealed, lastStep, isCopy } = attempt(() => JSON.parse(text)) ?? {};
  const isWhole = [salt, nonce, sealed].every((each) => typeof each === "string");
  if (isWhole && Number.isSafeInteger(lastStep))
    return { breakGlass: { salt, nonce, sealed, lastStep }, isCopy: isCopy === true };
  throw new ConsoleError(
    "CONSOLE_BREAK_GLASS",
    `${path}: expected a file written by operators break-glass`,
  );
}

function isOperator(value: unknown): value is Operator {
  const { name, role, authenticators } = (value ?? {}) as Record<string, unknown>;
  return (
    typeof name === "string" &&
    ROLES.includes(role as Role) &&
    Array.isArray(authenticators) &&
    authenticators.every(
      (each) =>
        typeof each?.id === "string" &&
        typeof each?.publicKey === "string" &&
        Number.isSafeInteger(each?.counter) &&
        Array.isArray(each?.transports),
    )
  );
}
