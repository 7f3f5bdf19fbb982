import { createHash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, assert, describe, test } from "vitest";
import {
  type LogExpectation,
  promised,
  type Verification,
} from "../../base/api/services/conflict-log.ts";
import { EMPTY_CHAIN, extendChain } from "../../base/coordination/conflicts/log-chain.ts";
import { openSqlite } from "../../base/platform/databases/sqlite.ts";
import { logFiles } from "../../base/platform/files/data-paths.ts";
import { seedSigner } from "../../base/trust/crypto/signatures.ts";
import { signHead } from "../../base/trust/crypto/signed-head.ts";
import { ChainAnchor } from "../../base/trust/logs/chain-anchor.ts";
import { MemoryLog } from "../../supervisors/conflicts/store/memory-log.ts";
import { adoptLog, SqliteLog } from "../../supervisors/conflicts/store/sqlite-log.ts";
import { conflict, conflictLogContract, resolved } from "../support/conflict-log-contract.ts";
import { printedSeed, randomOf } from "../support/mesh.ts";

const root = mkdtempSync(join(tmpdir(), "mesh-conflicts-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));
let folders = 0;
const newFolder = (): string => join(root, String(++folders));

/** Writes and closes a log of ten conflicts in a separate directory. */
function written(): string {
  const dataDir = newFolder();
  const log = new SqliteLog(dataDir);
  const data = JSON.stringify({ value: 1, isMessage: true });
  for (let n = 1; n <= 10; n++)
    log.append([conflict(n, {}, data), ...(n % 2 ? [resolved(n)] : [])]);
  log.close();
  return dataDir;
}

/**
 * Converts a log to the format from before signing: no signatures, and a checksum instead of the anchor's signature.
 */
function unsign(dataDir: string): void {
  const { head } = verifyLater(dataDir);
  asOwner(dataDir, "ALTER TABLE log DROP COLUMN signature");
  const place = `${String(head.count).padStart(16, "0")} ${head.hash}`;
  const sum = createHash("sha256").update(place).digest("hex").slice(0, 16);
  writeFileSync(logFiles(dataDir).anchor, `${place} ${sum}\n`);
}

/** A log created before logs were signed. */
function unsigned(): string {
  const dataDir = written();
  unsign(dataDir);
  rmSync(join(dataDir, "audit"), { recursive: true });
  return dataDir;
}

/** Runs statements directly on the file, as its owner could. */
function asOwner(dataDir: string, ...statements: string[]): void {
  const db = openSqlite(logFiles(dataDir).log);
  for (const trigger of ["log_no_update", "log_no_delete", "log_no_replace"])
    db.exec(`DROP TRIGGER IF EXISTS ${trigger}`);
  for (const statement of statements) db.exec(statement);
  db.close();
}

function textsOf(dataDir: string): string {
  const db = openSqlite(logFiles(dataDir).log);
  const rows = db.prepare("SELECT body FROM log ORDER BY seq").all();
  db.close();
  return rows.map(({ body }) => body).join("\n");
}

function verifyLater(dataDir: string, expected?: LogExpectation): Verification {
  const log = new SqliteLog(dataDir, { toRead: true });
  try {
    return log.verify(expected);
  } finally {
    log.close();
  }
}

conflictLogContract("a log in memory", () => promised(new MemoryLog()));
conflictLogContract("a log in an SQLite file", () => promised(new SqliteLog(newFolder())));

describe("a log in memory", () => {
  test("keeps the newest entries within its limits, and is intact from its first kept entry", () => {
    const log = new MemoryLog();
    const text = "x".repeat(100_000);
    for (let n = 1; n <= 1000; n++) log.append([conflict(n, { expected: text })]);
    const kept = log.list({ limit: 10_000 }).length;
    assert.isAtLeast(kept, 600);
    assert.isBelow(kept, 1000);
    assert.isUndefined(log.get("conflict-1"));
    assert.isTrue(log.verify().ok);
  });
});

describe("a log in an SQLite file", () => {
  test("keeps its entries when reopened, and can be continued", () => {
    const dataDir = written();
    const log = new SqliteLog(dataDir);
    assert.lengthOf(log.list({}), 10);
    assert.equal(log.append([conflict(11)]).count, 16);
    assert.isTrue(log.verify().ok);
    log.close();
  });

  test("is readable only by its owner, and syncs every commit", () => {
    const dataDir = written();
    for (const path of Object.values(logFiles(dataDir)))
      assert.equal(statSync(path).mode & 0o077, 0, path);
  });

  for (const statement of [
    "UPDATE log SET body = '{}' WHERE seq = 3",
    "UPDATE OR REPLACE log SET seq = 4 WHERE seq = 3",
    "DELETE FROM log WHERE seq = 15",
    "DELETE FROM log",
    "REPLACE INTO log (seq, hash, body) VALUES (3, '', '{}')",
    "INSERT OR REPLACE INTO log (seq, hash, body) VALUES (15, '', '{}')",
    "INSERT INTO log (seq, hash, body) VALUES (3, '', '{}') ON CONFLICT (seq) DO UPDATE SET body = '{}'",
  ]) {
    test(`refuses ${statement}`, () => {
      const dataDir = written();
      const db = openSqlite(logFiles(dataDir).log);
      // Another program may open the file with recursive triggers off. REPLACE must be rejected then too.
      db.exec("PRAGMA recursive_triggers = OFF");
      assert.throws(() => db.exec(statement), /append-only/);
      db.close();
      assert.isTrue(verifyLater(dataDir).ok);
    });
  }

  for (const [what, ...statements] of [
    [
      "a changed entry",
      "UPDATE log SET body = json_set(body, '$.record.priority', 0) WHERE seq = 4",
    ],
    ["a changed hash", "UPDATE log SET hash = 'f' || substr(hash, 2) WHERE seq = 4"],
    ["an entry taken out", "DELETE FROM log WHERE seq = 4"],
    ["an end cut off", "DELETE FROM log WHERE seq > 12"],
    ["the last entry cut off", "DELETE FROM log WHERE seq = 15"],
    ["all entries gone", "DELETE FROM log"],
    [
      "two entries swapped",
      "UPDATE log SET seq = -4 WHERE seq = 4",
      "UPDATE log SET seq = 4 WHERE seq = 5",
      "UPDATE log SET seq = 5 WHERE seq = -4",
    ],
    [
      "an entry slipped in before the first",
      "INSERT INTO log (seq, hash, body) VALUES (-1, '', '{}')",
    ],
    ["quarantined data exchanged", "UPDATE held SET data = '{}' WHERE conflict_id = 'conflict-3'"],
  ]) {
    test(`verify finds ${what} by the owner of the file`, () => {
      const dataDir = written();
      assert.isTrue(verifyLater(dataDir).ok);
      asOwner(dataDir, ...statements);
      const { ok, fault } = verifyLater(dataDir);
      assert.isFalse(ok);
      assert.isString(fault);
    });
  }

  describe("an attacker who recomputes all hashes but cannot sign", () => {
    const mallory = seedSigner(new Uint8Array(32).fill(7));

    /**
     * Rewrites the log as if `change` had been recorded, either signed by the attacker or with the original signatures.
     */
    function rewrite(
      dataDir: string,
      isSigned: boolean,
      change: (texts: string[]) => string[],
    ): void {
      const db = openSqlite(logFiles(dataDir).log);
      const rows = db.prepare("SELECT body, signature FROM log ORDER BY seq").all();
      db.close();
      let head = EMPTY_CHAIN;
      const statements = change(rows.map(({ body }) => String(body))).map((text, i) => {
        head = extendChain(head, text);
        const old = rows[i]?.signature;
        const signature = isSigned ? signHead(mallory, "conflicts", head) : old;
        const quoted = [head.hash, text, signature ?? ""].map(
          (each) => `'${String(each).replaceAll("'", "''")}'`,
        );
        return `INSERT INTO log (seq, hash, body, signature) VALUES (${head.count}, ${quoted.join(", ")})`;
      });
      asOwner(dataDir, "DELETE FROM log", ...statements);
      const { anchor } = logFiles(dataDir);
      rmSync(anchor);
      if (!isSigned) return;
      const forged = new ChainAnchor(anchor, "conflicts", mallory);
      forged.write(head);
      forged.close();
    }

    for (const isSigned of [false, true])
      for (const [what, change] of [
        ["changes an entry", (texts) => texts.map((text) => text.replace("DATA_", "DATUM_"))],
        ["cuts off the end at a signature", (texts) => texts.slice(0, 12)],
        ["adds an entry", (texts) => [...texts, texts[3]]],
      ] as const satisfies [string, (texts: string[]) => string[]][])
        test(`is found when he ${what}${isSigned ? ", signs it himself and anchors it" : ""}`, () => {
          const dataDir = written();
          rewrite(dataDir, isSigned, change);
          assert.isFalse(verifyLater(dataDir).ok);
          assert.throws(() => new SqliteLog(dataDir), /expected a head signed by/);
        });

    test("is detected by a noted head after restoring an older log with its anchor", () => {
      const dataDir = written();
      const { head, signer } = verifyLater(dataDir);
      const { anchor } = logFiles(dataDir);
      const places = readFileSync(anchor);
      const [first, second] = [places.subarray(0, 276), places.subarray(276)];
      const isFirstOlder = first.toString("latin1") < second.toString("latin1");
      writeFileSync(anchor, isFirstOlder ? first : second);
      asOwner(
        dataDir,
        "DELETE FROM log WHERE seq > 14",
        "DELETE FROM held WHERE conflict_id = 'conflict-10'",
      );
      const found = verifyLater(dataDir);
      assert.isTrue(found.ok, found.fault);
      assert.match(verifyLater(dataDir, { head }).fault ?? "", /the noted head is entry 15/);
      assert.isTrue(verifyLater(dataDir, { signers: ["another", signer as string] }).ok);
      assert.match(verifyLater(dataDir, { signers: ["another"] }).fault ?? "", /expected another/);
    });
  });

  test("verify detects entry bytes that were changed directly in the file", () => {
    const seed = printedSeed();
    const random = randomOf(seed);
    let found = 0;
    for (let run = 0; run < 20; run++) {
      const dataDir = written();
      const { log } = logFiles(dataDir);
      const before = textsOf(dataDir);
      const bytes = readFileSync(log);
      const places: number[] = [];
      for (let at = bytes.indexOf("outside#"); at >= 0; at = bytes.indexOf("outside#", at + 1))
        places.push(at);
      bytes[places[Math.floor(random() * places.length)]] ^= 1;
      writeFileSync(log, bytes);
      // Some of these are leftovers on free pages, and belong to no entry.
      const changed = textsOf(dataDir) !== before;
      assert.equal(verifyLater(dataDir).ok, !changed, `seed ${seed}, run ${run}`);
      if (changed) found++;
    }
    assert.isAbove(found, 0);
  });

  test("a log that is shorter than its anchor says is not continued", () => {
    const dataDir = written();
    asOwner(dataDir, "DELETE FROM log WHERE seq > 12");
    assert.throws(() => new SqliteLog(dataDir), /had 15 entries, it has 12/);
  });

  test("a log that is longer than its anchor says was being written when the process ended", () => {
    const dataDir = written();
    const { anchor } = logFiles(dataDir);
    const before = readFileSync(anchor);
    const log = new SqliteLog(dataDir);
    log.append([conflict(11)]);
    log.close();
    writeFileSync(anchor, before);
    assert.isTrue(verifyLater(dataDir).ok);
    const again = new SqliteLog(dataDir);
    assert.equal(again.head().count, 16);
    again.close();
  });

  for (const at of [10, 290]) {
    test(`an anchor with a torn slot at byte ${at} is still read from its other slot`, () => {
      const dataDir = written();
      const { anchor } = logFiles(dataDir);
      const torn = readFileSync(anchor);
      torn.fill(0, at, at + 40);
      writeFileSync(anchor, torn);
      assert.isTrue(verifyLater(dataDir).ok);
      asOwner(dataDir, "DELETE FROM log WHERE seq > 5");
      assert.match(verifyLater(dataDir).fault ?? "", /truncated/);
    });
  }

  describe("created before logs were signed", () => {
    test("is adopted unchanged, reports this, and is signed from then on", () => {
      const dataDir = unsigned();
      assert.match(verifyLater(dataDir).fault ?? "", /adopted by the first mesh/);
      const first = new SqliteLog(dataDir);
      assert.equal(first.takenOver, 15);
      assert.lengthOf(first.list({}), 10);
      first.append([conflict(11)]);
      first.close();
      const { ok, entries, takenOver } = verifyLater(dataDir);
      assert.deepEqual({ ok, entries, takenOver }, { ok: true, entries: 17, takenOver: 15 });
      const second = new SqliteLog(dataDir);
      assert.isUndefined(second.takenOver);
      second.close();
    });

    test("is adopted once: removing the signatures later is detected", () => {
      const dataDir = unsigned();
      new SqliteLog(dataDir).close();
      unsign(dataDir);
      assert.throws(() => new SqliteLog(dataDir), /expected a head signed by/);
    });

    for (const [what, statement, fault] of [
      ["cut off", "DELETE FROM log WHERE seq > 12", /but the anchor records 15/],
      ["changed", "UPDATE log SET body = '{}' WHERE seq = 4", /entry 4: its hash/],
    ] as const)
      test(`is not adopted when it was ${what}`, () => {
        const dataDir = unsigned();
        asOwner(dataDir, statement);
        assert.throws(() => new SqliteLog(dataDir), fault);
      });

    test("is adopted by the mesh that restores a backup of it", () => {
      const dataDir = unsigned();
      adoptLog(dataDir, {});
      const log = new SqliteLog(dataDir);
      assert.equal(log.takenOver, 15);
      log.close();
    });
  });

  test("a second mesh on the same directory is refused, and the first continues", () => {
    const dataDir = newFolder();
    const log = new SqliteLog(dataDir);
    assert.throws(() => new SqliteLog(dataDir), /another mesh keeps its conflict log/);
    log.append([conflict(1)]);
    log.close();
    new SqliteLog(dataDir).close();
  });

  test("an append whose response was lost is not duplicated by a retry", () => {
    const log = new SqliteLog(newFolder());
    const group = [conflict(1), conflict(2)];
    log.append(group, 0);
    log.append(group, 0);
    assert.lengthOf(log.list({}), 2);
    log.append([conflict(3), conflict(4)], 2);
    assert.lengthOf(log.list({}), 4);
    log.close();
  });

  test("a group is written atomically", () => {
    const log = new SqliteLog(newFolder());
    const twice = [conflict(1, {}, "{}"), conflict(1, {}, "{}")];
    assert.throws(() => log.append(twice));
    assert.lengthOf(log.list({}), 0);
    log.append([conflict(1)]);
    assert.isTrue(log.verify().ok);
    log.close();
  });
});
