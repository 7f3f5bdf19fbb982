import { setImmediate } from "node:timers/promises";
import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  defineAgent,
  ready,
} from "../../index.ts";
import { nowMs } from "../harness/threads.ts";
import { xorshift } from "./workload.ts";

/** What an agent has done since it was last linked. */
export interface Progress {
  count: number;
  sum: number;
  /** When its part of the run ended, on the process's clock; 0 until then. */
  doneMs: number;
}

/** The messages of all workloads. */
export type Message =
  | { readonly type: "link"; readonly peers: readonly ActorRef[]; readonly seed: number }
  | { readonly type: "progress" }
  | { readonly type: "echo" | "hop" | "produce" | "lead"; readonly n: number }
  | { readonly type: "add"; readonly n: number; readonly of: number; readonly text?: string }
  | { readonly type: "poll"; readonly from: ActorRef }
  | { readonly type: "beat"; readonly latency: number; readonly queue: number };

/** The state of an agent in any workload. */
export interface State extends Progress {
  peers: readonly ActorRef[];
  seed: number;
  left: number;
  open: number;
}

type Context = ActorContext<Message>;

/** The state of an agent that has not been linked. */
export function initialState(): State {
  return { count: 0, sum: 0, doneMs: 0, peers: [], seed: 1, left: 0, open: 0 };
}

/** Tells `counter` the numbers below `of`, each with `text` if there is one, and waits whenever its mailbox is full. */
export async function produce(
  counter: ActorRef,
  of: number,
  ctx: Context,
  text?: string,
): Promise<undefined> {
  for (let n = 0; n < of; n++) {
    const message: Message =
      text === undefined ? { type: "add", n, of } : { type: "add", n, of, text };
    const receipt = ctx.tell(counter, message);
    if (receipt.status === "waiting") await receipt;
    // A handler that never yields would be taken for hung.
    if (n % 65_536 === 0) await setImmediate();
  }
}

function pollMembers(state: State, ctx: Context): void {
  if (state.left-- === 0) {
    state.doneMs = nowMs();
    return;
  }
  state.open = state.peers.length;
  for (const member of state.peers) ctx.tell(member, { type: "poll", from: ctx.self });
}

/** Plays every role of every workload, through the public API only. */
const agent: Behavior<State, Message, unknown> = defineAgent<State, Message, unknown>({
  init: initialState,
  receive(state, message, ctx) {
    switch (message.type) {
      case "link":
        Object.assign(state, { count: 0, sum: 0, doneMs: 0 });
        state.peers = message.peers;
        state.seed = message.seed;
        return;
      case "progress":
        return ready({ count: state.count, sum: state.sum, doneMs: state.doneMs });
      case "echo":
        return ready(message.n + 1);
      case "hop":
        state.count++;
        if (message.n === 0) state.doneMs = nowMs();
        else ctx.tell(state.peers[0], { type: "hop", n: message.n - 1 });
        return;
      case "produce":
        return produce(state.peers[0], message.n, ctx);
      case "add":
        state.sum += message.n;
        if (++state.count === message.of) state.doneMs = nowMs();
        return;
      case "lead":
        state.left = message.n;
        pollMembers(state, ctx);
        return;
      case "poll":
        state.seed = xorshift(state.seed);
        ctx.tell(message.from, {
          type: "beat",
          latency: state.seed & 0xffff,
          queue: state.seed >>> 28,
        });
        return;
      case "beat":
        state.count++;
        state.sum += message.latency;
        if (--state.open === 0) pollMembers(state, ctx);
        return;
      default:
        return;
    }
  },
});

export default agent;
