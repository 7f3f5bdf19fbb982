// Durable messages are sent exactly once, even if the thread or process dies while their turn is open.

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import type { Cut } from "../../base/api/mesh/cut.ts";
import { seededRandom } from "../../base/platform/clock.ts";
import { CONTROL_EPOCH, Count } from "../../mailbox/layout.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import { ShapeTable, shapesBytes } from "../../mailbox/values/shapes.ts";
import { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import { bootWorker } from "../../runtime/workers/worker-boot.ts";
import { restoreCut } from "../../storage/freeze/cut-restorer.ts";
import { cutOfJournal } from "../../storage/journal/journal-cut.ts";
import { type RecoveredJournal, recoverJournal } from "../../storage/journal/journal-recovery.ts";
import { continueJournal } from "../../storage/journal/journal-start.ts";
import { JournalWriter } from "../../storage/journal/journal-writer.ts";
import { MemoryJournal } from "../../test/support/memory-journal.ts";
import { planThreads } from "../../test/support/two-threads.ts";
import { Commit, DURABLE_CALL } from "../cell/commit.ts";
import { journalBytes, journalControl, journalRing } from "../thread/journal-memory.ts";
import { type JournalPlan, viewMemory } from "../thread/memory.ts";
import { SendDeduplicator } from "./send-deduplicator.ts";

const TOPOLOGY = { sectors: 2, clustersPerSector: 2, agentsPerCluster: 2, spawnCapacity: 0 };
const RING_BYTES = 1024 * 1024;
const CALL_BYTES = RING_BYTES / 32;
const SENDER = 1;
const TARGET = 2;
const FULL = 3;
const WORDS = ["first", "first", "second"].map((word) => ({ word }));
const silent = { debug() {}, info() {}, warn() {}, error() {} };

/** What a named agent's turn returns when it has made `count` one-way calls. */
function commitOf(count: number): Commit {
  const sends = Array.from({ length: count }, (_, id) => {
    const message = [id, "x".repeat(CALL_BYTES)];
    return { target: TARGET, message, options: DURABLE_CALL, bytes: CALL_BYTES, isTuple: true };
  });
  return new Commit(undefined, undefined, sends, true, undefined);
}

/** Main and a worker with an in-memory journal. Each restart recovers from the journal's contents. */
class Process {
  readonly heard: unknown[] = [];
  main!: Dispatcher;
  worker!: Dispatcher;
  readonly #files = new MemoryJournal();
  #writer!: JournalWriter;
  #clockMs = 1_000_000;
  #epoch = 0;
  #waiting: (() => void)[] = [];
  #run = 0;
  isBlocked = true;

  /** The sender sends the target three messages and awaits after each. The full agent never finishes a turn. */
  readonly #behavior = defineAgent({
    init: () => ({}),
    receive: (_state, message: { do?: string; ttlMs?: number; calls?: number }, ctx) => {
      if (message.do === "commit") return commitOf(message.calls as number);
      if (message.do === "commit later") return Promise.resolve(commitOf(message.calls as number));
      if (message.do === "tell") return this.#tell(ctx);
      if (message.do === "tell full") {
        const { ttlMs = 1e6 } = message;
        for (let id = 0; id < 3; id++) ctx.tell(FULL as never, { id }, { durable: true, ttlMs });
        return undefined;
      }
      if (ctx.self === FULL && this.isBlocked) return new Promise<void>(() => {});
      if (typeof message === "object") this.heard.push(message);
      return undefined;
    },
  }) as unknown as Behavior;

  async #tell(ctx: { tell(to: never, message: unknown, how: object): unknown }): Promise<void> {
    for (const word of WORDS) {
      ctx.tell(TARGET as never, word, { durable: true });
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
  }

  async begin(cut?: Cut): Promise<void> {
    const run = ++this.#run;
    const memory = new SharedArrayBuffer(journalBytes(2, RING_BYTES));
    const restored = cut !== undefined;
    const journal: JournalPlan = {
      run,
      restored,
      ringBytes: RING_BYTES,
      checkpointMs: 1e6,
      memory,
    };
    const plan = planThreads(TOPOLOGY, 1, 16 * 1024 * 1024, { journal });
    if (cut !== undefined) restoreCut(plan, cut, this.#clockMs);
    this.#writer = new JournalWriter(
      {
        files: this.#files,
        rings: [journalRing(journal, 0), journalRing(journal, 1)],
        control: journalControl(journal),
        mesh: () => JSON.stringify({ run, epoch: this.#epoch, topology: TOPOLOGY }),
        shapes: () => this.main.view.shapes.text(),
        wake() {},
        segmentBytes: 1 << 20,
      },
      { run, ...continueJournal(this.#files, recoverJournal(this.#files)) },
    );
    this.main = this.#dispatcher(plan, 0);
    await this.#boot(plan);
  }

  #dispatcher(plan: Dispatcher["plan"], thread: number): Dispatcher {
    const epoch = ++this.#epoch;
    const view = viewMemory(plan, thread, epoch);
    view.control[CONTROL_EPOCH] = epoch;
    const clock = { nowMs: () => (this.#clockMs += 0.1) };
    const sink = {
      onReport() {},
      onResponse() {},
      onIncidents() {},
      onDeadLetter() {},
      onConflict() {},
    };
    return new Dispatcher(plan, view, { clock, random: seededRandom(1), log: silent, sink });
  }

  async #boot(plan: Dispatcher["plan"]): Promise<void> {
    this.worker = this.#dispatcher(plan, 1);
    await bootWorker(this.worker, [this.#behavior], { blameless: true, current: 0 });
  }

  /** The worker dies between two cycles and is replaced. */
  async killWorker(): Promise<void> {
    this.#waiting = [];
    await this.#boot(this.main.plan);
  }

  /** The process dies and restarts from the data on disk. */
  async kill(): Promise<void> {
    this.#waiting = [];
    await this.begin(cutOfJournal(this.found(), "arrival", this.#clockMs));
  }

  found(): RecoveredJournal {
    return recoverJournal(this.#files);
  }

  /** Runs until everything is idle, including the disk. */
  async settle(): Promise<void> {
    for (let idle = 0; idle < 3;) {
      const worked = [this.main, this.worker].map((thread) => thread.cycle()).some(Boolean);
      const wrote = this.#writer.pump();
      for (let i = 0; i < 4; i++) await null;
      idle = worked || wrote ? 0 : idle + 1;
    }
  }

  /** Runs the worker with a disk that takes nothing, and then writes one batch. */
  async step(): Promise<void> {
    for (let cycle = 0; cycle < 3; cycle++) {
      this.worker.cycle();
      for (let i = 0; i < 4; i++) await null;
    }
    this.#writer.pump();
  }

  /** Resumes the waiting turns for one step. */
  async go(): Promise<void> {
    for (const resolve of this.#waiting.splice(0)) resolve();
    await this.settle();
  }

  /** Past the retry interval for messages that wait for capacity. */
  async later(ms = 5): Promise<void> {
    this.#clockMs += ms;
    await this.settle();
  }

  tell(agent: number, message: unknown): void {
    this.main.outbox.tell(0, agent, message, { durable: true }, undefined);
  }
}

async function begun(): Promise<Process> {
  const process = new Process();
  await process.begin();
  return process;
}

describe("durable messages that a turn sent before it awaited", () => {
  test.each([
    ["its worker", 1],
    ["its worker, twice", 2],
    ["its process", 3],
    ["its process, twice", 4],
    ["its worker, and then its process", 5],
  ])("are not resent after the death of %s", async (_who, way) => {
    const process = await begun();
    process.tell(SENDER, { do: "tell" });
    await process.settle();
    await process.go();
    expect(process.heard).toEqual(WORDS.slice(0, 2));
    if (way === 1 || way === 2 || way === 5) await process.killWorker();
    if (way === 2) await process.killWorker();
    if (way >= 3) await process.kill();
    if (way === 4) await process.kill();
    await process.settle();
    for (let i = 0; i < 4; i++) await process.go();
    expect(process.heard).toEqual(WORDS);
    const { live } = process.found();
    expect({ open: live.sends.size, messages: live.messageCount }).toEqual({
      open: 0,
      messages: 0,
    });
  });

  test("are tracked only while the turn is open, and leave custody when it ends", async () => {
    const process = await begun();
    process.tell(SENDER, { do: "tell" });
    await process.settle();
    await process.go();
    const custody = (): number =>
      process.worker.view.custody.survey(process.worker.thread.counters.committed).belongings
        .length;
    expect([process.found().live.sends.size, custody()]).toEqual([1, 2]);
    await process.go();
    await process.go();
    expect([process.found().live.sends.size, custody()]).toEqual([0, 0]);
  });
});

describe.each(["commit", "commit later"])("the calls of a turn that returns a %s", (how) => {
  const idsOf = ({ heard }: Process) => heard.map((call) => (call as number[])[0]);

  test("need no digest if they all leave with it", async () => {
    const digest = vi.spyOn(SendDeduplicator.prototype, "digest");
    onTestFinished(() => digest.mockRestore());
    const process = await begun();
    process.tell(SENDER, { do: how, calls: 3 });
    await process.settle();
    await process.kill();
    await process.settle();
    expect(idsOf(process)).toEqual([0, 1, 2]);
    expect(digest).not.toHaveBeenCalled();
  });

  test.each(["killWorker", "kill"] as const)(
    "arrive once after %s, if the last of them wait for the journal",
    async (kill) => {
      const calls = 40;
      const process = await begun();
      process.tell(SENDER, { do: how, calls });
      while (process.heard.length === 0) {
        process.main.cycle();
        await process.step();
      }
      expect(process.heard.length).toBeLessThan(calls);
      expect(process.found().live.sends.size).toBe(1);
      await process[kill]();
      for (let i = 0; i < 4; i++) await process.later();
      expect(idsOf(process)).toEqual(Array.from({ length: calls }, (_, id) => id));
      const { live } = process.found();
      expect([live.sends.size, live.messageCount]).toEqual([0, 0]);
    },
  );
});

describe("a turn whose durable sends overflow", () => {
  /** The target's mailbox is full, so the sends overflow. */
  async function waiting(ttlMs?: number): Promise<Process> {
    const process = await begun();
    const { maxMessages } = process.main.plan.bounds;
    for (let i = 0; i <= maxMessages; i++)
      process.main.outbox.tell(0, FULL, i, undefined, undefined);
    await process.settle();
    process.tell(SENDER, { do: "tell full", ttlMs });
    await process.settle();
    return process;
  }

  test("ends at once, and the journal records its end and all its sends", async () => {
    const process = await waiting();
    expect(process.worker.thread.counters.counts[Count.HANDLED]).toBe(1);
    expect(process.worker.view.gauge.messages).toBe(3);
    const messages = [...process.found().live.messages.values()].flatMap((of) => [...of.values()]);
    expect(messages.map(({ value }) => (value as { sender: number }).sender)).toEqual(
      [1, 1, 1].map(() => SENDER),
    );
  });

  test.each([
    ["its worker", false],
    ["its process", true],
  ])("has sent each message once after the death of %s", async (_who, all) => {
    const process = await waiting();
    process.isBlocked = false;
    if (all) await process.kill();
    else await process.killWorker();
    await process.settle();
    await process.later();
    expect(process.heard).toEqual([0, 1, 2].map((id) => ({ id })));
    expect(process.found().live.messageCount).toBe(0);
  });

  test("does not deliver a message that expires there, and the journal agrees", async () => {
    const process = await waiting(500);
    expect(process.worker.view.gauge.messages).toBe(3);
    await process.later(1000);
    process.isBlocked = false;
    await process.killWorker();
    await process.settle();
    await process.later();
    expect([process.heard, process.worker.view.gauge.messages]).toEqual([[], 0]);
    expect(process.found().live.messageCount).toBe(0);
  });
});

test("a send with inline keys is recognized as one that was encoded with shapes", () => {
  const shapes = new ShapeTable(new SharedArrayBuffer(shapesBytes(1)), 0);
  const thread = { codec: new PayloadCodec(shapes), view: { shapes, topology: { named: 1 } } };
  const deduplicator = new SendDeduplicator(thread, {});
  const header = { target: TARGET, priority: 1, flags: 0, release: 0 };
  const message = { word: "first", more: [{ at: new Date(0) }] };
  const turn = { left: new Map([[deduplicator.digest(header, thread.codec.encode(message)), 1]]) };
  thread.codec = new PayloadCodec(shapes, undefined, 1024);
  const length = thread.codec.encode(message);
  expect(deduplicator.repeats(turn, deduplicator.digest(header, length))).toBe(false);
  expect(deduplicator.repeatsWithShapes(turn, header, length)).toBe(true);
  expect(deduplicator.repeatsWithShapes(turn, header, length)).toBe(false);
  expect(thread.codec.decodeOwn(length)).toEqual(message);
});
