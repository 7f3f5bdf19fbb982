import type { DeadLetterStore } from "../../actors/inspection/dead-letters.ts";
import type { ControlSender } from "../../actors/messaging/control-sender.ts";
import type { Outbox } from "../../actors/sending/outbox.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { NameTable } from "../../actors/thread/name-table.ts";
import type { AskOptions, TellOptions } from "../../base/api/actor/context.ts";
import type { Receipt } from "../../base/api/actor/receipt.ts";
import type { MeshListeners } from "../../base/api/mesh/mesh-listeners.ts";
import type {
  DelegationResult,
  GatherResult,
  Operation,
} from "../../base/api/mesh/operation-api.ts";
import type { KindOutline } from "../../base/api/named/named-agents.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import type { NamedRecords } from "../../operations/agenda/record-sender.ts";
import type { TimedCall } from "../../operations/agenda/timed-call.ts";
import type { MeshRoutes } from "../../operations/orchestrator/mesh-routes.ts";
import type { ScatterOptions } from "../../operations/orchestrator/operation-plan.ts";
import type { Orchestrator } from "../../operations/orchestrator/orchestrator.ts";
import type {
  Reservation,
  ReservationEnd,
  TaskOptions,
} from "../../operations/tasks/delegations.ts";
import type { FetchResult } from "./calls/large-results.ts";
import type { StateCodec } from "./state/state-codec.ts";
import type { AgentStore } from "./stores/store.ts";

/** The main thread's services that named calls go through. */
export interface NamedMain {
  readonly thread: Pick<ThreadContext, "plan" | "view" | "ports" | "codec" | "wheel" | "nudge">;
  readonly ingress: {
    scatterGather(operation: Operation, options?: ScatterOptions): Promise<GatherResult>;
    scheduleAll(call: TimedCall): Promise<unknown> | undefined;
    serveRecords(named: NamedRecords): void;
    delegate(task: unknown, options?: TaskOptions): Promise<DelegationResult<unknown>>;
    reserve(task: unknown, options: TaskOptions): Promise<Reservation>;
    release(id: number, end: ReservationEnd): void;
    ask(target: number, message: unknown, options?: AskOptions): Promise<unknown>;
  };
  readonly listeners: Pick<MeshListeners, "on">;
  readonly deadLetterStore: Pick<
    DeadLetterStore,
    "deleteOf" | "isFullFor" | "list" | "replay" | "settled" | "useStorage"
  >;
  readonly conflicts: {
    readonly quarantine: { erase(isErased: (agent: string) => boolean): Promise<number> };
  };
  readonly isRunning: boolean;
  readonly route: Pick<MeshRoutes, "names">;
  readonly orchestrator: Pick<Orchestrator, "forecast">;
  readonly requests: Pick<ControlSender, "ask">;
  readonly dispatcher: { readonly outbox: Pick<Outbox, "unsent" | "expedite">; cycle(): boolean };
  tell(target: number, message: unknown, options?: TellOptions): Receipt;
}

/** What the components of named agents on main share. */
export interface MainParts {
  readonly main: NamedMain;
  readonly store: AgentStore;
  readonly table: NameTable;
  readonly codec: StateCodec;
  /** Schedules on main's timer wheel, which pauses with a frozen mesh and ends with the mesh. */
  readonly later: Scheduler;
  /** An id that no other stream, lease or subscription has. */
  newId(): string;
  readonly fetchResult: FetchResult;
  kinds(): readonly KindOutline[];
}
