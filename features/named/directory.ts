import { DeadLetterCode } from "../../actors/sending/dead-letter-code.ts";
import type { NamedRow } from "../../actors/thread/control-requests.ts";
import { MAX_NAME_BYTES, sectorOfName } from "../../actors/thread/names.ts";
import { kindOfName } from "../../base/api/named/name.ts";
import { NOT_STARTED, STOPPED, VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import {
  coordinatorOf,
  isNamedRow,
  namedRowsOf,
  sectorOf,
} from "../../base/coordination/topology/topology.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { isOverflowed, type MessageEntry } from "../../mailbox/overflow-store.ts";
import { Activation } from "./activation.ts";
import { SectorRows } from "./admission/sector-rows.ts";
import { ArrivalHolds } from "./arrival-holds.ts";
import { CallDelivery } from "./call-delivery.ts";
import { isNameAt, peekHash, quickHashOf } from "./calls/calls.ts";
import type { DirectoryParts } from "./directory-parts.ts";
import { RowAdmission } from "./row-admission.ts";
import { entriesOf } from "./runs/waiting/waiting-calls.ts";
import { readHead } from "./state/record.ts";
import type { NamedThread } from "./thread.ts";

/**
 * Maps names to rows for the sectors of one worker. A call arrives addressed to its sector's coordinator; the
 * directory activates the agent if need be and readdresses the frame to its row. Only this thread does so for these
 * sectors, so an agent is active in at most one place without any lock.
 */
export class Directory {
  readonly delivery: CallDelivery;
  readonly admission: RowAdmission;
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
    const shared = { parts, thread: parts.thread, directory: this };
    const delivery = new CallDelivery({ ...shared, bytes: this.#bytes });
    this.delivery = delivery;
    this.admission = new RowAdmission({ ...shared, sectors: this.#sectors, delivery });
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
      if (wasActive) table.confirm(row);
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
    this.admission.admit();
    if (rows.waiting.size > 0) this.#parts.onDemand(rows);
  }

  /** A held call moves to the overflow as one that waits for a row does, so that it cannot block the lanes. */
  #hold(slot: number): boolean {
    const queue = this.#holds.queueOf(slot);
    if (queue === undefined) return false;
    const { view, inbox } = this.#thread;
    const isAwaited = Frame.hash(view.custody.words, slot + SLOT_FRAME) > 0;
    const name = isAwaited || inbox.overflow.mayStay(slot) ? undefined : this.delivery.nameIn(slot);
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
    this.admission.countWaiting(rows.sector, 1);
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
    this.admission.countWaiting(sector, -waiting.flat().length);
    this.#redeliver(waiting.flat());
    this.releaseNewCalls(sector);
    this.#deliverEarly();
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
      const name = isNamedRow(topology, row) ? this.delivery.nameIn(slot) : undefined;
      if (name?.includes(":") === true && this.#rows.get(name) !== row)
        this.delivery.retarget(slot, coordinatorOf(topology, sectorOf(topology, row)));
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
      const name = this.delivery.nameIn(slot);
      if (name?.includes(":") !== true) return this.#keepUntilOpen(slot);
      activation = this.find(name);
      if (activation === undefined) return this.#routeToNew(slot, name);
    }
    // This happens only if the agent has left with its sector, and `close` has not been called yet.
    if (Frame.target(words, at) === activation.row) return false;
    if (activation.isRequeued)
      this.admission.waitForRow(this.rowsOf(activation), activation.name, slot);
    else this.delivery.deliver(slot, activation);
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
    if (entries.some((entry) => isOverflowed(entry) || this.delivery.nameIn(entry) !== name))
      return false;
    for (const slot of entries) {
      this.#thread.mailboxes.remove(row, (entry) => entry === slot);
      this.delivery.toCoordinator(slot);
      this.admission.waitForRow(this.rowsOf(activation), name, slot);
      activation.isRequeued = true;
    }
    return true;
  }

  /** The rows of the agent's sector. */
  rowsOf({ row }: Activation): SectorRows {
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
    if (!this.isHere(sector) || !isName || !mayExist) return false;
    if (lifecycle.stoppedCode === DeadLetterCode.MESH_STOPPING) {
      deadLetterRouter.deadLetter(slot, DeadLetterCode.MESH_STOPPING);
    } else if (rows === undefined) {
      this.#early.push(slot);
    } else if (rows.free.length > 0 && this.admission.isAdmitted(rows, slot)) {
      this.delivery.deliver(
        slot,
        this.admission.admitOne(rows, name, rows.free.pop() as number, 0),
      );
    } else {
      this.admission.waitForRow(rows, name, slot);
      // A chain that continues at once also frees its rows soonest.
      if (rows.isAwaited) this.admission.handOut(rows);
    }
    return true;
  }

  /** Gives an agent a row without a call, if its sector runs here. Returns the sector's rows if none is free. */
  ensure(name: string): SectorRows | undefined {
    const { view, lifecycle } = this.#thread;
    const rows = this.#sectors.get(sectorOfName(name, view.topology.sectors));
    if (rows === undefined || !this.isHere(rows.sector) || this.#rows.has(name)) return undefined;
    if (lifecycle.stoppedCode === DeadLetterCode.MESH_STOPPING) return undefined;
    if (rows.free.length === 0) return rows;
    this.admission.admitOne(rows, name, rows.free.pop() as number, 0);
    return undefined;
  }

  /** Whether the sector is placed on this thread. */
  isHere(sector: number): boolean {
    const { placement, topology, thread } = this.#thread.view;
    return placement[coordinatorOf(topology, sector)] === thread;
  }

  /** Binds a name to a free row, and starts its agent in this tier. */
  activate(name: string, row: number, tier: number): Activation {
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

  /** An agent of this tier on another node awaits the agent `name`. */
  inheritTier(name: string, tier: number): void {
    const rows = this.#sectors.get(sectorOfName(name, this.#thread.view.topology.sectors));
    const activation = this.find(name);
    if (activation !== undefined) this.#parts.tiers.inherit(activation.row, tier);
    if (rows?.waiting.has(name)) rows.noteAwaited(name, tier);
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
}
