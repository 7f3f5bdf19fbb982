import { isOwner, type LetterOwners } from "../../actors/inspection/dead-letters.ts";
import { coordinatorOfName } from "../../actors/thread/addresses.ts";
import { NameTable } from "../../actors/thread/name-table.ts";
import { MeshError, MeshStoppedError } from "../../base/api/actor/errors.ts";
import { knownOptions } from "../../base/api/actor/known-options.ts";
import type { BrowsedPage, BrowseQuery } from "../../base/api/named/browse.ts";
import type { CallOrigin, ClientPort } from "../../base/api/named/client-port.ts";
import type { SubscribeOptions, Subscription } from "../../base/api/named/events.ts";
import { NOT_ACTIONS } from "../../base/api/named/handle-display.ts";
import { keyOfName, kindOfName } from "../../base/api/named/name.ts";
import type {
  AgentDetails,
  KindActivity,
  KindCounts,
  KindOutline,
  NamedAgents,
  StoredQuery,
} from "../../base/api/named/named-agents.ts";
import type { FindOptions } from "../../base/api/named/queries.ts";
import type { Runs } from "../../base/api/named/runs.ts";
import type { AgentTransfer } from "../../base/api/named/transfer.ts";
import type { WatchFindOptions, WatchOptions } from "../../base/api/named/watches.ts";
import { PRESENT } from "../../base/coordination/registry/presence.ts";
import { sectorsOfWorker } from "../../base/coordination/topology/placement.ts";
import { coordinatorOf, namedRowsOf } from "../../base/coordination/topology/topology.ts";
import { fromUserRef, toUserRef } from "../../base/coordination/topology/tree-refs.ts";
import { retentionDateMs } from "../../base/platform/dates.ts";
import { trackImport } from "../../base/platform/lazy-imports.ts";
import { withinMs } from "../../base/platform/promises.ts";
import { afterMicrotasks } from "../../base/platform/scheduler.ts";
import { FieldCheck } from "./admin/field-check.ts";
import { warnOfOrphans } from "./admin/orphans.ts";
import { agentRanking } from "./admin/ranking.ts";
import { checkRemovedKinds } from "./admin/removed-kinds.ts";
import { ResetCopies } from "./admin/reset-copies.ts";
import { copiesMatching } from "./admin/reset-files.ts";
import { type RunAdminParts, runAdmin } from "./admin/run-admin.ts";
import { ArgumentSender } from "./arguments/argument-sender.ts";
import { ArgumentStore } from "./arguments/argument-store.ts";
import { letterStorage } from "./arguments/letter-storage.ts";
import { CALL_TIMEOUT_MS } from "./calls/calls.ts";
import type { FeatureRequest, FeatureStatus } from "./calls/code-features.ts";
import type { DeliveryRequest } from "./calls/delivery-holds.ts";
import { resultFetcher } from "./calls/large-results.ts";
import { Verb } from "./calls/protocol.ts";
import { callIds, streamNeedsReader } from "./calls/stream-reader.ts";
import {
  type Caller,
  type GetOptions,
  outlineIn,
  Stubs,
  unknownAction,
  unknownKind,
} from "./calls/stubs.ts";
import { drainPublished } from "./drain-published.ts";
import { type MainEvents, openEvents } from "./events/main-events.ts";
import { type GroupCall, groupHandle } from "./groups/group-calls.ts";
import { groupServer } from "./groups/group-rpc.ts";
import { groupRunner, type RunGroupCall } from "./groups/group-runner.ts";
import { type EnrolmentSource, KindSelections } from "./groups/kind-selections.ts";
import { withLargeArguments } from "./groups/large-group-values.ts";
import { everyHandle } from "./groups/ticker.ts";
import { withWaitingCalls } from "./groups/waiting-calls.ts";
import { activityReader, type ReadActivity } from "./kind-activity.ts";
import { isFieldRequest } from "./loading/field-requests.ts";
import type { MainParts, NamedMain } from "./main.ts";
import { MainCaller, type Replication, unorderedAsk } from "./main-caller.ts";
import type { ClientRequest } from "./main-requests.ts";
import { RUNS_FIELD } from "./queries/fields.ts";
import { findAgents, syncIndex } from "./queries/finder.ts";
import { StateCodec } from "./state/state-codec.ts";
import { type AgentStore, RESERVED_PREFIX } from "./stores/store.ts";
import { wheelScheduler } from "./thread.ts";
import { removeArgumentsOf } from "./transfer/call-arguments.ts";
import { lazyTransfer } from "./transfer/lazy-transfer.ts";
import type { RunningTransferParts } from "./transfer/running-ports.ts";
import { markAnonymous } from "./users.ts";
import { ListHub } from "./watches/lists/list-hub.ts";
import { LocalWatches } from "./watches/local-watches.ts";
import { WatchHub } from "./watches/watch-hub.ts";

/** Time that a worker gets to write its agents to the store, ms. */
const FLUSH_MS = 60_000;
/** Time that a worker gets to describe one agent, ms. */
const DETAILS_MS = 2000;
/** Maximum cycles that main runs to read the answers that were sent before a batch of events. */
const MAX_DRAINS = 8;
/**
 * Longest time that a stop waits for large arguments to be stored, ms. A stop's deadline may be infinite, but a timer
 * cannot be.
 */
const MAX_HELD_MS = 86_400_000;

/** The dependencies of {@link NamedClient}. */
export interface NamedClientOptions {
  readonly main: NamedMain;
  /** The memory of the mesh's `NameTable`. */
  readonly table: SharedArrayBuffer;
  readonly store: AgentStore;
  /** Only with a data directory. */
  readonly disk?: RunningTransferParts["disk"];
  /** Only with remote kinds. */
  readonly enrolments?: EnrolmentSource | undefined;
  /** Only on several nodes. */
  readonly replication?: Replication | undefined;
  /** Calls a function once all promise callbacks have run. For virtual time. */
  readonly soon?: ((run: () => void) => void) | undefined;
}

/** The main thread's interface to named agents. Usable once a worker has started, because workers publish the kinds. */
export class NamedClient implements NamedAgents {
  readonly table: NameTable;
  readonly store: AgentStore;
  readonly selections: KindSelections;
  readonly port: ClientPort;
  readonly events: MainEvents;
  readonly watches: WatchHub;
  readonly runs: Runs;
  readonly ranking: NamedAgents["ranking"];
  readonly export: AgentTransfer["export"];
  readonly import: AgentTransfer["import"];
  readonly destroy: AgentTransfer["destroy"];
  readonly compact: AgentTransfer["compact"];
  /** Deletes dead letters on the other nodes, and resolves to their number. The node layer sets it. */
  deleteLettersElsewhere: (owners: LetterOwners) => Promise<number> = async () => 0;
  /** Like {@link eraseCopies}, on the other nodes. The node layer sets it. */
  eraseCopiesElsewhere: (kind: string, where: object) => Promise<number> = async () => 0;
  readonly resets: ResetCopies;
  /** The dead letters of all nodes. The node layer replaces it. */
  deadLetters: RunAdminParts["deadLetters"] = () => this.#parts.main.deadLetterStore;
  readonly #disk: NamedClientOptions["disk"];
  readonly #lists: ListHub;
  readonly #fieldCheck: FieldCheck;
  readonly #localWatches: LocalWatches;
  readonly #argumentStore: ArgumentStore;
  readonly #argumentSender: ArgumentSender;
  readonly #replication: Replication | undefined;
  readonly #parts: MainParts;
  readonly #readActivity: ReadActivity;
  readonly #caller: Caller;
  readonly #runGroup: RunGroupCall;
  readonly #serveGroup = groupServer((call) => this.#runGroup(call));
  readonly #stopping = new AbortController();
  #kinds: readonly KindOutline[] = [];
  #stubs: Stubs | undefined;
  #onFeature: (request: FeatureRequest) => FeatureStatus = () => "unknown";

  constructor(options: NamedClientOptions) {
    const { main, store, replication, soon = afterMicrotasks } = options;
    const { view, plan, ports } = main.thread;
    const table = new NameTable(options.table, view.topology);
    const codec = new StateCodec();
    const newId = callIds(ports);
    const later = wheelScheduler(main.thread);
    const fetchResult = resultFetcher(main.requests, plan.maxPayloadBytes);
    const kinds = (): readonly KindOutline[] => this.kinds;
    const parts: MainParts = { main, store, table, codec, later, newId, fetchResult, kinds };
    this.#argumentStore = new ArgumentStore(parts);
    const hasDisk = options.disk !== undefined || replication !== undefined;
    main.deadLetterStore.useStorage(letterStorage(parts, hasDisk));
    const sender = new ArgumentSender({
      thread: main.thread,
      writer: this.#argumentStore,
      later,
      newId,
    });
    this.#argumentSender = sender;
    this.table = table;
    this.store = store;
    this.selections = new KindSelections(parts, options.enrolments);
    this.#parts = parts;
    this.#fieldCheck = new FieldCheck(parts);
    const run = withLargeArguments(parts, sender, groupRunner(parts, this.selections));
    this.#replication = replication;
    const confirmed = replication === undefined ? run : confirmedGroupCalls(replication, run);
    this.#runGroup = withWaitingCalls(parts, this.selections, confirmed);
    this.#readActivity = activityReader(parts);
    const askInAnyOrder = unorderedAsk(main, replication);
    const hubId = (): string => this.events.relay.id;
    this.#lists = new ListHub({ ...parts, hubId });
    const watches = new WatchHub({ ...parts, hubId, lists: this.#lists });
    this.watches = watches;
    this.#localWatches = new LocalWatches(() => this.port, later);
    this.events = openEvents({
      ...parts,
      ask: askInAnyOrder,
      soon,
      onWatchNotice: (agent, notice) => watches.take(agent, notice),
    });
    const answers = {
      topology: view.topology,
      codec,
      fetchResult,
      order: this.events.order,
      watches,
    };
    this.#caller = new MainCaller({ main, largeArguments: sender, answers, replication, newId });
    const sync = (): Promise<void> => syncIndex(parts, { name: RUNS_FIELD, index: [] }, {});
    this.runs = runAdmin({
      ...parts,
      caller: this.#caller,
      sync,
      deadLetters: () => this.deadLetters(),
      details: (agent) => this.details(agent),
    });
    const transfer = lazyTransfer({
      ...parts,
      ask: askInAnyOrder,
      disk: options.disk,
      deleteLetters: async (owners) =>
        (await this.deleteLetters(owners)) + (await this.deleteLettersElsewhere(owners)),
      eraseCopies: async (kind, where) =>
        (await this.eraseCopies(kind, where)) + (await this.eraseCopiesElsewhere(kind, where)),
      argumentsRemoved: async () => {
        await this.#argumentStore.settled();
        await main.deadLetterStore.settled();
      },
      stopping: this.#stopping.signal,
    });
    this.#disk = options.disk;
    this.resets = new ResetCopies({
      ...parts,
      directory: options.disk?.dataDir,
      importUnchanged: transfer.importUnchanged,
      importAll: (lines) => transfer.import(lines, { replace: true, force: true }),
      retentionDateMs: (retentionMs) => retentionDateMs(parts.main.thread.ports.clock, retentionMs),
    });
    this.export = transfer.export;
    this.import = transfer.import;
    this.destroy = transfer.destroy;
    this.compact = transfer.compact;
    this.ranking = agentRanking(parts, () => this.flush());
    this.port = this.#openPort();
  }

  #openPort(): ClientPort {
    const { view, ports } = this.#parts.main.thread;
    return {
      log: ports.log,
      servers: new Set(),
      call: (kind, key, action, args, options, origin) =>
        this.#invoke(kind, this.#handle(kind, key, options, markAnonymous(origin)), action, args),
      all: async (kind, action, args, options, origin, maxSelected) => {
        const run = (call: GroupCall): unknown =>
          this.#runGroup({ ...call, origin: markAnonymous(origin), maxSelected });
        const handle = groupHandle("all", this.#outlineOf(kind), options, run);
        return this.#invoke(kind, handle, action, args);
      },
      find: (kind, where, options, origin) =>
        findAgents(this.#parts, this.#outlineOf(kind), where, options, markAnonymous(origin)),
      drain: async (kind, key, timeoutMs) => {
        const name = `${kind}:${key}`;
        const target = coordinatorOfName(view.topology, name);
        await this.#parts.main.ingress
          .ask(target, [name, Verb.LOAD], { timeoutMs })
          .catch(() => {});
      },
      listen: this.events.listen,
      watch: (kind, ...rest) => this.watches.watch(this.#outlineOf(kind), ...rest),
      watchFind: (kind, where, options, origin, listener) =>
        this.#lists.watch(this.#outlineOf(kind), where, options, markAnonymous(origin), listener),
    };
  }

  get kinds(): readonly KindOutline[] {
    if (this.#kinds.length === 0) this.#kinds = this.table.outline;
    return this.#kinds;
  }

  get(kind: string, key: string, options?: GetOptions): never {
    return this.#handle(kind, key, options, undefined) as never;
  }

  #handle(kind: string, key: string, options?: GetOptions, origin?: CallOrigin): object {
    this.#stubs ??= new Stubs(this.kinds, this.#parts.main.thread.view.topology);
    return this.#stubs.get(this.#caller, kind, key, options, origin);
  }

  /** Calls `action` on a handle. The name is untrusted, so it is checked to be an action and not some other method. */
  #invoke(kind: string, handle: object, action: string, args: readonly unknown[]): unknown {
    const outline = this.#outlineOf(kind);
    const isAction =
      typeof action === "string" &&
      (outline.remote === true
        ? !NOT_ACTIONS.includes(action)
        : Object.hasOwn(outline.actions, action));
    if (!isAction || action === "constructor") throw unknownAction(outline, action);
    return Reflect.apply(Reflect.get(handle, action), handle, args);
  }

  all(kind: string, options?: object): never {
    return groupHandle("all", this.#outlineOf(kind), options, this.#runGroup) as never;
  }

  any(kind: string, options?: object): never {
    return groupHandle("delegate", this.#outlineOf(kind), options, this.#runGroup) as never;
  }

  find(kind: string, where?: unknown, options?: FindOptions): never {
    return findAgents(this.#parts, this.#outlineOf(kind), where, options) as never;
  }

  every(kind: string, periodMs: number, options?: object): object {
    return everyHandle(this.#parts.main, this.#outlineOf(kind), periodMs, options, this.#runGroup);
  }

  #outlineOf(kind: string): KindOutline {
    return outlineIn(this.kinds, kind);
  }

  async subscribe(
    kind: string,
    key: string,
    handlers: never,
    options?: SubscribeOptions,
  ): Promise<Subscription> {
    return this.events.local.subscribe(this.#outlineOf(kind), key, handlers, options);
  }

  watch(kind: string, key: string, options?: WatchOptions): never {
    return this.#localWatches.handle(kind, key, options);
  }

  watchFind(kind: string, where?: unknown, options?: WatchFindOptions): Promise<never> {
    return this.#localWatches.find(kind, where, options) as Promise<never>;
  }

  /** Carries out a worker's request to main, such as `ctx.all`, `ctx.delegate` or the delivery of events. */
  async serve(request: ClientRequest): Promise<unknown> {
    if (isFieldRequest(request)) return this.#fieldCheck.serve(request);
    if (request.type === "missing feature") return this.#onFeature(request);
    if (request.type === "group") return this.#serveGroup(request);
    if (request.type === "fetch result")
      return this.#parts.fetchResult(request.target, request.reply);
    if (request.type === "arguments") return this.#argumentStore.serve(request);
    if (request.type === "copy reset") return this.resets.copy(request);
    if (request.type === "raised tiers") return this.#replication?.sendRaisedTiers();
    if (request.type === "await delivery") return this.#awaitDelivery(request);
    if (request.type === "deliver") this.#readAnswers();
    // A takeover may have happened while the notices waited at their worker, so confirm from the time of the oldest
    // notice.
    const oldest =
      request.type === "deliver" ? request.notices.find(({ madeMs }) => madeMs) : undefined;
    if (request.type !== "restarted")
      await this.#replication?.confirm(Promise.resolve(), CALL_TIMEOUT_MS, oldest?.madeMs);
    return request.type === "confirm" ? undefined : this.events.relay.serve(request);
  }

  /** Like {@link serve}, for the requests of {@link checkKinds}, which come before the mesh runs. Undefined for any other. */
  serveStart(request: unknown): Promise<unknown> | undefined {
    return isFieldRequest(request) ? this.#fieldCheck.serve(request) : undefined;
  }

  async #awaitDelivery({ targets, deadlineMs }: DeliveryRequest): Promise<boolean> {
    // The request came through a message port, and may have overtaken the calls that it is about.
    drainPublished(this.#parts.main);
    const outcomes = await Promise.all(
      targets.map((target) => this.#replication?.whenDelivered(target, deadlineMs)),
    );
    return !outcomes.includes(false);
  }

  /**
   * Reads pending answers from the lanes. Events come through a message port, and may have overtaken the worker's
   * earlier answers.
   */
  #readAnswers(): void {
    const { thread, dispatcher, isRunning } = this.#parts.main;
    if (!isRunning || thread.view.lanes.empty) return;
    for (let i = 0; i < MAX_DRAINS && !thread.view.lanes.empty; i++) dispatcher.cycle();
    thread.nudge();
  }

  /** On several nodes: `handler` says whether another node can run a call that this node's code cannot. */
  onMissingFeature(handler: (request: FeatureRequest) => FeatureStatus): void {
    this.#onFeature = handler;
  }

  /**
   * Durably deletes this node's dead letters of calls to these agents, and their quarantined data. Resolves to the
   * number of both.
   */
  async deleteLetters(owners: LetterOwners): Promise<number> {
    const { main, store } = this.#parts;
    const isErased = (agent: string): boolean => isOwner(owners, agent);
    const erased =
      (await main.conflicts.quarantine.erase(isErased)) + (await this.resets.erase(isErased));
    const calls = main.deadLetterStore.deleteOf(owners);
    if (calls.length === 0) return erased;
    // The journal gets the deletions when main's cycle commits.
    main.dispatcher.cycle();
    await this.#disk?.flushJournal();
    await removeArgumentsOf(store, calls);
    await main.deadLetterStore.settled();
    return erased + calls.length;
  }

  /** Erases this node's copies of the reset agents that matched `where`, and resolves to their number. */
  eraseCopies(kind: string, where: object): Promise<number> {
    return this.resets.erase(copiesMatching(kind, where));
  }

  /** Ends this process's subscriptions, watches and transfers, and suspends its waiting runs. Call it while the mesh still takes calls. */
  beginStop(): void {
    const { requests } = this.#parts.main;
    // A worker that misses this only delays the stop.
    for (const target of this.#workerTargets().values())
      requests.ask(target, { verb: "stop-named" }, DETAILS_MS).catch(() => {});
    this.events.local.closeAll();
    this.events.hub.close();
    this.events.order.flush();
    this.#localWatches.closeAll();
    this.watches.close();
    this.#stopping.abort(new MeshStoppedError());
  }

  async call(
    name: string,
    action: string,
    args: readonly unknown[] = [],
    options?: GetOptions,
  ): Promise<unknown> {
    const outline = this.kinds.find((kind) => name.startsWith(`${kind.name}:`));
    if (outline === undefined)
      throw unknownKind(name.includes(":") ? kindOfName(name) : `${name}:`, this.kinds);
    if (outline.actions[action]?.stream) throw streamNeedsReader(outline.name, action);
    const handle = this.get(outline.name, keyOfName(name), options);
    return this.#invoke(outline.name, handle, action, args);
  }

  /** Asks an active agent's worker for details about the agent. Empty if the worker does not answer. */
  async details(name: string): Promise<AgentDetails> {
    const { requests, thread } = this.#parts.main;
    const target = coordinatorOfName(thread.view.topology, name);
    const reply = requests.ask(target, { verb: "inspect-named", name }, DETAILS_MS);
    return (await reply.catch(() => {})) ?? {};
  }

  /**
   * Rejects with MESH_KINDS_MODULE if the module lacks a kind that is in use and that no other node serves, or may have
   * renamed a field or table. No agent is loaded before this has resolved. Further calls get the first one's result.
   */
  checkKinds(isServedElsewhere: (kind: string) => boolean = () => false): Promise<void> {
    return this.#fieldCheck.run((restored) =>
      checkRemovedKinds(this.#parts, restored, isServedElsewhere),
    );
  }

  /** Logs scheduled actions that the kinds no longer have, and deletes expired arguments and copies. Call it once the mesh runs. Never rejects. */
  async checkStore(): Promise<void> {
    this.resets.expireUntil(this.#stopping.signal, this.#parts.main.thread.ports.log);
    await Promise.all([warnOfOrphans(this.#parts), this.#argumentStore.sweep()]);
  }

  async browse(name: string, query: BrowseQuery = {}): Promise<BrowsedPage> {
    const known = knownOptions("options", query, ["table", "row", "path", "from"]);
    return (await trackImport(import("./admin/browse.ts"))).browse(this.#parts, name, known);
  }

  rowOf(name: string): number {
    const row = this.table.rowOf(name);
    return row < 0 ? row : toUserRef(this.#parts.main.thread.view.topology, row);
  }

  nameOf(row: number): string | undefined {
    return this.table.nameOf(fromUserRef(this.#parts.main.thread.view.topology, row));
  }

  async stored(kind: string, query: StoredQuery = {}): Promise<readonly string[]> {
    const known = { after: "string", limit: "number" } as const;
    const { after, limit = 100 } = knownOptions("options", query, known);
    return this.store.names(kind, after, limit);
  }

  async counts(): Promise<Record<string, KindCounts>> {
    const all = Object.entries(await this.store.counts());
    const stored = new Map(all.filter(([kind]) => !kind.startsWith(RESERVED_PREFIX)));
    const { topology, registry } = this.#parts.main.thread.view;
    const active = this.kinds.map(() => 0);
    const offline = this.kinds.map(() => 0);
    for (let sector = 0; sector < topology.sectors; sector++) {
      const { from, to } = namedRowsOf(topology, sector);
      for (let row = from; row < to; row++) {
        const kind = this.table.kindOf(row);
        if (kind < 0) continue;
        const isOffline = this.kinds[kind].remote === true && registry.presence[row] !== PRESENT;
        (isOffline ? offline : active)[kind]++;
      }
    }
    return Object.fromEntries([
      ...[...stored].map(([name, count]) => [name, { active: 0, stored: count }]),
      ...this.kinds.map(({ name, remote }, i) => [
        name,
        {
          active: active[i],
          ...(remote && { offline: offline[i] }),
          stored: stored.get(name) ?? 0,
        },
      ]),
    ]);
  }

  async absentDevices(): Promise<readonly string[]> {
    const remote = this.kinds.filter((kind) => kind.remote === true);
    const fleets = await Promise.all(
      remote.map(({ name }) => this.selections.devices(name, () => false)),
    );
    return fleets.flatMap(({ offline }) => offline);
  }

  async damaged(): Promise<readonly string[]> {
    return (await this.store.knownDamage?.()) ?? [];
  }

  activity(): Promise<KindActivity[]> {
    return this.#readActivity(
      this.#workerTargets(),
      this.events.hub.counts(),
      this.watches.counts(),
    );
  }

  flush(): Promise<void> {
    return this.#flush(false, FLUSH_MS);
  }

  /** Stops scheduled calls and flushes, within `timeoutMs`. Never rejects: the journal has what the store lacks. */
  async stop(timeoutMs: number): Promise<void> {
    if (timeoutMs <= 0) return;
    await this.#flush(true, timeoutMs).catch((error: Error) => {
      const text =
        "some named agents were not written to the store before the stop; they stay in the journal until the next start";
      this.#parts.main.thread.ports.log.warn({ error: error.message }, text);
    });
  }

  /**
   * Call it before {@link beginStop}, after which nothing is sent. Resolves when the calls that wait for the store to take large
   * arguments have been sent, and the store has deleted the calls of ended dead letters, or after
   * `timeoutMs`; undefined if there are none.
   */
  sendHeldCalls(timeoutMs: number): Promise<void> | undefined {
    const sent = this.#argumentSender.close();
    const deleted = this.#parts.main.deadLetterStore.settled();
    if ((sent ?? deleted) === undefined || !(timeoutMs > 0)) return undefined;
    return new Promise((resolve) => {
      const cancel = this.#parts.later(Math.min(timeoutMs, MAX_HELD_MS), resolve);
      void Promise.all([sent, deleted]).then(() => {
        cancel();
        resolve();
      });
    });
  }

  /** For each worker, one coordinator that runs on it. Requests for the worker are addressed to that coordinator. */
  #workerTargets(): Map<number, number> {
    const { plan, view } = this.#parts.main.thread;
    const { topology, placement } = view;
    const targets = new Map<number, number>();
    for (let worker = 1; worker < plan.threads; worker++) {
      const { from, to } = sectorsOfWorker(topology.sectors, plan.threads - 1, worker);
      let target = coordinatorOf(topology, from);
      // Skip the sectors that run on other nodes.
      while (target < coordinatorOf(topology, to) && placement[target] !== worker) target++;
      if (target < coordinatorOf(topology, to)) targets.set(worker, target);
    }
    return targets;
  }

  async #flush(isFinal: boolean, timeoutMs: number): Promise<void> {
    const workers = Array.from(this.#workerTargets(), async ([worker, target]) => {
      const request = { verb: "flush-named", isFinal } as const;
      if ((await this.#parts.main.requests.ask(target, request, timeoutMs)) !== undefined) return;
      const text = `worker-${worker} did not write its named agents to the store within ${timeoutMs} ms; check the store, and retry`;
      throw new MeshError("MESH_TIMEOUT", text);
    });
    await Promise.all([
      ...workers,
      withinMs(this.#argumentStore.settled(), timeoutMs, this.#parts.later),
    ]);
  }
}

/**
 * Makes a group call return only once no takeover can undo it. A takeover at any time since the call's start counts,
 * but the timeout for confirming starts only with the result, because T may be far away.
 */
function confirmedGroupCalls({ confirm }: Replication, run: RunGroupCall): RunGroupCall {
  const confirmResult = (result: unknown): Promise<unknown> =>
    confirm(Promise.resolve(result), CALL_TIMEOUT_MS);
  return (call) => confirm(run(call).then(confirmResult), CALL_TIMEOUT_MS);
}
