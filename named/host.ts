import type { AgentCell } from "../actors/cell.ts";
import type { NamedRouter } from "../actors/messaging/named-router.ts";
import type {
  AllowedKeys,
  CheckAccessRequest,
  IndexProgress,
  ListNamedRequest,
  NamedRow,
  ResultPartRequest,
  SyncIndexRequest,
  WatchRequest,
} from "../actors/thread/control-requests.ts";
import { NameTable } from "../actors/thread/name-table.ts";
import { sectorOfName } from "../actors/thread/names.ts";
import type { Behavior } from "../api/actor/behavior.ts";
import { thrownMessage } from "../api/actor/error-details.ts";
import { MeshError } from "../api/actor/errors.ts";
import { kindOfName } from "../api/named/name.ts";
import { sectorsOfShard } from "../coordination/topology/placement.ts";
import { coordinatorOf, namedRowsOf, sectorOf } from "../coordination/topology/topology.ts";
import type { Activation } from "./activation.ts";
import { detailsOf } from "./admin/agent-details.ts";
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
import { Profiles } from "./loading/profiles.ts";
import { Unloader } from "./loading/unloader.ts";
import type { MainRequest } from "./main-requests.ts";
import { RUNS_FIELD } from "./queries/fields.ts";
import { IndexBuilder } from "./queries/index-builder.ts";
import { checkKeys } from "./queries/key-checks.ts";
import { ConcurrentReads } from "./reads/concurrent-reads.ts";
import { DeviceHost } from "./remote/device-host.ts";
import type { DeviceRequest, RemoteKindSettings } from "./remote/protocol.ts";
import { Interrupts } from "./runs/interrupts.ts";
import type { Run } from "./runs/run.ts";
import { StoredErrors } from "./runs/stored-errors.ts";
import { Wakeups } from "./schedules/wakeups.ts";
import { StateCodec } from "./state/state-codec.ts";
import { TreeCache } from "./state/tree-cache.ts";
import { StoredContents } from "./stored-contents.ts";
import type { StoreAccess } from "./stores/store.ts";
import { type NamedThread, namedThread, pause, type ThreadParts } from "./thread.ts";
import type { StateInspector } from "./turns/action-outcomes.ts";
import { ActionRunner } from "./turns/action-runner.ts";
import { Committer } from "./turns/committer.ts";
import { StreamHost } from "./turns/stream-host.ts";
import { WatchHost } from "./watches/watch-host.ts";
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

/** Assembles the parts that run named agents on one incarnation of a worker. */
export class NamedHost implements NamedRouter {
  readonly behavior: NamedBehavior;
  readonly #options: NamedHostOptions;
  readonly #codec = new StateCodec((warning) => this.#options.callMain?.(warning).catch(() => {}));
  readonly #catalog: Catalog;
  readonly #indexes = new Map<string, IndexBuilder>();
  #thread!: NamedThread;
  #directory!: Directory;
  #loadHooks!: LoadHooks;
  #loader!: Loader;
  #wakeups!: Wakeups;
  #writeBehind!: WriteBehind;
  #unloader!: Unloader;
  #committer!: Committer;
  #runner!: ActionRunner;
  #leases!: KindLeases;
  #results!: LargeResults;
  #watches!: WatchHost;
  #devices: DeviceHost | undefined;

  /** Throws MESH_KINDS_MODULE if `kinds` has no usable kind. */
  constructor(options: NamedHostOptions) {
    this.#options = options;
    const { kinds, remoteKinds, model } = options;
    this.#catalog = new Catalog(kinds, this.#codec, remoteKinds, model?.callTimeoutMs);
    this.behavior = {
      init: ({ self }) => this.#init(self),
      restore: (snapshot, { self }) => this.#restore(self, snapshot as Uint8Array),
      // The context of a topology agent is its cell.
      receive: (state, message, ctx) =>
        this.#runner.receive(state as Activation, message, ctx as AgentCell) as undefined,
      act: (state, message, ctx) =>
        this.#runner.act(state as Activation, message, ctx as AgentCell) as undefined,
      attach: (parts) => this.#attach(parts),
    };
  }

  #attach(parts: ThreadParts): void {
    const thread = namedThread(parts);
    const { plan, view } = thread;
    const { topology } = view;
    const { store, model, inspectState, callMain = noMain } = this.#options;
    // Only now: a module that is loaded with it must have `snapshot`, which here comes with a turn's commit.
    Object.assign(this.behavior, { onFailure: "restore" } as const);
    const [catalog, codec] = [this.#catalog, this.#codec];
    const outline = catalog.entries.map((kind) => kind.outline);
    const table = new NameTable(this.#options.table, topology);
    table.publish(outline);
    const profiles = new Profiles(plan, view);
    const onDemand = (isWaiting: boolean): void => this.#unloader.watch(isWaiting);
    const onSaved = (saved: readonly Activation[]): void => this.#unloader.onSaved(saved);
    const loadHooks = new LoadHooks({ thread, codec, store });
    const onEnd = (activation: Activation): void => loadHooks.unload(activation);
    const offer = (slot: number, activation: Activation): boolean => reads.take(slot, activation);
    const directory = new Directory({
      thread,
      catalog,
      table,
      codec,
      trees: new TreeCache(thread.context),
      profiles,
      onDemand,
      onEnd,
      offer,
    });
    const loader = new Loader(store, codec, profiles);
    const onUnknownKind = (name: string): void => {
      const sector = sectorOfName(name, topology.sectors);
      if (plan.hasNodes)
        callMain({ type: "missing feature", sector, feature: kindOfName(name) }).catch(() => {});
    };
    const wakeups = new Wakeups({ thread, store, catalog, directory, onUnknownKind });
    const contents = new StoredContents(store, codec, thread.ports.log);
    const writeBehind = new WriteBehind({ thread, store, directory, profiles, contents, onSaved });
    for (const kind of catalog.entries)
      if (kind.fields !== undefined)
        this.#indexes.set(
          kind.name,
          new IndexBuilder({ thread, store, directory, contents, writeBehind }, kind),
        );
    const events = new EventHost({ thread, codec, store, callMain });
    const newId = callIds(thread.ports);
    const results = new LargeResults(thread.context, newId);
    const watches: WatchHost = new WatchHost({
      ...{ thread, codec, store, callMain, directory, events, results },
      isReady: (it) =>
        it.isLoaded && it.kind !== undefined && (!it.kind.hasLoadHooks || loadHooks.has(it)),
      isOnDisk: (activation) => committer.isOnDisk(activation),
    });
    const onChange = (agent: string): void => watches.onCommit(agent);
    const committer = new Committer({
      thread,
      codec,
      store,
      writeBehind,
      wakeups,
      events,
      onChange,
    });
    const interrupts = new Interrupts({ thread, codec, store });
    const subscriptions = new SubscriptionActions(
      { thread, codec, store, callMain, committer },
      events,
    );
    const reads = new ConcurrentReads({
      thread,
      codec,
      store,
      committer,
      interrupts,
      results,
      subscriptions,
    });
    const errors = new StoredErrors(codec, this.#options.kinds, (className) =>
      thread.ports.log.warn(
        { className },
        `a run has caught a ${className}, which after a crash keeps its fields but not its class; export the class from the kinds' module`,
      ),
    );
    const stubs = new Stubs(outline, topology, table);
    const shared = {
      thread,
      catalog,
      stubs,
      codec,
      store,
      events,
      committer,
      callMain,
      model,
      errors,
      onRun: (run: Run) => interrupts.onRun(run),
      newId,
    };
    const streams = new StreamHost(shared);
    const leases = new KindLeases(thread, table);
    // An operation addresses rows, so an agent that changed its row meanwhile could run it twice.
    const isNeeded = (activation: Activation): boolean =>
      streams.has(activation) ||
      leases.has(activation) ||
      this.#devices?.isOnline(activation) === true ||
      thread.sectorCoordinator.isAddressed(activation.row);
    this.#leases = leases;
    this.#results = results;
    this.#watches = watches;
    this.#thread = thread;
    this.#directory = directory;
    this.#loader = loader;
    this.#loadHooks = loadHooks;
    this.#wakeups = wakeups;
    this.#writeBehind = writeBehind;
    this.#committer = committer;
    this.#unloader = new Unloader({ thread, catalog, directory, writeBehind, wakeups, isNeeded });
    const devices = this.#openDevices(table, callMain);
    this.#devices = devices;
    const runnerParts = { ...shared, loader, loadHooks, reads, wakeups, streams, table, devices };
    this.#runner = new ActionRunner({ ...runnerParts, results, subscriptions, inspectState });
    parts.hooks.bind({ named: this });
    const { from, to } = sectorsOfShard(topology.sectors, plan.threads - 1, view.thread);
    for (let sector = from; sector < to; sector++)
      if (view.placement[coordinatorOf(topology, sector)] === view.thread)
        directory.open(sector, true);
    directory.readdress(view.custody.survey(thread.counters.committed).messages);
    this.#begin(Array.from(directory.sectors, ({ sector }) => sector));
  }

  #openDevices(
    table: NameTable,
    callMain: (request: DeviceRequest) => Promise<unknown>,
  ): DeviceHost | undefined {
    const { remoteKinds = [], table: shared } = this.#options;
    if (remoteKinds.length === 0) return undefined;
    const [thread, directory, unloader] = [this.#thread, this.#directory, this.#unloader];
    return new DeviceHost({ thread, directory, unloader, table, shared, callMain });
  }

  /** `sectors` have just been opened. */
  #begin(sectors: readonly number[]): void {
    // A hub that misses this finds out when it renews its watches.
    if (sectors.length > 0 && this.#catalog.entries.some(({ reads }) => reads !== undefined))
      this.#options.callMain?.({ type: "restarted", sectors }).catch(() => {});
    this.#unloader.watch(false);
    this.#wakeups.rescan();
    for (const index of this.#indexes.values()) index.start();
  }

  #init(row: number): Activation {
    const activation = this.#directory.begin(row);
    this.#devices?.begin(activation);
    return activation;
  }

  #restore(row: number, snapshot: Uint8Array): Activation {
    const activation = this.#init(row);
    this.#loader.restore(activation, snapshot);
    this.#committer.watchDisk(activation);
    this.#wakeups.arm(activation);
    return activation;
  }

  route(slot: number): boolean {
    return this.#directory.route(slot);
  }

  *rowsBehind(target: number): Iterable<number> {
    const { topology } = this.#thread.view;
    if (target < topology.coordinatorBase || target >= topology.orchestrator) {
      yield target;
      return;
    }
    const { from, to } = namedRowsOf(topology, sectorOf(topology, target));
    for (let row = from; row < to; row++) if (this.#directory.at(row) !== undefined) yield row;
  }

  checkClock(): void {
    this.#wakeups.checkClock();
  }

  list(request: ListNamedRequest): object {
    const kind = this.#catalog.find(request.kind);
    if (kind === undefined) throw new Error(`this node has no kind ${request.kind}`);
    return this.#leases.list(request, kind.index);
  }

  syncIndex(request: SyncIndexRequest): Promise<IndexProgress> {
    if (request.kind === RUNS_FIELD) return this.#syncRuns(request);
    const index = this.#indexes.get(request.kind);
    if (index === undefined) throw new Error(`${request.kind} has no index on this node`);
    return index.sync(request);
  }

  /** Stores the agents that may have runs, or have had some, with the histories of the open ones so far. */
  async #syncRuns({ sector, waitMs }: SyncIndexRequest): Promise<IndexProgress> {
    // What an agent has had before it came to this worker is not known.
    const agents = [...this.#directory.activations].filter(
      ({ runs, rows, isLoaded, boundMs }) => runs ?? (!isLoaded || (rows && boundMs === 0)),
    );
    const isOpen = this.#directory.isOpen(sector);
    if (!isOpen) await pause(this.#thread, waitMs);
    try {
      await Promise.all(agents.map(({ awaiting }) => (awaiting?.run as Run)?.flushSoon()));
      await this.#writeBehind.flush(agents);
      return { isComplete: isOpen, checked: agents.length };
    } catch (error) {
      return { isComplete: false, checked: 0, storeError: thrownMessage(error, 500) };
    }
  }

  async checkAccess(request: CheckAccessRequest): Promise<AllowedKeys> {
    const kind = this.#catalog.find(request.kind);
    if (kind === undefined) throw new Error(`this node has no kind ${request.kind}`);
    const [thread, codec, directory] = [this.#thread, this.#codec, this.#directory];
    return checkKeys({ thread, codec, directory, store: this.#options.store }, kind, request);
  }

  watchReads(request: WatchRequest): Promise<object> {
    return this.#watches.answer(request);
  }

  resultPart(request: ResultPartRequest): object {
    return this.#results.part(request);
  }

  async details(name: string): Promise<object> {
    const activation = this.#directory.find(name);
    if (activation?.kind === undefined) return {};
    return detailsOf(
      { store: this.#options.store, codec: this.#codec },
      activation.kind.outline,
      activation,
    );
  }

  countCalls(): WorkerReport {
    const kinds = this.#catalog.entries.map(({ counters }) =>
      [...counters]
        .filter(([, { calls, errors }]) => calls + errors > 0)
        .map(([action, each]) => each.report(action)),
    );
    return { kinds };
  }

  async flush(isFinal: boolean): Promise<void> {
    if (isFinal) this.#wakeups.stop();
    if (isFinal) for (const index of this.#indexes.values()) index.stop();
    await Promise.all([this.#writeBehind.flush(), isFinal && this.#loadHooks.unloadAll()]);
  }

  readdress(slot: number): void {
    this.#directory.toCoordinator(slot);
  }

  adopt(sector: number, hasStates: boolean): void {
    if (this.#directory.isOpen(sector)) return;
    const { from, to } = namedRowsOf(this.#thread.view.topology, sector);
    for (let row = from; !hasStates && row < to; row++) this.#thread.checkpoints.forget(row);
    this.#directory.open(sector, false);
    this.#begin([sector]);
  }

  namesIn(from: number, to: number): NamedRow[] {
    return this.#directory.namesIn(from, to);
  }

  expect(from: number, to: number, names: readonly NamedRow[]): void {
    this.#directory.expect(from, to, names);
  }

  release(sector: number): void {
    this.#directory.close(sector);
    this.#watches.release(sector);
  }
}
