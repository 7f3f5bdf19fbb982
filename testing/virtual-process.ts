import { resolveRef } from "../actors/cell/resolve.ts";
import { behaviorAt } from "../actors/cell/role-behaviors.ts";
import { withOpenCircuits } from "../actors/inspection/open-circuits.ts";
import { coordinatorOfName } from "../actors/thread/addresses.ts";
import type { Behavior } from "../base/api/actor/behavior.ts";
import { MeshError } from "../base/api/actor/errors.ts";
import type { Log } from "../base/api/actor/ports.ts";
import type { ActorRef } from "../base/api/actor/ref.ts";
import type { Cut } from "../base/api/mesh/cut.ts";
import type { Mesh } from "../base/api/mesh/mesh-api.ts";
import type { MeshOptions } from "../base/api/mesh/mesh-options.ts";
import type { MeshStatus } from "../base/api/mesh/status-api.ts";
import type { Devices } from "../base/api/named/device-access.ts";
import type { LogEntry } from "../base/api/services/log-api.ts";
import { createCapabilityTable } from "../base/coordination/registry/capability.ts";
import { rowOfRef } from "../base/coordination/registry/child-ref.ts";
import { addressOf } from "../base/coordination/topology/address.ts";
import type { Topology } from "../base/coordination/topology/topology.ts";
import type { Pause, Scheduler } from "../base/platform/scheduler.ts";
import { NamedClient } from "../features/named/client.ts";
import type { MistakeListener } from "../features/named/mistakes.ts";
import type { AgentStore } from "../features/named/stores/store.ts";
import type { HubParts, LocalDevices } from "../features/network/devices/hub/hub.ts";
import { countPartsDueAfter } from "../operations/orchestrator/stop-queries.ts";
import { isAdapter } from "../runtime/config/agent-modules.ts";
import { planMesh } from "../runtime/config/mesh-plan.ts";
import type { Settings } from "../runtime/config/options.ts";
import { haltMain } from "../runtime/main/drain.ts";
import { localServices } from "../runtime/main/local-services.ts";
import type { MainServices } from "../runtime/main/main-services.ts";
import { MeshFacade } from "../runtime/main/mesh-facade.ts";
import { behaviorOf, catalogOf, type MainModule } from "../runtime/modules/behavior-modules.ts";
import { checkStarted } from "../runtime/start/start-check.ts";
import { AdapterServices } from "../runtime/workers/adapter-services.ts";
import { journalRingBytes } from "../storage/journal/journal-settings.ts";
import { journalStoppedWorkers } from "../storage/journal/stopped-workers.ts";
import { checkRestored, unrestoredStatus } from "../storage/restore-check.ts";
import type { ThreatStore } from "../supervisors/safeguards/threats-file.ts";
import { mainModules } from "./modules.ts";
import type { Code } from "./options.ts";
import type { ScriptedModel, Sleep } from "./scripted-model.ts";
import type { Disk } from "./simulator/disk.ts";
import type { EventTrace } from "./simulator/event-trace.ts";
import { Invariants } from "./simulator/invariants.ts";
import type { JournalDisk } from "./simulator/journal-disk.ts";
import type { Oracle } from "./simulator/oracle.ts";
import { findOutsideWaits } from "./simulator/outside-waits.ts";
import type { SeededRandom } from "./simulator/random.ts";
import { SimulatedHost } from "./simulator/simulated-host.ts";
import { SimulatedJournal } from "./simulator/simulated-journal.ts";
import type { Incarnation, Threads } from "./simulator/threads.ts";
import type { VirtualTime } from "./simulator/virtual-time.ts";

/** The simulated disk copies a whole segment at each write, so segments are small. */
const SEGMENT_BYTES = 256 * 1024;

/** What outlasts a process: the settings, the clock and the simulated data directory. */
export interface Machine {
  /** These two change with the tree. */
  options: MeshOptions;
  settings: Settings;
  readonly time: VirtualTime;
  readonly trace: EventTrace;
  readonly oracle: Oracle;
  readonly chance: SeededRandom;
  readonly log: Log & { read(): readonly LogEntry[] };
  journalDisk: JournalDisk;
  readonly conflictDisk: Disk;
  readonly threatStore: ThreatStore;
  readonly store: AgentStore;
  readonly slowDisk: boolean;
  readonly model: ScriptedModel | undefined;
  /** Set in a strict mesh. */
  readonly onMistake?: MistakeListener | undefined;
  /** With `remoteKinds`: makes the hub of each process. */
  openDevices?: (
    main: MainServices,
    parts: Pick<HubParts, "shared" | "capabilities" | "later"> & { soon(run: () => void): void },
  ) => SimulatedDevices;
}

/** The hub of a virtual process, and the devices behind it. */
export interface SimulatedDevices {
  /** Its selections include the enrolled devices. */
  readonly named: NamedClient;
  readonly hub: LocalDevices & Devices;
  /** Work is running that takes real time: a signature, or a read of the keys. */
  readonly isBusy: boolean;
}

/** One run of a mesh from start to stop or crash: what `createMesh` assembles, on simulated threads and disks. */
export class VirtualProcess
  extends MeshFacade
  implements Omit<Mesh, "stop" | keyof AsyncDisposable>
{
  readonly topology: Topology;
  readonly named: NamedClient | undefined;
  readonly modules: readonly string[];
  readonly agentOptions: unknown;
  readonly dataDir = undefined;
  readonly journal = undefined;
  readonly audits = undefined;
  readonly trust = undefined;
  readonly nodes = undefined;
  readonly devices: Devices | undefined;
  /** Timers of the main thread, which end with the process. */
  readonly later: Scheduler;
  readonly main: MainServices;
  readonly threads: Threads;
  readonly invariants: Invariants;
  readonly #machine: Machine;
  readonly #modules: readonly MainModule[];
  readonly #devices: SimulatedDevices | undefined;
  readonly #journal: SimulatedJournal;
  /** The agents that start with a stored state. */
  readonly #restored: readonly number[];
  readonly #adapterServices: AdapterServices;
  /** By thread: the calls of its named agents that main has not answered, and their waits for the model. */
  readonly #namedCalls: { open: number }[] = [];
  readonly #host: SimulatedHost;
  /** Set while the workers start or stop, which may await the user's hooks. */
  #transition: "start" | "stop" | undefined = "start";

  /** Recovers the journal, or fills an empty one from `snapshot`. Throws what `createMesh` would for the same code and data. */
  constructor(machine: Machine, code: Code, number: number, snapshot?: Cut) {
    super();
    const { settings, time, log, store } = machine;
    const { seed, moduleOf } = settings;
    this.#machine = machine;
    this.topology = settings.topology;
    this.modules = settings.modules;
    this.agentOptions = machine.options.agentOptions;
    const modules = mainModules(code, machine, {
      client: (request) => (this.named as NamedClient).serve(request),
      devices: (request) => this.#devices?.hub.serve(request),
      warn: (fields, text) => machine.log.warn(fields, text),
    });
    this.#modules = modules;
    const behaviors = modules.map(({ behavior }) => behavior);
    const capabilities = createCapabilityTable(
      behaviors.flatMap((behavior) => behavior.capabilities ?? []),
    );
    const journal = new SimulatedJournal(
      { time, seed },
      machine.journalDisk,
      {
        topology: machine.options.topology ?? {},
        workers: settings.workers,
        number,
        ringBytes: journalRingBytes(settings),
        segmentBytes: SEGMENT_BYTES,
        checkpointMs: settings.checkpointMs,
        predictor: settings.predictor,
        isCopied: false,
        from: snapshot,
        isInstant: !machine.slowDisk,
        acts: (agent) =>
          behaviorAt(behaviors[moduleOf?.[agent] ?? 0], settings.topology, agent).act !== undefined,
      },
      () => this.#host.isAlive,
    );
    this.#journal = journal;
    const from = snapshot ?? journal.cut;
    this.#restored = from?.snapshots.map(({ agent }) => agent) ?? [];
    const memory = modules.map(({ shared }) => shared);
    const facts = { capabilities: capabilities.names, memory };
    const plan = planMesh(
      settings,
      { ...machine.options, ...(from && { from }) },
      facts,
      journal.plan,
    );
    this.#adapterServices = new AdapterServices(
      modules,
      settings.moduleOptions,
      log,
      time,
      (delayMs, act) => time.later(delayMs, act),
    );
    const { trace, oracle, chance } = machine;
    this.#host = new SimulatedHost({
      time,
      trace,
      oracle,
      chance,
      log,
      plan,
      behaviors: (incarnation) => this.#load(incarnation),
      onDeath() {},
      capabilities,
      from,
      journal,
      mainBehaviors: behaviors,
      adapters: settings.modules.map(isAdapter),
      breakers: settings.breakers,
      operators: machine.options.operators,
      threatStore: machine.threatStore,
      schedules: machine.options.schedules,
      named: code.kinds && {
        store,
        selections: () => this.named?.selections,
        deviceActs: () => this.#devices?.hub.plannedActs,
      },
      openConflictLog: async () => machine.conflictDisk.log,
    });
    const { mainServices: main, threads, later } = this.#host;
    this.main = main;
    this.threads = threads;
    this.later = later;
    this.invariants = new Invariants(main.dispatcher, machine.oracle);
    const table = memory[memory.length - 1];
    const soon = (run: () => void): void => queueMicrotask(() => later(0, run));
    this.#devices =
      code.kinds &&
      machine.openDevices?.(main, {
        shared: table,
        capabilities: [capabilities, main.dispatcher.capabilities],
        later,
        soon,
      });
    this.named =
      code.kinds && (this.#devices?.named ?? new NamedClient({ main, table, store, soon }));
    const hub = this.#devices?.hub;
    this.devices = hub;
    this.connect(main, {
      ...localServices(main, this.named, hub),
      reloads: { reload: refuseReload },
    });
  }

  #load({ dispatcher, isAlive }: Incarnation): readonly Behavior[] {
    const { settings, time: clock, log } = this.#machine;
    const { thread, topology } = dispatcher.view;
    dispatcher.resourceSnapshots.catalog = catalogOf(this.#modules.map(({ module }) => module));
    const namedCalls = { open: 0 };
    this.#namedCalls[thread] = namedCalls;
    const sleep = this.#sleepOf(namedCalls, isAlive);
    const transport = this.#machine.model?.transport(sleep);
    return this.#modules.map(({ module, shared }, place) => {
      const weight = this.named !== undefined && place === this.#modules.length - 1 ? 1 : 0;
      const call = (request: unknown): Promise<unknown> => {
        namedCalls.open += weight;
        return this.#callMain(place, request, isAlive).finally(() => {
          namedCalls.open -= weight;
        });
      };
      const host = {
        thread,
        topology,
        clock,
        log,
        shared,
        call,
        sleep,
        transport,
        roles: settings.moduleRoles?.[place],
      };
      return behaviorOf("the module", module, settings.moduleOptions[place], host);
    });
  }

  /** Sleeps in virtual time, counted in `waits` so that the clock moves. On a dead worker it never ends. */
  #sleepOf(waits: { open: number }, isAlive: () => boolean): Sleep {
    return (delayMs, signal) =>
      new Promise((resolveSleep, reject) => {
        const end = (): void => {
          waits.open--;
          cancel();
          signal.removeEventListener("abort", end);
          if (signal.aborted) reject(signal.reason);
          else if (isAlive()) resolveSleep();
        };
        signal.throwIfAborted();
        waits.open++;
        const cancel = this.#machine.time.later(delayMs, end);
        signal.addEventListener("abort", end);
      });
  }

  /** As between real threads, values are copied, and a dead worker gets no reply. */
  #callMain(place: number, request: unknown, isAlive: () => boolean): Promise<unknown> {
    return new Promise((resolveCall, reject) => {
      if (!isAlive()) return;
      const copy = structuredClone(request);
      const serve = async (): Promise<unknown> => {
        const service = (await this.#adapterServices.opened)[place];
        if (service.call === undefined)
          throw new MeshError("MESH_NO_DESK", `module ${place} has no main-thread handler`);
        return this.#host.isAlive ? structuredClone(await service.call(copy)) : undefined;
      };
      serve().then(
        (value) => isAlive() && resolveCall(value),
        (error) => isAlive() && reject(error),
      );
    });
  }

  /** Starts the workers and their agents. `mesh` is what the modules' main-thread services get. */
  async start(mesh: Mesh): Promise<void> {
    const { main } = this;
    await this.#host.boot();
    if (!this.#host.isAlive) return;
    main.operations.agenda.checkSchedules();
    this.#adapterServices.open(mesh);
    // `checkStart` reports the result. Loads wait for it also after an injected fault, when that is not called.
    this.named?.checkKinds().catch(() => {});
    main.setState("running");
    main.resumePending();
    this.#transition = undefined;
  }

  /** Rejects as `createMesh` does if no agent could start, or none could restore its state. */
  async checkStart(pause: Pause): Promise<void> {
    const { dispatcher, incidents } = this.main;
    const incidentsOf = (agent: number) => incidents.of(addressOf(this.topology, agent));
    await checkRestored(dispatcher.thread, this.#restored, incidentsOf, pause);
    let isChecked = false;
    const checked = Promise.resolve(this.named?.checkKinds());
    void Promise.allSettled([checked]).then(() => {
      isChecked = true;
    });
    // The check may wait for the workers, which run only while virtual time passes.
    for (await pause(0); !isChecked;) await pause(1);
    await checked;
    this.#devices?.hub.twins.check(this.#devices.hub.kinds.values());
    await checkStarted(dispatcher, () => incidents.list(), undefined, pause);
  }

  /** False once it has stopped or crashed. */
  get isAlive(): boolean {
    return this.#host.isAlive;
  }

  /** True until `start` has finished. */
  get isStarting(): boolean {
    return this.#host.isAlive && this.#transition === "start";
  }

  /** Whether every worker runs and no message is in flight, apart from the operations whose T is after `endMs` of the mesh clock. */
  isDrainedBy(endMs: number): boolean {
    const { dispatcher, statusReader, gathers } = this.main;
    if (!this.#host.isAlive) return true;
    return (
      this.threads.areUp &&
      !dispatcher.busy &&
      dispatcher.outbox.waiting === 0 &&
      dispatcher.journal?.isWaiting !== true &&
      this.isWritten &&
      !this.main.operations.open.isClosing &&
      dispatcher.ports.clock.nowMs() >= gathers.embargoEndMs &&
      statusReader.inFlight() === countPartsDueAfter(gathers.all, dispatcher.view, endMs)
    );
  }

  /** Whether the journal's writer has nothing left to write. */
  get isWritten(): boolean {
    return !this.#journal.isWriting;
  }

  /** Runs the journal's writer and one duty cycle; false if neither had anything to do at this time. */
  step(): boolean {
    if (!this.#host.isAlive) return false;
    const hasWritten = this.#journal.step();
    return this.threads.step() !== "none" || hasWritten;
  }

  /** Main's housekeeping. */
  tick(): void {
    if (this.#host.isAlive && this.#transition === undefined && !this.threads.isStalled(0))
      this.main.tick();
  }

  /** Whether a stopping worker has yet to notice that its states are written. It checks that in real time. */
  get isFlushing(): boolean {
    if (!this.#host.isAlive || this.#transition !== "stop" || this.#journal.isWriting) return false;
    for (let thread = 1; thread <= this.#machine.settings.workers; thread++)
      if (this.threads.dispatcherOf(thread)?.journal?.isWaiting === true) return true;
    return false;
  }

  /** A key for each wait that virtual time cannot end. */
  outsideWaits(): readonly string[] {
    // A turn may be waiting for this write.
    if (!this.#host.isAlive || this.#journal.isWriting) return [];
    if (this.#transition !== undefined) return [this.#transition];
    if (this.#devices?.isBusy === true) return ["devices"];
    const found: string[] = [];
    for (let thread = 1; thread <= this.#machine.settings.workers; thread++) {
      const dispatcher = this.threads.dispatcherOf(thread);
      if (dispatcher !== undefined && !this.threads.isStalled(thread))
        findOutsideWaits(dispatcher, this.#namedCalls[thread].open, found);
    }
    return found;
  }

  /** A key for each promise of a listener of `ctx.emit` that is open. */
  listenerWaits(): string[] {
    const calls = this.main.events.outbox.openCalls();
    return Array.from(calls, ({ agent, startedMs }) => `listener ${agent} ${startedMs}`);
  }

  /** Whether entries about events wait for room in the journal's ring. */
  get hasUnwrittenEvents(): boolean {
    return this.main.dispatcher.journal?.events.isWaiting === true;
  }

  /** The worker that runs an agent, or would run a named agent that is not active. */
  workerOf(agent: string | ActorRef): number {
    const { topology, named } = this;
    const { thread, view } = this.main.dispatcher;
    if (typeof agent === "string" && named?.kinds.some(({ name }) => agent.startsWith(`${name}:`)))
      return view.placement[coordinatorOfName(topology, agent)];
    return view.placement[rowOfRef(topology, resolveRef(thread, agent))];
  }

  status(): MeshStatus {
    const own = { ...this.main.status(), ...unrestoredStatus(this.main.dispatcher.thread) };
    return withOpenCircuits(own, this.circuits);
  }

  logs(): readonly LogEntry[] {
    return this.#machine.log.read();
  }

  /** Refuses new work. */
  beginStop(): void {
    this.named?.beginStop();
    this.main.setState("stopping");
    this.main.guards.close();
    this.#devices?.hub.beginStop();
  }

  /** Stops the agents. Call {@link saveLeftovers} next, also if this takes too long. */
  async stopWorkers(): Promise<void> {
    this.#transition = "stop";
    this.#devices?.hub.close();
    this.main.dispatcher.outbox.unsent.abandon();
    await this.threads.stop();
  }

  /** Ends the workers, and journals what they have left. The journal has it all once `isWritten`. */
  async saveLeftovers(): Promise<void> {
    if (!this.#host.isAlive) return;
    this.threads.halt();
    await journalStoppedWorkers(this.main.thread, {
      cutOff: this.threads.cutOff,
      isFrozen: this.main.freezer.isPaused,
      pause: () => this.#journal.writeAll(),
    });
    this.#transition = undefined;
  }

  /** Ends the process at once. What the journal has not written is lost. `isStop`: it ends gracefully. */
  halt(isStop = false): Promise<void> {
    if (!this.#host.isAlive) return Promise.resolve();
    this.#host.isAlive = false;
    this.threads.halt();
    this.main.setState("stopped");
    haltMain(this.main, isStop);
    if (isStop) this.#journal.writeAll();
    this.main.dispatcher.journal?.abandon();
    return this.#adapterServices.close();
  }
}

async function refuseReload(): Promise<never> {
  const text =
    "reload: a test mesh has no module files; use redeploy({ agent }) or redeploy({ kinds })";
  throw new MeshError("MESH_INVALID_OPTION", text);
}
