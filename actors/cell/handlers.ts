import type { Behavior } from "../../base/api/actor/behavior.ts";

/**
 * What the turns of a behavior read of it. Each behavior has a shape of its own, so V8 would discard the compiled turns when they
 * meet another one, and read slowly once they have met five.
 */
export class Handlers {
  readonly receive: Behavior["receive"];
  readonly act: Behavior["act"];
  readonly snapshot: Behavior["snapshot"];
  /** The behavior's own `receive`, which is not bound. */
  readonly code: Behavior["receive"];
  readonly isDurable: boolean;
  readonly isGuarded: boolean;

  constructor(behavior: Behavior) {
    this.receive = behavior.receive.bind(behavior);
    this.act = behavior.act?.bind(behavior);
    this.snapshot = behavior.snapshot?.bind(behavior);
    this.code = behavior.receive;
    this.isDurable = behavior.durable === true;
    this.isGuarded = behavior.guarded !== undefined;
  }
}

const known = new WeakMap<Behavior, Handlers>();

/** The handlers that all agents of `behavior` share. */
export function handlersOf(behavior: Behavior): Handlers {
  let handlers = known.get(behavior);
  if (handlers === undefined) {
    handlers = new Handlers(behavior);
    known.set(behavior, handlers);
  }
  return handlers;
}
