/** The HTTP access token: generated at each start, or kept in a file. */
import { randomBytes } from "node:crypto";
import { closeSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { isDiskFull } from "../../base/platform/files/disk-full.ts";
import { exposedMode, privateFileFix } from "../../base/platform/files/private-file.ts";
import { decodeTextFile, TextEncodingError } from "../../base/platform/files/text-file.ts";
import { ConsoleError, codeOf, errorMessageOf } from "../terminal/exit.ts";

const TOKEN_BYTES = 32;
/** Shorter tokens could be brute-forced. */
const MIN_LENGTH = 32;
const MAX_LENGTH = 512;

/** 256 random bits as base64url. */
export function randomToken(): string {
  return randomBytes(TOKEN_BYTES).toString("base64url");
}

/**
 * Reads the token from a file, or creates the file with a random token. Throws ConsoleError if other users can access
 * the file or it holds no valid token.
 */
export function tokenFromFile(path: string, option = "http-token-file"): string {
  const invalid = (problem: string): ConsoleError =>
    new ConsoleError("CONSOLE_TOKEN", `${option}: ${problem}`);
  let file: number;
  try {
    file = openSync(path, "r");
  } catch (error) {
    if (codeOf(error) !== "ENOENT") throw invalid(`${path}: ${errorMessageOf(error)}`);
    const token = randomToken();
    try {
      writeFileSync(path, `${token}\n`, { mode: 0o600, flag: "wx" });
    } catch (error) {
      // An empty token file would stop every later start.
      if (isDiskFull(error)) rmSync(path, { force: true });
      throw invalid(`${path}: ${errorMessageOf(error)}`);
    }
    return token;
  }
  try {
    const token = decodeTextFile(readFileSync(file), path).trim();
    // Stat the open file, not the path, which may have been replaced.
    const mode = exposedMode(file, path)?.toString(8);
    if (mode !== undefined)
      throw invalid(
        `expected a file that only its owner can read, got mode ${mode} (${privateFileFix(path)})`,
      );
    if (/^[\w.~+/=-]+$/.test(token) && token.length >= MIN_LENGTH && token.length <= MAX_LENGTH)
      return token;
    const expected = `a token of ${MIN_LENGTH} to ${MAX_LENGTH} letters, digits and -._~+/=`;
    throw invalid(`expected ${expected} in ${path}, got ${token.length} characters`);
  } catch (error) {
    throw error instanceof TextEncodingError ? invalid(error.message) : error;
  } finally {
    closeSync(file);
  }
}
