import type { ControlSender } from "../actors/messaging/control-sender.ts";
import type { Outbox } from "../actors/messaging/outbox.ts";
import type { AskOptions, TellOptions } from "../api/actor/context.ts";
import type { Receipt } from "../api/actor/receipt.ts";
import type { Mesh } from "../api/mesh/mesh-api.ts";
import type { MeshListeners } from "../api/mesh/mesh-listeners.ts";
import type { Selector } from "../operations/orchestrator/selection.ts";
import type { ThreadContext } from "../thread/context.ts";

/** The main thread's services that named calls go through. */
export interface NamedMain {
  readonly thread: Pick<ThreadContext, "plan" | "view" | "ports" | "codec" | "wheel" | "nudge">;
  readonly ingress: Pick<Mesh, "scatterGather" | "delegate"> & {
    ask(target: number, message: unknown, options?: AskOptions): Promise<unknown>;
  };
  readonly listeners: Pick<MeshListeners, "on">;
  readonly isRunning: boolean;
  readonly orchestrator: Pick<Mesh, "forecast">;
  readonly selector: Pick<Selector, "kinds">;
  readonly requests: Pick<ControlSender, "ask">;
  readonly dispatcher: { readonly outbox: Pick<Outbox, "withdraw"> };
  tell(target: number, message: unknown, options?: TellOptions): Receipt;
}
