import type { ThreadContext } from "../../actors/thread/context.ts";
import { HeldEffects } from "../../actors/thread/held-effects.ts";
import type { EmittedEvent } from "../../api/mesh/mesh-api.ts";
import type { MeshListeners } from "../../api/mesh/mesh-listeners.ts";
import { NO_HOLD } from "../../mailbox/hold.ts";

/** Maximum encoded bytes of the events that wait for their T. */
const MAX_HELD_BYTES = 64 * 1024 * 1024;

const TOO_MANY = "events of acts that ran ahead were dropped, because 64 MiB of them wait for T";

/** A decoded event, so that only its listeners run at T, and the bytes of its frame. */
interface HeldEvent {
  readonly event: EmittedEvent;
  readonly bytes: number;
}

/** Passes the agents' events to the app's listeners: at once, or at T if an act has emitted them ahead of it. */
export class HeldEvents {
  readonly #thread: ThreadContext;
  readonly #listeners: MeshListeners;
  readonly #held: HeldEffects<HeldEvent>;
  #bytes = 0;

  constructor(thread: ThreadContext, listeners: MeshListeners) {
    this.#thread = thread;
    this.#listeners = listeners;
    this.#held = new HeldEffects(thread, (events) => this.#release(events));
  }

  /** `hold` is the `hash` of the event's frame. */
  pass(event: EmittedEvent, bytes: number, hold: number): void {
    const events = hold === NO_HOLD ? undefined : this.#held.listFor(hold);
    if (events === undefined) this.#listeners.pass(event, bytes);
    else if (this.#bytes + bytes > MAX_HELD_BYTES) this.#thread.drops.note(TOO_MANY, event.agent);
    else {
      this.#bytes += bytes;
      events.push({ event, bytes });
    }
  }

  /** Passes on what a freeze has kept past its T. Call it at a stop, once every T has come. */
  flush(): void {
    this.#release(this.#held.takeAll());
  }

  #release(events: readonly HeldEvent[]): number {
    for (const { event, bytes } of events) {
      this.#bytes -= bytes;
      this.#listeners.pass(event, bytes);
    }
    return events.length;
  }
}
