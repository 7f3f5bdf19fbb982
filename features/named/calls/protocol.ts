/**
 * Calls that the runtime makes to a named agent. They have a number, the verb, where a user's call has the action's
 * name.
 */
import { HEADER_VERB, MESSAGE_VERB } from "../../../actors/thread/names.ts";

/** The verbs. Each comment lists the elements that follow the verb in the call. */
export const Verb = {
  /** `id, idleMs, action, ...args`: starts a stream, and replies with its first {@link StreamReply}. */
  OPEN: 1,
  /** `id`: replies with the stream's next {@link StreamReply}. */
  NEXT: 2,
  /** `id`: cancels a stream. */
  CLOSE: 3,
  /** `id`: cancels an idle stream, unless its caller has asked for another value since this was sent. */
  EXPIRE: 4,
  /** Loads the agent without creating it, and replies whether it exists. */
  LOAD: 5,
  /**
   * `listedMs, action, ...args`: an operation for the agents that had their rows at `listedMs[sector]`. Its `CallHeader`
   * follows the last sector's time.
   */
  LISTED: 6,
  /** `message`: a message for a joined agent that is no call of an action. */
  MESSAGE: MESSAGE_VERB as typeof MESSAGE_VERB,
  /** `header, action or verb, ...args`: a call with a `CallHeader`. */
  HEADER: HEADER_VERB as typeof HEADER_VERB,
} as const;

/** How one step of a generator ended. */
export const Step = { YIELDED: 0, RETURNED: 1, CANCELLED: 2 } as const;

/**
 * The reply to one step of a stream. For `CANCELLED`, the value is true if an `interrupts` action cancelled the stream.
 */
export type StreamReply = readonly [step: number, value?: unknown];

/**
 * The error code when an operation reaches an agent that was activated after the selection, so the selected activation
 * was unloaded.
 */
export const UNLOADED = "MESH_UNLOADED";
/** Refusal of an operation or a delegated task by an agent that has been destroyed. */
export const DESTROYED = "MESH_DESTROYED";

/** The built-in actions behind `mesh.restart`. Each takes a reset id, and returns whether it changed the agent. */
export const RESET = "\0reset";
/** The built-in action that undoes a {@link RESET}. Its second argument says whether to skip a changed agent. */
export const UNDO_RESET = "\0undo-reset";
/** What {@link UNDO_RESET} returns for an agent that it has skipped. */
export const CHANGED = "changed";

/** Asks main to export an agent from the store, before the reset with this id. */
export interface CopyResetRequest {
  readonly type: "copy reset";
  readonly id: string;
  readonly name: string;
}
