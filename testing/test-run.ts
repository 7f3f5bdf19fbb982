import { hasOpenLaters } from "../actors/cell/open-laters.ts";
import { InvalidOptionError, MeshError, MeshStoppedError } from "../base/api/actor/errors.ts";
import { knownOptions } from "../base/api/actor/known-options.ts";
import type { ActorRef } from "../base/api/actor/ref.ts";
import type { Cut } from "../base/api/mesh/cut.ts";
import type { Mesh } from "../base/api/mesh/mesh-api.ts";
import type { MeshEvents } from "../base/api/mesh/mesh-events.ts";
import type { ClientPort } from "../base/api/named/client-port.ts";
import type { WatchFindOptions, WatchOptions } from "../base/api/named/watches.ts";
import { indexOfAddress } from "../base/coordination/topology/address.ts";
import { isOccupiedAtStart } from "../base/coordination/topology/topology.ts";
import { toUserRef } from "../base/coordination/topology/tree-refs.ts";
import type { MistakeCode } from "../features/named/mistakes.ts";
import { configureKinds } from "../features/named/named-agent.ts";
import { MemoryStore } from "../features/named/stores/memory-store.ts";
import { LocalWatches } from "../features/named/watches/local-watches.ts";
import { addressesNamedAgents } from "../operations/orchestrator/stop-queries.ts";
import { readOptions } from "../runtime/config/options.ts";
import { readRemoteKinds } from "../runtime/config/remote-kinds.ts";
import { withJoinTokens } from "../runtime/data/join-tokens.ts";
import { checkEvent, serviceOptions } from "../runtime/main/service-options.ts";
import type { StoredThreats } from "../supervisors/safeguards/threats-file.ts";
import { type DrivenPorts, drivenMesh } from "./driven-mesh.ts";
import { type Driver, startDriver } from "./driver.ts";
import { ARMED_MS, FaultInjector } from "./fault-injector.ts";
import { FAULT_MIXES } from "./fault-mixes.ts";
import { lazyLog } from "./lazy-log.ts";
import { ListenerErrors } from "./listener-errors.ts";
import { OpenCalls } from "./open-calls.ts";
import { type Code, checkDuration, readCode, readDowntime, type TestSettings } from "./options.ts";
import { Disk } from "./simulator/disk.ts";
import { EventTrace } from "./simulator/event-trace.ts";
import { JournalDisk } from "./simulator/journal-disk.ts";
import { Oracle } from "./simulator/oracle.ts";
import { SeededRandom } from "./simulator/random.ts";
import { VirtualTime } from "./simulator/virtual-time.ts";
import type {
  Definitions,
  NextTree,
  TestClientOptions,
  TestDeviceOptions,
  TestMesh,
} from "./test-mesh-api.ts";
import { TestNetwork } from "./test-network.ts";
import { planTreeChange } from "./tree-change.ts";
import { virtualDevices } from "./virtual-devices.ts";
import { type Machine, VirtualProcess } from "./virtual-process.ts";

/** Defaults of `settle` and `stop`, ms. */
const SETTLE_MS = 60_000;
const DRAIN_MS = 10_000;
/** Time that the agents get to stop, as on real threads, ms. */
const STOP_GRACE_MS = 2000;

/** A listener of the test. It is added again to each new process. */
interface Subscription {
  readonly add: (process: VirtualProcess) => () => void;
  remove: () => void;
}

/** One test mesh: a machine, and the processes that run on it one after another. */
export class TestRun {
  readonly mesh: TestMesh;
  readonly machine: Machine;
  readonly faults: FaultInjector;
  readonly #calls = new OpenCalls(() => this.#driver.wake());
  readonly #driver: Driver;
  readonly #network: TestNetwork;
  readonly #subscriptions = new Set<Subscription>();
  /** They outlast a process. */
  readonly #watches: LocalWatches;
  /** In a strict mesh, the warnings that have not failed the test yet: their codes, by text. */
  readonly #mistakes = new Map<string, MistakeCode>();
  readonly #listenerErrors = new ListenerErrors(
    (agent) => indexOfAddress(this.machine.settings.topology, agent) >= 0,
  );
  readonly #emptyDisk: () => JournalDisk;
  #code: Code;
  #process!: VirtualProcess;
  #starts = 0;
  #stopping: Promise<void> | undefined;
  /** Ends what the latest `configure` has opened. */
  #configured = new AbortController();
  #isEnded = false;

  /** Throws InvalidOptionError. */
  constructor(given: TestSettings) {
    const { code, mesh: options, seed, startMs, realWaitMs, faults, strict, model } = given;
    const settings = readOptions(options);
    const time = new VirtualTime(startMs, 0);
    const trace = new EventTrace();
    const diskChance = new SeededRandom(seed, "disk");
    const mix = FAULT_MIXES[faults];
    this.#code = code;
    this.#emptyDisk = () => new JournalDisk(() => diskChance.next());
    let threats: StoredThreats | undefined;
    this.machine = {
      options,
      settings,
      time,
      trace,
      oracle: new Oracle(seed, time, trace, settings.topology.agents),
      chance: new SeededRandom(seed, "threads"),
      log: lazyLog(settings.log),
      journalDisk: this.#emptyDisk(),
      conflictDisk: new Disk(time),
      threatStore: {
        read: () => threats,
        write(stored) {
          threats = stored;
        },
      },
      store: new MemoryStore(),
      slowDisk: mix.slowDisk,
      model,
      onMistake: strict ? (mistake, text) => this.#onMistake(mistake, text) : undefined,
    };
    const remoteKinds = withJoinTokens(readRemoteKinds(options), undefined);
    if (remoteKinds.size > 0) this.machine.openDevices = virtualDevices(this.machine, remoteKinds);
    this.faults = new FaultInjector(mix, new SeededRandom(seed, "faults"), () => {
      this.#restart().catch((error) => this.machine.oracle.accuse("sound", `restart: ${error}`));
    });
    const [calls, process] = [this.#calls, () => this.#process];
    this.#driver = startDriver({
      time,
      calls,
      realWaitMs,
      process,
      outsideWaits: () => [
        ...process().outsideWaits(),
        ...this.#network.outsideWaits,
        ...(calls.isAwaited ? [] : process().listenerWaits()),
      ],
      onStep: () => this.#onStep(),
    });
    const wake = (): void => this.#driver.wake();
    const remote = { watch: <T>(source: PromiseLike<T>) => calls.watch(source, true) };
    this.#network = new TestNetwork(this.machine, given.clients, process, { calls: remote, wake });
    this.#watches = new LocalWatches(() => process().named?.port as ClientPort, time.later);
    const driven = { calls, wake };
    this.mesh = drivenMesh(this.#controls(driven), process, driven) as TestMesh;
  }

  #controls(driven: DrivenPorts): object {
    const { time, settings } = this.machine;
    const refs = (): readonly number[] => {
      const { topology } = this.#process;
      const rows = Array.from({ length: this.#code.agent ? topology.agents : 0 }, (_, row) => row);
      const occupied = rows.filter((row) => isOccupiedAtStart(topology, row));
      return occupied.map((row) => toUserRef(topology, row));
    };
    return {
      seed: settings.seed,
      get refs(): readonly number[] {
        return refs();
      },
      get nowMs(): number {
        return time.currentMs;
      },
      get wallMs(): number {
        return time.currentMs + time.wallOffsetMs();
      },
      stepWallClock: (ms: number) => {
        if (!Number.isFinite(ms))
          throw new InvalidOptionError("ms", ms, "a number of ms, negative to set the clock back");
        time.stepWallClock(ms);
        this.#driver.wake();
      },
      advance: async (ms: number) => {
        checkDuration("ms", ms);
        if (this.#isEnded) throw new MeshStoppedError();
        await this.#driver.pass(ms);
        this.#calls.forgetCallbacks();
        this.#throwMistakes();
      },
      settle: (timeoutMs?: number) => this.settle(timeoutMs),
      connect: (options: TestClientOptions = {}) => this.#network.connect(options),
      join: (options: TestDeviceOptions) => this.#network.join(options),
      ...(this.#code.kinds && {
        watch: (kind: string, key: string, options?: WatchOptions) => {
          const handle = this.#watches.handle(kind, key, options);
          return drivenMesh({}, () => handle, driven);
        },
        watchFind: (kind: string, where?: unknown, options?: WatchFindOptions) =>
          driven.calls.watch(this.#watches.find(kind, where, options)),
      }),
      endFaults: async () => {
        this.faults.isEnded = true;
        await this.#driver.pass(ARMED_MS + 1);
        await this.settle();
      },
      crash: async (options: unknown = {}) => {
        const downMs = readDowntime(options);
        if (this.#isEnded) throw new MeshStoppedError();
        await this.#restart(downMs);
        await this.#checkStart();
      },
      crashWorker: this.#crashWorker.bind(this),
      redeploy: this.#redeploy.bind(this),
      on: this.#on.bind(this),
      stop: async (options?: Parameters<Mesh["stop"]>[0]) =>
        this.#end(serviceOptions("stop", options)?.deadlineMs),
      [Symbol.asyncDispose]: () => this.#end(),
    };
  }

  /** Starts the first process, or the next one after {@link stop}. A mesh snapshot `from` replaces the journal. */
  async start(from?: Cut): Promise<void> {
    this.#configured.abort();
    this.#configured = new AbortController();
    const context = { signal: this.#configured.signal };
    await this.#code.agent?.configure?.(this.machine.options.agentOptions, context);
    await configureKinds(this.#code.kinds, this.machine.options.agentOptions, context);
    await this.#boot(from);
    await this.#checkStart();
  }

  async #boot(from?: Cut): Promise<void> {
    const journalDisk = from === undefined ? this.machine.journalDisk : this.#emptyDisk();
    const machine = { ...this.machine, journalDisk };
    const process = new VirtualProcess(machine, this.#code, ++this.#starts, from);
    this.machine.journalDisk = journalDisk;
    this.#process = process;
    this.#stopping = undefined;
    for (const each of this.#subscriptions) each.remove = each.add(process);
    try {
      await process.start(this.mesh);
      if (process.isAlive) this.#watches.reopen();
    } catch (error) {
      await process.halt();
      throw error;
    } finally {
      this.#driver.wake();
    }
  }

  async #checkStart(): Promise<void> {
    const process = this.#process;
    try {
      await this.#driver.pass(0);
      await process.checkStart((ms) => this.#driver.pass(ms));
    } catch (error) {
      await process.halt();
      throw error;
    }
  }

  #onStep(): void {
    const process = this.#process;
    const { oracle, settings } = this.machine;
    process.invariants.checkCounts();
    if (oracle.violation !== undefined) {
      const { sentence, detail } = oracle.violation;
      const text = `a bug in mesh-30k (seed ${settings.seed}): expected that ${sentence}, but ${detail}`;
      throw new MeshError("MESH_INVARIANT", text);
    }
    if (process.main.state === "running") this.faults.afterStep(process);
  }

  /** See `TestControls.settle`. */
  async settle(timeoutMs: number = SETTLE_MS): Promise<void> {
    checkDuration("timeoutMs", timeoutMs);
    const endMs = this.machine.time.currentMs + timeoutMs;
    const isIdle = (): boolean =>
      this.#process.isDrainedBy(endMs) && !this.#process.main.operations.agenda.hasDueBy(endMs);
    await this.#driver.pass(timeoutMs, () => isIdle() && this.#network.isIdle);
    this.#throwMistakes();
    if (isIdle()) return;
    const { inFlight } = this.#process.status().messages;
    const text = `settle: after ${timeoutMs} ms of virtual time, messages are still in flight (${inFlight})`;
    throw new MeshError("MESH_TIMEOUT", text);
  }

  #onMistake(code: MistakeCode, text: string): void {
    // A test may deploy changed code on purpose, to see that its runs continue.
    if (code !== "MESH_CODE_CHANGED") this.#mistakes.set(text, code);
  }

  #throwMistakes(): void {
    this.#listenerErrors.throwAssertion();
    const [code] = this.#mistakes.values();
    if (code === undefined) return;
    const text = [...this.#mistakes.keys()].join("\n");
    this.#mistakes.clear();
    throw new MeshError(code, text);
  }

  #on(event: keyof MeshEvents, given: (detail: unknown) => void): () => void {
    checkEvent(event, given);
    const listener = event === "emit" ? this.#listenerErrors.watch(given) : given;
    const add = (process: VirtualProcess) => process.on(event, listener as typeof given);
    const subscription = { add, remove: add(this.#process) };
    this.#subscriptions.add(subscription);
    return () => {
      this.#subscriptions.delete(subscription);
      this.#listenerErrors.unwatch(given);
      subscription.remove();
    };
  }

  async #restart(downMs = 0): Promise<void> {
    // A dying process tells nobody.
    for (const each of this.#subscriptions) each.remove();
    this.#calls.abandon(new MeshStoppedError());
    this.#network.reset();
    this.#process.named?.watches.close();
    const halting = this.#process.halt();
    this.machine.journalDisk.crash();
    if (downMs > 0) await Promise.all([halting, this.#driver.pass(downMs)]);
    await Promise.all([halting, this.#boot()]);
  }

  async #crashWorker(agent: string | ActorRef | undefined): Promise<void> {
    const process = this.#process;
    if (!process.isAlive) throw new MeshStoppedError();
    const all = Array.from({ length: this.machine.settings.workers }, (_, i) => i + 1);
    const workers = agent === undefined ? all : [process.workerOf(agent)];
    if (workers[0] === 0)
      throw new InvalidOptionError("agent", agent, "an agent that a worker runs");
    // Main must hear of a death before the successor starts, or it takes the successor for dead.
    const isMainRunning = (): boolean => !process.threads.isStalled(0);
    if (!isMainRunning()) await this.#driver.pass(SETTLE_MS, isMainRunning);
    for (const worker of workers) await process.threads.restartNow(worker, "crashed by the test");
    await this.#calls.watch(Promise.resolve());
  }

  async #redeploy(changes: (Definitions & NextTree) | undefined): Promise<TestMesh> {
    const next = knownOptions("mesh.redeploy", changes, ["kinds", "agent", "tree", "treeChanges"]);
    if (this.#isEnded) throw new MeshStoppedError();
    const { options } = this.machine;
    const hasTree = (next?.tree ?? next?.treeChanges) !== undefined;
    const change = hasTree ? planTreeChange(this.machine, next as NextTree) : undefined;
    const keepsCode = next === undefined || (hasTree && (next.kinds ?? next.agent) === undefined);
    const given = keepsCode ? this.#code : readCode(next, options.tree !== undefined);
    for (const name of ["kinds", "agent"] as const)
      if (given[name] !== undefined && this.#code[name] === undefined)
        throw new InvalidOptionError(
          name,
          given[name],
          "none, because the mesh started without it",
        );
    await this.stop(DRAIN_MS);
    const from = change?.(given.agent ?? this.#code.agent);
    this.#code = { kinds: given.kinds ?? this.#code.kinds, agent: given.agent ?? this.#code.agent };
    await this.start(from);
    // A real move has written the routes and the waiting operations before the mesh starts.
    const stored = from && this.#process.main.operations.agenda.store.keeper?.written();
    if (stored !== undefined) await this.#calls.watch(stored);
    return this.mesh;
  }

  async #end(deadlineMs: number = DRAIN_MS): Promise<void> {
    this.#isEnded = true;
    this.#process.main.events.outbox.onStopCalled();
    this.#watches.closeAll();
    await this.stop(deadlineMs).finally(() => this.#configured.abort());
    this.#throwMistakes();
    this.#listenerErrors.throwUnresolved();
  }

  /** Stops the process gracefully. */
  stop(deadlineMs: number): Promise<void> {
    this.#stopping ??= this.#shutDown(this.#process, deadlineMs);
    return this.#stopping;
  }

  /** The steps of a real mesh's `stop`. */
  async #shutDown(process: VirtualProcess, deadlineMs: number): Promise<void> {
    if (!process.isAlive) return;
    const driver = this.#driver;
    const stopMs = this.machine.time.currentMs + deadlineMs;
    const dueRecords = process.main.operations.agenda.beginDueBy(stopMs);
    if (dueRecords !== undefined) await this.#calls.watch(dueRecords);
    process.beginStop();
    this.#network.stop();
    try {
      const { dispatcher, gathers } = process.main;
      const nowMs = dispatcher.ports.clock.nowMs();
      const endMs = gathers.prepareStop(nowMs + deadlineMs);
      if (process.main.freezer.isPaused)
        await driver.pass(Math.max(0, gathers.embargoEndMs - nowMs), () => false);
      else {
        const { view } = dispatcher;
        await driver.pass(
          endMs - nowMs,
          () =>
            process.isDrainedBy(endMs) &&
            !hasOpenLaters(view) &&
            process.main.membership?.isBusy !== true,
        );
        if (!addressesNamedAgents(gathers.all, view))
          await this.#within(deadlineMs, process.named?.stop(deadlineMs));
      }
      await this.#within(STOP_GRACE_MS, process.stopWorkers());
      await process.saveLeftovers();
      const { outbox } = process.main.events;
      await driver.pass(
        Math.max(0, endMs - this.machine.time.currentMs),
        () => !outbox.isWorking(),
      );
      outbox.storeAll();
      await driver.pass(STOP_GRACE_MS, () => process.isWritten && !process.hasUnwrittenEvents);
    } finally {
      this.#calls.abandon(new MeshStoppedError());
      this.#network.reset();
      if (this.#isEnded) this.#network.close();
      await process.halt(true);
    }
  }

  /** Lets time pass until `work` has ended, or `ms` are over. */
  async #within(ms: number, work: Promise<void> | undefined): Promise<void> {
    let isDone = false;
    const ended = Promise.resolve(work).finally(() => {
      isDone = true;
      this.#driver.wake();
    });
    await Promise.race([ended, this.#driver.pass(ms, () => isDone)]);
  }
}
