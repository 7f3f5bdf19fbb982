// The handlers of mesh-agent.ts on one thread of a peer.
import type { ActorContext } from "../../index.ts";
import type { PeerRuntime } from "../peers/peer-runtime.ts";
import behavior, { initialState, type Message } from "./mesh-agent.ts";

/** What the main thread can ask of a thread. */
export interface AgentCommands {
  /** The value of an agent's answer. Only for messages that set up or check a run. */
  ask(agent: number, message: Message): unknown;
}

/** Spawns the agents of one thread. Their context has only `self` and `tell`. */
export function start(runtime: PeerRuntime<Message>): AgentCommands {
  const handlers = new Map<number, (message: Message) => unknown>();
  for (const self of runtime.agents) {
    const state = initialState();
    const ctx = { self, tell: runtime.send } as unknown as ActorContext<Message>;
    const receive = (message: Message): unknown => behavior.receive(state, message, ctx);
    handlers.set(self, receive);
    runtime.spawn(self, receive);
  }
  return {
    ask: (agent, message) =>
      (handlers.get(agent)?.(message) as { value: unknown } | undefined)?.value,
  };
}
