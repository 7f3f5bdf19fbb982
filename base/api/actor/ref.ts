/**
 * A reference to an actor, typed by the messages it takes and the answers it gives. Refs are plain numbers so that they
 * cost nothing to keep, to compare and to send. An agent's ref is its index in the topology, and stays the same when a
 * stored tree changes. A spawned child's ref is a safe integer beyond 32 bits, and reaches no other child after that one has ended.
 */
export type ActorRef<Message = unknown, Answer = unknown> = number & ActorTypes<Message, Answer>;

/** Exists only for the type checker. */
interface ActorTypes<Message, Answer> {
  // Declared as a method so that a typed ref is assignable to an untyped one.
  __types?(message: Message): Answer;
}

/** The ref of an agent of a tree. Unlike other refs, it takes no message of a wider type than its role's. */
export type RoleRef<Message = unknown, Answer = unknown> = ActorRef<Message, Answer> &
  Takes<Message>;

/** Exists only for the type checker: the messages that a {@link RoleRef} takes. */
export interface Takes<Message> {
  readonly __takes?: [Message];
}

/** Identifies an actor: a ref, a name such as `line-7/pump-2`, or an address such as `sector-7/cluster-4/agent-12`. */
export type Target<Message = unknown, Answer = unknown> = ActorRef<Message, Answer> | string;

/** Like `NoInfer`, which stays opaque in an intersection, so that a valid member of a union would be refused there. */
export type Uninferred<Type> = [Type][Type extends unknown ? 0 : never];
