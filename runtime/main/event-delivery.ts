import type { Hooks } from "../../actors/hooks.ts";
import { addressIn } from "../../actors/thread/addresses.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { EmbargoedEffects } from "../../actors/thread/embargoed-effects.ts";
import type { EmittedEvent } from "../../api/mesh/mesh-events.ts";
import type { MeshListeners } from "../../api/mesh/mesh-listeners.ts";
import { attempt } from "../../coordination/primitives/values.ts";
import { embargoUntil, MAX_AHEAD_MS, NO_EMBARGO } from "../../mailbox/embargo.ts";
import { FrameFlag } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import type { EventFate, HeldEvents } from "../../network/nodes/gateway/held-events.ts";
import type { StoredEvent } from "../../storage/journal/journal-recovery.ts";

const UNDECODABLE = "events of ctx.emit were dropped, because they could not be decoded";
const VOID =
  "events of ctx.emit were dropped, because another node has taken over their agents, and may lack the changes that they show";
const UNCONFIRMED =
  "events of ctx.emit were not passed on, because the shared store has not confirmed this node's journal";

/** A decoded event, so that only its listeners run at T. */
interface Delivery {
  readonly event: EmittedEvent;
  /** The length of its frame, bytes. */
  readonly bytes: number;
  /** Its name in the journal; the origin is 0 if the journal does not have it. */
  readonly origin: number;
  readonly sequence: number;
}

/**
 * Passes the agents' events to the app's listeners: at once, or at T if an act has emitted them ahead of it. The journal keeps
 * a marked event until then.
 */
export class EventDelivery {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "journal">;
  readonly #listeners: MeshListeners;
  readonly #embargoed: EmbargoedEffects<Delivery>;
  readonly #heldEvents: () => HeldEvents | undefined;

  /** `heldEvents` gives undefined on a single node. */
  constructor(
    thread: ThreadContext,
    hooks: Pick<Hooks, "journal">,
    listeners: MeshListeners,
    heldEvents: () => HeldEvents | undefined,
  ) {
    this.#heldEvents = heldEvents;
    this.#thread = thread;
    this.#hooks = hooks;
    this.#listeners = listeners;
    this.#embargoed = new EmbargoedEffects(thread, (deliveries) => this.#release(deliveries));
  }

  /** Takes the EVENT frame at `word`. */
  receive({ words, doubles, bytes }: FrameMemory, word: number): void {
    const { codec, view, drops } = this.#thread;
    const origin = Frame.operation(doubles, word);
    const sequence = Frame.sequence(doubles, word);
    let event: EmittedEvent;
    try {
      event = codec.decode(
        words,
        bytes,
        Frame.data(word),
        Frame.payload(words, word),
      ) as EmittedEvent;
    } catch {
      drops.note(UNDECODABLE, addressIn(view, Frame.source(words, word)));
      this.#end(origin, sequence);
      return;
    }
    if (Frame.has(words, word, FrameFlag.REDELIVERED)) event = { ...event, redelivered: true };
    const delivery = { event, bytes: Frame.length(words, word), origin, sequence };
    const agent = Frame.source(words, word);
    const held = this.#heldEvents();
    if (held === undefined || held.admits(agent)) this.#pass(delivery, Frame.hash(words, word));
    else
      held.hold(
        agent,
        delivery,
        delivery.bytes,
        this.#settlerOf(delivery, Frame.hash(words, word)),
      );
  }

  /** A separate method, because this closure inside `receive` would cost every event an allocation. */
  #settlerOf(delivery: Delivery, embargo: number): (fate: EventFate) => void {
    const { event, origin, sequence } = delivery;
    return (fate) => {
      if (fate === "confirmed") this.#pass(delivery, embargo);
      else this.#thread.drops.note(fate === "void" ? VOID : UNCONFIRMED, event.agent);
      if (fate === "void") this.#end(origin, sequence);
      this.#thread.nudge();
    };
  }

  /**
   * Passes on the events that the journal has kept, because the previous process may have ended before their listeners ran. Returns
   * the last T that one of them waits for, ms of the mesh clock, or 0. A node holds them until it knows what a takeover has kept.
   */
  redeliver(events: readonly StoredEvent[]): number {
    const { codec, drops } = this.#thread;
    const nowMs = this.#thread.refreshClock();
    const held = this.#heldEvents();
    let lastMs = 0;
    for (const { bytes, heldMs, origin, sequence } of events) {
      const event = attempt(() => codec.decodeBytes(bytes) as EmittedEvent);
      if (event === undefined) {
        drops.note(UNDECODABLE, "the journal");
        this.#end(origin, sequence);
        continue;
      }
      const atMs = heldMs > 0 ? nowMs + Math.min(heldMs, MAX_AHEAD_MS) : 0;
      const embargo = atMs > 0 ? embargoUntil(atMs) : NO_EMBARGO;
      lastMs = Math.max(lastMs, atMs);
      const delivery: Delivery = {
        event: { ...event, redelivered: true },
        bytes: bytes.length,
        origin,
        sequence,
      };
      if (held === undefined) this.#pass(delivery, embargo);
      else held.holdStored(delivery, this.#settlerOf(delivery, embargo));
    }
    return lastMs;
  }

  #pass(delivery: Delivery, embargo: number): void {
    const waiting = embargo === NO_EMBARGO ? undefined : this.#embargoed.listFor(embargo);
    if (waiting === undefined) this.#deliver(delivery);
    else waiting.push(delivery);
  }

  /** Passes on what a freeze has kept past its T. Call it at a stop, once every T has come. */
  flush(): void {
    this.#heldEvents()?.flush();
    this.#release(this.#embargoed.takeAll());
  }

  #release(deliveries: readonly Delivery[]): number {
    for (const delivery of deliveries) this.#deliver(delivery);
    return deliveries.length;
  }

  #deliver({ event, bytes, origin, sequence }: Delivery): void {
    const end = origin === 0 ? undefined : (): void => this.#end(origin, sequence);
    this.#listeners.pass(event, bytes, end);
  }

  #end(origin: number, sequence: number): void {
    if (origin !== 0) this.#hooks.journal?.heard(origin, sequence);
  }
}
