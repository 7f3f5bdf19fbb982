// A file that cannot be read or written is never taken for one that is absent or done.
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { JOURNAL_BATCHES, JOURNAL_CONTROL_WORDS } from "../../mailbox/layout.ts";
import { assertReplaceable } from "../freeze/cut-file.ts";
import { ExtentFile } from "./journal-extent.ts";
import { openJournalFiles } from "./journal-files.ts";
import { isCopied, JournalTail } from "./journal-tail.ts";

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "mesh-unreadable-"));
});
afterEach(() => rmSync(directory, { recursive: true }));

/** A link to itself, which even root cannot open. */
function unreadable(name: string): string {
  symlinkSync(name, join(directory, name));
  return join(directory, name);
}

test("a batch without a copy is released only once the marker that says so is on disk", () => {
  const files = openJournalFiles(directory);
  const control = new Int32Array(new SharedArrayBuffer(JOURNAL_CONTROL_WORDS * 4));
  const start = { segment: 1, offset: 0 };
  const retries: (() => void)[] = [];
  let isFailing = true;
  const replace = (name: string, bytes: Uint8Array): void => {
    if (isFailing) throw new Error("EMFILE");
    files.replace(name, bytes);
  };
  const tail = new JournalTail("j", { ...files, replace }, control, start, (_, retry) => {
    retries.push(retry);
    return () => retries.pop();
  });
  tail.copied(true);
  Atomics.store(control, JOURNAL_BATCHES, 1);
  tail.written({ segment: 1, offset: 100, batches: 1 });

  tail.copied(false);
  expect(isCopied(control)).toBe(false);
  isFailing = false;
  retries[0]();
  expect(isCopied(control)).toBe(true);
  expect(new JournalTail("j", files, control, start).wasAlone).toBe(true);
});

test("a segment that cannot be opened does not count as compacted away", () => {
  const files = openJournalFiles(directory);
  expect(files.part("gone", 0, 1)).toBeUndefined();
  unreadable("segment");
  expect(() => files.part("segment", 0, 1)).toThrow("ELOOP");
});

test("an unreadable record of the extent does not turn off the check for lost data", () => {
  mkdirSync(join(directory, "extent.json"));
  expect(() => new ExtentFile(directory).check({ segments: [] }, undefined)).toThrow(
    /extent\.json cannot be read.*EISDIR.*delete it/,
  );
});

test("a path that cannot be examined is not replaced by a frozen mesh", async () => {
  await assertReplaceable(join(directory, "new.mesh"));
  await expect(assertReplaceable(unreadable("old.mesh"))).rejects.toThrow("ELOOP");
});
