import { NameTable } from "../../actors/thread/name-table.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import { activeAgentBytes } from "../../base/platform/heap.ts";
import type { Activation } from "./activation.ts";
import { CodeScan } from "./admin/code-scan.ts";
import { CallTiers } from "./admission/call-tiers.ts";
import { LoadQueue } from "./admission/load-queue.ts";
import { RootQueue } from "./admission/root-queue.ts";
import { RowStalls } from "./admission/row-stalls.ts";
import { WorkerArguments } from "./arguments/worker-arguments.ts";
import { LargeResults } from "./calls/large-results.ts";
import { callIds } from "./calls/stream-reader.ts";
import { Stubs } from "./calls/stubs.ts";
import type { Catalog } from "./catalog.ts";
import { Directory } from "./directory.ts";
import { EventHost } from "./events/event-host.ts";
import { SubscriptionActions } from "./events/subscription-actions.ts";
import { KindLeases } from "./groups/listing.ts";
import type { ThreadLimits } from "./llm/limited-request.ts";
import type { ThreadModel } from "./llm/thread-model.ts";
import { LoadHooks } from "./loading/load-hooks.ts";
import { Loader } from "./loading/loader.ts";
import { MemoryBudget } from "./loading/memory-budget.ts";
import { Profiles } from "./loading/profiles.ts";
import { RenameGuard } from "./loading/rename-guard.ts";
import { Unloader } from "./loading/unloader.ts";
import type { MainRequest } from "./main-requests.ts";
import { type MistakeListener, Mistakes } from "./mistakes.ts";
import { IndexBuilder } from "./queries/index-builder.ts";
import { ConcurrentReads } from "./reads/concurrent-reads.ts";
import { AgentProgress } from "./reads/progress.ts";
import { deviceHost } from "./remote/device-host.ts";
import type { RemoteKindSettings } from "./remote/protocol.ts";
import { CustodyLogs } from "./runs/ordinary/custody-logs.ts";
import type { Run } from "./runs/run.ts";
import { StoredErrors } from "./runs/stored/stored-errors.ts";
import { AbortedAsks } from "./runs/waiting/aborted-asks.ts";
import { BlockedCalls } from "./runs/waiting/blocked-calls.ts";
import { EarlyCalls } from "./runs/waiting/early-calls.ts";
import { Interrupts } from "./runs/waiting/interrupts.ts";
import { SignalDelivery } from "./runs/waiting/signal-delivery.ts";
import { Suspensions } from "./runs/waiting/suspensions.ts";
import { Wakeups } from "./schedules/wakeups.ts";
import type { StateCodec } from "./state/state-codec.ts";
import { TreeCache } from "./state/tree-cache.ts";
import { storedContents } from "./stored-contents.ts";
import type { StoreAccess } from "./stores/store.ts";
import { RowSnapshots } from "./tables/row-snapshots.ts";
import type { NamedThread } from "./thread.ts";
import type { StateInspector } from "./turns/action-outcomes.ts";
import type { RunnerParts } from "./turns/action-runner.ts";
import { Committer } from "./turns/committer.ts";
import { StreamHost } from "./turns/stream-host.ts";
import { ListHost } from "./watches/lists/list-host.ts";
import { WatchHost } from "./watches/watch-host.ts";
import type { WorkerParts } from "./worker-parts.ts";
import { WriteBehind } from "./write-behind.ts";

/** What only a test mesh sets. */
export interface TestChecks {
  readonly inspectState?: StateInspector | undefined;
  /** Set in a strict one, which also suspends runs as soon as it can. */
  readonly onMistake?: MistakeListener | undefined;
}

/** What one worker needs to run named agents. */
export interface NamedHostOptions extends TestChecks {
  /** The exports of the kinds' module, or any object of kinds by name; undefined if there are only remote kinds. */
  readonly kinds: object | undefined;
  /** The kinds of devices. They require `callMain`, and a `table` that is `withConnectionTableBytes` long. */
  readonly remoteKinds?: readonly RemoteKindSettings[] | undefined;
  /** Without it `ctx.llm` throws. */
  readonly model?: ThreadModel | undefined;
  /** Loads the limits on model requests at their first use. */
  readonly modelLimits?: () => Promise<ThreadLimits>;
  readonly store: StoreAccess;
  /** The mesh's `NameTable`: `nameTableBytes` long, zeroed at first, and the same for all threads. */
  readonly table: SharedArrayBuffer;
  /** Without it, `ctx.all` and `ctx.delegate` reject. */
  readonly callMain?: (request: MainRequest) => Promise<unknown>;
}

async function noMain(): Promise<never> {
  throw new MeshError(
    "MESH_UNSUPPORTED",
    "ctx.all and ctx.delegate are not available in this mesh",
  );
}

/** The components of named agents on one worker. */
export interface WorkerComponents extends WorkerParts, RunnerParts {
  readonly unloader: Unloader;
  /** The index builder of each kind that has an `index`, by kind name. */
  readonly indexes: ReadonlyMap<string, IndexBuilder>;
  readonly leases: KindLeases;
  readonly watches: WatchHost;
  readonly lists: ListHost;
  readonly interrupts: Interrupts;
  readonly suspensions: Suspensions;
  readonly codeScan: CodeScan;
  readonly renameGuard: RenameGuard;
  readonly blockedCalls: BlockedCalls;
}

/** Builds the components of one worker. A component uses those that are built after it only through callbacks. */
export function buildComponents(
  options: NamedHostOptions,
  thread: NamedThread,
  catalog: Catalog,
  codec: StateCodec,
): WorkerComponents {
  const { plan, view, ports } = thread;
  const { store, model, inspectState, remoteKinds = [], callMain = noMain } = options;
  const { modelLimits = noMain, onMistake } = options;
  const outline = catalog.entries.map((kind) => kind.outline);
  const table = new NameTable(options.table, view.topology);
  table.publish(outline);
  const profiles = new Profiles(plan, view);
  const memory = new MemoryBudget(activeAgentBytes(plan.threads - 1), () => unloader.shed());
  const loads = new LoadQueue(memory, view.registry.turnClass);
  const awaitsFirstTurn = (row: number): boolean =>
    directory.at(row)?.isLoaded === false &&
    thread.mailboxes.depth[row] > 0 &&
    !thread.turnRunner.isBusy(row);
  const directory: Directory = new Directory({
    thread,
    catalog,
    table,
    codec,
    profiles,
    memory,
    trees: new TreeCache(thread.context),
    tiers: new CallTiers(view, table.tiers, () =>
      callMain({ type: "raised tiers" }).catch(() => {}),
    ),
    roots: new RootQueue({ thread: thread.context, table, memory, loads, awaitsFirstTurn }),
    onDemand(rows) {
      unloader.watch(rows !== undefined);
      if (rows?.isShort !== true) return;
      suspensions.suspendAll();
      rowStalls.watch();
    },
    mayCloseCycle: (slot, activation) => earlyCalls.mayCloseCycle(slot, activation),
    onAwaitedLoad(row) {
      const cell = thread.cells.cellOf(row);
      if (cell !== undefined) loads.promote(cell);
    },
    onEnd(activation) {
      progress.onEnd(activation);
      loadHooks.unload(activation);
    },
    offer(slot, activation) {
      blockedCalls.onArrival(slot, activation);
      return reads.take(slot, activation);
    },
  });
  const progress = new AgentProgress(codec, (agent) => watches.onProgress(agent));
  const newId = callIds(ports);
  const largeArguments = new WorkerArguments({ thread, codec, store, callMain, newId });
  const base: WorkerParts = {
    thread,
    codec,
    store,
    catalog,
    table,
    directory,
    progress,
    largeArguments,
    callMain,
    snapshots: new RowSnapshots(store),
    onLocal: (agent) => watches.onLocal(agent),
  };
  const loadHooks = new LoadHooks(base);
  const mistakes = new Mistakes(ports.log, onMistake);
  const renameGuard = new RenameGuard(base, options.callMain !== undefined);
  const loader = new Loader({ ...base, renameGuard }, profiles, memory, loads);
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
    ...base,
    events,
    results,
    isReady: (it) =>
      it.isLoaded &&
      !it.isMigrated &&
      it.importStage !== "committed" &&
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
  const signals = new SignalDelivery({ ...base, memory, committer });
  const blockedCalls = new BlockedCalls(base);
  const earlyCalls: EarlyCalls = new EarlyCalls({
    ...base,
    interrupts,
    results,
    signals,
    blockedCalls,
  });
  const suspensions: Suspensions = new Suspensions({
    ...base,
    interrupts,
    memory,
    isEager: onMistake !== undefined,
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
  const stubs = new Stubs(outline, view.topology);
  const onRun = (run: Run, isNew: boolean): void => earlyCalls.onRun(run, isNew);
  const onLongWait = (run: Run): void => {
    blockedCalls.watch(run);
    reads.onLongWait(run.transaction.activation);
  };
  const runParts = {
    ...base,
    memory,
    committer,
    errors,
    mistakes,
    events,
    custodyLogs: new CustodyLogs(base),
    onRun,
    onLongWait,
    interrupts,
    suspensions,
  };
  const contextParts = { ...runParts, stubs, model, modelLimits, newId };
  const streams: StreamHost = new StreamHost(contextParts);
  const leases = new KindLeases(thread, table);
  // Whether an agent must stay loaded. That includes one that an operation addresses: operations address rows, so an
  // agent that got another row meanwhile could run the operation twice.
  const isNeeded = (activation: Activation): boolean =>
    streams.has(activation) ||
    leases.has(activation) ||
    devices?.needsRow(activation) === true ||
    thread.sectorCoordinator.parts.isAddressed(activation.row);
  const rowStalls: RowStalls = new RowStalls({ ...base, suspensions, isNeeded });
  const unloader = new Unloader({ ...base, writeBehind, wakeups, loader, memory, isNeeded });
  const devices =
    remoteKinds.length > 0 ? deviceHost({ ...base, unloader, shared: options.table }) : undefined;
  return {
    ...contextParts,
    loader,
    loads,
    loadHooks,
    reads,
    wakeups,
    streams,
    devices,
    results,
    subscriptions,
    inspectState,
    unloader,
    writeBehind,
    indexes,
    leases,
    watches,
    lists,
    earlyCalls,
    abortedAsks: new AbortedAsks(thread, interrupts),
    blockedCalls,
    signals,
    renameGuard,
    codeScan: new CodeScan(runParts),
  };
}
