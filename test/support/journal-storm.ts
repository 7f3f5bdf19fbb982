import { journalBytes, journalControl, journalRing } from "../../actors/thread/journal-memory.ts";
import { createMemory, type MeshPlan, planLanes, viewMemory } from "../../actors/thread/memory.ts";
import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../base/api/actor/context.ts";
import type { ActorRef } from "../../base/api/actor/ref.ts";
import { refuse } from "../../base/api/actor/refusal.ts";
import { type Ready, ready } from "../../base/api/actor/result.ts";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { seededRandom } from "../../base/platform/clock.ts";
import { CONTROL_EPOCH } from "../../mailbox/layout.ts";
import { DEFAULT_BOUNDS } from "../../mailbox/overflow.ts";
import { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import { bootWorker } from "../../runtime/workers/worker-boot.ts";
import { restoreCut } from "../../storage/freeze/cut-restorer.ts";
import { cutOfJournal } from "../../storage/journal/journal-cut.ts";
import { recoverJournal } from "../../storage/journal/journal-recovery.ts";
import { continueJournal } from "../../storage/journal/journal-start.ts";
import { JournalWriter } from "../../storage/journal/journal-writer.ts";
import { completeSupervision } from "../../supervisors/restart.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";
import { FaultyDisk, JOURNAL_FAULTS } from "./faulty-disk.ts";

const TOPOLOGY = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 4, spawnCapacity: 0 };
const AGENTS = 8;
const RING_BYTES = 1024 * 1024;
const PAYLOAD_BYTES = 16_384;
const CUSTODY_BYTES = 4 * 1024 * 1024;
/** Small, so that segments are closed and compacted constantly. */
const SEGMENT_BYTES = 24 * 1024;
/** A slow turn awaits and sends this many times. */
const SLOW_STEPS = 2;
/** The longest sync of a slow disk, ms. It spans several checkpoints. */
const SLOW_SYNC_MS = 200;
const REST_STEPS = 2_000;
const SILENT = { debug() {}, info() {}, warn() {}, error() {} };
const SINK = {
  onReport() {},
  onResponse() {},
  onIncidents() {},
  onDeadLetter() {},
  onConflict() {},
};

/** An agent's state: by stream the numbers that it has handled, and by target how many it has sent. */
interface Books {
  readonly seen: Record<string, number[]>;
  readonly sent: Record<string, number>;
}

interface Entry {
  readonly stream: string;
  readonly n: number;
  readonly to?: number;
  /** Instead of recording the entry, the turn damages the books and then ends in this way. */
  readonly fault?: (typeof TURN_FAULTS)[number];
}

const TURN_FAULTS = ["throw", "refuse", "outgrow"] as const;

/** Hooks that inject bugs, for tests of the invariants. */
export interface JournalSabotage {
  readonly thread?: (dispatcher: Dispatcher) => void;
  readonly disk?: (disk: FaultyDisk) => void;
}

export interface JournalStormOptions {
  readonly seed: number;
  /** The number of simulation steps. */
  readonly steps: number;
  readonly sabotage?: JournalSabotage;
}

export interface JournalStormOutcome {
  /** The first violated invariant; undefined when there is none. */
  readonly violation: string | undefined;
  /** Messages acknowledged as durable, and deaths of workers and of main. */
  readonly accepted: number;
  readonly workerDeaths: number;
  readonly mainDeaths: number;
  /** Turns that threw, refused or left too large a state. */
  readonly failedTurns: number;
  /** Failed writes, and bytes lost in crashes. */
  readonly diskFaults: number;
  readonly tornBytes: number;
}

/**
 * Runs a journaled mesh (main and one worker) through worker deaths, machine crashes with restarts from disk, and disk
 * faults. It uses the real dispatchers, journal and recovery code, in an order that the seed determines. Every message
 * acknowledged as durable must take effect exactly once and in order.
 */
export async function journalStorm(options: JournalStormOptions): Promise<JournalStormOutcome> {
  return new JournalStorm(options).run();
}

class JournalStorm {
  readonly #options: JournalStormOptions;
  readonly #chance: SeededRandom;
  readonly #turnRandom: SeededRandom;
  readonly #disk: FaultyDisk;
  readonly #behavior: Behavior;
  #main!: Dispatcher;
  #worker!: Dispatcher;
  #writer!: JournalWriter;
  #nowMs = 1_000_000;
  /** The disk is busy with a slow sync until then. */
  #slowUntilMs = 0;
  #epoch = 0;
  #run = 0;
  #life = 0;
  #sleepers: (() => void)[] = [];
  #violation: string | undefined;
  #workerDeaths = 0;
  #mainDeaths = 0;
  #given = 0;
  #failedTurns = 0;
  /** By agent: its books before a turn of this worker failed, which its next turn must find. */
  readonly #beforeFailure = new Map<number, string>();
  /** By stream: the numbers acknowledged as durable. */
  readonly #accepted = new Map<string, number[]>();

  /** Numbers of the messages from outside whose receipts were rejected. */
  readonly #rejected = new Set<number>();

  constructor(options: JournalStormOptions) {
    this.#options = options;
    this.#chance = new SeededRandom(options.seed, "journal");
    this.#turnRandom = new SeededRandom(options.seed, "turns");
    const disk = new SeededRandom(options.seed, "disk");
    this.#disk = new FaultyDisk(() => disk.between(0, 1));
    this.#behavior = this.#bookkeeper() as unknown as Behavior;
  }

  async run(): Promise<JournalStormOutcome> {
    this.#options.sabotage?.disk?.(this.#disk);
    try {
      await this.#begin();
      for (let i = 0; i < this.#options.steps && this.#violation === undefined; i++)
        await this.#step();
      this.#disk.fault = undefined;
      await this.#rest();
      // Acknowledged messages must be on disk, not only in memory.
      await this.#killMain();
      await this.#rest();
      this.#audit();
    } catch (error) {
      this.#accuse(`sound: ${String((error as Error).stack ?? error)}`);
    }
    let accepted = 0;
    for (const numbers of this.#accepted.values()) accepted += numbers.length;
    return {
      violation: this.#violation,
      accepted,
      workerDeaths: this.#workerDeaths,
      mainDeaths: this.#mainDeaths,
      failedTurns: this.#failedTurns,
      diskFaults: this.#disk.faults,
      tornBytes: this.#disk.torn,
    };
  }

  #accuse(message: string): void {
    this.#violation ??= message;
  }

  async #step(): Promise<void> {
    const chance = this.#chance;
    if (chance.happens(0.3)) for (let i = chance.below(6); i >= 0; i--) this.#tell();
    if (this.#turnRandom.happens(0.03)) this.#tellFault();
    if (chance.happens(0.6)) this.#main.cycle();
    if (chance.happens(0.6)) this.#worker.cycle();
    if (chance.happens(0.004)) this.#slowUntilMs = this.#nowMs + chance.between(0, SLOW_SYNC_MS);
    if (chance.happens(0.4) && this.#nowMs >= this.#slowUntilMs) this.#pump();
    if (chance.happens(0.3)) this.#wake();
    if (chance.happens(0.02))
      this.#disk.fault = chance.happens(0.5) ? undefined : chance.pick(JOURNAL_FAULTS);
    this.#nowMs += chance.between(0, 2);
    await settled();
    if (chance.happens(0.01)) await this.#killWorker();
    if (chance.happens(0.008)) await this.#killMain();
  }

  /** Runs without faults until there is nothing left to do. */
  async #rest(): Promise<void> {
    for (let idle = 0, i = 0; idle < 5 && i < REST_STEPS; i++) {
      const worked = [this.#main, this.#worker].map((thread) => thread.cycle()).some(Boolean);
      const wrote = this.#pump();
      const woken = this.#wake();
      this.#nowMs += 2;
      await settled();
      idle = worked || wrote || woken ? 0 : idle + 1;
    }
  }

  /** Like the writer's thread, it writes only what a thread has requested. */
  #pump(): boolean {
    return this.#writer.serve();
  }

  #wake(): boolean {
    const sleepers = this.#sleepers.splice(0);
    for (const wake of sleepers) wake();
    return sleepers.length > 0;
  }

  #tell(): void {
    const target = this.#chance.below(AGENTS);
    const stream = `outside>${target}`;
    const n = ++this.#given;
    const to = this.#chance.happens(0.5) ? { to: this.#chance.below(AGENTS) } : {};
    const options = { durable: true };
    const receipt = this.#main.outbox.tell(-1, target, { stream, n, ...to }, options, undefined);
    const life = this.#life;
    receipt.then(
      (status) => {
        if (status !== "accepted" || life !== this.#life) return;
        const numbers = this.#accepted.get(stream) ?? [];
        this.#accepted.set(stream, numbers);
        numbers.push(n);
      },
      () => this.#rejected.add(n),
    );
  }

  #tellFault(): void {
    const entry = { stream: "faults", n: 0, fault: this.#turnRandom.pick(TURN_FAULTS) };
    this.#main.outbox.tell(-1, this.#turnRandom.below(AGENTS), entry, undefined, undefined);
  }

  #bookkeeper(): Behavior<Books, Entry, number> {
    return defineAgent<Books, Entry, number>({
      init: () => ({ seen: {}, sent: {} }),
      snapshot: (books) => books,
      restore: (saved) => saved as Books,
      receive: (books, entry, ctx) => {
        this.#checkStored(books, ctx.self);
        if (entry.fault !== undefined) return this.#failTurn(books, entry, ctx.self);
        this.#passOn(books, entry, ctx);
        // Odd-numbered agents are slow, and keep sending during their turn.
        if (ctx.self % 2 === 0) return this.#book(books, entry, ctx.self);
        return this.#slowly(books, entry, ctx);
      },
    });
  }

  #failTurn(books: Books, { fault }: Entry, self: number): undefined {
    this.#failedTurns++;
    this.#beforeFailure.set(self, JSON.stringify(books));
    books.seen.damage = new Array(fault === "outgrow" ? PAYLOAD_BYTES : 1).fill(0);
    if (fault === "throw") throw new Error("the turn fails, as simulated");
    if (fault === "refuse") throw refuse("SIMULATED");
    return undefined;
  }

  #checkStored(books: Books, self: number): void {
    const expected = this.#beforeFailure.get(self);
    if (!this.#beforeFailure.delete(self) || JSON.stringify(books) === expected) return;
    this.#accuse(`stored: agent ${self} does not have the state it had before its failed turn`);
  }

  async #slowly(books: Books, entry: Entry, ctx: ActorContext): Promise<Ready<number>> {
    for (let i = 0; i < SLOW_STEPS; i++) {
      await new Promise<void>((resolve) => this.#sleepers.push(resolve));
      this.#passOn(books, entry, ctx);
    }
    return this.#book(books, entry, ctx.self);
  }

  #passOn({ sent }: Books, { to }: Entry, ctx: ActorContext): void {
    if (to === undefined) return;
    const n = (sent[to] ?? 0) + 1;
    const entry = { stream: `${ctx.self}>${to}`, n };
    const receipt = ctx.tell(to as ActorRef<Entry>, entry, { durable: true });
    // While the disk is known to be failing, durable sends are rejected.
    if (receipt.status !== "rejected") sent[to] = n;
    receipt.then(undefined, () => {});
  }

  #book({ seen }: Books, { stream, n }: Entry, self: number): Ready<number> {
    seen[stream] ??= [];
    const numbers = seen[stream];
    if (numbers.includes(n)) this.#accuse(`once: agent ${self} handles ${stream} ${n} twice`);
    if (stream.startsWith("outside") && this.#rejected.has(n))
      this.#accuse(`rejected: agent ${self} handles ${stream} ${n}`);
    const last = numbers.at(-1) ?? 0;
    if (n < last) this.#accuse(`order: agent ${self} handles ${stream} ${n} after ${last}`);
    numbers.push(n);
    return ready(n);
  }

  #audit(): void {
    const books = Array.from(
      { length: AGENTS },
      (_, agent) => this.#worker.cells.cellOf(agent)?.state as Books,
    );
    for (const [stream, numbers] of this.#accepted) {
      const seen = books[Number(stream.split(">")[1])].seen[stream] ?? [];
      const missing = numbers.filter((n) => !seen.includes(n));
      if (missing.length > 0)
        this.#accuse(`lost: of ${stream} ${missing.join(", ")} were acknowledged as durable`);
    }
    for (const [from, { sent }] of books.entries())
      for (const [to, count] of Object.entries(sent)) {
        const seen = books[Number(to)].seen[`${from}>${to}`] ?? [];
        if (seen.length !== count)
          this.#accuse(`lost: agent ${from} has sent ${to} ${count}, of which ${seen.length} came`);
      }
  }

  async #killWorker(): Promise<void> {
    this.#workerDeaths++;
    this.#deadLetter();
    await this.#boot();
  }

  /** Crashes the machine, and starts a new process from the disk. */
  async #killMain(): Promise<void> {
    this.#mainDeaths++;
    this.#life++;
    this.#deadLetter();
    this.#disk.isLosingPower = true;
    this.#writer.pump();
    this.#disk.crash();
    await this.#begin();
  }

  /** Drops the dead agents' pending awaits, so that they never resume. */
  #deadLetter(): void {
    this.#sleepers = [];
    // The successor goes back to the last commit, which may be earlier.
    this.#beforeFailure.clear();
    for (let agent = 0; agent < AGENTS; agent++) {
      const cell = this.#worker.cells.cellOf(agent);
      if (cell !== undefined) cell.alive = false;
    }
  }

  async #begin(): Promise<void> {
    const found = recoverJournal(this.#disk);
    const { live } = found;
    const cut = live.isEmpty ? undefined : cutOfJournal(found, "arrival", this.#nowMs);
    const run = ++this.#run;
    const plan = planOf(run, cut !== undefined);
    const { journal } = plan;
    if (cut !== undefined) restoreCut(plan, cut, this.#nowMs);
    this.#epoch = Math.max(this.#epoch, found.epoch);
    const mesh = { run, epoch: this.#epoch, topology: TOPOLOGY, modules: [], moduleOf: "" };
    this.#writer = new JournalWriter(
      {
        files: this.#disk,
        rings: [journalRing(journal, 0), journalRing(journal, 1)],
        control: journalControl(journal),
        mesh: () => JSON.stringify({ ...mesh, epoch: this.#epoch }),
        shapes: () => this.#main.view.shapes.text(),
        wake() {},
        segmentBytes: SEGMENT_BYTES,
      },
      {
        run,
        ...continueJournal(this.#disk, found),
      },
    );
    this.#main = this.#dispatcher(plan, 0);
    await this.#boot();
  }

  async #boot(): Promise<void> {
    this.#worker = this.#dispatcher(this.#main.plan, 1);
    await bootWorker(this.#worker, [this.#behavior], { blameless: true, current: 0 });
  }

  #dispatcher(plan: MeshPlan, thread: number): Dispatcher {
    const epoch = ++this.#epoch;
    const view = viewMemory(plan, thread, epoch);
    view.control[CONTROL_EPOCH] = epoch;
    const clock = { nowMs: () => (this.#nowMs += 0.001) };
    const ports = { clock, random: seededRandom(epoch), log: SILENT, sink: SINK };
    const dispatcher = new Dispatcher(plan, view, ports);
    this.#options.sabotage?.thread?.(dispatcher);
    return dispatcher;
  }
}

function planOf(run: number, restored: boolean): MeshPlan & Required<Pick<MeshPlan, "journal">> {
  const memory = new SharedArrayBuffer(journalBytes(2, RING_BYTES));
  const lanes = planLanes(2, PAYLOAD_BYTES);
  return {
    topology: TOPOLOGY,
    threads: 2,
    lanes,
    bounds: DEFAULT_BOUNDS,
    maxPayloadBytes: PAYLOAD_BYTES,
    maxDeliveries: 1e6,
    heartbeatMs: 5000,
    // Always restart, and immediately: a quarantined agent's messages would become dead letters.
    supervision: completeSupervision({ intensity: { maxRestarts: 1000 }, backoff: { firstMs: 0 } }),
    restart: "transient",
    modules: [],
    moduleOptions: [],
    moduleMemory: [],
    capabilities: [],
    seed: 1,
    predictor: "arrival",
    memory: createMemory(createTopology(TOPOLOGY), 2, lanes, CUSTODY_BYTES, "arrival"),
    journal: { run, restored, ringBytes: RING_BYTES, checkpointMs: 50, memory },
  };
}

/** Lets promises settle. */
async function settled(): Promise<void> {
  for (let i = 0; i < 4; i++) await null;
}
