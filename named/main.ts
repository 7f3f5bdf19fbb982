import type { ControlSender } from "../actors/messaging/control-sender.ts";
import type { ScatterOptions } from "../actors/operations/orchestrator/operation-plan.ts";
import type { Orchestrator } from "../actors/operations/orchestrator/orchestrator.ts";
import type { TaskOptions } from "../actors/operations/tasks/delegations.ts";
import type { Outbox } from "../actors/sending/outbox.ts";
import type { ThreadContext } from "../actors/thread/context.ts";
import type { AskOptions, TellOptions } from "../api/actor/context.ts";
import type { Receipt } from "../api/actor/receipt.ts";
import type { MeshListeners } from "../api/mesh/mesh-listeners.ts";
import type { DelegationResult, GatherResult, Operation } from "../api/mesh/operation-api.ts";

/** The main thread's services that named calls go through. */
export interface NamedMain {
  readonly thread: Pick<ThreadContext, "plan" | "view" | "ports" | "codec" | "wheel" | "nudge">;
  readonly ingress: {
    scatterGather(operation: Operation, options?: ScatterOptions): Promise<GatherResult>;
    delegate(task: unknown, options?: TaskOptions): Promise<DelegationResult<unknown>>;
    ask(target: number, message: unknown, options?: AskOptions): Promise<unknown>;
  };
  readonly listeners: Pick<MeshListeners, "on">;
  readonly isRunning: boolean;
  readonly orchestrator: Pick<Orchestrator, "forecast">;
  readonly requests: Pick<ControlSender, "ask">;
  readonly dispatcher: { readonly outbox: Pick<Outbox, "unsent">; cycle(): boolean };
  tell(target: number, message: unknown, options?: TellOptions): Receipt;
}
