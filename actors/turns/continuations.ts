import {
  CONTROL_CURRENT,
  CONTROL_CURRENT_SLOT,
  CONTROL_SINCE_F64,
  CONTROL_TURNS,
} from "../../mailbox/layout.ts";
import type { WorkClass } from "../../mailbox/run-queue.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { TurnTimes } from "./turn-times.ts";

interface Continuation {
  readonly cell: AgentCell;
  readonly step: () => void;
}

/**
 * Open turns that wait in the run queue for their next step. In a promise's callback, that step would run outside the
 * cycle's budget, back to back with those of all other turns whose waits ended together.
 */
export class Continuations {
  readonly #thread: ThreadContext;
  readonly #times: TurnTimes;
  /** By agent. It has several if it restarted while one waited. */
  readonly #waiting = new Map<number, Continuation[]>();

  constructor(thread: ThreadContext, times: TurnTimes) {
    this.#thread = thread;
    this.#times = times;
  }

  /** Calls `step` when the run queue comes to the agent, also if its incarnation has ended by then. It must not throw. */
  add(cell: AgentCell, step: () => void): void {
    const { runQueue, view } = this.#thread;
    const agent = cell.self;
    this.#waiting.set(agent, [...(this.#waiting.get(agent) ?? []), { cell, step }]);
    runQueue.pushOpenTurn(agent, view.registry.turnClass[agent] as WorkClass);
    this.#thread.nudge();
  }

  has(agent: number): boolean {
    return this.#waiting.size > 0 && this.#waiting.has(agent);
  }

  /** Runs the steps of an agent that {@link has} some. A hang in one counts against its message alone. */
  run(agent: number): void {
    const { control, controlDoubles } = this.#thread.view;
    const continuations = this.#waiting.get(agent) as Continuation[];
    this.#waiting.delete(agent);
    this.#times.begin(agent, false);
    for (const { cell, step } of continuations) {
      control[CONTROL_TURNS]++;
      controlDoubles[CONTROL_SINCE_F64] = this.#thread.nowMs;
      control[CONTROL_CURRENT_SLOT] = cell.slot;
      control[CONTROL_CURRENT] = cell.alive ? agent + 1 : 0;
      step();
      control[CONTROL_CURRENT] = 0;
    }
    this.#times.continued(agent);
  }
}
