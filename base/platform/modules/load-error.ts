/** Helpers that add the source location to errors from loading users' modules. */

import { readFileSync } from "node:fs";
import { basename } from "node:path";
import { fileURLToPath } from "node:url";
import { runInNewContext } from "node:vm";
import { thrownMessage } from "../../api/actor/error-details.ts";
import { attempt } from "../../coordination/primitives/values.ts";

const MAX_MESSAGE = 2000;
/** File name of the script that {@link addSourceLine} runs. */
const RETHROWER = "mesh-rethrow";
/** The line that Node puts above the stack of a syntax error. */
const SOURCE_LINE = /^((?:file:|\/|[A-Z]:\\).*:\d+)\n/;
const FRAME = /^\s+at (?:async )?(?:.*?\()?((?:file:|\/|[A-Z]:\\).*:\d+:\d+)\)?$/gm;
const NOT_FOUND = /^Cannot find (?:module|package) '(.+?)' imported from (.+)/;

const MAIN_THREAD_HINT =
  "this native add-on cannot run on worker threads, so use it on the main thread: see docs/raspberry-pi.md#hardware";

/** This package's root directory. This file is either a source below it or part of a chunk in its `dist`. */
const ROOT = fileURLToPath(import.meta.url).replace(
  /^(.*[\\/])(?:dist[\\/].*\.js|base[\\/]platform[\\/].*\.ts)$/,
  "$1",
);
/** The built code, and the sources that its source maps point to. */
const OWN =
  /^(?:(?:dist|actors|base|console|features|mailbox|operations|runtime|storage|supervisors|testing)[\\/]|create-mesh\.ts)/;

/** Enables source maps for modules loaded from now on, unless Node was started with them disabled. */
export function enableSourceMaps(): void {
  const flags = [...process.execArgv, process.env.NODE_OPTIONS ?? ""];
  if (!flags.some((flag) => flag.includes("--no-enable-source-maps")))
    process.setSourceMapsEnabled(true);
}

/** `file:line:column` of each frame of an error's stack that is in a file, the innermost first. */
export function framesOf(error: unknown): string[] {
  return Array.from(stackOf(error).matchAll(FRAME), ([, place]) => pathOf(place));
}

/** Whether such a frame is in this package's own code. */
export function isOwnFrame(frame: string): boolean {
  return frame.startsWith(ROOT) && OWN.test(frame.slice(ROOT.length));
}

/** The message of an error that loading a module threw, followed by its file and line where they are known. */
export function loadErrorText(error: unknown): string {
  const message = thrownMessage(error, MAX_MESSAGE);
  if (error instanceof SyntaxError) addSourceLine(error);
  const frames = framesOf(error).filter((frame) => !isOwnFrame(frame));
  const place =
    SOURCE_LINE.exec(stackOf(error))?.[1] ??
    importOf(message) ??
    frames.find((frame) => !frame.includes("node_modules")) ??
    // A loader such as tsx names the place in its message, and its frames are its own.
    (/:\d+:\d+/.test(message) ? undefined : frames[0]);
  const text = place === undefined ? message : `${message} (at ${pathOf(place)})`;
  return message.includes("did not self-register") ? `${text}; ${MAIN_THREAD_HINT}` : text;
}

/**
 * Node knows the location of a syntax error in an ES module, but adds it to the stack only when the error leaves a
 * script or ends the process.
 */
function addSourceLine(error: SyntaxError): void {
  const stack = stackOf(error);
  try {
    runInNewContext("throw error", { error }, { filename: RETHROWER });
  } catch {
    if (stackOf(error).startsWith(RETHROWER)) error.stack = stack;
  }
}

/** Finds the line of a failed import, because Node names only the file. */
function importOf(message: string): string | undefined {
  const [, missing, importer] = NOT_FOUND.exec(message) ?? [];
  if (missing === undefined) return undefined;
  const lines = attempt(() => readFileSync(pathOf(importer), "utf8"), "").split("\n");
  const name = basename(missing).replaceAll(/\W/g, "\\$&");
  const specifier = new RegExp(`\\b(?:from|import)\\W+(?:[^"']*/)?(?<=["'/])${name}["'/]`);
  const line = lines.findIndex((each) => specifier.test(each));
  return line < 0 ? undefined : `${importer}:${line + 1}`;
}

function stackOf(error: unknown): string {
  const stack = attempt(() => (error as Error).stack);
  return typeof stack === "string" ? stack : "";
}

function pathOf(place: string): string {
  return attempt(() => fileURLToPath(place), place);
}
