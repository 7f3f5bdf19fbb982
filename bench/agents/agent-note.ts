import { type Behavior, defineAgent } from "../../api/actor/behavior.ts";
import { ready } from "../../api/actor/result.ts";
import type { TaskMessage } from "../messages/payload.ts";

interface State {
  notes: number;
}

/** An agent that counts messages in durable state. `report` returns the count. */
const agent: Behavior<State, TaskMessage | "report", number> = defineAgent({
  init: (): State => ({ notes: 0 }),
  receive(state, message: TaskMessage | "report") {
    if (message === "report") return ready(state.notes);
    state.notes++;
    return ready(state.notes);
  },
  snapshot: (state: State) => state,
  restore: (snapshot: unknown) => snapshot as State,
});
export default agent;
