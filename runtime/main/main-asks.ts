/** `mesh.ask` of one agent. Main has no cell, so its asks are sent in the name of the orchestrator's row. */

import { resolve } from "../../actors/cell/resolve.ts";
import type { AskSender } from "../../actors/messaging/ask-sender.ts";
import type { AskOptions } from "../../base/api/actor/context.ts";
import type { ActorRef, Target } from "../../base/api/actor/ref.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import { tagOf } from "../../base/coordination/registry/child-ref.ts";
import type { Asker } from "../../operations/orchestrator/operation-ports.ts";
import { nowOf, type OperationPorts } from "../../operations/orchestrator/operation-ports.ts";

/** The dependencies of {@link MainAsks}. */
export interface MainAskPorts extends OperationPorts {
  readonly askSender: AskSender;
}

/** Sends the asks of the main thread, once `ingress.ts` has admitted them. */
export class MainAsks implements Asker {
  readonly #ports: MainAskPorts;

  constructor(ports: MainAskPorts) {
    this.#ports = ports;
  }

  ask<A>(target: Target<unknown, A>, message: unknown, options?: AskOptions): Promise<Answer<A>> {
    const { thread, spans, askSender } = this.#ports;
    try {
      nowOf(this.#ports);
      const index = resolve(thread, target as ActorRef | string);
      const { orchestrator } = thread.view.topology;
      const tag = tagOf(thread.view.topology, target);
      const answer =
        spans.telemetry === undefined
          ? askSender.open(orchestrator, index, message, options, undefined, tag)
          : this.#askInSpan(index, message, options, tag);
      return answer as Promise<Answer<A>>;
    } catch (error) {
      return Promise.reject(error);
    }
  }

  #askInSpan(agent: number, message: unknown, options?: AskOptions, tag?: number): Promise<Answer> {
    const { thread, spans, askSender } = this.#ports;
    const { orchestrator } = thread.view.topology;
    return spans.asking(agent, () =>
      askSender.open(orchestrator, agent, message, options, undefined, tag),
    );
  }
}
