/**
 * Death watch. A watch belongs to the watcher's incarnation, and is registered on the watched actor's thread. Across
 * threads that takes a request, which is repeated when that thread is replaced or the actor's sector moves to another
 * node. Actors are named by ref, not by row.
 *
 * `terminated` must follow the messages that the dead actor has sent to the watcher. Those travel in two ordered streams,
 * urgent and bulk, so the signal is sent once in each, and the watcher gets the copy that leaves its mailbox last. The
 * bulk copy has priority 1, and so follows priority 2 as well. Behind messages of priority 0 it queues again.
 */

import type { Signal } from "../../base/api/actor/signal.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import {
  NOT_STARTED,
  QUARANTINED,
  STOPPED,
  VACANT_SLOT,
} from "../../base/coordination/registry/agent-state.ts";
import { refOf, refWithTag, rowOfRef, tagOf } from "../../base/coordination/registry/child-ref.ts";
import { FLAG_LOST } from "../../base/coordination/registry/registry.ts";
import { sectorOf } from "../../base/coordination/topology/topology.ts";
import { fromUserRef } from "../../base/coordination/topology/tree-refs.ts";
import type { WatchResource } from "../../mailbox/actor-resource.ts";
import { FrameKind, frameType } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { isOverflowed } from "../../mailbox/overflow-store.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { Outbox } from "../sending/outbox.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { DeathWatchRequest } from "../thread/control-requests.ts";
import type { EndReason } from "./cell-terminator.ts";

const URGENT = 3;
const BULK = 1;
/** Maximum watches of one actor that are registered for the incarnations of one watcher. The oldest is dropped. */
const MAX_INCARNATIONS = 8;

/** A signal as it is sent. Only the `terminated` of a watch has a `watchId`. */
type SentSignal = Signal & {
  readonly watchId?: number;
  /** The watcher, if it is a child on another node. The agent that the child belongs to passes the signal on. */
  readonly child?: number;
};

/** The watched actor's side of a watch. */
interface Registration {
  readonly watcher: number;
  readonly watchId: number;
  /** The row that gets the signal: the watcher's, or for a child on another node that of the agent it belongs to. */
  readonly target: number;
}

/** The watcher's side of a watch. */
interface Watch {
  readonly watched: number;
  readonly id: number;
  /** It comes from a frozen mesh, whose signals may still be waiting under another id. */
  isRestored: boolean;
  hasUrgentCopy: boolean;
  hasBulkCopy: boolean;
}

/** The watches of one incarnation. */
interface Watches {
  /** By watched actor. */
  readonly pending: Map<number, Watch>;
  /** The watch whose signal had the latest turn, which may yet stash it or be repeated. */
  delivered: { readonly watch: Watch; readonly turn: number } | undefined;
}

/** The signal as a behavior gets it. */
export function withoutWatchId({ watchId, ...signal }: SentSignal): Signal {
  return signal;
}

/** Both sides of the death watches of a thread's actors. */
export class DeathWatch {
  readonly #thread: ThreadContext;
  readonly #outbox: Outbox;
  readonly #watches = new Map<AgentCell, Watches>();
  /**
   * By watched actor of this thread, and then by watcher. A watcher that has moved has one for each incarnation, because
   * the requests of its old and its new node arrive in any order.
   */
  readonly #watchers = new Map<number, Map<number, readonly Registration[]>>();
  /** Actors that have ended, but whose `stopped` hook may still send. */
  readonly #stopping = new Set<number>();
  /** Sends that wait for {@link releaseSignals}. */
  #held: (() => void)[] | undefined = undefined;

  constructor(thread: ThreadContext, outbox: Outbox) {
    this.#thread = thread;
    this.#outbox = outbox;
  }

  /** Watching an actor again changes nothing until its signal has been delivered. */
  watch(cell: AgentCell, watched: number): Watch {
    const { pending } = getOrCreate(this.#watches, cell, noWatches);
    const known = pending.get(watched);
    if (known !== undefined) return known;
    // All nodes count from the same number, so the time tells a moved watcher's incarnations apart.
    const id = this.#outbox.nextSequence() + Math.floor(this.#thread.nowMs * 1000);
    const watch = { watched, id, isRestored: false, hasUrgentCopy: false, hasBulkCopy: false };
    pending.set(watched, watch);
    this.#request("watch", cell, watch);
    return watch;
  }

  unwatch(cell: AgentCell, watched: number): void {
    const watches = this.#watches.get(cell);
    if (watches?.delivered?.watch.watched === watched) watches.delivered = undefined;
    const watch = watches?.pending.get(watched);
    if (watch === undefined) return;
    watches?.pending.delete(watched);
    this.#request("unwatch", cell, watch);
  }

  /** Ends the watches of an incarnation that has ended. */
  unwatchAll(cell: AgentCell): void {
    const watches = this.#watches.size === 0 ? undefined : this.#watches.get(cell);
    if (watches === undefined) return;
    this.#watches.delete(cell);
    for (const watch of watches.pending.values()) this.#request("unwatch", cell, watch);
  }

  /**
   * Decides on a signal that has left its watcher's mailbox: it has its turn, is in the mailbox again, or is to be
   * discarded. `isRepeat` says that its turn had begun before, and has to be repeated.
   */
  admit(
    cell: AgentCell,
    slot: number,
    signal: SentSignal,
    isRepeat: boolean,
  ): "deliver" | "requeued" | "void" {
    if (signal.type !== "terminated") return "deliver";
    if (signal.child !== undefined) {
      this.#passToChild(slot, signal);
      return "void";
    }
    const watches = this.#watches.get(cell);
    if (signal.watchId === undefined || isRepeat) {
      watches?.pending.delete(signal.actor);
      return "deliver";
    }
    const watch = watches?.pending.get(signal.actor);
    if (watches === undefined || watch === undefined) return "void";
    if (watch.id !== signal.watchId && !watch.isRestored) return "void";
    const { custody } = this.#thread.view;
    const priority = Frame.priority(custody.words, slot + SLOT_FRAME);
    if (priority === BULK && this.#requeueBehindBackground(cell, slot)) return "requeued";
    if (priority === URGENT) watch.hasUrgentCopy = true;
    else watch.hasBulkCopy = true;
    if (!watch.hasUrgentCopy || !watch.hasBulkCopy) return "void";
    watches.pending.delete(signal.actor);
    watches.delivered = { watch, turn: custody.sequenceOf(slot) };
    return "deliver";
  }

  /** Passes on a signal that another node has sent for a child, unless the child has ended. */
  #passToChild(slot: number, { child, ...signal }: SentSignal): void {
    const { custody, topology } = this.#thread.view;
    const ref = child as number;
    if (!this.#isCurrent(ref) || this.#endOf(ref) !== undefined) return;
    const at = slot + SLOT_FRAME;
    const source = Frame.source(custody.words, at);
    const priority = Frame.priority(custody.words, at) === URGENT ? URGENT : BULK;
    this.#outbox.signal(source, this.#rowOf(ref), signal, tagOf(topology, ref), priority);
  }

  /** Gives the signal in `slot` priority 0, if a message of that priority from its sender may be waiting. */
  #requeueBehindBackground(cell: AgentCell, slot: number): boolean {
    const { mailboxes, view } = this.#thread;
    const { words } = view.custody;
    const at = slot + SLOT_FRAME;
    const sender = Frame.source(words, at);
    const mayBeFromSender = (entry: number): boolean =>
      isOverflowed(entry) || Frame.source(words, entry + SLOT_FRAME) === sender;
    if (!mailboxes.some(cell.self, 0, mayBeFromSender)) return false;
    Frame.setType(words, at, frameType(FrameKind.SIGNAL, 0, Frame.flags(words, at)));
    mailboxes.push(cell.self, 0, slot, Frame.length(words, at));
    return true;
  }

  /** The open turn has stashed its signal, so that watch is pending again. */
  onStashed(cell: AgentCell): void {
    const watch = this.#watchOfTurn(cell);
    const pending = this.#watches.get(cell)?.pending;
    if (watch !== undefined && pending?.has(watch.watched) === false)
      pending.set(watch.watched, watch);
  }

  #watchOfTurn(cell: AgentCell): Watch | undefined {
    const delivered = this.#watches.get(cell)?.delivered;
    return delivered?.turn === cell.turn ? delivered.watch : undefined;
  }

  /** Registers watches again on a replaced thread, which has lost them. */
  renew(thread: number): void {
    const { placement } = this.#thread.view;
    this.#renewWhere((row) => placement[row] === thread);
  }

  /** Registers watches again in sectors that have got another node, or another worker on another node. */
  renewSectors(sectors: readonly number[]): void {
    const { topology } = this.#thread.view;
    this.#renewWhere((row) => sectors.includes(sectorOf(topology, row)));
  }

  #renewWhere(isLost: (row: number) => boolean): void {
    for (const [cell, { pending }] of this.#watches)
      for (const watch of pending.values())
        if (isLost(this.#rowOf(watch.watched))) this.#request("watch", cell, watch);
  }

  /** Forgets the watchers of an agent that has left this node. They register on its next node. */
  moved(watched: number): void {
    this.#watchers.delete(watched);
  }

  /** The watches of this thread's watchers, including those whose signal's turn is open. */
  *save(): Iterable<WatchResource> {
    const { topology } = this.#thread.view;
    for (const [cell, { pending }] of this.#watches) {
      const open = this.#watchOfTurn(cell);
      for (const ref of open === undefined ? pending.keys() : [...pending.keys(), open.watched]) {
        const watch = { kind: "watch", watcher: cell.self, watched: this.#rowOf(ref) } as const;
        const endedTag = tagOf(topology, fromUserRef(topology, ref));
        if (this.#isCurrent(ref)) yield watch;
        else if (endedTag) yield { ...watch, endedTag };
      }
    }
  }

  /** Sets a watch that {@link save} has saved. */
  restore(cell: AgentCell, { watched, endedTag }: WatchResource): void {
    const { topology, registry } = this.#thread.view;
    let ref = refOf(topology, registry, watched);
    if (endedTag !== undefined)
      ref = watched < topology.spawnBase ? endedTag - 1 : refWithTag(topology, watched, endedTag);
    this.watch(cell, ref).isRestored = true;
  }

  /** Registers or removes a watch of a local actor. `sender` is the row that the request has come from. */
  onRequest({ verb, watcher, watched, watchId }: DeathWatchRequest, sender: number): void {
    const registration = { watcher, watchId, target: sender };
    const end =
      verb === "unwatch" || this.#stopping.has(watched) ? undefined : this.#endOf(watched);
    if (end !== undefined) {
      this.#tell(registration, watched, end);
      return;
    }
    const watchers = getOrCreate(this.#watchers, watched, () => new Map());
    const known: readonly Registration[] = watchers.get(watcher) ?? [];
    const kept = known.filter((each) => each.watchId !== watchId);
    if (verb === "watch") kept.push(registration);
    if (kept.length > 0) watchers.set(watcher, kept.slice(-MAX_INCARNATIONS));
    else watchers.delete(watcher);
    if (watchers.size === 0) this.#watchers.delete(watched);
  }

  /** Keeps the watchers of a local actor that has ended waiting until {@link ended}. */
  willEnd(watched: number): void {
    this.#stopping.add(watched);
  }

  /** Notifies the watchers of a local actor that has ended, and sends nothing more. */
  ended(watched: number, reason: EndReason): void {
    if (this.#stopping.size > 0) this.#stopping.delete(watched);
    const watchers = this.#watchers.get(watched);
    if (watchers === undefined) return;
    this.#watchers.delete(watched);
    for (const registrations of watchers.values())
      for (const registration of registrations) this.#tell(registration, watched, reason);
  }

  /** On a replacement worker: its agents start, and watch, before the old messages are back in their mailboxes. */
  holdSignals(): void {
    this.#held = [];
  }

  /** Sends the signals since {@link holdSignals}. */
  releaseSignals(): void {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const send of held) send();
  }

  /**
   * How a local actor has ended; undefined while it lives. An agent that waits for a restart, or for its worker to
   * start, has no incarnation but has not ended.
   */
  #endOf(ref: number): EndReason | undefined {
    if (!this.#isCurrent(ref)) return "stopped";
    const watched = this.#rowOf(ref);
    const { registry, topology } = this.#thread.view;
    switch (registry.state[watched]) {
      case VACANT_SLOT:
        return "stopped";
      case STOPPED:
        if ((registry.flags[watched] & FLAG_LOST) === 0) return "stopped";
        // On an agent of the topology the bit is FLAG_UNRESTORED.
        return watched < topology.agents ? "failed" : "lost";
      case QUARANTINED:
        return "failed";
      case NOT_STARTED:
        return watched >= topology.spawnBase ? "stopped" : undefined;
      default:
        return undefined;
    }
  }

  #tell(registration: Registration, watched: number, reason: EndReason): void {
    if (this.#held !== undefined) {
      this.#held.push(() => this.#tell(registration, watched, reason));
      return;
    }
    const { watcher, watchId, target } = registration;
    const isDirect = target === this.#rowOf(watcher);
    const signal = {
      type: "terminated",
      actor: watched,
      reason,
      ...(!isDirect && { child: watcher }),
    };
    const source = this.#rowOf(watched);
    const tag = isDirect ? tagOf(this.#thread.view.topology, watcher) : undefined;
    this.#outbox.signal(source, target, { ...signal, watchId }, tag, URGENT);
    this.#outbox.signal(source, target, { ...signal, watchId }, tag, BULK);
    this.#thread.nudge();
  }

  #request(verb: DeathWatchRequest["verb"], cell: AgentCell, { watched, id }: Watch): void {
    const { view } = this.#thread;
    const request = { verb, watcher: cell.ownRef, watched, watchId: id };
    const row = this.#rowOf(watched);
    if (view.placement[row] === view.thread) {
      this.onRequest(request, cell.self);
      return;
    }
    this.#outbox.posts.control(row, 0, request, cell.self);
    this.#thread.nudge();
  }

  #rowOf(ref: number): number {
    return rowOfRef(this.#thread.view.topology, ref);
  }

  #isCurrent(ref: number): boolean {
    const { topology, registry } = this.#thread.view;
    return refOf(topology, registry, this.#rowOf(ref)) === ref;
  }
}

function noWatches(): Watches {
  return { pending: new Map(), delivered: undefined };
}
