// The fixed agents of the soak benchmarks.
import { getHeapSpaceStatistics } from "node:v8";
import { usedHeapBytes } from "../../base/platform/heap.ts";
import { type Behavior, conflict, defineAgent, later, ready, refuse } from "../../index.ts";
import { collectAsAfterPause } from "../agents/agent-plant.ts";

/** What a meter is told to do. `relay` waits for a device that never replies. */
export type MeterMessage =
  | { readonly type: "count" | "crash" | "conflict" | "refuse" | "relay" | "child" | "emit" }
  | { readonly type: "timer" | "log" | "stop" }
  | { readonly type: "pass"; readonly to: number };

/** One thread's heap, bytes. */
export interface Heap {
  /** The size of V8's young generation. */
  readonly young: number;
  /** The size of its other spaces. */
  readonly old: number;
  /** What is in use, including garbage. */
  readonly used: number;
}

/** Measures this thread's heap. */
export function heapOfThread(): Heap {
  let [young, old] = [0, 0];
  for (const { space_name, physical_space_size } of getHeapSpaceStatistics())
    if (space_name.startsWith("new_")) young += physical_space_size;
    else old += physical_space_size;
  return { young, old, used: usedHeapBytes() };
}

const child: Behavior<null, "stop", unknown> = defineAgent({
  init: () => null,
  receive: (_state, _message: "stop", ctx) => void ctx.stop(),
});

/** Stores a count, and answers with it. */
export const meter: Behavior<{ count: number }, MeterMessage, unknown> = defineAgent({
  init: () => ({ count: 0 }),
  receive(state, message: MeterMessage, ctx) {
    switch (message.type) {
      case "crash":
        throw new Error("the meter was told to crash");
      case "conflict":
        return conflict({ type: "DATA_CONTRADICTION", expected: state.count, received: -1 });
      case "refuse":
        return refuse("REFUSED", "the meter was told to refuse");
      case "relay":
        return later(new Promise<never>(() => {}));
      case "child":
        ctx.tell(ctx.spawn(child), "stop" as const);
        break;
      case "emit":
        ctx.emit("count", state.count);
        break;
      case "timer":
        ctx.timers.once(1, { type: "count" });
        break;
      case "log":
        ctx.log.info({ count: state.count }, "counted");
        break;
      case "stop":
        ctx.stop();
        break;
      case "pass":
        ctx.tell(message.to, { type: "count" });
        break;
      case "count":
        state.count++;
    }
    return ready(state.count);
  },
  act: (state) => void state.count++,
  snapshot: (state) => state.count,
  restore: (count) => ({ count: count as number }),
});

/** Answers with its thread's heap, after collecting the garbage if it is asked to. */
export const gauge: Behavior<null, { readonly collect: boolean }, Heap> = defineAgent({
  init: () => null,
  async receive(_state, { collect }: { readonly collect: boolean }) {
    if (collect) await collectAsAfterPause();
    return ready(heapOfThread());
  },
});
