import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert, describe, test } from "vitest";
import type { AuditStore } from "../../base/api/services/store-api.ts";
import type { Threats } from "../../base/api/services/threat-api.ts";
import { onwardClock } from "../../base/platform/clock.ts";
import { FakeMesh } from "../../test/support/fake-mesh.ts";
import { operatorsCommand } from "../catalog/operators-command.ts";
import { COMMANDS } from "../cli/commands.ts";
import { checkArguments } from "../command/command.ts";
import { addressOf } from "../http/principal.ts";
import { withoutSecrets } from "./audit-entry.ts";
import { Authorizer } from "./authorizer.ts";
import { Challenges } from "./challenges.ts";
import { LONGEST_LOCK_MS, LockOut, MAX_LOCKED_NAMES } from "./lock-out.ts";
import { LoginSessions, MAX_SESSIONS } from "./login-sessions.ts";
import { ownerOf, RefusedError, type Role } from "./role.ts";
import { stepDigest } from "./step-digest.ts";

describe("the permission that a command needs", () => {
  const rows: readonly (readonly [string, Record<string, unknown>, Role, boolean])[] = [
    ["status", {}, "observe", false],
    ["audit", {}, "observe", false],
    ["kill", { target: "worker-1", dryRun: true }, "observe", false],
    ["circuits", {}, "observe", false],
    ["circuits", { action: "trip", target: "sector-1" }, "operate", false],
    ["tell", { address: "sector-1", message: 1 }, "operate", false],
    ["freeze", {}, "operate", false],
    ["cascade", { verb: "act", select: "sector-7" }, "operate", false],
    ["cascade", { verb: "sync" }, "operate", false],
    ["cascade", { verb: "act" }, "operate", true],
    ["scatter", { verb: "act", select: "all" }, "operate", true],
    ["restart", { address: "lamp:*", reset: true }, "admin", true],
    ["restart", { address: "lamp:*", restore: "reset-1" }, "admin", true],
    ["restart", { address: "lamp:*" }, "operate", false],
    ["restart", { address: "lamp:*", reset: true, dryRun: true }, "observe", false],
    ["restart", { address: "lamp:porch", reset: true }, "operate", false],
    ["thaw", {}, "admin", true],
    ["kill", { target: "worker-1" }, "admin", true],
    ["scale", { action: "add", count: 30 }, "operate", false],
    ["scale", { action: "remove", count: 30 }, "admin", true],
    ["quarantine", { action: "discard", id: "c" }, "admin", true],
    ["keys", {}, "observe", false],
    ["keys", { action: "revoke", scope: "all" }, "admin", true],
    ["stop", {}, "admin", true],
    ["stop", { dryRun: true }, "observe", false],
    ["logs", {}, "operate", false],
    ["fork", {}, "operate", false],
    ["fork", { agent: "./other.js" }, "admin", true],
    ["operators", {}, "observe", false],
    ["operators", { action: "invite", name: "a" }, "admin", true],
    ["sessions", { action: "kill", which: "all" }, "admin", false],
  ];

  test.each(rows)("%s %o is %s, step-up %s", (name, args, role, stepUp) => {
    const command = COMMANDS.find((each) => each.name === name);
    assert.deepEqual(command?.needs === "mesh" && command.needOf(args), { role, stepUp });
  });

  test("is at least operate for any command that can change the mesh", () => {
    for (const command of COMMANDS)
      if (
        command.needs === "mesh" &&
        !["logs", "dashboard", "export", "check"].includes(command.name)
      )
        assert.equal(command.role === "observe", !command.changes, command.name);
  });
});

test("an operator's baseline is sent to watchers, at once and by each later process", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "mesh-operators-"));
  const begin = (): { authorizer: Authorizer; told: unknown[] } => {
    const told: unknown[] = [];
    const authorizer = new Authorizer({ dataDir });
    const { threats, mesh } = new FakeMesh();
    const enrol: Threats["enrol"] = (name, usual) => void told.push([name, usual]);
    authorizer.watchedBy({ on: mesh.on.bind(mesh), threats: { ...threats, enrol } });
    return { authorizer, told };
  };
  const first = begin();
  const key = { id: "a", publicKey: "b", counter: 0, aaguid: "", transports: [], isSynced: false };
  await first.authorizer.logins.operators.enrol("alice", "admin", { ...key, enrolledMs: 0 });
  assert.isFalse(await first.authorizer.logins.operators.limit("bob", {}));
  assert.isTrue(
    await first.authorizer.logins.operators.limit("alice", { from: ["10.0.0.7"], hours: [8, 18] }),
  );
  const usual = ["alice", { origins: ["http 10.0.0.7"], hours: [8, 18] }];
  assert.deepEqual(first.told, [usual]);
  assert.deepEqual(begin().told, [usual]);
  // In any notation: a dual-stack server sees the last address as IPv6.
  const from = ["2001:DB8:0::7", "::ffff:10.0.0.7"];
  assert.isTrue(await first.authorizer.logins.operators.limit("alice", { from }));
  const places = from.map((remoteAddress) => addressOf({ socket: { remoteAddress } } as never));
  assert.deepEqual(places, ["2001:db8::7", "10.0.0.7"]);
  const origins = places.map((place) => `http ${place}`);
  assert.deepEqual(first.told.pop(), ["alice", { origins }]);
  assert.isTrue(
    await first.authorizer.logins.operators.limit("alice", { from: ["10.0.0.7"], hours: [8, 18] }),
  );
  const byName = { action: "limit", name: "alice", from: "10.0.0.7,desk.example.com" };
  assert.throws(() => checkArguments(operatorsCommand, byName), /got "desk.example.com"/);
  // Enrolling another authenticator leaves the baseline unchanged.
  const again = begin();
  await again.authorizer.logins.operators.enrol("alice", "admin", {
    ...key,
    id: "c",
    enrolledMs: 0,
  });
  assert.deepEqual(begin().told, [usual]);
  rmSync(dataDir, { recursive: true });
});

describe("the copy of an audit log in a store", () => {
  const store = (): AuditStore & { readonly has: number[]; isAway: boolean } => {
    const has: number[] = [];
    const entries: unknown[] = [];
    return {
      has,
      isAway: false,
      add(entry) {
        has.push((entry as { number: number }).number);
        entries.unshift(entry);
      },
      async list(limit) {
        if (this.isAway) throw new Error("unreachable");
        return entries.slice(0, limit).map((entry) => ({ entry }));
      },
    };
  };
  const settled = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, 5));

  test("has the entries written before the mesh ran and while the store was down, once and in order", async () => {
    let nowMs = 0;
    const authorizer = new Authorizer({ nowMs: () => nowMs });
    const log = (): void => authorizer.access("login", "alice", {});
    const shared = store();
    shared.isAway = true;
    log();
    authorizer.shareWith(shared);
    await settled();
    log();
    assert.deepEqual(shared.has, []);
    shared.isAway = false;
    nowMs = 60_000;
    log();
    log();
    await settled();
    log();
    assert.deepEqual(shared.has, [1, 2, 3, 4, 5]);
    // Another process continues the same log.
    authorizer.shareWith(shared);
    await settled();
    log();
    assert.deepEqual(shared.has, [1, 2, 3, 4, 5, 6]);
  });
});

test("failures cause no delay at first, then a doubling one, and the failure history is bounded", () => {
  const lock = new LockOut();
  const waits = Array.from({ length: 17 }, () => lock.failed("a", 0));
  assert.deepEqual(waits.slice(0, 8), [0, 0, 0, 0, 1_000, 2_000, 4_000, 8_000]);
  assert.equal(waits.at(-1), LONGEST_LOCK_MS);
  assert.equal(lock.waitMs("a", 60_000), LONGEST_LOCK_MS - 60_000);
  lock.succeeded("a");
  assert.equal(lock.waitMs("a", 0), 0);
  for (let i = 0; i < 3 * MAX_LOCKED_NAMES; i++) lock.failed(`name ${i}`, i);
  assert.equal(lock.size, MAX_LOCKED_NAMES);
});

test("sessions and challenges are limited, and one client's flood does not evict those of others", () => {
  const sessions = new LoginSessions();
  const who = (i: number) =>
    ({ who: `o${i}`, role: "observe", way: "authenticator", from: "::1" }) as const;
  for (let i = 0; i < MAX_SESSIONS; i++) sessions.begin(who(i), 0);
  assert.throws(() => sessions.begin(who(MAX_SESSIONS), 0), RefusedError);
  const challenges = new Challenges<number>(1_000);
  const word = challenges.issue(7, "alice", 0);
  for (let i = 0; i < 5_000; i++) challenges.issue(i, "mallory", 0);
  assert.equal(challenges.take(word, 999), 7);
  assert.isUndefined(challenges.take(word, 999));
});

test("a clock that is set back or suspended delays no expiry", () => {
  let [steadyMs, shownMs] = [5, 1_000];
  const clock = onwardClock({ nowMs: () => steadyMs }, { nowMs: () => shownMs });
  steadyMs += 10;
  shownMs -= 500;
  assert.equal(clock.nowMs(), 1_010);
  shownMs += 3_600_000;
  assert.equal(clock.nowMs(), 3_601_010);
});

test("a step's digest depends on its meaning, not on its spelling", () => {
  const one = { command: "kill", args: { target: "worker-1", more: { a: 1, b: [1, 2] } } };
  const other = { args: { more: { b: [1, 2], a: 1 }, target: "worker-1" }, command: "kill" };
  assert.equal(stepDigest(one), stepDigest(other));
  assert.notEqual(stepDigest(one), stepDigest({ ...one, command: "thaw" }));
  const reordered = { ...one, args: { ...one.args, more: { a: 1, b: [2, 1] } } };
  assert.notEqual(stepDigest(one), stepDigest(reordered));
});

test("audit entries contain no secrets and have a length limit", () => {
  const kept = withoutSecrets({
    message: {
      apiKey: "abc",
      note: "Bearer abcdefghijkl and https://user:pw@host/x",
      deep: { password: 1 },
    },
    text: "x".repeat(10_000),
    list: Array.from({ length: 100 }, (_, i) => i),
  });
  const written = JSON.stringify(kept);
  for (const secret of ['abc"', "abcdefghijkl", "user:pw"]) assert.notInclude(written, secret);
  assert.isBelow(written.length, 2_200);
  const huge = withoutSecrets(
    Object.fromEntries(Array.from({ length: 30 }, (_, i) => [`a${i}`, "y".repeat(200)])),
  );
  assert.isBelow(JSON.stringify(huge).length, 2_200);
});

test("repeated reads and ever-changing refusals do not flood the log", async () => {
  let nowMs = 0;
  const authorizer = new Authorizer({ nowMs: () => nowMs, wallMs: () => nowMs });
  const look = {
    command: "status",
    args: {},
    need: { role: "observe", stepUp: false },
    changes: false,
  } as const;
  for (let i = 0; i < 100; i++) await authorizer.run(ownerOf("repl"), look, async () => 1);
  assert.equal(authorizer.entries, 1);
  for (let i = 0; i < 2_000; i++) {
    const error = new RefusedError("token", "no");
    authorizer.refuse(error, { what: "token", who: "nobody", more: { from: `${i}` } });
  }
  assert.equal(authorizer.refused.get("token"), 2_000);
  assert.isBelow(authorizer.entries, 300);
  nowMs += 61_000;
  await authorizer.run(ownerOf("repl"), { ...look, args: { other: 1 } }, async () => 1);
  const repeated = (await authorizer.auditLog.read({ limit: 1_000 })).map(
    ({ repeated }) => repeated ?? 0,
  );
  assert.include(repeated, 99);
  assert.isAbove(Math.max(...repeated), 1_700);
});
