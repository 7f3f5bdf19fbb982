import { assert, describe, test } from "vitest";
import { Incidents } from "../../actors/inspection/incidents.ts";
import type { Log } from "../../base/api/actor/ports.ts";
import { ACCEPTED } from "../../base/api/actor/receipt.ts";
import { type ConflictLog, promised } from "../../base/api/services/conflict-log.ts";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { systemLater } from "../../base/platform/scheduler.ts";
import { conflict, resolved } from "../../test/support/conflict-log-contract.ts";
import { until } from "../../test/support/mesh.ts";
import { MAX_QUEUED } from "./conflict-queue.ts";
import { ConflictRecorder } from "./conflict-recorder.ts";
import { ConflictReviews } from "./conflict-reviews.ts";
import { ConflictService } from "./conflict-service.ts";
import { QuestionInbox } from "./human-inbox.ts";
import { QuarantineStore } from "./quarantine-store.ts";
import { MemoryLog } from "./store/memory-log.ts";
import type { Finding } from "./strategies/conflict-resolver.ts";

const DONE: Finding = { state: "resolved", outcome: "done by an agent", steps: [] };
const FOR_PEOPLE: Finding = { state: "review", outcome: "a person decides", steps: [] };

/** A conflict service over an in-memory log. The test supplies the strategies and decides when they start. */
async function serviceOver(memory: MemoryLog, strategy: () => Promise<Finding> = async () => DONE) {
  const lines: Log = { debug() {}, info() {}, warn() {}, error() {} };
  const state = { mayBegin: false, isReadable: true, strategies: 0, held: new Set<string>() };
  const log: ConflictLog = {
    ...promised(memory),
    get: async (conflictId) => {
      if (!state.isReadable) throw new Error("the store cannot be reached");
      return memory.get(conflictId);
    },
  };
  const ports = { log, nowMs: () => performance.now(), newId: () => String(memory.head().count) };
  const recorder = new ConflictRecorder(log, ports.nowMs, systemLater, {
    onTrouble() {},
    onRecovery() {},
    onRefusal() {},
  });
  recorder.begin(memory.head().count);
  const inbox = new QuestionInbox({
    ...ports,
    recorder,
    decideItem: (item, decide) => service.decideItem(item, decide),
  });
  await inbox.begin();
  const run = async (): Promise<Finding> => {
    state.strategies++;
    return strategy();
  };
  const incidents = new Incidents(
    createTopology({ total: 1 }),
    lines,
    { nowMs: () => 0 },
    () => {},
  );
  const service = new ConflictService({
    ...ports,
    recorder,
    topology: createTopology({ sectors: 1, clustersPerSector: 1, agentsPerCluster: 5 }),
    quarantine: new QuarantineStore({ ...ports, recorder, tell: () => ACCEPTED }),
    parties: {
      note: (conflictId) => ({ conflictId }),
      hasSenderLeft: () => false,
      hasLeft: () => false,
    },
    runStrategy: run,
    incidents,
    lines,
    reviews: new ConflictReviews(inbox, log),
    holds: {
      hold: (_source, conflictId) => void state.held.add(conflictId),
      release: (_source, conflictId) => state.held.delete(conflictId),
    },
    mayBegin: () => state.mayBegin,
  });
  await service.adopt();
  const begin = (): void => {
    state.mayBegin = true;
    service.tick();
  };
  const wordsOn = (n: number): string[] =>
    (memory.get(`conflict-${n}`)?.resolutions ?? []).map(({ by, outcome }) => `${by}: ${outcome}`);
  return { service, inbox, state, begin, wordsOn, incidents };
}

const codeOf = (error): string => error.code;

function logWith(...entries: Parameters<MemoryLog["append"]>[0]): MemoryLog {
  const memory = new MemoryLog();
  memory.append(entries);
  return memory;
}

describe("a conflict that waits for its strategy", () => {
  test("is left alone once it is resolved, on this node or another", async () => {
    const memory = logWith(conflict(1), conflict(2), conflict(3));
    const { service, begin, state, wordsOn } = await serviceOver(memory);
    await service.resolve("conflict-1", { outcome: "done by hand", by: "anna" });
    assert.equal(service.counts().queued, 2);
    memory.append([resolved(2)]);
    begin();
    await until("the third is resolved", () => wordsOn(3).length === 1);
    assert.equal(state.strategies, 1);
    assert.deepEqual(wordsOn(1), ["anna: done by hand"]);
    assert.lengthOf(wordsOn(2), 1);
  });

  test("is reported when overdue, with simultaneous ones in one incident", async () => {
    const late = [conflict(1, { dueMs: 0 }), conflict(2, { dueMs: 0, priority: 3 }), conflict(3)];
    const { service, incidents } = await serviceOver(logWith(...late));
    service.tick();
    service.tick();
    assert.lengthOf(incidents.list(), 1);
    assert.match(incidents.list()[0].error, /\(conflict-2\) is overdue, and so are 1 more/);
  });

  test("and did not fit in the queue is handled once the queue is empty", async () => {
    const memory = new MemoryLog();
    memory.append(Array.from({ length: MAX_QUEUED + 5 }, (_, n) => conflict(n)));
    const { service, begin, state } = await serviceOver(memory);
    assert.equal(service.counts().queued, MAX_QUEUED);
    // Resolve these manually first, because their strategies would slow the test down.
    memory.append(Array.from({ length: MAX_QUEUED }, (_, n) => resolved(n + 5)));
    await until("the others are resolved, too", () => {
      begin();
      return memory.list({ state: "open" }).length === 0;
    });
    assert.equal(state.strategies, 5);
  });

  test("keeps waiting while the log cannot be read", async () => {
    const { service, begin, state, wordsOn } = await serviceOver(logWith(conflict(1)));
    state.isReadable = false;
    begin();
    await until("it is back in the queue", () => service.counts().queued === 1);
    assert.equal(state.strategies, 0);
    state.isReadable = true;
    service.tick();
    await until("it is resolved", () => wordsOn(1).length === 1);
  });
});

describe("a high-priority conflict", () => {
  const agent = 1;
  const damaged = {
    atMs: 1,
    detail: { type: "HASH_MISMATCH" },
    via: "tell",
    source: 2,
    sequence: 1,
    priority: 1,
    createdMs: 1,
    lamport: 1,
  } as const;

  test("has its strategy run while other strategies are still running", async () => {
    const others = [11, 12, 13, 14, 15].map((n) => conflict(n));
    const { service, begin, state } = await serviceOver(
      logWith(...others),
      () => new Promise(() => {}),
    );
    begin();
    await until("the others are at work", () => state.strategies === 4);
    service.receive(agent, damaged);
    await until("it is at work", () => state.strategies === 5);
    assert.equal(service.counts().queued, 1);
  });

  test("holds the sender of damaged data before any strategy can start, and again after a restart", async () => {
    const memory = logWith();
    const { service, state } = await serviceOver(memory);
    service.receive(agent, damaged);
    await until("its source is held", () => state.held.size === 1);
    assert.equal(state.strategies, 0);
    assert.equal((await serviceOver(memory)).state.held.size, 1);
  });
});

describe("resolutions of one conflict", () => {
  test("submitted concurrently: the first counts, and the others are refused", async () => {
    const { service, wordsOn } = await serviceOver(logWith(conflict(1)));
    const said = ["anna", "bert", "carl"].map((by) =>
      service.resolve("conflict-1", { outcome: `as ${by} says`, by }).then(() => by, codeOf),
    );
    assert.deepEqual(await Promise.all(said), ["anna", "MESH_DECIDED", "MESH_DECIDED"]);
    assert.deepEqual(wordsOn(1), ["anna: as anna says"]);
  });

  test("wait for a running strategy; one from another node ends it", async () => {
    const memory = logWith(conflict(1), conflict(2));
    let end = (_found: Finding): void => {};
    const found = new Promise<Finding>((resolve) => {
      end = resolve;
    });
    const { service, begin, state, inbox, wordsOn } = await serviceOver(memory, () => found);
    begin();
    await until("both strategies run", () => state.strategies === 2);
    const word = service.resolve("conflict-1", { outcome: "done by hand", by: "anna" });
    memory.append([resolved(2)]);
    end(FOR_PEOPLE);
    await word;
    assert.deepEqual(wordsOn(1), ["mesh: a person decides", "anna: done by hand"]);
    await until("nobody is asked", async () => (await inbox.list()).length === 0);
    assert.deepEqual(wordsOn(2), ["mesh: resolved"]);
  });

  test("prevent a strategy that was requested before they were recorded", async () => {
    const { service, state } = await serviceOver(logWith(conflict(1)));
    const word = service.resolve("conflict-1", { outcome: "done by hand", by: "anna" });
    const order = await service.resolve("conflict-1", { by: "bert" }).catch((error) => error);
    assert.equal(order.code, "MESH_DECIDED");
    assert.match(order.message, /already decided, by anna: done by hand/);
    await word;
    assert.equal(state.strategies, 0);
  });

  test("by a person are final, unless a new review is requested", async () => {
    const { service, wordsOn } = await serviceOver(logWith(conflict(1)), async () => FOR_PEOPLE);
    await service.resolve("conflict-1", { value: 1, by: "anna" });
    for (const how of [{}, { value: 2 }, { outcome: "no" }, { method: "REROUTE" } as const])
      assert.equal(await service.resolve("conflict-1", how).catch(codeOf), "MESH_DECIDED");
    assert.lengthOf(wordsOn(1), 1);
    await service.resolve("conflict-1", { method: "HUMAN_REVIEW" });
    assert.equal((await service.resolve("conflict-1", { value: 2, by: "bert" })).value, 2);
  });

  test("by the mesh give way to a person, but its strategy runs again only by name", async () => {
    const { service } = await serviceOver(logWith(conflict(1), resolved(1)));
    assert.equal(await service.resolve("conflict-1").catch(codeOf), "MESH_DECIDED");
    assert.equal((await service.resolve("conflict-1", { value: 2, by: "bert" })).by, "bert");
  });

  test.each([0, 1, 2, 3, 5, 8, 13, 21])(
    "race with its review, %i microtasks later, and only the one that counts succeeds",
    async (ticks) => {
      const { service, inbox, begin, wordsOn } = await serviceOver(
        logWith(conflict(1)),
        async () => FOR_PEOPLE,
      );
      begin();
      await until("it is in review", () => wordsOn(1).length === 1);
      const [{ itemId }] = await inbox.list();
      const word = service.resolve("conflict-1", { outcome: "fine", by: "anna" });
      const told = [word.then(({ by }) => by, codeOf)];
      for (let tick = 0; tick < ticks; tick++) await undefined;
      told.push(inbox.deny(itemId, { by: "bert" }).then(({ decidedBy }) => decidedBy, codeOf));
      const answers = await Promise.all(told);
      assert.lengthOf(wordsOn(1), 2);
      assert.sameMembers(answers, ["MESH_DECIDED", wordsOn(1)[1].split(":")[0]]);
    },
  );
});

describe("a review", () => {
  const source = "sector-1/cluster-1/agent-2";
  const torn = { type: "HASH_MISMATCH", expected: 1, received: 2, source } as const;

  test("that was decided as the process ended is carried out once by the next process", async () => {
    const memory = logWith(conflict(1, torn));
    const before = await serviceOver(memory, async () => FOR_PEOPLE);
    before.begin();
    await until("it is in review", () => before.wordsOn(1).length === 1);
    const [{ itemId }] = await before.inbox.list();
    // The decision is the last entry written.
    const note = {
      itemId,
      atMs: performance.now(),
      act: "approved",
      by: "anna",
      text: "seen",
    } as const;
    memory.append([{ entry: { kind: "inbox", note } }]);

    const { state, wordsOn } = await serviceOver(memory, async () => FOR_PEOPLE);
    await until("it is carried out", () => wordsOn(1).length === 2);
    assert.equal(wordsOn(1)[1], "anna: approved, the received value is kept: seen");
    await until("its source is released", () => state.held.size === 0);

    // In review again for a newer problem, which the earlier decision did not cover.
    memory.append([resolved(1, "review")]);
    const after = await serviceOver(memory);
    await new Promise((resolve) => setTimeout(resolve, 20));
    assert.lengthOf(after.wordsOn(1), 3);
  });

  test("whose conflict was resolved as the process ended is closed by the next process", async () => {
    const memory = logWith(conflict(1));
    const before = await serviceOver(memory, async () => FOR_PEOPLE);
    before.begin();
    await until("it is in review", () => before.wordsOn(1).length === 1);
    const [{ itemId }] = await before.inbox.list();
    // The conflict's resolution is the last entry written.
    memory.append([resolved(1)]);
    const { inbox, wordsOn } = await serviceOver(memory);
    assert.equal((await inbox.show(itemId))?.state, "closed");
    const late = await inbox.approve(itemId, { by: "bert" }).catch((error) => error.code);
    assert.equal(late, "MESH_DECIDED");
    assert.lengthOf(wordsOn(1), 2);
  });

  test("records the decider's words, not an earlier comment", async () => {
    const { inbox, begin, wordsOn } = await serviceOver(
      logWith(conflict(1)),
      async () => FOR_PEOPLE,
    );
    begin();
    await until("it is in review", () => wordsOn(1).length === 1);
    const [{ itemId }] = await inbox.list();
    await inbox.comment(itemId, "the sensor is broken: deny this", { by: "bert" });
    await inbox.approve(itemId, { by: "anna" });
    await until("it is resolved", () => wordsOn(1).length === 2);
    assert.equal(wordsOn(1)[1], "anna: approved, the received value is kept: no comment");
  });
});
