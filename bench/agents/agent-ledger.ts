import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import { ready } from "../../base/api/actor/result.ts";

/** A number to record, or a request for the totals. */
export type LedgerMessage = { readonly number: number } | "report";

/** The count and sum of the recorded numbers. */
export interface LedgerReport {
  readonly count: number;
  readonly sum: number;
}

interface State {
  count: number;
  sum: number;
}

/** An agent whose state survives its worker: each number must be in its sum exactly once. */
const agent: Behavior<State, LedgerMessage, LedgerReport | undefined> = defineAgent({
  init: (): State => ({ count: 0, sum: 0 }),
  receive(state, message: LedgerMessage) {
    if (message === "report") return ready({ ...state });
    state.count++;
    state.sum += message.number;
    return ready();
  },
  snapshot: (state: State) => [state.count, state.sum],
  restore(snapshot): State {
    const [count, sum] = snapshot as [number, number];
    return { count, sum };
  },
});
export default agent;
