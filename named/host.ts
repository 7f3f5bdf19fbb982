import type { AgentCell } from "../actors/cell.ts";
import type { NamedRouter } from "../actors/messaging/named-router.ts";
import type {
  AllowedKeys,
  CheckAccessRequest,
  IndexProgress,
  ListNamedRequest,
  ListRequest,
  NamedRow,
  ResultPartRequest,
  SyncIndexRequest,
  WatchRequest,
} from "../actors/thread/control-requests.ts";
import { NameTable } from "../actors/thread/name-table.ts";
import type { Behavior } from "../api/actor/behavior.ts";
import { thrownMessage } from "../api/actor/error-details.ts";
import { MeshError } from "../api/actor/errors.ts";
import { sectorsOfShard } from "../coordination/topology/placement.ts";
import { coordinatorOf, namedRowsOf, sectorOf } from "../coordination/topology/topology.ts";
import { activeAgentBytes } from "../platform/heap.ts";
import type { Activation } from "./activation.ts";
import { detailsOf, printedProgress } from "./admin/agent-details.ts";
import { WorkerArguments } from "./arguments/worker-arguments.ts";
import { LargeResults } from "./calls/large-results.ts";
import { callIds } from "./calls/stream-reader.ts";
import { Stubs } from "./calls/stubs.ts";
import { Catalog } from "./catalog.ts";
import { Directory } from "./directory.ts";
import { EventHost } from "./events/event-host.ts";
import { SubscriptionActions } from "./events/subscription-actions.ts";
import { KindLeases } from "./groups/listing.ts";
import type { WorkerReport } from "./kind-activity.ts";
import type { ThreadModel } from "./llm/thread-model.ts";
import { LoadHooks } from "./loading/load-hooks.ts";
import { Loader } from "./loading/loader.ts";
import { MemoryBudget } from "./loading/memory-budget.ts";
import { Profiles } from "./loading/profiles.ts";
import { Unloader } from "./loading/unloader.ts";
import type { MainRequest } from "./main-requests.ts";
import { RUNS_FIELD } from "./queries/fields.ts";
import { IndexBuilder } from "./queries/index-builder.ts";
import { checkKeys } from "./queries/key-checks.ts";
import { needsNewerIndex } from "./queries/newer-index.ts";
import { ConcurrentReads } from "./reads/concurrent-reads.ts";
import { AgentProgress } from "./reads/progress.ts";
import { deviceHost } from "./remote/device-host.ts";
import type { RemoteKindSettings } from "./remote/protocol.ts";
import { EarlyCalls } from "./runs/early-calls.ts";
import { Interrupts } from "./runs/interrupts.ts";
import type { Run } from "./runs/run.ts";
import { StoredErrors } from "./runs/stored-errors.ts";
import { Suspensions } from "./runs/suspensions.ts";
import { Wakeups } from "./schedules/wakeups.ts";
import { StateCodec } from "./state/state-codec.ts";
import { TreeCache } from "./state/tree-cache.ts";
import { storedContents } from "./stored-contents.ts";
import type { StoreAccess } from "./stores/store.ts";
import { RowSnapshots } from "./tables/row-snapshots.ts";
import { type NamedThread, namedThread, pause, type ThreadParts } from "./thread.ts";
import { checkImport } from "./transfer/worker-actions.ts";
import type { StateInspector } from "./turns/action-outcomes.ts";
import { ActionRunner } from "./turns/action-runner.ts";
import { Committer } from "./turns/committer.ts";
import { StreamHost } from "./turns/stream-host.ts";
import { ListHost } from "./watches/lists/list-host.ts";
import { WatchHost } from "./watches/watch-host.ts";
import type { WorkerParts } from "./worker-parts.ts";
import { WriteBehind } from "./write-behind.ts";

/** What one worker needs to run named agents. */
export interface NamedHostOptions {
  /** The exports of the kinds' module, or any object of kinds by name; undefined if there are only remote kinds. */
  readonly kinds: object | undefined;
  /** They need `callMain`, and a `table` of `withConnectionTableBytes`. */
  readonly remoteKinds?: readonly RemoteKindSettings[] | undefined;
  /** Without it `ctx.llm` throws. */
  readonly model?: ThreadModel | undefined;
  readonly store: StoreAccess;
  /** The mesh's `NameTable`: `nameTableBytes` long, zeroed at first, and the same for all threads. */
  readonly table: SharedArrayBuffer;
  /** Without it, `ctx.all` and `ctx.delegate` reject. */
  readonly callMain?: (request: MainRequest) => Promise<unknown>;
  readonly inspectState?: StateInspector | undefined;
}

/** The behavior of named rows, and the last of a mesh's behaviors. A shard calls `attach` before any agent starts. */
export interface NamedBehavior extends Behavior {
  attach(parts: ThreadParts): void;
}

async function noMain(): Promise<never> {
  throw new MeshError(
    "MESH_UNSUPPORTED",
    "ctx.all and ctx.delegate are not available in this mesh",
  );
}

/** Builds the components of one worker. They reach those after them only through callbacks. */
function assemble(
  options: NamedHostOptions,
  thread: NamedThread,
  catalog: Catalog,
  codec: StateCodec,
) {
  const { plan, view, ports } = thread;
  const { store, model, inspectState, remoteKinds = [], callMain = noMain } = options;
  const outline = catalog.entries.map((kind) => kind.outline);
  const table = new NameTable(options.table, view.topology);
  table.publish(outline);
  const profiles = new Profiles(plan, view);
  const memory = new MemoryBudget(activeAgentBytes(plan.threads - 1), () => unloader.shed());
  const directory: Directory = new Directory({
    ...{ thread, catalog, table, codec, profiles, memory, trees: new TreeCache(thread.context) },
    onDemand(isWaiting) {
      unloader.watch(isWaiting);
      if (isWaiting) suspensions.suspendAll();
    },
    mayCloseCycle: (slot, activation) => earlyCalls.isFromParent(slot, activation),
    onEnd(activation) {
      progress.onEnd(activation);
      loadHooks.unload(activation);
    },
    offer: (slot, activation) => reads.take(slot, activation),
  });
  const progress = new AgentProgress(codec, (agent) => watches.onProgress(agent));
  const newId = callIds(ports);
  const largeArguments = new WorkerArguments({ thread, codec, store, callMain, newId });
  const base: WorkerParts = {
    ...{ thread, codec, store, catalog, table, directory },
    ...{ progress, largeArguments, callMain },
    snapshots: new RowSnapshots(store),
    onLocal: (agent) => watches.onLocal(agent),
  };
  const loadHooks = new LoadHooks(base);
  const loader = new Loader(base, profiles, memory);
  const wakeups = new Wakeups(base);
  const contentsOf = storedContents(base);
  const onSaved = (saved: readonly Activation[]): void => unloader.onSaved(saved);
  const writeBehind = new WriteBehind({ ...base, profiles, contentsOf, onSaved });
  const indexes = new Map<string, IndexBuilder>();
  for (const kind of catalog.entries)
    if (kind.fields !== undefined)
      indexes.set(kind.name, new IndexBuilder({ ...base, contentsOf, writeBehind }, kind));
  const events = new EventHost(base);
  const results = new LargeResults(thread.context, newId);
  const watches: WatchHost = new WatchHost({
    ...{ ...base, events, results },
    isReady: (it) =>
      it.isLoaded &&
      !it.isMigrated &&
      it.kind !== undefined &&
      (!it.kind.hasLoadHooks || loadHooks.has(it)),
    isOnDisk: (activation) => committer.isOnDisk(activation),
  });
  const onChange = (agent: string): void => watches.onCommit(agent);
  const lists = new ListHost({ ...base, events, results });
  const committer = new Committer({ ...base, writeBehind, wakeups, events, lists, onChange });
  const interrupts = new Interrupts({
    ...base,
    interruptStream: (...args) => streams.interrupt(...args),
  });
  const earlyCalls: EarlyCalls = new EarlyCalls({ ...base, interrupts, results });
  const suspensions: Suspensions = new Suspensions({
    ...base,
    interrupts,
    hasStreams: (activation) => streams.has(activation),
  });
  const subscriptions = new SubscriptionActions({ ...base, committer }, events);
  const reads = new ConcurrentReads({ ...base, committer, earlyCalls, results, subscriptions });
  const errors = new StoredErrors(codec, options.kinds, (className) =>
    ports.log.warn(
      { className },
      `a run has caught a ${className}, which after a crash keeps its fields but not its class; export the class from the kinds' module`,
    ),
  );
  const stubs = new Stubs(outline, view.topology, table);
  const onRun = (run: Run): void => earlyCalls.onRun(run);
  const runParts = { ...base, committer, errors, onRun, interrupts, suspensions };
  const contextParts = { ...runParts, stubs, events, model, newId };
  const streams: StreamHost = new StreamHost(contextParts);
  const leases = new KindLeases(thread, table);
  // An operation addresses rows, so an agent that changed its row meanwhile could run it twice.
  const isNeeded = (activation: Activation): boolean =>
    streams.has(activation) ||
    leases.has(activation) ||
    devices?.isOnline(activation) === true ||
    thread.sectorCoordinator.isAddressed(activation.row);
  const unloader = new Unloader({ ...base, writeBehind, wakeups, memory, isNeeded });
  const devices =
    remoteKinds.length > 0 ? deviceHost({ ...base, unloader, shared: options.table }) : undefined;
  return {
    ...contextParts,
    ...{ loader, loadHooks, reads, wakeups, streams, devices, results, subscriptions },
    ...{ inspectState, memory, unloader, writeBehind, indexes, leases, watches, lists, earlyCalls },
  };
}

/** Runs named agents on one incarnation of a worker. */
export class NamedHost implements NamedRouter {
  readonly behavior: NamedBehavior;
  #parts!: ReturnType<typeof assemble>;
  #directory!: Directory;
  #runner!: ActionRunner;

  /** Throws MESH_KINDS_MODULE if `kinds` has no usable kind. */
  constructor(options: NamedHostOptions) {
    const { kinds, remoteKinds, model } = options;
    const codec = new StateCodec((warning) => options.callMain?.(warning).catch(() => {}));
    const catalog = new Catalog(kinds, codec, remoteKinds, model?.callTimeoutMs);
    this.behavior = {
      init: ({ self }) => this.#init(self),
      restore: (snapshot, { self }) => this.#restore(self, snapshot as Uint8Array),
      // The context of a topology agent is its cell.
      receive: (state, message, ctx) =>
        this.#runner.receive(state as Activation, message, ctx as AgentCell) as undefined,
      act: (state, message, ctx) =>
        this.#runner.act(state as Activation, message, ctx as AgentCell) as undefined,
      attach: (parts) => {
        this.#parts = assemble(options, namedThread(parts), catalog, codec);
        this.#attach(parts.hooks);
      },
    };
  }

  #attach(hooks: ThreadParts["hooks"]): void {
    const { thread, directory } = this.#parts;
    const { plan, view } = thread;
    const { topology } = view;
    // Only now: a module that is loaded with it must have `snapshot`, which here comes with a turn's commit.
    Object.assign(this.behavior, { onFailure: "restore" } as const);
    this.#directory = directory;
    this.#runner = new ActionRunner(this.#parts);
    hooks.bind({ named: this });
    const { from, to } = sectorsOfShard(topology.sectors, plan.threads - 1, view.thread);
    for (let sector = from; sector < to; sector++)
      if (view.placement[coordinatorOf(topology, sector)] === view.thread)
        directory.open(sector, true);
    directory.readdress(view.custody.survey(thread.counters.committed).messages);
    this.#begin(Array.from(directory.sectors, ({ sector }) => sector));
  }

  /** `sectors` have just been opened. */
  #begin(sectors: readonly number[]): void {
    // A hub that misses this finds out when it renews its watches.
    if (
      sectors.length > 0 &&
      this.#parts.catalog.entries.some(({ reads, fields }) => reads ?? fields)
    )
      this.#parts.callMain({ type: "restarted", sectors }).catch(() => {});
    this.#parts.unloader.watch(false);
    this.#parts.wakeups.rescan();
    for (const index of this.#parts.indexes.values()) index.start();
  }

  #init(row: number): Activation {
    const activation = this.#directory.begin(row);
    this.#parts.devices?.begin(activation);
    // A restart may have cut off a run whose end the unloader is waiting for.
    this.#parts.unloader.watch(false);
    return activation;
  }

  #restore(row: number, snapshot: Uint8Array): Activation {
    const activation = this.#init(row);
    this.#parts.loader.restore(activation, snapshot);
    this.#parts.committer.watchDisk(activation);
    this.#parts.wakeups.arm(activation);
    return activation;
  }

  route(slot: number): boolean {
    return this.#directory.route(slot);
  }

  *rowsBehind(target: number): Iterable<number> {
    const { topology } = this.#parts.thread.view;
    if (target < topology.coordinatorBase || target >= topology.orchestrator) {
      yield target;
      return;
    }
    const { from, to } = namedRowsOf(topology, sectorOf(topology, target));
    for (let row = from; row < to; row++) if (this.#directory.at(row) !== undefined) yield row;
  }

  hasActed(row: number, slot: number): boolean {
    const { interrupts, thread } = this.#parts;
    const activation = this.#directory.at(row);
    if (activation === undefined) return false;
    return interrupts.hasHit(activation, thread.view.overflow.rankOf(slot));
  }

  onAborted(row: number, slot: number): void {
    const activation = this.#directory.at(row);
    if (activation !== undefined) this.#parts.earlyCalls.onAborted(slot, activation);
  }

  checkClock(): void {
    this.#parts.wakeups.checkClock();
  }

  list(request: ListNamedRequest): object {
    const kind = this.#parts.catalog.find(request.kind);
    // During an upgrade, only other nodes may have the kind. None of its agents is active here.
    if (kind === undefined) return { agents: [], listedMs: this.#parts.thread.ports.clock.nowMs() };
    return this.#parts.leases.list(request, kind.index);
  }

  async syncIndex(request: SyncIndexRequest): Promise<IndexProgress> {
    const { thread, indexes } = this.#parts;
    if (request.kind === RUNS_FIELD) return this.#syncRuns(request);
    if (thread.plan.hasNodes && (await needsNewerIndex(this.#parts, request))) {
      await pause(thread, request.waitMs);
      return { isComplete: false, checked: 0 };
    }
    // Without an index of the kind, this node has no fields to store.
    return indexes.get(request.kind)?.sync(request) ?? { isComplete: true, checked: 0 };
  }

  /** Stores the agents that may have runs, or have had some, with the histories of the open ones so far. */
  async #syncRuns({ sector, waitMs }: SyncIndexRequest): Promise<IndexProgress> {
    // What an agent has had before it came to this worker is not known.
    const agents = [...this.#directory.activations].filter(
      ({ runs, rows, isLoaded, boundMs }) => runs ?? (!isLoaded || (rows && boundMs === 0)),
    );
    const isOpen = this.#directory.isOpen(sector);
    if (!isOpen) await pause(this.#parts.thread, waitMs);
    try {
      await Promise.all(agents.map(({ awaiting }) => (awaiting?.run as Run)?.flushSoon()));
      await this.#parts.writeBehind.flush(agents);
      return { isComplete: isOpen, checked: agents.length };
    } catch (error) {
      return { isComplete: false, checked: 0, storeError: thrownMessage(error, 500) };
    }
  }

  async checkAccess(request: CheckAccessRequest): Promise<AllowedKeys> {
    return checkKeys(this.#parts, request);
  }

  watchReads(request: WatchRequest): Promise<object> {
    return this.#parts.watches.answer(request);
  }

  watchLists(request: ListRequest): Promise<object> {
    return this.#parts.lists.answer(request);
  }

  resultPart(request: ResultPartRequest): object {
    return this.#parts.results.part(request);
  }

  checkImport(agents: Uint8Array | string): Promise<object> {
    return checkImport(this.#parts, agents);
  }

  async details(name: string): Promise<object> {
    const activation = this.#directory.find(name);
    const { progress: shown } = this.#parts;
    const progress = activation?.isLoaded ? shown.of(activation) : shown.ofName(name);
    return {
      ...(progress !== undefined && { progress: printedProgress(progress) }),
      ...(activation?.kind && (await detailsOf(this.#parts, activation.kind.outline, activation))),
    };
  }

  countCalls(): WorkerReport {
    const kinds = this.#parts.catalog.entries.map(({ counters }) =>
      [...counters]
        .filter(([, { calls, errors }]) => calls + errors > 0)
        .map(([action, each]) => each.report(action, this.#parts.thread.context.nowMs)),
    );
    return { kinds };
  }

  beginStop(): void {
    this.#parts.suspensions.beginStop();
  }

  async flush(isFinal: boolean, name?: string): Promise<void> {
    const { wakeups, indexes, writeBehind, loadHooks, largeArguments } = this.#parts;
    if (name !== undefined) return writeBehind.flush([this.#directory.find(name) ?? []].flat());
    if (isFinal) for (const each of [wakeups, ...indexes.values()]) each.stop();
    await Promise.all([
      writeBehind.flush(),
      isFinal && loadHooks.unloadAll(),
      largeArguments.settled(),
    ]);
  }

  readdress(slot: number): void {
    this.#directory.toCoordinator(slot);
  }

  adopt(sector: number, hasStates: boolean): void {
    if (this.#directory.isOpen(sector)) return;
    const { from, to } = namedRowsOf(this.#parts.thread.view.topology, sector);
    for (let row = from; !hasStates && row < to; row++) this.#parts.thread.checkpoints.forget(row);
    this.#directory.open(sector, false);
    this.#parts.lists.onSectorsChanged();
    this.#begin([sector]);
  }

  namesIn(from: number, to: number): NamedRow[] {
    return this.#directory.namesIn(from, to);
  }

  expect(from: number, to: number, names: readonly NamedRow[]): void {
    this.#directory.expect(from, to, names);
  }

  release(sector: number): void {
    if (this.#directory.isOpen(sector)) this.#parts.lists.onSectorsChanged();
    this.#directory.close(sector);
    this.#parts.snapshots.lose();
    this.#parts.watches.release(sector);
    this.#parts.progress.release(sector, this.#parts.thread.view.topology.sectors);
  }
}
