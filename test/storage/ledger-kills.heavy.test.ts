// Stored accounts pay each other in real processes, which are killed, stopped, restored from a backup and given other trees.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { commandLine } from "../support/embedded.ts";
import { temporaryDirectory } from "../support/named.ts";
import { sizeOf } from "../support/release-check.ts";
import { Auditor, treeOf, WAYS } from "../support/stored-ledger.mjs";

const PROGRAM = fileURLToPath(new URL("../support/ledger-process.mjs", import.meta.url));
const ROUNDS = sizeOf({ usual: 1, release: 6 });

/** Runs one life of the process, and returns its lines. */
async function live(plan) {
  const child = spawn(process.execPath, [PROGRAM, JSON.stringify(plan)], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  onTestFinished(() => void child.kill("SIGKILL"));
  const [output, ended] = await Promise.all([text(child.stdout), once(child, "close")]);
  expect(ended).toEqual(plan.end === "kill" ? [null, "SIGKILL"] : [0, null]);
  return output
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
}

test.each([
  ["small states", 0, {}],
  ["states of 60 kB and small mailboxes", 60_000, { mailbox: { maxMessages: 8 } }],
])("the ledger holds with %s", { timeout: 600_000 }, async (_, stateBytes, given) => {
  const root = temporaryDirectory();
  const options = { ...given, dataDir: join(root, "data") };
  const auditor = new Auditor();
  let [tree, backup] = [treeOf(4), undefined];
  async function run(plan) {
    const ms = 300 + Math.random() * 600;
    for (const [kind, ...facts] of await live({ options, tree, stateBytes, ms, ...plan }))
      if (kind === "backup") [backup] = facts;
      else auditor.note(kind, ...facts);
  }
  for (let round = 1; round <= ROUNDS; round++) {
    await run({ end: "kill" });
    await run({ end: "kill", killsWorkers: true });
    await run({ end: "stop" });
    tree = treeOf(4, 3 + round);
    await run({ end: "kill", backUpTo: join(root, "backups") });
  }
  await run({ end: "stop", ms: 0 });
  expect(auditor.violations).toEqual([]);
  for (const way of WAYS) expect(auditor.paid[way] > 0, way).toBe(way !== "thrown");
  expect(Math.min(auditor.answered.size, auditor.emitted.size)).toBeGreaterThan(0);

  options.dataDir = join(root, "restored");
  await commandLine(options.dataDir, `restore ${backup}`);
  const lines = await live({ options, tree, stateBytes, end: "stop", ms: 0 });
  const [, books] = lines.find(([kind]) => kind === "books");
  auditor.startOver(books);
  expect([auditor.violations, books.paid.plain > 0]).toEqual([[], true]);
});
