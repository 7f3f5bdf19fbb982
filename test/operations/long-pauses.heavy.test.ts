// A pause costs no compiled code. V8 names each function whose code a collection discards, so nothing is timed.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";

const PROGRAM = fileURLToPath(new URL("../support/pause-between-operations.mjs", import.meta.url));
/** What every operation runs for each agent. Without kept objects, a collection discards all of these. */
const FOR_EACH_AGENT =
  /SectorCoordinator|OpenParts|PartSender|PartTurns|ActRunner|ArrivalPlanner|SectorProgress|ActBatch|Burst|OperationTurns/;

/** The functions that the collections have deoptimized. `control` is one that they must. */
async function discardedIn(fleet) {
  const dataDir = mkdtempSync(join(tmpdir(), "pause-"));
  // V8 drops what does not fit into a pipe, so the trace goes to a file.
  const trace = join(mkdtempSync(join(tmpdir(), "trace-")), "trace");
  const file = openSync(trace, "w");
  const child = spawn(
    process.execPath,
    ["--trace-deopt", "--allow-natives-syntax", PROGRAM, fleet, dataDir],
    { stdio: ["ignore", file, "inherit"] },
  );
  closeSync(file);
  expect(await once(child, "close")).toEqual([0, null]);
  const stdout = readFileSync(trace, "utf8");
  expect(stdout).toMatch(/\nPAUSE.*\nEND/s);
  const pause = stdout.slice(stdout.indexOf("\nPAUSE"), stdout.indexOf("\nEND"));
  const lines = pause.matchAll(/marking dependent code.*<SharedFunctionInfo ?([^>]*)>/g);
  return [...new Set(Array.from(lines, ([, name]) => name))];
}

test.each([
  ["fixed", 30],
  ["awaiting", 30],
  ["named", 40],
  // Most of these are Node's own code for HTTP, whose objects the mesh cannot keep.
  ["adapters", Number.POSITIVE_INFINITY],
])("a collection between operations on %s agents discards little code", async (fleet, most) => {
  const names = await discardedIn(fleet);
  expect(names).toContain("control");
  expect(names.filter((name) => FOR_EACH_AGENT.test(name))).toEqual([]);
  expect(names.length, names.join(" ")).toBeLessThan(most);
});
