import type { Behavior } from "../api/actor/behavior.ts";
import type { ActorContext, AskOptions, TellOptions, TokenRequest } from "../api/actor/context.ts";
import type { Receipt } from "../api/actor/receipt.ts";
import type { ActorRef, Target } from "../api/actor/ref.ts";
import type { Answer } from "../api/actor/result.ts";

/**
 * The context of a spawned child: its cell, except that `self` is its ref. The cell's own `self` is its row, which a
 * later child may get.
 */
export class ChildContext implements ActorContext {
  readonly self: ActorRef;
  readonly #cell: ActorContext;

  constructor(cell: ActorContext, self: ActorRef) {
    this.self = self;
    this.#cell = cell;
  }

  get address(): ActorContext["address"] {
    return this.#cell.address;
  }

  get impedanceClass(): ActorContext["impedanceClass"] {
    return this.#cell.impedanceClass;
  }

  get remote(): ActorContext["remote"] {
    return this.#cell.remote;
  }

  get envelope(): ActorContext["envelope"] {
    return this.#cell.envelope;
  }

  get signal(): ActorContext["signal"] {
    return this.#cell.signal;
  }

  get clock(): ActorContext["clock"] {
    return this.#cell.clock;
  }

  get random(): ActorContext["random"] {
    return this.#cell.random;
  }

  get log(): ActorContext["log"] {
    return this.#cell.log;
  }

  get timers(): ActorContext["timers"] {
    return this.#cell.timers;
  }

  get state(): ActorContext["state"] {
    return this.#cell.state;
  }

  tell<M>(target: Target<M>, message: M, options?: TellOptions): Receipt {
    return this.#cell.tell(target, message, options);
  }

  ask<M, A>(target: Target<M, A>, message: M, options?: AskOptions): Promise<Answer<A>> {
    return this.#cell.ask(target, message, options);
  }

  spawn<S, M, A>(behavior: Behavior<S, M, A>): ActorRef<M, A> {
    return this.#cell.spawn(behavior);
  }

  stop(child?: ActorRef): void {
    this.#cell.stop(child);
  }

  watch(actor: ActorRef): void {
    this.#cell.watch(actor);
  }

  unwatch(actor: ActorRef): void {
    this.#cell.unwatch(actor);
  }

  stash(): void {
    this.#cell.stash();
  }

  unstashAll(): void {
    this.#cell.unstashAll();
  }

  become(behavior: Parameters<ActorContext["become"]>[0]): void {
    this.#cell.become(behavior);
  }

  waitsFor(what: string, options?: { readonly isQueued?: boolean }): void {
    this.#cell.waitsFor(what, options);
  }

  passOn(token: Uint8Array | string, grant: TokenRequest): Promise<Uint8Array> {
    return this.#cell.passOn(token, grant);
  }

  measured(rttMs: number, processingMs: number): void {
    this.#cell.measured(rttMs, processingMs);
  }
}
