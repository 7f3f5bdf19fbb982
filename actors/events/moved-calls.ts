import type { ListenerCall } from "./event-listener.ts";
import { type LineHost, type ListenerLine, MAX_LISTENER_MS } from "./listener-line.ts";

/** A call that was open when its agent's events left this node. */
interface LeftCall {
  readonly sector: number;
  readonly agent: string;
  readonly call: ListenerCall;
}

/** The agents of an arriving sector whose events wait for other nodes' calls, and their lines. */
export interface CallWait {
  readonly sector: number;
  agents: ReadonlySet<string>;
  readonly lines: ListenerLine[];
}

/**
 * A listener's call can outlast a move of its agent. The agent's events then wait for it on the next node, because that call
 * would otherwise finish after later ones.
 */
export class MovedCalls {
  readonly #host: Pick<LineHost, "nowMs" | "advanceSoon">;
  #left: LeftCall[] = [];
  /** By sector. */
  readonly #waits = new Map<number, CallWait>();

  constructor(host: Pick<LineHost, "nowMs" | "advanceSoon">) {
    this.#host = host;
  }

  /** Remembers the open calls of lines that are about to leave this node. */
  leave(lines: readonly ListenerLine[]): void {
    this.#dropEnded();
    for (const { queue, openCall: call } of lines)
      if (call !== undefined) this.#left.push({ sector: queue.sector, agent: queue.agent, call });
  }

  /** The agents of a sector that have left an open call on this node. */
  agentsOf(sector: number): string[] {
    this.#dropEnded();
    return this.#left.filter((left) => left.sector === sector).map(({ agent }) => agent);
  }

  #dropEnded(): void {
    const oldestMs = this.#host.nowMs() - MAX_LISTENER_MS;
    this.#left = this.#left.filter(({ call }) => !call.isSettled && call.startedMs > oldestMs);
  }

  /** Holds the events of these agents back, until {@link narrow} lets them pass. */
  beginWait(sector: number, agents: ReadonlySet<string>): CallWait {
    const wait: CallWait = { sector, agents, lines: [] };
    this.#waits.set(sector, wait);
    return wait;
  }

  /** Lets all agents continue except for `busy`. */
  narrow(wait: CallWait, busy: ReadonlySet<string>): void {
    wait.agents = wait.agents.intersection(busy);
    for (const line of wait.lines.splice(0)) this.#host.advanceSoon(line);
    if (wait.agents.size === 0 && this.#waits.get(wait.sector) === wait)
      this.#waits.delete(wait.sector);
  }

  /** Whether a line has to wait. If so, it is advanced again later. */
  keeps(line: ListenerLine): boolean {
    const wait = this.#waits.get(line.queue.sector);
    if (wait?.agents.has(line.queue.agent) !== true) return false;
    wait.lines.push(line);
    return true;
  }
}
