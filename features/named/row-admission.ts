import { takesCalls } from "../../actors/sending/call-targets.ts";
import { DeadLetterCode } from "../../actors/sending/dead-letter-code.ts";
import { chargeProducer } from "../../actors/sending/producer-pacing.ts";
import { coordinatorOf, sectorOf } from "../../base/coordination/topology/topology.ts";
import { FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { isOverflowed } from "../../mailbox/overflow-store.ts";
import type { Activation } from "./activation.ts";
import { OUTSIDE_TIER, REQUEST_TIER } from "./admission/row-reserve.ts";
import type { Admit, SectorRows } from "./admission/sector-rows.ts";
import type { CallDelivery } from "./call-delivery.ts";
import type { Directory } from "./directory.ts";
import type { DirectoryParts } from "./directory-parts.ts";
import { REQUEST_PRIORITY, requestIn } from "./runs/child-protocol.ts";
import { earlierCopies, readCall, requestsWithCalls } from "./runs/waiting/waiting-calls.ts";
import type { NamedThread } from "./thread.ts";

/** The collaborators of {@link RowAdmission}. */
export interface RowAdmissionParts {
  readonly parts: DirectoryParts;
  readonly thread: NamedThread;
  readonly directory: Pick<Directory, "find" | "activate" | "isHere">;
  readonly sectors: ReadonlyMap<number, SectorRows>;
  readonly delivery: CallDelivery;
}

/** Keeps the calls whose agents have no row, and gives free rows to them in order. */
export class RowAdmission {
  readonly #parts: DirectoryParts;
  readonly #thread: NamedThread;
  readonly #directory: Pick<Directory, "find" | "activate" | "isHere">;
  readonly #sectors: ReadonlyMap<number, SectorRows>;
  readonly #delivery: CallDelivery;

  constructor(parts: RowAdmissionParts) {
    this.#parts = parts.parts;
    this.#thread = parts.thread;
    this.#directory = parts.directory;
    this.#sectors = parts.sectors;
    this.#delivery = parts.delivery;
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
      this.countWaiting(rows.sector, -taken.length);
      const present = this.#directory.find(name);
      if (present !== undefined && !rows.waiting.has(name)) present.isRequeued = false;
      return taken;
    }
    return [];
  }

  /** Whether a call that has just arrived may take a free row. */
  isAdmitted(rows: SectorRows, slot: number): boolean {
    const { words } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    const isRoot =
      Frame.kind(words, at) === FrameKind.TELL && Frame.priority(words, at) < REQUEST_PRIORITY;
    if (!isRoot) return rows.waiting.size === 0 || !rows.hasCallers;
    return rows.waiting.size === 0 && this.#parts.roots.tryEnter(rows);
  }

  /** Queues a call until its agent has a row. */
  waitForRow(rows: SectorRows, name: string, slot: number): void {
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
    this.countWaiting(sector, 1);
    this.#parts.roots.update(rows);
    this.#parts.onDemand(rows);
  }

  #isRequest(slot: number): boolean {
    const priority = Frame.priority(this.#thread.view.custody.words, slot + SLOT_FRAME);
    const call = priority === REQUEST_PRIORITY ? readCall(this.#thread, slot) : undefined;
    return call !== undefined && requestIn(call.message) !== undefined;
  }

  /** Adds to the waiting calls that a sector's coordinator shows. */
  countWaiting(sector: number, calls: number): void {
    const { registry, topology } = this.#thread.view;
    registry.queueDepth[coordinatorOf(topology, sector)] += calls;
  }

  /** Gives free rows to waiting calls: to awaited ones at once, and to the others as the `RootQueue` admits them. */
  admit(): void {
    const { roots } = this.#parts;
    for (const rows of this.#sectors.values()) {
      if (rows.waiting.size === 0 || !this.#mayAdmit(rows)) {
        roots.remove(rows);
        continue;
      }
      this.handOut(rows);
    }
    roots.admit((rows) => rows.handOutOldest(this.#admitterOf(rows)));
  }

  /** Gives a sector's free rows to the calls that agents await. */
  handOut(rows: SectorRows): void {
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
      this.#thread.lifecycle.stoppedCode !== DeadLetterCode.MESH_STOPPING &&
      this.#directory.isHere(sector)
    );
  }

  #admitterOf(rows: SectorRows): Admit {
    return (name, row, tier) => this.admitOne(rows, name, row, tier);
  }

  /** Activates an agent in `row`, and delivers the calls that have waited for it. */
  admitOne(rows: SectorRows, name: string, row: number, tier: number): Activation {
    // The last rows of the reserve are only for requests. Other calls could keep such a row for any time.
    const entries =
      tier === REQUEST_TIER
        ? rows.takeRequests(name, (all) => requestsWithCalls(this.#thread, all))
        : rows.take(name);
    this.countWaiting(rows.sector, -entries.length);
    // A requeued agent may still have its row.
    const present = this.#directory.find(name);
    if (present !== undefined) rows.giveBack(row);
    const activation = present ?? this.#directory.activate(name, row, rows.reserve.tier);
    activation.isRequeued = rows.waiting.has(name);
    for (const entry of entries) {
      if (isOverflowed(entry)) this.#thread.inbox.deliverOverflowed(activation.row, entry);
      else this.#delivery.deliver(entry, activation);
    }
    // A call from another node may be in the overflow, or have inherited its tier after it was sent.
    if (tier > OUTSIDE_TIER + 1) this.#parts.tiers.inherit(activation.row, tier - 1);
    return activation;
  }
}
