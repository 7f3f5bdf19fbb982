// The contract tests that every conflict log backend must pass.
import { assert, describe, test } from "vitest";
import type { Append, ConflictLog, InboxSelection } from "../../base/api/services/conflict-log.ts";
import { suggestStrategy } from "../../base/coordination/conflicts/conflict.ts";
import type {
  ConflictRecord,
  Resolution,
} from "../../base/coordination/conflicts/conflict-entry.ts";

export function recordOf(n: number, about: Partial<ConflictRecord> = {}): ConflictRecord {
  return {
    conflictId: `conflict-${n}`,
    atMs: n,
    agent: `sector-1/cluster-1/agent-${n % 3}`,
    messageId: `outside#${n}`,
    via: "tell",
    type: "DATA_CONTRADICTION",
    priority: 2,
    causationId: `outside#${n}`,
    lamport: n,
    strategy: suggestStrategy({ type: "DATA_CONTRADICTION" }),
    ...about,
  };
}

export function conflict(n: number, about: Partial<ConflictRecord> = {}, data?: string): Append {
  const entry = { kind: "conflict", record: recordOf(n, about) } as const;
  return data === undefined ? { entry } : { entry, data };
}

export function resolved(n: number, state: Resolution["state"] = "resolved"): Append {
  const resolution: Resolution = {
    conflictId: `conflict-${n}`,
    atMs: 1000 + n,
    state,
    method: "PROVENANCE_TRACE",
    by: "mesh",
    outcome: state,
    steps: [],
  };
  return { entry: { kind: "resolution", resolution } };
}

export function note(itemId: string, act: "opened" | "approved"): Append {
  return { entry: { kind: "inbox", note: { itemId, act, atMs: 1, by: "x", text: "y" } } };
}

function operation(n: number): Append {
  const counts = { selected: 9, ready: 8, acted: 7, conflict: 1, failed: 0, skipped: 0 };
  const ids = { operationId: `operation-${n}`, verb: "sync", strategy: "wave", end: "reported" };
  return {
    entry: { kind: "operation", operation: { ...ids, createdMs: 0, endedMs: n, ...counts } },
  };
}

export function conflictLogContract(
  name: string,
  open: () => ConflictLog | Promise<ConflictLog>,
): void {
  const ids = async (
    file: ConflictLog,
    filter: Parameters<ConflictLog["list"]>[0],
  ): Promise<string[]> => (await file.list(filter)).map(({ record }) => record.conflictId);

  describe(name, () => {
    test("returns conflicts unchanged, newest first", async () => {
      const file = await open();
      const about = { expected: new Date(5), received: { big: 2n ** 60n, none: undefined } };
      await file.append([conflict(1, about), conflict(2)]);
      assert.deepEqual(await ids(file, {}), ["conflict-2", "conflict-1"]);
      assert.deepEqual((await file.get("conflict-1"))?.record, recordOf(1, about));
      assert.isUndefined(await file.get("conflict-3"));
      await file.close();
    });

    test("counts the matching conflicts beyond a list's limit, and those of each minute", async () => {
      const file = await open();
      const atMs = 1_900_000_020_000;
      await file.append([
        conflict(1, { atMs: atMs - 600_000 }),
        conflict(2, { atMs: atMs + 1 }),
        conflict(3, { atMs: atMs + 2, alsoUnnamed: 40 }),
        conflict(4, { atMs: atMs + 60_000, expected: { alsoUnnamed: 7 } }),
        resolved(1),
        resolved(2, "review"),
      ]);
      assert.equal(await file.total({ limit: 1 }), 4);
      assert.equal(await file.total({ state: "open", limit: 1 }), 2);
      assert.equal(await file.total({ state: "resolved", sinceMs: atMs }), 0);
      const counts = new Map<number, number>();
      for (const minute of await file.minutes(atMs))
        counts.set(minute.atMs, (counts.get(minute.atMs) ?? 0) + minute.count);
      assert.deepEqual(Object.fromEntries(counts), { [atMs]: 42, [atMs + 60_000]: 1 });
      await file.close();
    });

    test("filters by agent, type, priority, time and state, alone or combined", async () => {
      const file = await open();
      await file.append([
        conflict(1),
        conflict(2, { type: "HASH_MISMATCH", priority: 4 }),
        conflict(3, { priority: 3 }),
        conflict(4),
        resolved(1),
        resolved(4, "review"),
      ]);
      assert.deepEqual(await ids(file, { agent: "sector-1/cluster-1/agent-1" }), [
        "conflict-4",
        "conflict-1",
      ]);
      assert.deepEqual(await ids(file, { type: "HASH_MISMATCH" }), ["conflict-2"]);
      assert.deepEqual(await ids(file, { priority: 3 }), ["conflict-3"]);
      assert.deepEqual(await ids(file, { sinceMs: 2, untilMs: 4 }), ["conflict-3", "conflict-2"]);
      assert.deepEqual(await ids(file, { state: "open" }), ["conflict-3", "conflict-2"]);
      assert.deepEqual(await ids(file, { state: "resolved" }), ["conflict-1"]);
      assert.deepEqual(await ids(file, { state: "review", priority: 2 }), ["conflict-4"]);
      assert.deepEqual(await ids(file, { limit: 1 }), ["conflict-4"]);
      await file.close();
    });

    test("appends resolutions and never overwrites one", async () => {
      const file = await open();
      await file.append([conflict(1), resolved(1, "review")]);
      await file.append([resolved(1)]);
      const states = (await file.get("conflict-1"))?.resolutions.map(({ state }) => state);
      assert.deepEqual(states, ["review", "resolved"]);
      assert.equal((await file.list({}))[0].state, "resolved");
      await file.close();
    });

    test("stores quarantined data separately, and evicts only that of resolved conflicts, oldest first", async () => {
      const file = await open();
      const data = (n: number): string => JSON.stringify({ value: "x".repeat(n), isMessage: true });
      await file.append([1, 2, 3, 4].map((n) => conflict(n, {}, data(n))));
      await file.append([resolved(3), resolved(2)]);
      assert.equal((await file.heldOf("conflict-2"))?.data, data(2));
      assert.lengthOf(await file.held(10), 4);
      const bytes = [1, 2, 3, 4].reduce((sum, n) => sum + data(n).length, 0);
      assert.deepEqual(await file.heldSums(), { count: 4, bytes });
      assert.deepEqual(await file.surplus(10, 1e6), []);
      assert.deepEqual(await file.surplus(3, 1e6), ["conflict-2"]);
      assert.deepEqual(await file.surplus(0, 1e6), ["conflict-2", "conflict-3"]);
      assert.deepEqual(await file.surplus(10, 1), ["conflict-2", "conflict-3"]);
      await file.drop(["conflict-2"]);
      assert.isUndefined(await file.heldOf("conflict-2"));
      assert.isString((await file.get("conflict-2"))?.record.dataHash);
      assert.isTrue((await file.verify()).ok);
      await file.close();
    });

    test("lists inbox questions, all or only the open ones", async () => {
      const file = await open();
      await file.append([note("a", "opened"), note("b", "opened"), note("a", "approved")]);
      assert.deepEqual(
        (await file.inbox(true)).map(({ itemId }) => itemId),
        ["b"],
      );
      assert.lengthOf(await file.inbox(false), 3);
      assert.equal(await file.count("inbox"), 3);
      await file.close();
    });

    test("selects inbox notes by their item, by the start of its id, or by their number", async () => {
      const file = await open();
      const all = ["r-1", "r-10", "r-1-2", "r-2", "r-3", "r-1"];
      await file.append(all.map((itemId, i) => note(itemId, i < 5 ? "opened" : "approved")));
      const selected = async (openOnly: boolean, only: InboxSelection): Promise<string[]> =>
        (await file.inbox(openOnly, undefined, only)).map(({ itemId }) => itemId);
      assert.deepEqual(await selected(false, { itemId: "r-1" }), ["r-1", "r-1"]);
      assert.deepEqual(await selected(true, { itemId: "r-1" }), []);
      const idPrefixes = ["r-3", "r-1"];
      assert.deepEqual(await selected(false, { idPrefixes }), ["r-1", "r-1-2", "r-3", "r-1"]);
      assert.deepEqual(await selected(true, { limit: 1 }), ["r-10"]);
      await file.close();
    });

    test("lists a conflict that is in review again, and recent ones that were recorded out of order", async () => {
      const file = await open();
      await file.append([
        conflict(9),
        conflict(1),
        conflict(8),
        resolved(1),
        resolved(1, "review"),
      ]);
      assert.deepEqual(await ids(file, { state: "review" }), ["conflict-1"]);
      assert.deepEqual(await ids(file, { sinceMs: 8 }), ["conflict-8", "conflict-9"]);
      assert.deepEqual(await ids(file, { sinceMs: 9, state: "open" }), ["conflict-9"]);
      assert.deepEqual(await ids(file, { sinceMs: 10 }), []);
      await file.close();
    });

    test("lists operation results, newest first", async () => {
      const file = await open();
      await file.append([operation(1), conflict(1), operation(2)]);
      await file.append([operation(3)]);
      const ended = (await file.operations(2)).map(({ operationId, endedMs }) => [
        operationId,
        endedMs,
      ]);
      assert.deepEqual(ended, [
        ["operation-3", 3],
        ["operation-2", 2],
      ]);
      assert.lengthOf(await file.operations(10), 3);
      assert.equal(await file.count("operation"), 3);
      await file.close();
    });

    test("lists recorded actions, newest first", async () => {
      const file = await open();
      const audit = (number: number): Append => ({
        entry: { kind: "audit", entry: { number, what: "kill" } },
      });
      await file.append([audit(1), operation(1), audit(2), audit(3)]);
      assert.deepEqual(await file.audits(2), [
        { entry: { number: 3, what: "kill" } },
        { entry: { number: 2, what: "kill" } },
      ]);
      await file.close();
    });

    test("verifies as intact and reports its length", async () => {
      const file = await open();
      const head = await file.append([conflict(1), conflict(2)]);
      assert.equal(head.count, 2);
      assert.deepEqual(await file.head(), head);
      const { ok, entries, head: found } = await file.verify();
      assert.deepEqual({ ok, entries, found }, { ok: true, entries: 2, found: head });
      await file.close();
    });
  });
}
