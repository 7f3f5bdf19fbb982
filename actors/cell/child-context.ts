import type { Behavior } from "../../api/actor/behavior.ts";
import type {
  ActorContext,
  AgentDelegateOptions,
  AskOptions,
  SpawnOptions,
  TellOptions,
  TokenRequest,
} from "../../api/actor/context.ts";
import type { DelegationResult } from "../../api/actor/delegation.ts";
import type { Receipt } from "../../api/actor/receipt.ts";
import type { ActorRef, RoleRef, Target } from "../../api/actor/ref.ts";
import type { Answer } from "../../api/actor/result.ts";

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

  get name(): ActorContext["name"] {
    return this.#cell.name;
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

  find<S, M, A>(role: Behavior<S, M, A> | string): RoleRef<M, A> {
    return this.#cell.find(role);
  }

  ref<M, A>(name: string): RoleRef<M, A> {
    return this.#cell.ref(name);
  }

  delegate<S, M, A>(
    task: M,
    options?: AgentDelegateOptions<S, M, A>,
  ): Promise<DelegationResult<A>> {
    return this.#cell.delegate(task, options);
  }

  emit(name: string, value?: unknown): void {
    this.#cell.emit(name, value);
  }

  spawn<S, M, A>(behavior: Behavior<S, M, A>, options?: SpawnOptions): ActorRef<M, A> {
    return this.#cell.spawn(behavior, options);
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
