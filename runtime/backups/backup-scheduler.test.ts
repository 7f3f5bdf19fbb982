import { expect, test } from "vitest";
import { localBackupRecords } from "./backup-record.ts";
import { BackupScheduler } from "./backup-scheduler.ts";

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];

/** Nodes that share a record, and back up daily at 03:00. It is midnight. */
function nodes() {
  const shared = localBackupRecords(undefined, false, () => {});
  const mesh = { nowMs: Date.UTC(2026, 0, 1), live: new Set<string>(), makers: [], shared, start };
  function start(key: string, backUp = async () => undefined): BackupScheduler {
    mesh.live.add(key);
    const keys = { get: () => [...new Set([key, ...mesh.live])] };
    return new BackupScheduler({
      times: { expression: "0 3 * * *", timeZone: "UTC" },
      records: Object.create(shared, { keys }),
      log: { error() {}, warn() {} },
      nowMs: () => mesh.nowMs,
      newId: () => "id",
      backUp() {
        mesh.makers.push(key);
        return backUp();
      },
    });
  }
  return mesh;
}

test("one node makes each backup, at its time", async () => {
  const mesh = nodes();
  const schedulers = [mesh.start("a"), mesh.start("b")];
  for (let hour = 0; hour < 72; hour++, mesh.nowMs += HOUR) {
    await Promise.all(schedulers.map((each) => each.tick()));
    expect(mesh.makers).toHaveLength(Math.floor((hour + 21) / 24));
  }
});

test("a start makes one backup for all that were missed", async () => {
  const mesh = nodes();
  await mesh.start("a").tick();
  mesh.nowMs += 5 * DAY;
  await mesh.start("b").tick();
  await mesh.start("c").tick();
  expect(mesh.makers).toEqual(["b"]);
});

test("another node takes over the backup of one that is lost", async () => {
  const mesh = nodes();
  const [hung, other] = [mesh.start("a", () => new Promise(() => {})), mesh.start("b")];
  await other.tick();
  mesh.nowMs += DAY;
  void hung.tick();
  await other.tick();
  expect(mesh.makers).toEqual(["a"]);
  mesh.live.delete("a");
  await other.tick();
  expect(mesh.makers).toEqual(["a", "b"]);
});

test("a failure is recorded until a retry succeeds", async () => {
  const mesh = nodes();
  const scheduler = mesh.start("a", async () => {
    if (mesh.makers.length === 1) throw new Error("no space");
  });
  for (const stepMs of [0, DAY, MINUTE - 1]) {
    mesh.nowMs += stepMs;
    await scheduler.tick();
  }
  expect(mesh.shared.backupRecord.failure).toBe("no space");
  mesh.nowMs += 1;
  await scheduler.tick();
  expect(mesh.shared.backupRecord.failure).toBeUndefined();
});

test("backups continue after a clock that was years ahead is corrected", async () => {
  const mesh = nodes();
  const scheduler = mesh.start("a");
  await scheduler.tick();
  mesh.nowMs -= 1000 * DAY;
  await scheduler.tick();
  expect(scheduler.dueMs).toBe(mesh.nowMs + 3 * HOUR);
});
