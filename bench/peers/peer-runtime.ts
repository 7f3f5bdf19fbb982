/** What a program needs from nact or from plain `postMessage`, so that one program runs on both. */

/**
 * One thread of a peer. Agents are numbered from 0, and consecutive agents form groups of equal size. A group stays on one
 * thread, as a cluster of a mesh does.
 */
export interface PeerRuntime<Message> {
  /** The agents that belong on this thread. */
  readonly agents: readonly number[];
  /** Sets the handler of one of `agents`, which gets one message at a time. */
  spawn(agent: number, receive: (message: Message) => void): void;
  /** Sends a message to an agent on any thread. */
  send(agent: number, message: Message): void;
}

/** How many agents a peer has. */
export interface Population {
  readonly groups: number;
  readonly groupSize: number;
}

/** A program's commands as another thread calls them: each resolves with its result. */
export type Remote<Commands> = {
  readonly [Name in keyof Commands]: Commands[Name] extends (...args: infer Args) => infer Result
    ? (...args: Args) => Promise<Awaited<Result>>
    : never;
};
