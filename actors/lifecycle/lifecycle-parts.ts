import type { AgentCell } from "../cell/cell.ts";
import type { Hooks } from "../hooks.ts";
import type { Inbox } from "../messaging/inbox.ts";
import type { PayloadReader } from "../messaging/payload-reader.ts";
import type { Outbox } from "../sending/outbox.ts";
import type { SendDeduplicator } from "../sending/send-deduplicator.ts";
import type { BehaviorSwap, BehaviorSwapParts } from "./behavior-swap.ts";
import type { ContextIntegrity } from "./context-integrity.ts";
import type { DeathWatch } from "./death-watch.ts";
import type { ResourceSnapshots } from "./resource-snapshots.ts";

/** The hooks that starting and stopping use. */
export type ActorLifecycleHooks = Pick<
  Hooks,
  | "cellHost"
  | "cycle"
  | "freezeGate"
  | "journal"
  | "operations"
  | "partIntake"
  | "roles"
  | "supervisor"
  | "turns"
>;

/** The collaborators of `ActorLifecycle` and its parts. */
export interface ActorLifecycleParts extends BehaviorSwapParts {
  readonly hooks: ActorLifecycleHooks;
  readonly outbox: Outbox;
  readonly inbox: Inbox;
  readonly payloadReader: PayloadReader;
  readonly deduplicator: SendDeduplicator;
  readonly deathWatch: DeathWatch;
  readonly contextIntegrity: ContextIntegrity;
  readonly behaviorSwap: BehaviorSwap;
  readonly resourceSnapshots: ResourceSnapshots;
  readonly taps: { attach(cell: AgentCell): void };
}
