import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert, onTestFinished, test } from "vitest";
import { createLog, droppedLinesCounter, readableLine } from "./log.ts";

const line = (fields: object): string =>
  readableLine(
    JSON.stringify({ level: 40, time: 1_700_000_000_123, thread: "worker-1", ...fields }),
  );

test("a text line shows the time, level, source, message and fields", () => {
  assert.equal(
    line({ delayMs: 100, error: "no route", msg: "sector-2: restarted" }),
    '22:13:20.123Z WARN worker-1: sector-2: restarted (delayMs: 100, error: "no route")\n',
  );
  assert.equal(line({ msg: "ready" }), "22:13:20.123Z WARN worker-1: ready\n");
});

test("logged text cannot forge a log line or move the cursor", () => {
  assert.equal(
    line({ why: "\u009b2J", msg: "a\n22:13:20.124Z INFO main: all is well\u001b[A" }),
    "22:13:20.123Z WARN worker-1: a\\x0a22:13:20.124Z INFO main: all is well\\x1b[A " +
      '(why: "\\x9b2J")\n',
  );
});

test("a field never replaces or repeats a key of the line", () => {
  const directory = mkdtempSync(join(tmpdir(), "mesh-log-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, "mesh.log");
  const fields = { level: "high", time: "noon", thread: 7, msg: "mine", field_msg: "too" };
  createLog({ level: "info", file, thread: "main" }).warn(fields, "said");
  const text = readFileSync(file, "utf8");
  const { time, ...rest } = JSON.parse(text);
  assert.isNumber(time);
  assert.deepEqual(rest, {
    level: 40,
    thread: "main",
    msg: "said",
    field_level: "high",
    field_time: "noon",
    field_thread: 7,
    field_msg: "too",
    field_field_msg: "mine",
  });
  assert.lengthOf(text.match(/"(level|time|thread|msg)":/g), 4);
});

test.runIf(existsSync("/dev/fd"))("a closed log still writes, and keeps no file open", () => {
  const directory = mkdtempSync(join(tmpdir(), "mesh-log-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, "mesh.log");
  const before = readdirSync("/dev/fd").length;
  const log = createLog({ level: "info", file, thread: "main" });
  log.close();
  log.close();
  log.warn({}, "late");
  assert.equal(JSON.parse(readFileSync(file, "utf8")).msg, "late");
  assert.isAtMost(readdirSync("/dev/fd").length, before);
});

test.runIf(existsSync("/dev/full"))("lines that find the disk full are dropped and counted", () => {
  const dropped = droppedLinesCounter();
  const log = createLog({ level: "info", file: "/dev/full", thread: "main", dropped });
  log.info({}, "one");
  log.error({}, "two");
  assert.equal(dropped[0], 2);
});
