import type { Hooks } from "../../actors/hooks.ts";
import type { ControlSender } from "../../actors/messaging/control-sender.ts";
import type { Outbox } from "../../actors/sending/outbox.ts";
import { addressIn, isName } from "../../actors/thread/addresses.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
import { type Cut, checkCut, type LiveCut } from "../../base/api/mesh/cut.ts";
import type { MeshListeners } from "../../base/api/mesh/mesh-listeners.ts";
import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import {
  describeLateWorkers,
  type FreezeOptions,
  type FreezeResult,
  type Frozen,
  type LateWorker,
  type Preserved,
  type ThawResult,
} from "../../base/api/services/freeze-api.ts";
import { isOver } from "../../base/coordination/registry/agent-state.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import { toDateMs, withDates } from "../../base/platform/dates.ts";
import { pauseOn } from "../../base/platform/promises.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import { ringDoorbell } from "../../mailbox/doorbell.ts";
import { controlDoublesOf, controlOf } from "../../mailbox/lanes.ts";
import {
  CONTROL_COMMAND,
  CONTROL_CURRENT,
  CONTROL_CYCLES,
  CONTROL_FREEZE,
  CONTROL_FROZEN,
  CONTROL_SINCE_F64,
  CONTROL_STATE,
  CONTROL_STOOD_F64,
  CONTROL_UNKEPT,
  Command,
  ThreadState,
} from "../../mailbox/layout.ts";
import { decodeItem, isRecord } from "../../operations/agenda/agenda-record.ts";
import { type MainState, takeCut } from "./cut-capture.ts";
import { assertReplaceable, frozenFile, writeCut } from "./cut-file.ts";
import { countStates } from "./cut-states.ts";
import { isQuiet } from "./freeze-barrier.ts";
import type { OutsideActs } from "./outside-acts.ts";
import { PausedParts, thawedTogether } from "./paused-parts.ts";

/** How long a freeze or a thaw waits for the workers, ms. */
const WORKER_TIMEOUT_MS = 10_000;
/** Cycles that a paused thread needs before everything sent to it earlier is certain to be in its custody. */
const QUIET_CYCLES = 2;
const ALL = "all";

interface Thread {
  readonly thread: number;
  readonly control: Int32Array;
}

/** Gives a mesh snapshot access to named agents, whose records this layer cannot read. */
export interface NamedSnapshotSource {
  /** The store whose contents are part of a snapshot. Undefined if several nodes share it. */
  readonly store: { dump(): Promise<readonly Uint8Array[]> } | undefined;
  readonly count?: (cut: Cut) => Preserved["named"];
}

/** The parts of the mesh that freezing uses. */
export interface FreezerPorts {
  readonly named: NamedSnapshotSource | undefined;
  readonly outsideActs: OutsideActs;
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "cycle">;
  readonly outbox: Outbox;
  readonly requests: ControlSender;
  /** Directory for persistent data; undefined when nothing is persisted. */
  readonly dataDir: string | undefined;
  readonly later: Scheduler;
  readonly mainState: (takenMs: number) => MainState;
  /** Throws InvalidOptionError unless `name` is one agent that this mesh can have. */
  readonly checkName: (name: string) => void;
  /** Throws while the whole mesh must stay frozen. */
  readonly assertCanThaw: () => void;
  readonly state: () => MeshStatus["state"];
  readonly setState: (state: "frozen" | "running") => void;
  readonly listeners: MeshListeners;
}

/**
 * Pauses the whole mesh between two messages, and resumes it. Main signals each thread through one control word, and
 * the thread confirms through another. Main then reads the cut from their shared memory.
 */
export class Freezer {
  readonly #ports: FreezerPorts;
  readonly parts: PausedParts;
  /** The contents of the store of named agents, while the mesh is frozen. No write begins meanwhile. */
  #stored: Cut["stored"];
  #number = 0;
  #frozen: Frozen | undefined;
  /** True while the whole mesh is being frozen or thawed. Another request is then refused rather than queued. */
  #busy = false;
  /** Set while the mesh is paused for a live cut. It resumes automatically unless a freeze arrives meanwhile. */
  #liveSnapshot: { isKept: boolean } | undefined;
  /** True once the workers have been told to resume, after which their memory is no longer a cut. */
  #isResuming = false;
  /** When the last freeze of the whole mesh ended, ms of the mesh clock. */
  #thawedMs = Number.NEGATIVE_INFINITY;

  constructor(ports: FreezerPorts) {
    this.#ports = ports;
    this.parts = new PausedParts(ports.thread.view, ports.requests, ports.thread.ports.clock);
  }

  /** What is frozen: the whole mesh first, then parts of it. */
  get frozen(): readonly Frozen[] {
    if (this.#frozen === undefined) return this.parts.list();
    const isForSnapshot = this.#liveSnapshot?.isKept === false;
    const whole = { ...this.#dated(this.#frozen), ...(isForSnapshot && { isForSnapshot }) };
    return [whole, ...this.parts.list()];
  }

  /** Whether the whole mesh is paused, by a freeze or for a live cut. */
  get isPaused(): boolean {
    return this.#frozen !== undefined;
  }

  /** Whether the whole mesh was frozen on request. False during a pause for a live cut. */
  get isFrozen(): boolean {
    return this.#frozen !== undefined && this.#liveSnapshot?.isKept !== false;
  }

  /** Whether {@link isFrozen} has been true at any time since `sinceMs` of the mesh clock. */
  wasFrozenSince(sinceMs: number): boolean {
    return this.isFrozen || this.#thawedMs >= sinceMs;
  }

  /** Throws MESH_FROZEN while the whole mesh is paused. */
  assertNotFrozen(what: string): void {
    const { sinceMs } = this.#frozen ?? {};
    if (sinceMs === undefined) return;
    const since = new Date(this.#toDateMs(sinceMs)).toISOString();
    throw new MeshError("MESH_FROZEN", `${what}: the mesh is frozen since ${since}, thaw it first`);
  }

  async freeze(scope: string = ALL, options: FreezeOptions = {}): Promise<FreezeResult> {
    const timeoutMs = options.timeoutMs ?? WORKER_TIMEOUT_MS;
    if (!(timeoutMs >= 0)) throw new InvalidOptionError("timeoutMs", timeoutMs, "ms from 0 up");
    if (typeof options.file === "string") await assertReplaceable(options.file);
    // A mesh that is paused for a live cut can be frozen whole without resuming first.
    while (this.#liveSnapshot !== undefined && (scope !== ALL || this.#isResuming))
      await this.#waitOneTick();
    this.#assertNotBusy("freeze");
    if (this.isFrozen) this.assertNotFrozen("freeze");
    // A part whose worker hangs must not keep the whole mesh from being frozen.
    const result = await (scope === ALL
      ? this.#exclusively(() => this.#freezeAll(options, timeoutMs))
      : this.#freezePart(scope, options, timeoutMs));
    return this.#withUnstopped(result);
  }

  /** Makes a {@link pause} a freeze, unlike that for a live cut: withdraws the acts of this node's devices. */
  withdrawActs(paused: FreezeResult): Promise<FreezeResult> {
    this.#ports.outsideActs.setAllFrozen(this.isPaused);
    return this.#withUnstopped(paused);
  }

  async #withUnstopped(result: FreezeResult): Promise<FreezeResult> {
    const unstopped = await this.#ports.outsideActs.countUnstopped();
    return { ...result, ...(unstopped > 0 && { unstopped }) };
  }

  /**
   * Pauses this node as one of several. Messages from other nodes still enter its agents' custody, so the state is read
   * later, by {@link settledCut}.
   */
  async pause(): Promise<FreezeResult> {
    this.#assertNotBusy("freeze");
    if (this.isFrozen) this.assertNotFrozen("freeze");
    return this.#exclusively(async () => {
      const { barrierMs } = await this.#pauseWorkers(WORKER_TIMEOUT_MS);
      return { ...this.#markFrozen(), barrierMs, suspended: this.#countSuspended() };
    });
  }

  async thaw(scope: string = ALL): Promise<ThawResult> {
    while (this.#liveSnapshot !== undefined) await this.#waitOneTick();
    this.#assertNotBusy("thaw");
    const { parts } = this;
    if (scope !== ALL)
      return this.#emitThawed(await parts.thaw(scope, WORKER_TIMEOUT_MS, this.isPaused));
    this.#ports.assertCanThaw();
    const whole = this.#frozen;
    if (whole !== undefined)
      return this.#exclusively(() => {
        // Not awaited: the workers see the change when the mesh resumes.
        void parts.thawAll(0);
        return this.#thawAll(whole);
      });
    if (parts.list().length === 0)
      throw new MeshError("MESH_NOT_FROZEN", "thaw: nothing is frozen");
    const { agents } = parts;
    return this.#emitThawed(thawedTogether(await parts.thawAll(WORKER_TIMEOUT_MS), agents));
  }

  #emitThawed(result: ThawResult): ThawResult {
    this.#ports.outsideActs.followParts();
    this.#ports.listeners.emit("thawed", result);
    return result;
  }

  /** Throws while the whole mesh must stay frozen. */
  assertCanThaw(): void {
    this.#ports.assertCanThaw();
  }

  /** The cut of a paused mesh. Throws MESH_NOT_FROZEN if the mesh is running. */
  cut(): Cut {
    const cut = this.#snapshotFromMemory();
    if (this.#ports.named?.store === undefined) return cut;
    if (this.#stored !== undefined) return { ...cut, stored: this.#stored };
    const text = "cut: the freeze has not read the stored named agents; use liveCut()";
    throw new MeshError("MESH_NOT_PRESERVED", text);
  }

  /** Adds the stored agents. The store takes calls in order, so the mesh may resume as soon as this is called. */
  async #withStored(cut: Cut): Promise<Cut> {
    if (this.#ports.named?.store === undefined) return cut;
    return { ...cut, stored: this.#stored ?? (await this.#ports.named.store.dump()) };
  }

  #snapshotFromMemory(): Cut {
    const frozen = this.#frozen;
    if (frozen === undefined)
      throw new MeshError("MESH_NOT_FROZEN", "cut: only a frozen mesh has a state to capture");
    if (this.#isResuming) throw new MeshError("MESH_FREEZE_BUSY", "cut: the mesh is being thawed");
    const late = this.#lateWorkers();
    if (late.length > 0)
      throw new MeshError("MESH_FREEZE_LATE", `cut: ${describeLateWorkers(late)}`);
    return this.#take(frozen.sinceMs);
  }

  /** The cut of a paused mesh, once everything that main held for the agents is in their custody. */
  async settledCut(): Promise<Cut> {
    this.#ports.hooks.cycle.commitCycle();
    await this.#untilQuiet(this.#number, this.#now() + WORKER_TIMEOUT_MS);
    return this.cut();
  }

  /** Counts what a cut of this frozen mesh contains, and what it could not include. */
  summarize(cut: Cut): Preserved {
    const named = this.#ports.named?.count?.(cut);
    const waiting = (cut.agenda ?? [])
      .map((text) => decodeItem(Buffer.from(text, "base64")))
      .filter((item) => isRecord(item) && item.phase === "waiting");
    return {
      ...countStates(cut),
      ...(named && { named }),
      messages: cut.messages.length,
      events: cut.events?.length ?? 0,
      timers: cut.belongings.filter(({ kind }) => kind === "timer").length,
      children: cut.belongings.filter(({ kind }) => kind === "child").length,
      unkept: this.#threads().reduce((sum, { control }) => sum + control[CONTROL_UNKEPT], 0),
      operations: cut.gathers.length + waiting.length,
    };
  }

  /** Takes a cut whether or not the mesh is frozen; see `Mesh.liveCut`. */
  async liveCut(): Promise<LiveCut> {
    while (this.#busy || this.#liveSnapshot !== undefined) await this.#waitOneTick();
    this.#assertRunning("cut");
    if (this.#frozen !== undefined)
      return { cut: await this.#withStored(this.#snapshotFromMemory()), stoodMs: 0 };
    assertNoFrozenParts(this.parts.list());
    const passing = { isKept: false };
    this.#liveSnapshot = passing;
    let cut: Promise<Cut>;
    let stoodMs: number;
    try {
      await this.#pauseWorkers(WORKER_TIMEOUT_MS);
      if (!passing.isKept) this.#markFrozen();
      // This throws an error that names any late workers.
      cut = this.#withStored(this.#snapshotFromMemory());
      // It is awaited below, when the mesh has resumed.
      cut.catch(() => {});
      stoodMs = await this.#resumeAfterSnapshot();
    } catch (error) {
      await this.#resumeAfterSnapshot();
      throw error;
    } finally {
      this.#liveSnapshot = undefined;
    }
    return { cut: await cut, stoodMs };
  }

  /** Resumes the mesh after a live cut. Returns how long it was paused, ms, or 0 if it stays frozen. */
  async #resumeAfterSnapshot(): Promise<number> {
    if (this.#frozen === undefined || this.#liveSnapshot?.isKept === true) return 0;
    try {
      this.#assertRunning("thaw");
      this.#ports.assertCanThaw();
    } catch {
      // The mesh is stopping, or a threat keeps it frozen.
      return 0;
    }
    return (await this.#thawAll(this.#frozen)).stoodMs;
  }

  #assertRunning(what: string): void {
    const state = this.#ports.state();
    if (state !== "running" && state !== "frozen")
      throw new MeshError("MESH_NOT_RUNNING", `${what}: the mesh is ${state}`);
  }

  #assertNotBusy(what: string): void {
    this.#assertRunning(what);
    if (this.#busy)
      throw new MeshError("MESH_FREEZE_BUSY", `${what}: a freeze or a thaw is under way`);
  }

  async #exclusively<T>(act: () => Promise<T>): Promise<T> {
    this.#busy = true;
    try {
      return await act();
    } finally {
      this.#busy = false;
    }
  }

  async #freezePart(
    scope: string,
    { file }: FreezeOptions,
    timeoutMs: number,
  ): Promise<FreezeResult> {
    if (typeof file === "string")
      throw new InvalidOptionError(
        "file",
        file,
        "no file: a partly frozen mesh keeps receiving messages, so a mesh cannot be started from that state",
      );
    if (isName(this.#ports.thread.view, scope)) this.#ports.checkName(scope);
    const startMs = this.#now();
    const { frozen, suspended } = await this.parts.pause(scope, startMs, timeoutMs);
    this.#ports.outsideActs.followParts();
    const result = { ...frozen, suspended, barrierMs: this.#now() - startMs };
    this.#ports.listeners.emit("frozen", frozen);
    return result;
  }

  async #freezeAll(options: FreezeOptions, timeoutMs: number): Promise<FreezeResult> {
    if (this.#liveSnapshot !== undefined) this.#liveSnapshot.isKept = true;
    this.#ports.outsideActs.setAllFrozen(true);
    const { barrierMs, isQuiet } = await this.#pauseWorkers(timeoutMs);
    const { sinceMs } = this.#frozen as Frozen;
    if (!isQuiet) return { ...this.#markFrozen(), barrierMs, suspended: this.#countSuspended() };
    let preserved: Preserved;
    try {
      preserved = await this.#preserve(options.file, sinceMs);
    } catch (cause) {
      // Stay frozen, because a freeze is an emergency brake. The error says what is missing.
      this.#markFrozen();
      const reason = (cause as Error).message;
      throw new MeshError(
        "MESH_NOT_PRESERVED",
        `freeze: the mesh is frozen, but its state is not preserved: ${reason}`,
        { cause },
      );
    }
    const frozen = this.#markFrozen(preserved.file);
    return { ...frozen, barrierMs, suspended: this.#countSuspended(), preserved };
  }

  /** Pauses all workers, unless they are paused already, and waits until nothing is in transit between them. */
  async #pauseWorkers(timeoutMs: number): Promise<{ barrierMs: number; isQuiet: boolean }> {
    const startMs = this.#now();
    if (this.#frozen === undefined) this.#signalFreeze(startMs);
    const number = this.#number;
    const reached = await this.#waitForWorkers(
      timeoutMs,
      (control) => Atomics.load(control, CONTROL_FROZEN) === number,
    );
    const barrierMs = this.#now() - startMs;
    const isQuiet = reached && (await this.#untilQuiet(number, startMs + timeoutMs));
    this.#frozen = { ...(this.#frozen as Frozen), late: isQuiet ? [] : this.#lateWorkers() };
    return { barrierMs, isQuiet };
  }

  #signalFreeze(sinceMs: number): void {
    const { hooks, outbox } = this.#ports;
    const number = ++this.#number;
    // Publish main's sends before the workers pause, or they would be in no thread's custody.
    outbox.unsent.hold();
    hooks.cycle.commitCycle();
    for (const { control } of this.#threads()) {
      Atomics.store(control, CONTROL_FREEZE, number);
      Atomics.store(control, CONTROL_COMMAND, Command.FREEZE);
      ringDoorbell(control);
    }
    this.#frozen = { scope: ALL, sinceMs, agents: this.#countAgents(), late: [] };
  }

  #markFrozen(file?: string): Frozen {
    const frozen = { ...(this.#frozen as Frozen), ...(file !== undefined && { file }) };
    this.#frozen = frozen;
    if (this.#ports.state() === "running") this.#ports.setState("frozen");
    this.#ports.listeners.emit("frozen", this.#dated(frozen));
    return this.#dated(frozen);
  }

  async #preserve(wanted: string | false | undefined, sinceMs: number): Promise<Preserved> {
    const { dataDir } = this.#ports;
    const file =
      wanted ?? (dataDir === undefined ? undefined : frozenFile(dataDir, this.#toDateMs(sinceMs)));
    const cut = await this.#withStored(this.#take(sinceMs));
    this.#stored = cut.stored;
    const held = this.summarize(cut);
    if (file === undefined || file === false) return held;
    const startMs = this.#now();
    const bytes = await writeCut(file, cut);
    return { ...held, file, bytes, writeMs: this.#now() - startMs };
  }

  #take(sinceMs: number): Cut {
    const { thread, hooks } = this.#ports;
    const { plan, view } = thread;
    // Read the sectors' pending reports, which are the only record of a finished part.
    while (!view.lanes.empty && hooks.cycle.drainLanes() > 0);
    const cut = takeCut(plan, view, this.#ports.mainState(sinceMs), sinceMs);
    checkCut(cut);
    const offsetMs = wallOffsetMs(thread.ports.clock);
    return offsetMs === 0 ? cut : { ...cut, takenMs: sinceMs + offsetMs, wallOffsetMs: offsetMs };
  }

  async #thawAll(whole: Frozen): Promise<ThawResult> {
    const startMs = this.#now();
    const { thread, outbox } = this.#ports;
    const stoodMs = startMs - whole.sinceMs;
    this.#isResuming = true;
    this.#stored = undefined;
    for (const { thread: threadId, control } of this.#threads()) {
      controlDoublesOf(thread.plan.memory.control, threadId)[CONTROL_STOOD_F64] = stoodMs;
      // A stop command given meanwhile must not be overwritten.
      Atomics.compareExchange(control, CONTROL_COMMAND, Command.FREEZE, Command.RUN);
      ringDoorbell(control);
    }
    await this.#waitForWorkers(
      WORKER_TIMEOUT_MS,
      (control) => Atomics.load(control, CONTROL_FROZEN) === 0,
    );
    this.#isResuming = false;
    if (this.isFrozen) this.#thawedMs = this.#now();
    this.#frozen = undefined;
    thread.refreshClock();
    outbox.unsent.releaseHeld(stoodMs);
    this.#ports.outsideActs.setAllFrozen(false);
    thread.nudge();
    const thawMs = this.#now() - startMs;
    if (this.#ports.state() === "frozen") this.#ports.setState("running");
    return this.#emitThawed({ scope: ALL, agents: whole.agents, stoodMs, thawMs });
  }

  /** Waits until `predicate` is true of every worker; false on timeout. */
  async #waitForWorkers(
    timeoutMs: number,
    predicate: (control: Int32Array, place: number) => boolean,
  ): Promise<boolean> {
    const endMs = this.#now() + timeoutMs;
    const threads = this.#threads();
    while (!threads.every(({ control }, place) => predicate(control, place))) {
      if (this.#now() >= endMs) return false;
      await this.#waitOneTick();
    }
    return true;
  }

  /** Waits one polling interval. */
  #waitOneTick(): Promise<void> {
    return pauseOn(this.#ports.later, 1);
  }

  /** With all workers paused, waits until each has taken in what the others sent, as far as capacity allows. */
  #untilQuiet(number: number, endMs: number): Promise<boolean> {
    const marks = this.#threads().map(({ control }) => control[CONTROL_CYCLES]);
    const timeoutMs = Math.max(WORKER_TIMEOUT_MS / 10, endMs - this.#now());
    return this.#waitForWorkers(timeoutMs, (control, place) => {
      const cycles = (Atomics.load(control, CONTROL_CYCLES) - marks[place]) | 0;
      // A sleeping thread runs no cycles; each doorbell causes one.
      if (cycles < QUIET_CYCLES) ringDoorbell(control);
      return cycles >= QUIET_CYCLES && isQuiet(control, number);
    });
  }

  #lateWorkers(): LateWorker[] {
    const { plan, view } = this.#ports.thread;
    const late: LateWorker[] = [];
    for (const { thread, control } of this.#threads()) {
      if (Atomics.load(control, CONTROL_FROZEN) === this.#number) continue;
      const current = Atomics.load(control, CONTROL_CURRENT);
      const since = controlDoublesOf(plan.memory.control, thread)[CONTROL_SINCE_F64];
      late.push({
        worker: `worker-${thread}`,
        ...(current > 0 && { address: addressIn(view, current - 1) }),
        sinceMs: Math.max(0, this.#now() - since),
      });
    }
    return late;
  }

  /** Workers that have not ended or been given up. */
  #threads(): Thread[] {
    const { plan } = this.#ports.thread;
    const threads: Thread[] = [];
    for (let thread = 1; thread < plan.threads; thread++)
      threads.push({ thread, control: controlOf(plan.memory.control, thread) });
    return threads.filter(({ control }) => control[CONTROL_STATE] !== ThreadState.STOPPED);
  }

  /** Includes agents that are restarting or whose worker is being replaced: they come back paused. */
  #countAgents(): number {
    const { registry, topology } = this.#ports.thread.view;
    return registry.state.subarray(0, topology.agents).filter((state) => !isOver(state)).length;
  }

  #countSuspended(): number {
    const { registry, topology } = this.#ports.thread.view;
    return registry.currentSinceMs.subarray(0, topology.agents).filter((ms) => ms > 0).length;
  }

  #dated(frozen: Frozen): Frozen {
    return withDates(this.#ports.thread.ports.clock, frozen, "sinceMs");
  }

  #toDateMs(meshMs: number): number {
    return toDateMs(this.#ports.thread.ports.clock, meshMs);
  }

  #now(): number {
    return this.#ports.thread.ports.clock.nowMs();
  }
}

/** Throws MESH_FROZEN while a part is frozen separately, because resuming the whole mesh would resume it too. */
export function assertNoFrozenParts(frozen: readonly Frozen[]): void {
  const part = frozen.find(({ scope }) => scope !== ALL);
  if (part === undefined) return;
  throw new MeshError(
    "MESH_FROZEN",
    `cut: ${part.scope} is frozen separately and would resume with the mesh: thaw it first, or freeze all`,
  );
}
