import { getOrCreate } from "../coordination/primitives/bounded-map.ts";
import {
  NOT_STARTED,
  QUARANTINED,
  STOPPED,
  VACANT_SLOT,
} from "../coordination/registry/agent-state.ts";
import { refOf, rowOfRef, tagOf } from "../coordination/registry/child-ref.ts";
import { FLAG_LOST } from "../coordination/registry/registry.ts";
import type { EndReason } from "./actor-lifecycle.ts";
import type { Outbox } from "./sending/outbox.ts";
import type { ThreadContext } from "./thread/context.ts";

/**
 * Death watch. A watch is kept on the watched actor's thread. A watch across threads is registered there by a request,
 * which is repeated when that thread is replaced. Actors are named by ref, not by row.
 */
export class DeathWatch {
  readonly #thread: ThreadContext;
  readonly #outbox: Outbox;
  /** By watched actor of this thread. */
  readonly #watchers = new Map<number, Set<number>>();
  /** Actors of other threads, with their watchers on this one. */
  readonly #remote = new Map<number, Set<number>>();

  constructor(thread: ThreadContext, outbox: Outbox) {
    this.#thread = thread;
    this.#outbox = outbox;
  }

  watch(watcher: number, watched: number): void {
    if (this.#isLocal(watched)) {
      const end = this.#endOf(watched);
      if (end !== undefined) this.#tell(watcher, watched, end);
      else getOrCreate(this.#watchers, watched, () => new Set()).add(watcher);
      return;
    }
    getOrCreate(this.#remote, watched, () => new Set()).add(watcher);
    this.#ask("watch", watcher, watched);
  }

  unwatch(watcher: number, watched: number): void {
    if (this.#isLocal(watched)) {
      this.#watchers.get(watched)?.delete(watcher);
      return;
    }
    this.onSignalReceived(watcher, watched);
    this.#ask("unwatch", watcher, watched);
  }

  /** A local watcher has received the signal, so its watch need not be registered again. */
  onSignalReceived(watcher: number, watched: number): void {
    const watchers = this.#remote.get(watched);
    if (watchers?.delete(watcher) === true && watchers.size === 0) this.#remote.delete(watched);
  }

  /** Registers watches again on a replaced thread, which has lost them. */
  renew(thread: number): void {
    const { placement } = this.#thread.view;
    for (const [watched, watchers] of this.#remote) {
      if (placement[this.#rowOf(watched)] !== thread) continue;
      for (const watcher of watchers) this.#ask("watch", watcher, watched);
    }
  }

  /** The watches of this thread's watchers, by row. Children whose row has been reused are left out. */
  *ofThisThread(): Iterable<readonly [watcher: number, watched: number]> {
    for (const [watcher, watched] of this.#pairs())
      if (this.#isCurrent(watcher) && this.#isCurrent(watched))
        yield [this.#rowOf(watcher), this.#rowOf(watched)];
  }

  *#pairs(): Iterable<readonly [watcher: number, watched: number]> {
    for (const [watched, watchers] of this.#watchers)
      for (const watcher of watchers) if (this.#isLocal(watcher)) yield [watcher, watched];
    for (const [watched, watchers] of this.#remote)
      for (const watcher of watchers) yield [watcher, watched];
  }

  /** Notifies the watchers of a local actor that has ended. */
  ended(watched: number, reason: EndReason): void {
    const watchers = this.#watchers.get(watched);
    if (watchers === undefined) return;
    this.#watchers.delete(watched);
    for (const watcher of watchers) this.#tell(watcher, watched, reason);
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

  #tell(watcher: number, watched: number, reason: EndReason): void {
    const signal = { type: "terminated", actor: watched, reason };
    const tag = tagOf(this.#thread.view.topology, watcher);
    this.#outbox.signal(this.#rowOf(watched), this.#rowOf(watcher), signal, tag);
    this.#thread.nudge();
  }

  #ask(verb: "watch" | "unwatch", watcher: number, watched: number): void {
    const request = { verb, watcher, watched };
    this.#outbox.posts.control(this.#rowOf(watched), 0, request, this.#rowOf(watcher));
    this.#thread.nudge();
  }

  #isLocal(actor: number): boolean {
    const { view } = this.#thread;
    return view.placement[this.#rowOf(actor)] === view.thread;
  }

  #rowOf(ref: number): number {
    return rowOfRef(this.#thread.view.topology, ref);
  }

  #isCurrent(ref: number): boolean {
    const { topology, registry } = this.#thread.view;
    return refOf(topology, registry, this.#rowOf(ref)) === ref;
  }
}
