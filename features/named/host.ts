import type { AgentCell } from "../../actors/cell/cell.ts";
import type { NamedRouter } from "../../actors/messaging/named-router.ts";
import type {
  IndexProgress,
  ListNamedRequest,
  NamedRequest,
  NamedRow,
  SyncIndexRequest,
} from "../../actors/thread/control-requests.ts";
import { sectorOfName } from "../../actors/thread/names.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import { thrownMessage } from "../../base/api/actor/error-details.ts";
import { sectorsOfWorker } from "../../base/coordination/topology/placement.ts";
import { coordinatorOf, namedRowsOf, sectorOf } from "../../base/coordination/topology/topology.ts";
import type { SectorOperation } from "../../operations/sector/sector-operation.ts";
import type { WorkerReport } from "./action-counters.ts";
import type { Activation } from "./activation.ts";
import { detailsOf, printedProgress } from "./admin/agent-details.ts";
import { Catalog } from "./catalog.ts";
import type { Directory } from "./directory.ts";
import { RUNS_FIELD } from "./queries/fields.ts";
import { checkKeys } from "./queries/key-checks.ts";
import { needsNewerIndex } from "./queries/newer-index.ts";
import type { Run } from "./runs/run.ts";
import { openRunOf } from "./runs/waiting/interrupts.ts";
import { StateCodec } from "./state/state-codec.ts";
import { namedThread, pause, type ThreadParts } from "./thread.ts";
import { checkImport } from "./transfer/worker-actions.ts";
import { ActionRunner } from "./turns/action-runner.ts";
import { blockingReport } from "./turns/blocking-actions.ts";
import {
  buildComponents,
  type NamedHostOptions,
  type WorkerComponents,
} from "./worker-components.ts";

/**
 * The behavior of the rows that named agents use, always last in a mesh's behaviors. A worker calls `attach` before any
 * agent starts.
 */
export interface NamedBehavior extends Behavior {
  attach(parts: ThreadParts): void;
}

/** Runs named agents on one incarnation of a worker. */
export class NamedHost implements NamedRouter {
  readonly behavior: NamedBehavior;
  #parts!: WorkerComponents;
  #directory!: Directory;
  #runner!: ActionRunner;

  /** Throws MESH_KINDS_MODULE if `kinds` has no usable kind. */
  constructor(options: NamedHostOptions) {
    const { kinds, remoteKinds, model } = options;
    const codec = new StateCodec();
    const catalog = new Catalog(kinds, codec, remoteKinds, model?.callTimeoutMs);
    this.behavior = {
      init: ({ self }) => this.#init(self),
      restore: (snapshot, { self }) => this.#restore(self, snapshot as Uint8Array),
      // The `ctx` that the runtime passes to a behavior is really the agent's `AgentCell`.
      receive: (state, message, ctx) =>
        this.#runner.receive(state as Activation, message, ctx as AgentCell) as undefined,
      act: (state, message, ctx) =>
        this.#runner.act(state as Activation, message, ctx as AgentCell) as undefined,
      attach: (parts) => {
        this.#parts = buildComponents(options, namedThread(parts), catalog, codec);
        this.#attach(parts.hooks);
      },
    };
  }

  #attach(hooks: ThreadParts["hooks"]): void {
    const { thread, directory } = this.#parts;
    const { plan, view } = thread;
    const { topology } = view;
    // Set this only now. At load time, `onFailure: "restore"` requires a `snapshot` function, but named agents supply
    // their snapshots with each commit.
    Object.assign(this.behavior, { onFailure: "restore" } as const);
    this.#directory = directory;
    this.#runner = new ActionRunner(this.#parts);
    hooks.bind({ named: this, devices: this.#parts.devices?.operations });
    const { from, to } = sectorsOfWorker(topology.sectors, plan.threads - 1, view.thread);
    for (let sector = from; sector < to; sector++)
      if (view.placement[coordinatorOf(topology, sector)] === view.thread)
        directory.open(sector, true);
    directory.readdress(view.custody.survey(thread.counters.committed).messages);
    this.#parts.renameGuard.start();
    this.#begin(Array.from(directory.sectors, ({ sector }) => sector));
  }

  /** Starts the background work for sectors that have just been opened on this worker. */
  #begin(sectors: readonly number[]): void {
    // Tell the hubs that these sectors have lost their watches. A hub that misses this finds out when it renews its
    // watches.
    if (
      sectors.length > 0 &&
      this.#parts.catalog.entries.some(({ reads, fields }) => reads ?? fields)
    )
      this.#parts.callMain({ type: "restarted", sectors }).catch(() => {});
    this.#parts.unloader.watch(false);
    this.#parts.wakeups.rescan();
    this.#parts.codeScan.start(sectors);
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

  takeWaiting(target: number, matches: (entry: number) => boolean, withCopies: boolean): number[] {
    return this.#directory.admission.takeWaiting(target, matches, withCopies);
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
    const activation = this.#directory.at(row);
    return activation !== undefined && this.#parts.abortedAsks.hasActed(activation, slot);
  }

  hasOnlyRepeats(row: number): boolean {
    const activation = this.#directory.at(row);
    return activation !== undefined && this.#parts.blockedCalls.hasOnlyRepeats(activation);
  }

  unreadableStateOf(cell: AgentCell): string | undefined {
    return this.#parts.loader.unreadable.errorOf(cell);
  }

  prepareAtOnce(part: SectorOperation, state: unknown): boolean {
    return this.#runner.operations.prepareAtOnce(part, state as Activation);
  }

  onBusy(row: number, slot: number): void {
    const activation = this.#directory.at(row);
    if (activation?.kind?.interrupts !== undefined) this.#parts.earlyCalls.note(slot, activation);
  }

  onSpared(row: number): void {
    const activation = this.#directory.at(row);
    // The run's outcome is then stored even if it changes nothing. Otherwise the parent's replay would repeat the run.
    if (activation !== undefined) openRunOf(activation)?.storage.amend({ wasSuspended: true });
  }

  keepsAborted(row: number, slot: number, isWithdrawn: boolean): boolean {
    const activation = this.#directory.at(row);
    return activation !== undefined && this.#parts.abortedAsks.keeps(activation, slot, isWithdrawn);
  }

  onBlocked(row: number, ms: number): void {
    const activation = this.#directory.at(row);
    const report = activation && blockingReport(activation, ms);
    if (report !== undefined) this.#parts.callMain(report).catch(() => {});
  }

  checkClock(): void {
    this.#parts.wakeups.checkClock();
  }

  onControl(request: NamedRequest, target: number): unknown {
    const parts = this.#parts;
    switch (request.verb) {
      case "list-named":
        return this.#list(request);
      case "sync-index":
        return this.#syncIndex(request);
      case "check-access":
        return checkKeys(parts, request);
      case "watch-reads":
        return parts.watches.answer(request);
      case "watch-lists":
        return parts.lists.answer(request);
      case "result-part":
        return parts.results.part(request);
      case "check-import":
        return checkImport(parts, request.agents);
      case "inspect-named":
        return this.#details(request.name);
      case "count-calls":
        return this.#countCalls();
      case "stop-named":
        return parts.suspensions.beginStop();
      case "flush-named":
        return this.#flush(request.isFinal, request.name);
      case "release-calls":
        return this.#directory.releaseNewCalls(sectorOf(parts.thread.view.topology, target));
      case "inherit-tier":
        return this.#directory.inheritTier(request.name, request.tier);
      default:
        return request satisfies never;
    }
  }

  #list(request: ListNamedRequest): object {
    const kind = this.#parts.catalog.find(request.kind);
    // During an upgrade, only other nodes may have the kind. None of its agents is active here.
    if (kind === undefined) return { agents: [], listedMs: this.#parts.thread.ports.clock.nowMs() };
    this.#directory.admission.admitAll(request.sector);
    return this.#parts.leases.list(request, kind.index);
  }

  async #syncIndex(request: SyncIndexRequest): Promise<IndexProgress> {
    const { thread, indexes } = this.#parts;
    if (request.kind === RUNS_FIELD) return this.#syncRuns(request);
    if (thread.plan.hasNodes && (await needsNewerIndex(this.#parts, request))) {
      await pause(thread, request.waitMs);
      return { isComplete: false, checked: 0 };
    }
    // Without an index of the kind, this node has no fields to store.
    return indexes.get(request.kind)?.sync(request) ?? { isComplete: true, checked: 0 };
  }

  /** Writes to the store every agent that has or may have had runs, including the histories of open runs so far. */
  async #syncRuns({ sector, waitMs }: SyncIndexRequest): Promise<IndexProgress> {
    // Include agents that were active before this worker started: whether they had runs is not known.
    const agents = [...this.#directory.activations].filter(
      ({ runs, rows, isLoaded, boundMs }) => runs ?? (!isLoaded || (rows && boundMs === 0)),
    );
    const isOpen = this.#directory.isOpen(sector);
    if (!isOpen) await pause(this.#parts.thread, waitMs);
    try {
      await Promise.all(agents.map(({ awaiting }) => (awaiting?.run as Run)?.storage.flushSoon()));
      await this.#parts.writeBehind.flush(agents);
      return { isComplete: isOpen, checked: agents.length };
    } catch (error) {
      return { isComplete: false, checked: 0, storeError: thrownMessage(error, 500) };
    }
  }

  async #details(name: string): Promise<object> {
    const activation = this.#directory.find(name);
    const { progress: shown } = this.#parts;
    const progress = activation?.isLoaded ? shown.of(activation) : shown.ofName(name);
    return {
      ...(progress !== undefined && { progress: printedProgress(progress) }),
      ...(activation?.kind && (await detailsOf(this.#parts, activation.kind.outline, activation))),
    };
  }

  #countCalls(): WorkerReport {
    const kinds = this.#parts.catalog.entries.map(({ counters }) =>
      [...counters]
        .filter(([, { calls, errors }]) => calls + errors > 0)
        .map(([action, each]) => each.report(action, this.#parts.thread.context.nowMs)),
    );
    const { catalog, loader, thread } = this.#parts;
    const isHere = (name: string): boolean =>
      this.#directory.isOpen(sectorOfName(name, thread.view.topology.sectors));
    const unreadable = catalog.entries.map(
      (kind) => loader.unreadable.report(kind, isHere) ?? null,
    );
    return { epoch: thread.context.epoch, kinds, unreadable };
  }

  /** Resolves when the store has this thread's agents. With `isFinal`, scheduled calls stop first. */
  async #flush(isFinal: boolean, name?: string): Promise<void> {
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
    this.#directory.delivery.toCoordinator(slot);
  }

  adopt(sector: number, hasStates: boolean, holdSinceMs: number | undefined): void {
    if (this.#directory.isOpen(sector)) return;
    const { from, to } = namedRowsOf(this.#parts.thread.view.topology, sector);
    for (let row = from; !hasStates && row < to; row++) this.#parts.thread.checkpoints.forget(row);
    if (holdSinceMs !== undefined) this.#directory.holdNewCalls(sector, holdSinceMs);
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
    this.#parts.loader.clearCache();
    this.#parts.snapshots.lose();
    this.#parts.watches.release(sector);
    const { sectors } = this.#parts.thread.view.topology;
    this.#parts.progress.release(sector, sectors);
    this.#parts.events.recent.release(sector, sectors);
  }
}
