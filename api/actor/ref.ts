/**
 * A reference to an actor, typed by the messages it takes and the answers it gives. Refs are plain numbers so that they
 * cost nothing to keep, to compare and to send. An agent's ref is its index in the topology. A spawned child's ref is a
 * safe integer beyond 32 bits, and reaches no other child after that one has ended.
 */
export type ActorRef<Message = unknown, Answer = unknown> = number & ActorTypes<Message, Answer>;

/** Exists only for the type checker. */
interface ActorTypes<Message, Answer> {
  // Declared as a method so that a typed ref is assignable to an untyped one.
  __types?(message: Message): Answer;
}

/** Identifies an actor: a ref, or an address such as `sector-7/cluster-4/agent-12`. */
export type Target<Message = unknown, Answer = unknown> = ActorRef<Message, Answer> | string;
