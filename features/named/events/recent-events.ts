import { sectorOfName } from "../../../actors/thread/names.ts";
import { type EventNotice, sizeOf } from "./notices.ts";

/** Limits on the events kept in memory: their number per agent, their bytes per agent, and their bytes per thread. */
const AGENT_EVENTS = 4096;
const AGENT_BYTES = 2 * 1024 * 1024;
const THREAD_BYTES = 32 * 1024 * 1024;

interface EventLog {
  readonly events: Map<number, EventNotice>;
  /** The position of the oldest event. */
  first: number;
  bytes: number;
}

/** The latest events of a thread's agents, in memory, for subscribers that resume. */
export class RecentEvents {
  /** The agent that emitted longest ago comes first. */
  readonly #logs = new Map<string, EventLog>();
  #bytes = 0;

  add(agent: string, event: EventNotice): void {
    const known = this.#logs.get(agent);
    const continues = known !== undefined && known.first + known.events.size === event.position;
    const log = continues ? known : { events: new Map(), first: event.position, bytes: 0 };
    this.forget(agent);
    log.events.set(event.position, event);
    log.bytes += sizeOf(agent, event);
    while (log.events.size > AGENT_EVENTS || log.bytes > AGENT_BYTES) {
      log.bytes -= sizeOf(agent, log.events.get(log.first));
      log.events.delete(log.first++);
    }
    this.#logs.set(agent, log);
    this.#bytes += log.bytes;
    while (this.#bytes > THREAD_BYTES) this.forget(this.#logs.keys().next().value as string);
  }

  /** The events after `after` up to `latest`; undefined if any is missing. */
  between(agent: string, after: number, latest: number): EventNotice[] | undefined {
    if (after === latest) return [];
    const events = this.#logs.get(agent)?.events;
    if (after > latest || !events?.has(after + 1) || !events.has(latest)) return undefined;
    return Array.from(
      { length: latest - after },
      (_, i) => events.get(after + 1 + i) as EventNotice,
    );
  }

  /** Forgets the events of a sector that leaves this node. Its next node may undo them, and reuse their positions. */
  release(sector: number, sectors: number): void {
    for (const agent of this.#logs.keys())
      if (sectorOfName(agent, sectors) === sector) this.forget(agent);
  }

  forget(agent: string): void {
    this.#bytes -= this.#logs.get(agent)?.bytes ?? 0;
    this.#logs.delete(agent);
  }
}
