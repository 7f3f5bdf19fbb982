import type { ActorRef } from "./ref.ts";

/**
 * A system notification to an actor. It is delivered before waiting messages, except that `terminated` follows the
 * messages of the actor that has ended.
 */
export type Signal =
  | {
      /** A watched actor has ended and will not come back under this incarnation. */
      readonly type: "terminated";
      readonly actor: ActorRef;
      readonly reason: "stopped" | "failed" | "killed" | "lost";
    }
  | {
      /**
       * A provenance trace (PROVENANCE_TRACE) compared two values for the same fact and found `value` better supported.
       * An agent that stores `instead` should replace it with `value`.
       */
      readonly type: "value-superseded";
      readonly conflictId: string;
      readonly value: unknown;
      readonly instead: unknown;
    }
  | {
      /** A child that this actor spawned has failed; `decision` is the supervisor's. */
      readonly type: "child-failed";
      readonly actor: ActorRef;
      readonly error: string;
      readonly decision: "restart" | "stop" | "quarantine" | "escalate";
    };
