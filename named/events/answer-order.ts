import type { Answer } from "../../api/actor/result.ts";
import type { EventPlace } from "../../api/named/call.ts";
import { Fifo } from "../../mailbox/fifo.ts";
import type { Scheduler } from "../../platform/scheduler.ts";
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
  /** It follows the agent's events up to here. */
  place: EventPlace | undefined;
  /** Hands it to its caller; undefined until it is whole. */
  release: (() => void) | undefined;
}

/** What waits for one agent. */
interface Line {
  readonly answers: Fifo<HeldAnswer>;
  readonly notices: Fifo<Posted>;
  /** Callers are getting their answers, which takes a few promise callbacks. */
  isPaused: boolean;
}

/** An agent's answers and events travel separately. This hands them over in the order in which it produced them. */
export class AnswerOrder {
  readonly #ports: OrderPorts;
  readonly #lines = new Map<string, Line>();
  #heldBytes = 0;

  constructor(ports: OrderPorts) {
    this.#ports = ports;
  }

  /** Whether an answer that is whole may be handed over without {@link hold}. */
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
    // Its events may have been lost.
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

  /** Passes notices to the hub. Call it when the answers that arrived before them have been seen. */
  deliver(notices: readonly Posted[]): void {
    const lines = this.#lines;
    this.#ports.hub.deliver(notices.filter(({ agent }) => !lines.has(agent)));
    for (const posted of notices) {
      const line = lines.get(posted.agent);
      // The hub repairs what is dropped.
      if (line === undefined || this.#heldBytes > MAX_WAITING_BYTES) continue;
      line.notices.push(posted);
      this.#heldBytes += sizeOf(posted.agent, posted.notice);
    }
    for (const { agent } of notices) {
      const line = lines.get(agent);
      if (line !== undefined) this.#advance(agent, line);
    }
  }

  /** Hands over what has waited only for events, because the hub has closed. */
  flush(): void {
    for (const [agent, line] of this.#lines) this.#advance(agent, line);
  }

  /** The next notice, with those that have no position of their own to wait for, such as the agent's end. */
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
