/** A thread's log: NDJSON, or human-readable lines when it is written to a terminal. */

import { createRequire } from "node:module";
import { isatty } from "node:tty";
import { describeError, type ErrorDetails, formatError } from "../../api/actor/error-details.ts";
import type { Log } from "../../api/actor/ports.ts";
import { attempt } from "../../coordination/primitives/values.ts";
import { type LogDestination, openLogDestination } from "./log-destination.ts";
import { RecentLog } from "./recent-log.ts";
import { harmlessJson } from "./terminal-safe-json.ts";

/** Where and how much a thread logs. */
export interface LogOptions {
  readonly level: "debug" | "info" | "warn" | "error" | "silent";
  /** A file; stderr when absent. */
  readonly file: string | undefined;
  /** Whether the messages that agents receive are logged, including their contents. */
  readonly bodies?: boolean;
  /** `main`, `worker-1`, … */
  readonly thread: string;
  /** Counts the lines of all threads that could not be written: see {@link droppedLinesCounter}. */
  readonly dropped?: Int32Array;
  /** Keeps the newest lines of all threads, for `mesh.logs()`: see {@link RecentLog}. */
  readonly recent?: SharedArrayBuffer;
}

/** A log that may have a file open. A worker's files are closed when its thread ends. */
export interface ClosableLog extends Log {
  /** Closes the file. Later lines are still written. */
  close(): void;
}

const STDERR = 2;
/** Keys that every line has. A field of the same name is written as `field_level` and so on. */
const OWN_KEYS = ["level", "time", "thread", "msg"] as const;

/** A counter of dropped log lines that threads can share; its one word is read with `Atomics.load`. */
export function droppedLinesCounter(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(4));
}

const SILENT: ClosableLog = { debug() {}, info() {}, warn() {}, error() {}, close() {} };

/** A thread that has not logged loads pino after this long, ms, because later it may be out of file descriptors. */
const LOAD_AFTER_MS = 1_000;
const LEVELS = ["debug", "info", "warn", "error"] as const;

/** Loads pino lazily, because loading it adds a fifth to a thread's start time. */
function loadPino(): typeof import("pino") {
  return createRequire(import.meta.url)("pino");
}

/**
 * Creates a pino log that writes synchronously to its file descriptor. A worker's asynchronous output would pass
 * through main's event loop and be lost when the worker dies. A line that cannot be written is dropped and counted, and
 * the next successful line is followed by a warning with the count.
 */
export function createLog(options: LogOptions): ClosableLog {
  const { level, file, dropped } = options;
  if (level === "silent") return SILENT;
  const destination = openLogDestination(file);
  let opened: Log | undefined;
  const open = (): Log | undefined => {
    // If that fails, the next line retries.
    opened ??= attempt(() => openPino(options, destination));
    return opened;
  };
  setTimeout(open, LOAD_AFTER_MS).unref();
  const log = { ...SILENT, close: destination.close };
  for (const name of LEVELS.slice(LEVELS.indexOf(level)))
    log[name] = (...line) => {
      const target = open();
      if (target !== undefined) target[name](...line);
      else if (dropped !== undefined) Atomics.add(dropped, 0, 1);
    };
  return log;
}

function openPino(
  { level, file, thread, dropped, recent }: LogOptions,
  { write: writeLine }: LogDestination,
): Log {
  const { pino } = loadPino();
  const isRead = file === undefined && isatty(STDERR);
  const written = isRead ? readableLine : harmlessJson;
  const kept = recent && new RecentLog(recent);
  let unreported = 0;
  const write = (line: string): void => {
    kept?.add(line);
    if (!writeLine(written(line))) {
      unreported++;
      if (dropped !== undefined) Atomics.add(dropped, 0, 1);
    } else if (unreported > 0 && writeLine(written(gapLine(line, unreported)))) unreported = 0;
  };
  return pino(
    {
      level,
      base: { thread },
      // pino knows only `err`, and would write an Error under this name as `{}`.
      serializers: { error: (value) => (value instanceof Error ? describeError(value) : value) },
      hooks: {
        logMethod(given, method) {
          given[0] = withoutOwnKeys(given[0], given.length > 1) as never;
          method.apply(this, given);
        },
      },
    },
    { write },
  );
}

/** The warning about dropped lines, with the time and thread of the line before it. */
function gapLine(line: string, lines: number): string {
  const { time, thread } = JSON.parse(line) as Line;
  const level = loadPino().levels.values.warn;
  const msg = "log lines were dropped because the log could not be written";
  return `${JSON.stringify({ level, time, thread, lines, msg })}\n`;
}

/** Renames fields that would repeat a key of the line. Without a message, pino takes a field `msg` for it. */
function withoutOwnKeys(fields: unknown, hasMessage: boolean): unknown {
  if (typeof fields !== "object" || fields === null || fields instanceof Error) return fields;
  let renamed = fields as Record<string, unknown>;
  for (const key of OWN_KEYS) {
    if (!Object.hasOwn(renamed, key) || (key === "msg" && !hasMessage)) continue;
    const { [key]: value, ...others } = renamed;
    let name = `field_${key}`;
    while (Object.hasOwn(others, name)) name = `field_${name}`;
    renamed = { ...others, [name]: value };
  }
  return renamed;
}

/**
 * A line of the log for people:
 *
 *     14:03:07.512Z WARN worker-1: sector-2/cluster-1/agent-4: restarted (delayMs: 100, error: "no route")
 */
export function readableLine(line: string): string {
  const { time, level, thread, msg = "", ...fields } = JSON.parse(line) as Line;
  const at = new Date(time).toISOString().slice("2026-11-24T".length);
  const trace = traceOf(fields);
  const facts = Object.entries(fields).map(([name, value]) => `${name}: ${JSON.stringify(value)}`);
  const more = facts.length === 0 ? "" : ` (${facts.join(", ")})`;
  const name = loadPino().levels.labels[level].toUpperCase();
  return `${shown(`${at} ${name} ${thread}: ${msg}${more}`)}\n${trace}`;
}

/** Removes the `exception` field and returns it as lines, indented so that none can pass for a log entry. */
function traceOf(fields: { exception?: unknown }): string {
  try {
    const details = fields.exception as ErrorDetails | undefined;
    if (typeof details?.stack !== "string") return "";
    const lines = formatError(details).split("\n");
    delete fields.exception;
    return lines.map((line) => `    ${shown(line)}\n`).join("");
  } catch {
    // An agent's own field of that name.
    return "";
  }
}

interface Line {
  readonly time: number;
  readonly level: number;
  readonly thread: string;
  readonly msg?: string;
}

/** Escapes control characters, so that text from agents cannot move the cursor or forge log lines. */
function shown(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
  return text.replaceAll(/[\u0000-\u001f\u007f-\u009f]/g, (letter) => {
    return `\\x${letter.charCodeAt(0).toString(16).padStart(2, "0")}`;
  });
}
