import type { Answer } from "../../../base/api/actor/result.ts";
import type { EventPlace } from "../../../base/api/named/call.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import { Fifo } from "../../../mailbox/fifo.ts";
import { NOTICE_WAIT_MS } from "./feed.ts";
import type { EventHub } from "./hub.ts";
import { MAX_WAITING_BYTES } from "./notice-queue.ts";
import { isEvent, type Posted, sizeOf } from "./notices.ts";

/** The dependencies of {@link AnswerOrder}. */
export interface OrderPorts {
  readonly hub: Pick<EventHub, "isBehind" | "deliver">;
  readonly later: Scheduler;
  /** Calls a function once all promise callbacks have run. */
  readonly soon: (run: () => void) => void;
}

interface HeldAnswer {
  /** The answer is released only after the agent's events up to this position. */
  place: EventPlace | undefined;
  /** Gives the answer to its caller; undefined while a large result is still being fetched. */
  release: (() => void) | undefined;
}

/** The answers and notices of one agent that are held back. */
interface Line {
  readonly answers: Fifo<HeldAnswer>;
  readonly notices: Fifo<Posted>;
  /** True while released answers reach their callers, which takes a few promise callbacks. Events wait meanwhile. */
  isPaused: boolean;
}

/**
 * An agent's answers and events travel separately. This class delivers them in the order in which the agent produced
 * them.
 */
export class AnswerOrder {
  readonly #ports: OrderPorts;
  readonly #lines = new Map<string, Line>();
  #heldBytes = 0;

  constructor(ports: OrderPorts) {
    this.#ports = ports;
  }

  /** Whether a complete answer may go to its caller at once, without {@link hold}. */
  mayPass(agent: string, place: EventPlace | undefined): boolean {
    if (this.#lines.size > 0 && this.#lines.has(agent)) return false;
    return !this.#ports.hub.isBehind(agent, place);
  }

  /** Settles like `whole`: after the agent's earlier answers and its events up to `place`, and before later ones. */
  hold(agent: string, place: EventPlace | undefined, whole: Promise<Answer>): Promise<Answer> {
    const line = this.#lines.get(agent) ?? {
      answers: new Fifo(),
      notices: new Fifo(),
      isPaused: false,
    };
    const held: HeldAnswer = { place, release: undefined };
    this.#lines.set(agent, line);
    line.answers.push(held);
    // Stop waiting for the preceding events after a while, because they may have been lost.
    const giveUp = (): void => {
      held.place = undefined;
      this.#advance(agent, line);
    };
    const cancel = place ? this.#ports.later(NOTICE_WAIT_MS, giveUp) : undefined;
    return new Promise((resolve, reject) => {
      const ready = (settle: () => void): void => {
        held.release = () => {
          cancel?.();
          settle();
        };
        this.#advance(agent, line);
      };
      whole.then(
        (answer) => ready(() => resolve(answer)),
        (error) => ready(() => reject(error)),
      );
    });
  }

  /**
   * Passes notices to the hub. Call it only after the answers that arrived before these notices have been processed.
   */
  deliver(notices: readonly Posted[]): void {
    const lines = this.#lines;
    this.#ports.hub.deliver(notices.filter(({ agent }) => !lines.has(agent)));
    for (const posted of notices) {
      const line = lines.get(posted.agent);
      // Over the limit, drop the notice: the hub detects the gap and resumes the subscription.
      if (line === undefined || this.#heldBytes > MAX_WAITING_BYTES) continue;
      line.notices.push(posted);
      this.#heldBytes += sizeOf(posted.agent, posted.notice);
    }
    for (const { agent } of notices) {
      const line = lines.get(agent);
      if (line !== undefined) this.#advance(agent, line);
    }
  }

  /** Releases the answers that were waiting only for events. Call it when the hub has closed. */
  flush(): void {
    for (const [agent, line] of this.#lines) this.#advance(agent, line);
  }

  /**
   * Removes the next notice, and the notices right after it that are not events, such as the notice of the agent's
   * destruction.
   */
  #takeEvent({ notices }: Line): Posted[] {
    const taken: Posted[] = [];
    do taken.push(notices.shift() as Posted);
    while (notices.length > 0 && !isEvent((notices.at(0) as Posted).notice));
    for (const { agent, notice } of taken) this.#heldBytes -= sizeOf(agent, notice);
    return taken;
  }

  #advance(agent: string, line: Line): void {
    const { hub, soon } = this.#ports;
    const { answers, notices } = line;
    if (line.isPaused) return;
    for (;;) {
      const next = answers.at(0);
      const isDue = next !== undefined && !hub.isBehind(agent, next.place);
      if (isDue && next.release !== undefined) {
        answers.shift()?.release?.();
        line.isPaused = true;
      } else if (isDue || line.isPaused || notices.length === 0) break;
      else hub.deliver(this.#takeEvent(line));
    }
    if (line.isPaused)
      soon(() => {
        line.isPaused = false;
        this.#advance(agent, line);
      });
    else if (answers.length === 0) this.#lines.delete(agent);
  }
}
