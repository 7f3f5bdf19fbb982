import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, assert, beforeAll, describe, test } from "vitest";
import type { Mesh } from "../base/api/mesh/mesh-api.ts";
import { openSqlite } from "../base/platform/databases/sqlite.ts";
import { logFiles } from "../base/platform/files/data-paths.ts";
import { SqliteLog } from "../supervisors/conflicts/store/sqlite-log.ts";
import { conflict, resolved } from "../test/support/conflict-log-contract.ts";
import { startMesh, until } from "../test/support/mesh.ts";
import { Person } from "../test/support/person.ts";
import { COMMANDS } from "./cli/commands.ts";
import { readWords } from "./command/arguments.ts";
import { meshCommandNamed, runOnMesh } from "./command/line.ts";
import { UsageError } from "./terminal/exit.ts";
import { styleFor } from "./terminal/style.ts";

const root = mkdtempSync(join(tmpdir(), "mesh-conflicts-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));
const plain = styleFor({ isTTY: false } as never, {});
const LONG = "x".repeat(300);
const A = "sector-1/cluster-1/agent-1";

describe("with a stopped mesh", () => {
  const dataDir = join(root, "left");
  const broken = join(root, "broken");
  beforeAll(() => {
    for (const folder of [dataDir, broken]) {
      const log = new SqliteLog(folder);
      log.append([conflict(1), conflict(2, { type: "HASH_MISMATCH", priority: 4 }), resolved(1)]);
      log.close();
    }
    const db = openSqlite(logFiles(broken).log);
    db.exec("DROP TRIGGER log_no_delete");
    db.exec("DELETE FROM log WHERE seq = 2");
    db.close();
  });

  const cases: [string[], number, RegExp][] = [
    [["list"], 0, /^CONFLICT .*\nconflict-2 .*HASH_MISMATCH +4 +open.*\nconflict-1 .*resolved/],
    [[], 0, /conflict-1/],
    [["list", "--priority", "4"], 0, /^CONFLICT .*\nconflict-2 [^\n]*\n$/],
    [["list", "--state", "resolved"], 0, /^CONFLICT .*\nconflict-1 [^\n]*\n$/],
    [["list", "--type", "temporal_paradox"], 0, /no conflicts match/],
    [["list", "--last", "1ms", "--limit", "5"], 0, /conflict-1/],
    [["show", "conflict-1"], 0, /expected +–\n[\s\S]*resolved by mesh/],
    [["verify"], 0, /the log is intact: 3 entries/],
    [["show", "conflict-9"], 1, /^$/],
    [["resolve", "conflict-2"], 69, /^$/],
  ];
  for (const [words, code, out] of cases) {
    test(`conflicts ${words.join(" ")} --data exits with ${code}`, async () => {
      const person = new Person({ cwd: root });
      assert.equal(await person.run("conflicts", ...words, "--data", dataDir), code, person.talk);
      assert.match(person.out, out);
      if (code !== 0) return;
      const machine = new Person({ cwd: root });
      assert.equal(await machine.run("conflicts", ...words, "--data", dataDir, "--json"), 0);
      assert.doesNotThrow(() => JSON.parse(machine.out));
    });
  }

  test("conflicts verify exits with 1 when the log was modified", async () => {
    const person = new Person({ cwd: root });
    assert.equal(await person.run("conflicts", "verify", "--data", broken), 1);
    assert.match(person.out, /NOT intact: entry 2: missing/);
  });

  test("a directory without a log is reported", async () => {
    const person = new Person({ cwd: root });
    assert.equal(await person.run("conflicts", "--data", join(root, "none")), 69);
    assert.match(person.talk, /there is no conflict log/);
  });
});

describe("with a running mesh", () => {
  let mesh: Mesh;
  let ids: readonly string[];
  /** Progress messages from the commands. */
  const said: string[] = [];
  beforeAll(async () => {
    mesh = await startMesh("conflict-reporting");
    for (const conflictingData of [undefined, `\u001b[2J${LONG}`, 3])
      mesh.tell(A, { do: "conflict", detail: { type: "HASH_MISMATCH", conflictingData } });
    await until("reviews", async () => (await mesh.inbox.list()).length === 3);
    await until("all said", async () =>
      (await mesh.conflicts.list()).every(({ state }) => state === "review"),
    );
    ids = (await mesh.conflicts.list()).map(({ record }) => record.conflictId).reverse();
  });
  afterAll(() => mesh.stop({ deadlineMs: 0 }));

  /** Runs a command line on the mesh, as the control socket would. */
  async function run(name: string, ...words: string[]): Promise<{ out: string; failed: boolean }> {
    const command = meshCommandNamed(COMMANDS, name);
    const { args } = readWords(command, words);
    const { signal } = new AbortController();
    const data = await runOnMesh(COMMANDS, mesh, name, args, signal, (word) => said.push(word));
    return { out: command.render(data, plain), failed: command.failed(data) };
  }

  test("an operator can resolve conflicts", async () => {
    const { out, failed } = await run(
      "conflicts",
      ...["resolve", ids[0], "--outcome", "mended", "--value", '{"a": 1}', "--by", "anna"],
    );
    assert.isFalse(failed);
    assert.match(out, /^resolved by anna at .*, HUMAN_REVIEW: mended\n {2}value: \{"a":1\}/);
    const again = await run("conflicts", "resolve", ids[0], "--method", "reroute").catch(String);
    assert.include(again, "is already decided, by anna: mended");
    assert.isTrue((await run("conflicts", "resolve", ids[0], "--method", "human_review")).failed);
    const kept = await run("conflicts", "resolve", ids[0], "--keep", "expected").catch(String);
    assert.include(kept, "has no expected value");
    assert.match((await run("conflicts", "verify")).out, /is intact/);
  });

  test("quarantine lists, shows, exports and discards, each once", async () => {
    assert.match((await run("quarantine")).out, new RegExp(`${ids[1]} .* B`));
    assert.match((await run("quarantine", "--limit", "1")).out, /the newest 1 of 3/);
    assert.isTrue((await run("quarantine", "discard", "conflict-9", "--and-older")).failed);
    assert.match((await run("quarantine", "show", ids[1])).out, /value +"\\u001b\[2Jx+"/);
    const { out } = await run("quarantine", "release", ids[1], "--to", "caller");
    assert.equal(out, JSON.stringify(`\u001b[2J${LONG}`), "whole: it is held no more");
    assert.isFalse((await run("quarantine", "discard", ids[2], "--reason", "noise")).failed);
    assert.isTrue((await run("quarantine", "discard", ids[2])).failed);
    await mesh.freeze("all", { file: false });
    const released = run("quarantine", "release", ids[0]);
    await until("it says why it waits", () => /the mesh is frozen.*thaw/.test(said.join()));
    await mesh.thaw();
    assert.match((await released).out, /redelivered to its agent/);
    assert.match(
      (await run("quarantine", "list", "--limit", "1")).out,
      /no conflict data is quarantined|CONFLICT/,
    );
  });

  test("the inbox lists, shows, takes comments and decides", async () => {
    const item = `review-${ids[1]}`;
    // A reviewer may have days to decide, and returns after a few.
    const days = / +conflict-review +open +(\d{4}-\d\d-\d\dT\S+Z +){2}/.source;
    assert.match((await run("inbox")).out, new RegExp(`${item}${days}`));
    assert.match((await run("conflicts")).out, /\nconflict-\S+ +\d{4}-\d\d-\d\dT/);
    await run("inbox", "comment", item, "--comment", "looking", "--by", "bert");
    assert.match((await run("inbox", "show", item)).out, /comment .* bert: looking/);
    assert.match((await run("inbox", "deny", item, "--by", "anna")).out, /state +denied by anna/);
    assert.notMatch((await run("inbox")).out, new RegExp(item));
    assert.match((await run("inbox", "--all")).out, new RegExp(`${item} .*denied`));
  });

  test("route allow names the conflict that still holds a source", async () => {
    const source = "sector-3/cluster-1/agent-1";
    mesh.tell(source, { do: "sendTorn", to: A, payload: "other", hash: "00" });
    const held = await until("the hold", () => mesh.route.list()[0]);
    const { out, failed } = await run("route", "allow", source);
    assert.isTrue(failed);
    assert.include(out, `${source} stays excluded until ${held?.conflictId} is resolved`);
  });

  for (const [name, ...words] of [
    ["conflicts", "show"],
    ["conflicts", "list", "conflict-1"],
    ["conflicts", "list", "--by", "anna"],
    ["conflicts", "resolve", "conflict-1", "--method", "reroute", "--outcome", "x"],
    ["conflicts", "resolve", "conflict-1", "--keep", "expected", "--value", "1"],
    ["quarantine", "release", "conflict-1", "--and-older"],
    ["quarantine", "release"],
    ["quarantine", "list", "conflict-1"],
    ["quarantine", "discard", "conflict-1", "--to", "agent"],
    ["inbox", "approve"],
    ["inbox", "comment", "item"],
    ["inbox", "show", "item", "--all"],
  ]) {
    test(`${name} ${words.join(" ")} is a usage error`, async () => {
      const error = await run(name, ...words).catch((refusal) => refusal);
      assert.instanceOf(error, UsageError);
    });
  }
});
