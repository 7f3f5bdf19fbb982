import { setImmediate as yieldToThread } from "node:timers/promises";
import { getHeapStatistics } from "node:v8";
import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../base/api/actor/context.ts";
import type { ActorRef } from "../../base/api/actor/ref.ts";
import { ready } from "../../base/api/actor/result.ts";
import { nowMs } from "../harness/threads.ts";
import type { ExchangeSize } from "../messages/exchange.ts";
import {
  FIRST_TASK_NUMBER,
  type TaskMessage,
  taskMessage,
  verifyTask,
} from "../messages/payload.ts";

/** Tells the agent to send task messages to `target`, then ask for its report. */
export interface TellOrder extends ExchangeSize {
  readonly target: ActorRef<TellMessage, ToldReport>;
}

/** A task message, a request to send some, or a request for the report. */
export type TellMessage = TaskMessage | TellOrder | "report";

/** What the receiver has seen. */
export interface ToldReport {
  readonly handled: number;
  /** On the clock that all threads share: when the last message was handled. */
  readonly lastMs: number;
  readonly heapBytes: number;
}

/** The answer to a {@link TellOrder}. */
export interface TellFigures {
  readonly handled: number;
  /** From before the first measured message was made until the last one was handled. */
  readonly ms: number;
  /** Growth of the heaps of both threads while the measured messages passed. */
  readonly heapGrowthBytes: number;
}

/** A handler that sends for two seconds without yielding would trigger the watchdog. */
const SENDS_A_YIELD = 65_536;

interface State {
  handled: number;
  lastMs: number;
}

/** The sender and the receiver of `link.tell`. */
const agent: Behavior<State, TellMessage, ToldReport | TellFigures | undefined> = defineAgent({
  init: (): State => ({ handled: 0, lastMs: 0 }),
  receive(state, message, ctx) {
    if (message === "report") {
      return ready({ handled: state.handled, lastMs: state.lastMs, heapBytes: heapBytes() });
    }
    if ("target" in message) return follow(message, ctx).then((figures) => ready(figures));
    verifyTask(message, state.handled++);
    // Reading the clock costs a tenth of a message, and only the last reading before a report matters.
    if (state.handled % 1_024 === 0) state.lastMs = nowMs();
    return ready();
  },
});
export default agent;

async function follow(order: TellOrder, ctx: ActorContext<TellMessage>): Promise<TellFigures> {
  const { target, warm, measured } = order;
  // The first ask deoptimizes code that has seen only tells, so ask during the warm-up.
  const early = Math.floor(warm / 4);
  await tellRange(0, early, target, ctx);
  await report(target, ctx);
  await tellRange(early, warm, target, ctx);
  const before = await report(target, ctx);
  const heapBefore = heapBytes() + before.heapBytes;
  const startMs = nowMs();
  await tellRange(warm, warm + measured, target, ctx);
  const after = await report(target, ctx);
  return {
    handled: after.handled,
    ms: after.lastMs - startMs,
    heapGrowthBytes: heapBytes() + after.heapBytes - heapBefore,
  };
}

async function tellRange(
  from: number,
  to: number,
  target: TellOrder["target"],
  ctx: ActorContext<TellMessage>,
): Promise<void> {
  for (let number = from; number < to; number++) {
    const receipt = ctx.tell(target, taskMessage(FIRST_TASK_NUMBER + number));
    if (receipt.status === "waiting") await receipt;
    if (number % SENDS_A_YIELD === 0) await yieldToThread();
  }
}

/** The ask has the same sender and priority as the tells, so it arrives after them. */
async function report(
  target: TellOrder["target"],
  ctx: ActorContext<TellMessage>,
): Promise<ToldReport> {
  const answer = await ctx.ask(target, "report" as const, { timeoutMs: 60_000 });
  if (answer.state !== 1) throw new Error(`the told agent answered ${answer.state}`);
  return answer.value;
}

function heapBytes(): number {
  globalThis.gc?.();
  return getHeapStatistics().used_heap_size;
}
