import { assert, describe, test } from "vitest";
import { MeshError } from "../../base/api/actor/errors.ts";
import { type Append, type ConflictLog, promised } from "../../base/api/services/conflict-log.ts";
import { systemLater } from "../../base/platform/scheduler.ts";
import { conflict } from "../../test/support/conflict-log-contract.ts";
import { until } from "../../test/support/mesh.ts";
import { ConflictRecorder } from "./conflict-recorder.ts";
import { MemoryLog } from "./store/memory-log.ts";

/** A log that fails on demand, and may have written the entries anyway. */
class FailingLog {
  readonly memory = new MemoryLog();
  readonly groups: number[] = [];
  failing: "not" | "before" | "after" = "not";

  get log(): ConflictLog {
    return {
      ...promised(this.memory),
      append: async (entries: readonly Append[], after?: number) => {
        if (this.failing === "before") throw new Error("disk full");
        const { count } = this.memory.head();
        const has = after !== undefined && count === after + entries.length;
        const head = has ? this.memory.head() : this.memory.append(entries);
        this.groups.push(entries.length);
        if (this.failing === "after") throw new Error("answer lost");
        return head;
      },
    };
  }
}

function recorderOf(log: ConflictLog): { recorder: ConflictRecorder; told: string[] } {
  const told: string[] = [];
  const recorder = new ConflictRecorder(log, () => performance.now(), systemLater, {
    onTrouble: (error) => told.push(error.message),
    onRecovery: (lost) => told.push(`recovered, ${lost} lost`),
    onRefusal: (error) => told.push(error.message),
  });
  return { recorder, told };
}

describe("a recorder", () => {
  test("batches entries that arrive together, in order, and notifies each caller once written", async () => {
    const failing = new FailingLog();
    const { recorder } = recorderOf(failing.log);
    recorder.begin(0);
    const done: number[] = [];
    for (let n = 1; n <= 50; n++) recorder.add(conflict(n), () => done.push(n));
    assert.isEmpty(done);
    await recorder.settle(1000);
    assert.deepEqual(failing.groups, [50]);
    assert.deepEqual(
      done,
      Array.from({ length: 50 }, (_, i) => i + 1),
    );
    assert.deepEqual(recorder.counts, { recorded: 50, waiting: 0, lost: 0 });
  });

  test("limits large entries by their size while the log fails, and counts the rest as lost", async () => {
    const failing = new FailingLog();
    const { recorder, told } = recorderOf(failing.log);
    const large = (n: number): Append => conflict(n, { received: "x".repeat(2 ** 20) });
    failing.failing = "before";
    recorder.begin(0);
    recorder.add(conflict(0));
    await until("the log fails", () => told.length > 0);
    for (let n = 1; n <= 70; n++) recorder.add(large(n));
    assert.deepEqual(recorder.counts, { recorded: 0, waiting: 64, lost: 7 });
    await recorder.close(0);
  });

  test("waits for the log to be open", async () => {
    const { log, memory } = new FailingLog();
    const { recorder } = recorderOf(log);
    const recorded = recorder.record(conflict(1));
    // An open log is written in the next turn of the event loop.
    await new Promise((resolve) => setTimeout(resolve, 20));
    assert.equal(memory.head().count, 0);
    assert.equal(recorder.counts.waiting, 1);
    recorder.begin(0);
    await recorded;
    assert.equal(memory.head().count, 1);
  });

  for (const failure of ["before", "after"] as const) {
    test(`keeps entries after a failed write (${failure}) and retries until they are written, once`, async () => {
      const failing = new FailingLog();
      const { recorder, told } = recorderOf(failing.log);
      recorder.begin(0);
      failing.failing = failure;
      const done: number[] = [];
      recorder.add(conflict(1), () => done.push(1));
      await new Promise((resolve) => setTimeout(resolve, 20));
      recorder.add(conflict(2), () => done.push(2));
      assert.isEmpty(done);
      assert.lengthOf(told, 1);
      failing.failing = "not";
      await recorder.settle(5000);
      assert.deepEqual(done, [1, 2]);
      assert.equal(told[1], "recovered, 0 lost");
      assert.equal(failing.memory.count("conflict"), 2);
    });
  }

  test("counts the entries it has to drop, and records that count", async () => {
    const failing = new FailingLog();
    const { recorder, told } = recorderOf(failing.log);
    recorder.begin(0);
    failing.failing = "before";
    const refused: string[] = [];
    for (let n = 1; n <= 20_100; n++)
      recorder.add(conflict(n), (error) => {
        if (error !== undefined) refused.push((error as { code?: string }).code ?? "");
      });
    assert.lengthOf(refused, 100);
    assert.equal(refused[0], "MESH_CONFLICTS_FULL");
    assert.equal(recorder.counts.lost, 100);
    await new Promise((resolve) => setTimeout(resolve, 5));
    failing.failing = "not";
    await recorder.settle(20_000);
    assert.equal(failing.memory.count("conflict"), 20_000);
    assert.equal(failing.memory.count("gap"), 1);
    assert.equal(recorder.counts.lost, 0);
    assert.lengthOf(told, 2);
  });

  test("drops attached data first when too much is queued, and keeps the records", async () => {
    const failing = new FailingLog();
    const { recorder } = recorderOf(failing.log);
    const data = JSON.stringify({ value: "x".repeat(20 * 1024 * 1024), isMessage: true });
    for (let n = 1; n <= 5; n++) recorder.add(conflict(n, {}, data));
    recorder.begin(0);
    await recorder.settle(20_000);
    const kept = failing.memory.list({});
    assert.lengthOf(kept, 5);
    assert.equal(kept.filter(({ record }) => record.dataHash !== undefined).length, 3);
    assert.match(kept[0].record.missing ?? "", /the queue was full/);
  });

  test("omits entries whose content the log rejects, and writes all others", async () => {
    const { memory } = new FailingLog();
    const refuses = ({ entry }: Append): boolean =>
      entry.kind === "conflict" && /-(7|400)$/.test(entry.record.conflictId);
    const { recorder, told } = recorderOf({
      ...promised(memory),
      append: async (entries) => {
        if (entries.some(refuses)) throw new MeshError("MESH_UNRECORDABLE", "no such text");
        return memory.append(entries);
      },
    });
    recorder.begin(0);
    const refused: number[] = [];
    for (let n = 1; n <= 500; n++) recorder.add(conflict(n), (error) => error && refused.push(n));
    await recorder.settle(5000);
    await until("the gap is written", () => recorder.counts.lost === 0);
    assert.deepEqual(refused, [7, 400]);
    assert.deepEqual(recorder.counts, { recorded: 498, waiting: 0, lost: 0 });
    assert.equal(memory.count("gap"), 2);
    assert.lengthOf(told, 2);
    assert.match(told[0], /left out: no such text/);
  });

  test("rejects an unwritable entry at once, and continues", async () => {
    const { memory, log } = new FailingLog();
    const { recorder, told } = recorderOf(log);
    recorder.begin(0);
    const about = { callback: () => 1 };
    const opened = { itemId: "a", atMs: 1, act: "opened", by: "mesh", text: "?", about } as const;
    const failure = await recorder
      .record({ entry: { kind: "inbox", note: opened } })
      .catch((error: MeshError) => error.code);
    assert.equal(failure, "MESH_UNRECORDABLE");
    await recorder.record(conflict(1));
    assert.equal(memory.count("conflict"), 1);
    assert.lengthOf(told, 1);
  });

  test("notifies waiting callers when it is closed before their entries are written", async () => {
    const failing = new FailingLog();
    const { recorder } = recorderOf(failing.log);
    recorder.begin(0);
    failing.failing = "before";
    let code: unknown;
    recorder.add(conflict(1), (error) => {
      code = (error as { code?: string } | undefined)?.code;
    });
    await recorder.close(20);
    assert.equal(code, "MESH_STOPPED");
  });
});
