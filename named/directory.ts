import { confirmCycle, type Wait } from "../actors/messaging/ask-cycles.ts";
import { takesCalls } from "../actors/sending/call-targets.ts";
import { DeadLetterCode } from "../actors/sending/dead-letter-code.ts";
import { chargeProducer } from "../actors/sending/producer-pacing.ts";
import type { NamedRow } from "../actors/thread/control-requests.ts";
import type { NameTable } from "../actors/thread/name-table.ts";
import { MAX_NAME_BYTES, sectorOfName } from "../actors/thread/names.ts";
import { workClassOf } from "../actors/thread/work-class.ts";
import { AskCycleError } from "../api/actor/errors.ts";
import { ready } from "../api/actor/result.ts";
import { agentOf, isCall } from "../api/named/call.ts";
import { kindOfName } from "../api/named/name.ts";
import { NOT_STARTED, STOPPED, VACANT_SLOT } from "../coordination/registry/agent-state.ts";
import { addressOf } from "../coordination/topology/address.ts";
import {
  coordinatorOf,
  isNamedRow,
  namedRowsOf,
  sectorOf,
} from "../coordination/topology/topology.ts";
import { FrameKind } from "../mailbox/frame.ts";
import * as Frame from "../mailbox/frame-fields.ts";
import { Count, SLOT_FRAME } from "../mailbox/layout.ts";
import { EMPTY } from "../mailbox/mailboxes.ts";
import { isOverflowed, type MessageEntry } from "../mailbox/overflow-store.ts";
import { FULL } from "../mailbox/ring.ts";
import { WorkClass } from "../mailbox/run-queue.ts";
import { Activation, type ActivationParts } from "./activation.ts";
import type { CallTiers } from "./admission/call-tiers.ts";
import type { RootQueue } from "./admission/root-queue.ts";
import { OUTSIDE_TIER, REQUEST_TIER } from "./admission/row-reserve.ts";
import { type Admit, SectorRows } from "./admission/sector-rows.ts";
import { ArrivalHolds } from "./arrival-holds.ts";
import { errorReply, isNameAt, peekHash, peekName, quickHashOf } from "./calls/calls.ts";
import type { Catalog } from "./catalog.ts";
import type { Profiles } from "./loading/profiles.ts";
import { REQUEST_PRIORITY, requestIn } from "./runs/child-protocol.ts";
import {
  earlierCopies,
  entriesOf,
  readCall,
  requestsWithCalls,
} from "./runs/waiting/waiting-calls.ts";
import { readHead } from "./state/record.ts";
import type { NamedThread } from "./thread.ts";

/** The dependencies of {@link Directory}. */
export interface DirectoryParts extends ActivationParts {
  readonly thread: NamedThread;
  readonly catalog: Catalog;
  readonly table: NameTable;
  readonly profiles: Profiles;
  readonly roots: RootQueue;
  readonly tiers: CallTiers;
  /**
   * Tries to handle a call without queueing it behind the agent's current turn. Returns true if the call needs no turn.
   */
  readonly offer: (slot: number, activation: Activation) => boolean;
  /**
   * Whether a call that closes a cycle of waiting agents is no deadlock: it will be answered anyway, or another call in
   * the cycle times out.
   */
  readonly mayCloseCycle: (slot: number, activation: Activation) => boolean;
  /** Called when a call in the foreground reaches an agent that is not loaded. */
  readonly onAwaitedLoad: (row: number) => void;
  /** Called when an activation has lost its row, or is replaced. */
  readonly onEnd: (activation: Activation) => void;
  /** Called when an agent has got a row, and with the sector's rows when a call has to wait for one. */
  readonly onDemand: (rows?: SectorRows) => void;
}

/**
 * Maps names to rows for the sectors of one worker. A call arrives addressed to its sector's coordinator; the
 * directory activates the agent if need be and readdresses the frame to its row. Only this thread does so for these
 * sectors, so an agent is active in at most one place without any lock.
 */
export class Directory {
  readonly #parts: DirectoryParts;
  readonly #thread: NamedThread;
  readonly #bytes: Buffer;
  readonly #rows = new Map<string, number>();
  readonly #activations = new Map<number, Activation>();
  /** `#activations` as an array indexed by row, because a lookup in a large Map misses the CPU's cache twice. */
  readonly #byRow: (Activation | undefined)[];
  /**
   * Activations by a quick hash of the name, so most calls need no string. If hashes collide, only one of the agents is
   * here.
   */
  readonly #byQuickHash = new Map<number, Activation>();
  readonly #sectors = new Map<number, SectorRows>();
  /** Messages that overtook the command to open their sector. */
  readonly #early: number[] = [];
  readonly #holds: ArrivalHolds;
  /** By row: the agents that were active on the node that is handing their sector over. */
  readonly #expected = new Map<number, string>();

  constructor(parts: DirectoryParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
    this.#holds = new ArrivalHolds(parts.thread.view);
    this.#byRow = new Array(parts.thread.view.topology.agents).fill(undefined);
    this.#bytes = Buffer.from(parts.thread.view.custody.bytes.buffer);
  }

  /** The agents that have a row. */
  get activations(): Iterable<Activation> {
    return this.#activations.values();
  }

  get size(): number {
    return this.#activations.size;
  }

  /** The sectors that run here. */
  get sectors(): Iterable<SectorRows> {
    return this.#sectors.values();
  }

  isOpen(sector: number): boolean {
    return this.#sectors.has(sector);
  }

  at(row: number): Activation | undefined {
    return row < 0 ? undefined : this.#byRow[row];
  }

  find(name: string): Activation | undefined {
    return this.at(this.#rows.get(name) ?? -1);
  }

  /**
   * Takes charge of a sector whose agents have not started here. A row with a snapshot belongs to the agent in that
   * snapshot. With `keepsNames`, other rows keep the agent that the name table has from a worker that died.
   */
  open(sector: number, keepsNames: boolean): void {
    const { table, catalog } = this.#parts;
    const { registry, topology } = this.#thread.view;
    const { from, to } = namedRowsOf(topology, sector);
    const names = new Map<number, string>();
    const claim = (row: number, name: string | undefined): void => {
      if (name === undefined || names.has(row) || this.#rows.has(name)) return;
      names.set(row, name);
      this.#rows.set(name, row);
    };
    for (const { row, name } of this.#snapshotsIn(from, to)) claim(row, name);
    for (let row = from; row < to; row++)
      claim(row, keepsNames ? table.nameOf(row) : this.#expected.get(row));
    const free: number[] = [];
    for (let row = to - 1; row >= from; row--) {
      const name = names.get(row);
      const wasActive = this.#expected.delete(row);
      if (name === undefined) {
        if (registry.state[row] !== VACANT_SLOT || table.kindOf(row) >= 0) table.unbind(row);
        // Only a superseded snapshot can be left here, and the row's next agent must not find it.
        this.#thread.checkpoints.forget(row);
        registry.state[row] = VACANT_SLOT;
        free.push(row);
        continue;
      }
      // An agent whose only call was refused is bound without a kind, so that its kind does not list it.
      const isListed = wasActive || this.#thread.checkpoints.has(row) || table.kindOf(row) >= 0;
      table.bind(row, name, (isListed ? catalog.find(kindOfName(name))?.index : undefined) ?? -1);
      if (registry.state[row] === VACANT_SLOT || registry.state[row] === STOPPED)
        registry.state[row] = NOT_STARTED;
      this.begin(row);
    }
    registry.queueDepth[coordinatorOf(topology, sector)] = 0;
    this.#sectors.set(sector, new SectorRows(sector, free, to - from, topology.sectors === 1));
    table.setAdmitting(sector, false);
    this.#deliverEarly();
  }

  /** The agents in the rows [from, to), except those that the name table does not list under a kind. */
  namesIn(from: number, to: number): NamedRow[] {
    const names: NamedRow[] = [];
    for (let row = from; row < to; row++) {
      const name = this.at(row)?.name;
      if (name !== undefined && this.#parts.table.kindOf(row) >= 0) names.push([row, name]);
    }
    return names;
  }

  /** Sets the agents that {@link open} puts into the rows [from, to), even if only the store has their states. */
  expect(from: number, to: number, names: readonly NamedRow[]): void {
    for (let row = from; row < to; row++) this.#expected.delete(row);
    for (const [row, name] of names) if (row >= from && row < to) this.#expected.set(row, name);
  }

  /** Holds back a sector's calls from other workers, and those made after `sinceMs`, until {@link releaseNewCalls}. */
  holdNewCalls(sector: number, sinceMs: number): void {
    this.#holds.begin(sector, sinceMs);
  }

  releaseNewCalls(sector: number): void {
    const calls = this.#holds.end(sector);
    const rows = this.#sectors.get(sector);
    if (rows === undefined) {
      this.#redeliver(calls.map(({ entry }) => entry));
      return;
    }
    for (const { entry, name } of calls) {
      if (name === undefined) this.#thread.inbox.deliver(entry);
      else this.#routeOverflowed(rows, name, entry);
    }
    this.admit();
    if (rows.waiting.size > 0) this.#parts.onDemand(rows);
  }

  /** A held call moves to the overflow as one that waits for a row does, so that it cannot block the lanes. */
  #hold(slot: number): boolean {
    const queue = this.#holds.queueOf(slot);
    if (queue === undefined) return false;
    const { view, inbox } = this.#thread;
    const isAwaited = Frame.hash(view.custody.words, slot + SLOT_FRAME) > 0;
    const name = isAwaited || inbox.overflow.mayStay(slot) ? undefined : this.#nameIn(slot);
    const createdMs = Frame.createdMs(view.custody.doubles, slot + SLOT_FRAME);
    const entry = name === undefined ? slot : inbox.overflow.put(slot);
    queue.push({ entry, createdMs, ...(name !== undefined && entry !== slot && { name }) });
    return true;
  }

  #routeOverflowed(rows: SectorRows, name: string, entry: MessageEntry): void {
    const activation = this.find(name);
    if (activation !== undefined && !activation.isRequeued) {
      this.#thread.inbox.deliverOverflowed(activation.row, entry);
      return;
    }
    rows.add(name, entry);
    this.#countWaiting(rows.sector, 1);
  }

  #deliverEarly(): void {
    for (const slot of this.#early.splice(0)) this.#thread.inbox.deliver(slot);
  }

  /** Routes waiting calls again, in order: calls behind one that is in the overflow must not overtake it. */
  #redeliver(entries: readonly MessageEntry[]): void {
    const { inbox } = this.#thread;
    const overflowed = entries.findIndex(isOverflowed);
    for (const [i, entry] of entries.entries()) {
      if (overflowed < 0 || i < overflowed) inbox.deliver(entry);
      else inbox.closed.forward(entry);
    }
  }

  /** Forgets a sector whose agents have left this thread. Calls that waited for a row follow them. */
  close(sector: number): void {
    const { from, to } = namedRowsOf(this.#thread.view.topology, sector);
    for (let row = from; row < to; row++) this.#unbind(row);
    const rows = this.#sectors.get(sector);
    const waiting = [...(rows?.waiting.values() ?? [])];
    if (rows !== undefined) this.#parts.roots.remove(rows);
    this.#sectors.delete(sector);
    this.#countWaiting(sector, -waiting.flat().length);
    this.#redeliver(waiting.flat());
    this.releaseNewCalls(sector);
    this.#deliverEarly();
  }

  /** Readdresses a call from its agent's row back to the sector's coordinator. */
  toCoordinator(slot: number): void {
    const { custody, topology } = this.#thread.view;
    const row = custody.targetOf(slot);
    if (isNamedRow(topology, row) && this.#nameIn(slot)?.includes(":") === true)
      this.#retarget(slot, coordinatorOf(topology, sectorOf(topology, row)));
  }

  /** The rows that have a snapshot, highest revision first. */
  #snapshotsIn(from: number, to: number): { row: number; name: string; revision: number }[] {
    const { checkpoints } = this.#thread;
    const found = [];
    for (let row = from; row < to; row++) {
      if (!checkpoints.has(row)) continue;
      const { name, revision } = readHead(checkpoints.binaryOf(row));
      found.push({ row, name, revision });
    }
    return found.sort((a, b) => b.revision - a.revision);
  }

  /** Replaces the activation of a bound row with one that is not loaded, for a new incarnation. */
  begin(row: number): Activation {
    const { table, catalog } = this.#parts;
    const name = table.nameOf(row) as string;
    table.frozen.markRow(this.#thread.view.routes, row, name);
    const kind = catalog.find(kindOfName(name));
    const activation = new Activation(row, name, kind, this.#parts, this.#thread.context.nowMs);
    const previous = this.at(row);
    if (previous !== undefined) {
      activation.continueFrom(previous);
      this.#parts.onEnd(previous);
    }
    this.#activations.set(row, activation);
    this.#byRow[row] = activation;
    this.#byQuickHash.set(quickHashOf(name), activation);
    return activation;
  }

  /** After a worker's death: sends the messages whose row now has another agent, or none, through the directory again. */
  readdress(messages: readonly number[]): void {
    const { custody, topology } = this.#thread.view;
    for (const slot of messages) {
      const row = custody.targetOf(slot);
      const name = isNamedRow(topology, row) ? this.#nameIn(slot) : undefined;
      if (name?.includes(":") === true && this.#rows.get(name) !== row)
        this.#retarget(slot, coordinatorOf(topology, sectorOf(topology, row)));
    }
  }

  /**
   * Routes a message whose target has no running incarnation to the named agent that it calls. Returns false if the
   * message is not a call that this thread can route.
   */
  route(slot: number): boolean {
    if (!this.#holds.isEmpty && this.#hold(slot)) return true;
    const { words } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    const known = this.#byQuickHash.get(peekHash(words, this.#bytes, at));
    let activation =
      known !== undefined && isNameAt(known.name, this.#bytes, at) ? known : undefined;
    if (activation === undefined) {
      const name = this.#nameIn(slot);
      if (name?.includes(":") !== true) return this.#keepUntilOpen(slot);
      activation = this.find(name);
      if (activation === undefined) return this.#routeToNew(slot, name);
    }
    // This happens only if the agent has left with its sector, and `close` has not been called yet.
    if (Frame.target(words, at) === activation.row) return false;
    if (activation.isRequeued) this.#waitForRow(this.#rowsOf(activation), activation.name, slot);
    else this.#deliver(slot, activation);
    return true;
  }

  /** A task or a plain message addresses a row, which gets its agent when the sector opens. False if that is open. */
  #keepUntilOpen(slot: number): boolean {
    const { view, lifecycle } = this.#thread;
    const row = view.custody.targetOf(slot);
    const isEarly =
      isNamedRow(view.topology, row) &&
      !this.isOpen(sectorOf(view.topology, row)) &&
      lifecycle.stoppedCode !== DeadLetterCode.MESH_STOPPING;
    if (isEarly) this.#early.push(slot);
    return isEarly;
  }

  /**
   * Moves an agent's calls from its mailbox to those that wait for a row, so that it can be unloaded. Later calls queue
   * behind them. Returns false, and moves nothing, if the mailbox has other messages or is partly in the overflow.
   */
  requeue(activation: Activation): boolean {
    const { row, name } = activation;
    const entries = entriesOf(this.#thread, row);
    if (entries.some((entry) => isOverflowed(entry) || this.#nameIn(entry) !== name)) return false;
    for (const slot of entries) {
      this.#thread.mailboxes.remove(row, (entry) => entry === slot);
      this.toCoordinator(slot);
      this.#waitForRow(this.#rowsOf(activation), name, slot);
      activation.isRequeued = true;
    }
    return true;
  }

  /** See `NamedRouter.takeWaiting`. */
  takeWaiting(target: number, matches: (entry: number) => boolean, withCopies: boolean): number[] {
    const { topology } = this.#thread.view;
    if (!takesCalls(topology, target)) return [];
    const rows = this.#sectors.get(sectorOf(topology, target));
    if (rows === undefined) return [];
    for (const [name, entries] of rows.waiting) {
      const index = entries.findIndex(matches);
      if (index < 0) continue;
      const copies = withCopies ? earlierCopies(this.#thread, entries, index) : [];
      const taken = [...copies, entries[index]];
      rows.remove(name, taken);
      this.#countWaiting(rows.sector, -taken.length);
      const present = this.find(name);
      if (present !== undefined && !rows.waiting.has(name)) present.isRequeued = false;
      return taken;
    }
    return [];
  }

  #rowsOf({ row }: Activation): SectorRows {
    return this.#sectors.get(sectorOf(this.#thread.view.topology, row)) as SectorRows;
  }

  #routeToNew(slot: number, name: string): boolean {
    const { view, lifecycle, deadLetterRouter } = this.#thread;
    const sector = sectorOfName(name, view.topology.sectors);
    const rows = this.#sectors.get(sector);
    const isName = name.isWellFormed() && Buffer.byteLength(name) <= MAX_NAME_BYTES;
    // On several nodes, another node may have a kind that this one lacks.
    const mayExist =
      this.#thread.plan.hasNodes || this.#parts.catalog.find(kindOfName(name)) !== undefined;
    if (!this.#isHere(sector) || !isName || !mayExist) return false;
    if (lifecycle.stoppedCode === DeadLetterCode.MESH_STOPPING) {
      deadLetterRouter.deadLetter(slot, DeadLetterCode.MESH_STOPPING);
    } else if (rows === undefined) {
      this.#early.push(slot);
    } else if (rows.free.length > 0 && this.#isAdmitted(rows, slot)) {
      this.#deliver(slot, this.#admitOne(rows, name, rows.free.pop() as number, 0));
    } else {
      this.#waitForRow(rows, name, slot);
      // A chain that continues at once also frees its rows soonest.
      if (rows.isAwaited) this.#handOut(rows);
    }
    return true;
  }

  /** Whether a call that has just arrived may take a free row. */
  #isAdmitted(rows: SectorRows, slot: number): boolean {
    const { words } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    const isRoot =
      Frame.kind(words, at) === FrameKind.TELL && Frame.priority(words, at) < REQUEST_PRIORITY;
    if (!isRoot) return rows.waiting.size === 0 || !rows.hasCallers;
    return rows.waiting.size === 0 && this.#parts.roots.tryEnter(rows);
  }

  #waitForRow(rows: SectorRows, name: string, slot: number): void {
    const { sector } = rows;
    const { view, inbox } = this.#thread;
    const { words } = view.custody;
    const source = Frame.source(words, slot + SLOT_FRAME);
    // Only an agent's ask has an edge in the wait graph, which has to follow it to its row.
    const isAwaited = Frame.hash(words, slot + SLOT_FRAME) > 0;
    const callerTier = this.#parts.tiers.ofCaller(slot);
    if (callerTier < 0 && view.custody.kindOf(slot) === FrameKind.ASK) rows.noteAsked(name);
    if (this.#isRequest(slot)) rows.noteRequested(name);
    const entry = isAwaited || inbox.overflow.mayStay(slot) ? slot : inbox.overflow.put(slot);
    if (entry !== slot)
      chargeProducer(this.#thread.context, source, coordinatorOf(view.topology, sector), 0);
    rows.add(name, entry);
    if (callerTier >= 0) rows.noteAwaited(name, callerTier);
    this.#countWaiting(sector, 1);
    this.#parts.roots.update(rows);
    this.#parts.onDemand(rows);
  }

  #isRequest(slot: number): boolean {
    const priority = Frame.priority(this.#thread.view.custody.words, slot + SLOT_FRAME);
    const call = priority === REQUEST_PRIORITY ? readCall(this.#thread, slot) : undefined;
    return call !== undefined && requestIn(call.message) !== undefined;
  }

  #countWaiting(sector: number, calls: number): void {
    const { registry, topology } = this.#thread.view;
    registry.queueDepth[coordinatorOf(topology, sector)] += calls;
  }

  /** Gives an agent a row without a call, if its sector runs here. Returns the sector's rows if none is free. */
  ensure(name: string): SectorRows | undefined {
    const { view, lifecycle } = this.#thread;
    const rows = this.#sectors.get(sectorOfName(name, view.topology.sectors));
    if (rows === undefined || !this.#isHere(rows.sector) || this.#rows.has(name)) return undefined;
    if (lifecycle.stoppedCode === DeadLetterCode.MESH_STOPPING) return undefined;
    if (rows.free.length === 0) return rows;
    this.#admitOne(rows, name, rows.free.pop() as number, 0);
    return undefined;
  }

  #isHere(sector: number): boolean {
    const { placement, topology, thread } = this.#thread.view;
    return placement[coordinatorOf(topology, sector)] === thread;
  }

  #activate(name: string, row: number, tier: number): Activation {
    const { table, catalog, profiles } = this.#parts;
    // Read the clock before the name becomes visible to `kindLister`, which compares the two times.
    const boundMs = this.#thread.ports.clock.nowMs();
    this.#rows.set(name, row);
    table.noteBound(row, boundMs);
    table.bind(row, name, catalog.find(kindOfName(name))?.index ?? -1);
    this.#parts.tiers.set(row, tier);
    table.startCount(row, this.#thread.view.registry.handled[row]);
    profiles.clear(row);
    this.#thread.view.gauge.clearRow(row);
    this.#thread.context.runQueue.turnMs[row] = 0;
    this.#thread.lifecycle.join(row);
    const activation = this.at(row) ?? this.begin(row);
    activation.boundMs = boundMs;
    this.#parts.onDemand();
    return activation;
  }

  #deliver(slot: number, activation: Activation): void {
    const { row, hash } = activation;
    const { view, inbox } = this.#thread;
    const { words, doubles } = view.custody;
    const at = slot + SLOT_FRAME;
    const sequence = Frame.sequence(doubles, at);
    view.traces.noteCall(Frame.source(words, at), sequence, hash);
    const asker = this.#retarget(slot, row);
    const { tiers } = this.#parts;
    if (tiers.of(row) > 0) this.#dropInheritedTier(activation);
    if (asker >= 0 || this.#thread.plan.hasNodes) tiers.inherit(row, tiers.ofCaller(slot));
    const { kind, awaiting } = activation;
    const mayPass = kind?.reads ?? kind?.interrupts ?? kind?.outline.events ?? awaiting;
    const mayActEarly = mayPass !== undefined || Frame.priority(words, at) >= REQUEST_PRIORITY;
    if (mayActEarly && this.#parts.offer(slot, activation)) return;
    const closesCycle = asker >= 0 && view.waits.findCycle(asker, row) !== undefined;
    if (closesCycle && !this.#parts.mayCloseCycle(slot, activation))
      this.#refuseCycle(slot, { asker, target: row, edge: Frame.hash(words, at) - 1 });
    if (!activation.isLoaded && workClassOf(view, slot) === WorkClass.FOREGROUND)
      this.#parts.onAwaitedLoad(row);
    inbox.deliver(slot);
  }

  /** Nobody awaits an idle agent. If it kept its tier, all agents that are often called would end up in the last one. */
  #dropInheritedTier(activation: Activation): void {
    const { row } = activation;
    const { tiers } = this.#parts;
    if (this.#thread.mailboxes.depth[row] > 0 || this.#thread.turnRunner.isBusy(row)) return;
    tiers.set(row, Math.min(tiers.of(row), this.#rowsOf(activation).reserve.tier));
  }

  /** An agent of this tier on another node awaits the agent `name`. */
  inheritTier(name: string, tier: number): void {
    const rows = this.#sectors.get(sectorOfName(name, this.#thread.view.topology.sectors));
    const activation = this.find(name);
    if (activation !== undefined) this.#parts.tiers.inherit(activation.row, tier);
    if (rows?.waiting.has(name)) rows.noteAwaited(name, tier);
  }

  #refuseCycle(slot: number, wait: Wait): void {
    const { context, mailboxes, view, inbox } = this.#thread;
    const { overflow } = view;
    // The call may move to the overflow meanwhile, and its slot be reused.
    const rank = overflow.rankOf(slot);
    confirmCycle(context, wait, (cycle) => {
      const entry = mailboxes.remove(wait.target, (each) => overflow.rankOf(each) === rank);
      if (entry === EMPTY) return;
      const loaded = isOverflowed(entry) ? inbox.overflow.load(entry) : entry;
      if (loaded === FULL) inbox.deliverOverflowed(wait.target, entry);
      else this.#answerCycle(loaded, cycle);
    });
  }

  #answerCycle(slot: number, cycle: readonly number[]): void {
    const { view, replyRouter, counters, plan } = this.#thread;
    const path = cycle.map(
      (each) => this.#parts.table.nameOf(each) ?? addressOf(view.topology, each),
    );
    replyRouter.answer(
      slot,
      ready(errorReply(new AskCycleError(path), plan.maxPayloadBytes)),
      false,
    );
    counters.counts[Count.HANDLED]++;
    this.#thread.cycle.finish(slot, true);
  }

  /** Changes the target of a frame, and of its edge in the wait graph. Returns the agent that waits, or −1. */
  #retarget(slot: number, target: number): number {
    const { custody, waits } = this.#thread.view;
    const { words } = custody;
    const at = slot + SLOT_FRAME;
    const previous = Frame.target(words, at);
    Frame.setTarget(words, at, target);
    const edge = Frame.hash(words, at) - 1;
    if (edge < 0 || Frame.kind(words, at) !== FrameKind.ASK) return -1;
    const asker = Frame.source(words, at);
    if (!waits.retarget(asker, edge, previous, target)) return -1;
    // Update what the `why` command shows. Compare first, because the asker's thread may be ending the wait at this
    // moment.
    Atomics.compareExchange(this.#thread.view.registry.waitsOn, asker, previous, target);
    return asker;
  }

  #nameIn(slot: number): string | undefined {
    const { view, payloadReader } = this.#thread;
    const { words } = view.custody;
    const kind = Frame.kind(words, slot + SLOT_FRAME);
    if (kind !== FrameKind.ASK && kind !== FrameKind.TELL) return undefined;
    const name = peekName(words, this.#bytes, slot + SLOT_FRAME);
    if (name !== undefined) return name;
    try {
      const message = payloadReader.decodeSlot(slot);
      return isCall(message) ? agentOf(message) : undefined;
    } catch {
      return undefined;
    }
  }

  /** Ends an agent's incarnation and frees its row. Its record must be in the store. */
  unload({ row }: Activation): void {
    this.#thread.lifecycle.leave(row);
    this.#unbind(row);
    this.#sectors.get(sectorOf(this.#thread.view.topology, row))?.giveBack(row);
  }

  #unbind(row: number): void {
    const activation = this.at(row);
    if (activation === undefined) return;
    this.#rows.delete(activation.name);
    this.#activations.delete(row);
    this.#byRow[row] = undefined;
    this.#byQuickHash.delete(quickHashOf(activation.name));
    this.#parts.table.unbind(row);
    this.#parts.table.frozen.markRow(this.#thread.view.routes, row, undefined);
    this.#thread.view.lastErrors.clear(row);
    this.#parts.onEnd(activation);
  }

  /** Gives free rows to waiting calls: to awaited ones at once, and to the others as the `RootQueue` admits them. */
  admit(): void {
    const { roots } = this.#parts;
    for (const rows of this.#sectors.values()) {
      if (rows.waiting.size === 0 || !this.#mayAdmit(rows)) {
        roots.remove(rows);
        continue;
      }
      this.#handOut(rows);
    }
    roots.admit((rows) => rows.handOutOldest(this.#admitterOf(rows)));
  }

  #handOut(rows: SectorRows): void {
    const { roots, tiers } = this.#parts;
    if (tiers.takeRaised(rows.sector)) rows.updateTiers((slot) => tiers.ofCaller(slot));
    rows.handOut(this.#admitterOf(rows));
    roots.update(rows);
  }

  /** Gives all of a sector's free rows to its waiting calls, so that a listing has their agents. */
  admitAll(sector: number): void {
    const rows = this.#sectors.get(sector);
    if (rows === undefined || !this.#mayAdmit(rows) || this.#thread.freezeBarrier.isFrozen) return;
    const admit = this.#admitterOf(rows);
    rows.handOut(admit);
    while (rows.hasRoots) rows.handOutOldest(admit);
    this.#parts.roots.remove(rows);
  }

  #mayAdmit({ sector }: SectorRows): boolean {
    // Activate nothing in a sector that is moving away: its final states may have been read already.
    return (
      this.#thread.lifecycle.stoppedCode !== DeadLetterCode.MESH_STOPPING && this.#isHere(sector)
    );
  }

  #admitterOf(rows: SectorRows): Admit {
    return (name, row, tier) => this.#admitOne(rows, name, row, tier);
  }

  #admitOne(rows: SectorRows, name: string, row: number, tier: number): Activation {
    // The last rows of the reserve are only for requests. Other calls could keep such a row for any time.
    const entries =
      tier === REQUEST_TIER
        ? rows.takeRequests(name, (all) => requestsWithCalls(this.#thread, all))
        : rows.take(name);
    this.#countWaiting(rows.sector, -entries.length);
    // A requeued agent may still have its row.
    const present = this.find(name);
    if (present !== undefined) rows.giveBack(row);
    const activation = present ?? this.#activate(name, row, rows.reserve.tier);
    activation.isRequeued = rows.waiting.has(name);
    for (const entry of entries) {
      if (isOverflowed(entry)) this.#thread.inbox.deliverOverflowed(activation.row, entry);
      else this.#deliver(entry, activation);
    }
    // A call from another node may be in the overflow, or have inherited its tier after it was sent.
    if (tier > OUTSIDE_TIER + 1) this.#parts.tiers.inherit(activation.row, tier - 1);
    return activation;
  }
}
