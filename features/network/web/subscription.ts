import type { AgentEvent, EventListener, Listening } from "../../../base/api/named/client-port.ts";
import { answerText } from "./answers.ts";
import type { WebSession } from "./session.ts";

/** An event's encoded fields, and its frames by channel. */
const encoded = new WeakMap<AgentEvent, { readonly fields: string; readonly frames: string[] }>();

function eventFrame(event: AgentEvent, channel: number): string {
  let known = encoded.get(event);
  if (known === undefined) {
    const { position, name, value, atMs } = event;
    const time = atMs === undefined ? "" : `,${atMs}`;
    known = {
      fields: `${position},${JSON.stringify(name)},${answerText(value)}${time}`,
      frames: [],
    };
    encoded.set(event, known);
  }
  known.frames[channel] ??= `["event",${channel},${known.fields}]`;
  return known.frames[channel];
}

/** One subscription on one connection. */
export class ServedSubscription implements EventListener {
  readonly id: number;
  readonly channel: number;
  readonly agent: string;
  isClosing = false;
  readonly #names: readonly string[];
  readonly #errorFrame: (error: unknown) => string;
  /** Undefined once it has ended. */
  #owner: WebSession | undefined;
  #listening: Promise<Listening | undefined> | undefined;
  /** Frames that wait for the client to be told the channel. */
  #early: string[] | undefined = [];
  /** The position of the last event, if the client has no handler for it and so was not sent it. */
  #skipped: number | undefined;

  constructor(
    owner: WebSession,
    id: number,
    channel: number,
    agent: string,
    names: readonly string[],
    errorFrame: (error: unknown) => string,
  ) {
    this.#errorFrame = errorFrame;
    this.#owner = owner;
    this.id = id;
    this.channel = channel;
    this.agent = agent;
    this.#names = [...new Set(names)];
  }

  /** Whether its agent has accepted it, and the client has not cancelled it. */
  get isOpen(): boolean {
    return this.#early === undefined && !this.isClosing;
  }

  /** Listens, unless the subscription has ended. Resolves when it has opened or failed. */
  start(listen: () => Promise<Listening>): Promise<unknown> | undefined {
    if (this.#owner && !this.isClosing) this.#listening = this.#open(listen());
    return this.#listening;
  }

  async #open(opening: Promise<Listening>): Promise<Listening | undefined> {
    try {
      const listening = await opening;
      const early = this.#early ?? [];
      this.#early = undefined;
      this.#sendPosition(listening.position);
      for (const frame of early) this.#send(frame);
      return listening;
    } catch (error) {
      this.onError(error);
      return undefined;
    }
  }

  onEvent(event: AgentEvent): void {
    if (
      event.isVolatile &&
      (!this.#names.includes(event.name) || this.#owner?.isBehind(this.agent))
    )
      return;
    this.#skipped = this.#names.includes(event.name) ? undefined : event.position;
    if (this.#skipped !== undefined) return;
    try {
      this.#send(eventFrame(event, this.channel));
    } catch {
      this.onGap(event.position);
    }
  }

  onGap(position: number): void {
    this.#skipped = undefined;
    this.#send(`["gap",${this.id},${position}]`);
  }

  onError(error: unknown): void {
    this.#owner?.release(this);
    this.#owner?.send(this.#errorFrame(error), this.agent);
    this.#owner = undefined;
  }

  /** Moves the client past skipped events, so that it does not resume from a position that the mesh has forgotten. */
  reportSkipped(): void {
    if (this.#skipped !== undefined) this.#sendPosition(this.#skipped);
    this.#skipped = undefined;
  }

  /** Sends the events that were committed before, and ends. Never rejects. */
  async close(): Promise<void> {
    this.isClosing = true;
    await (await this.#listening)?.close();
    this.#owner?.release(this);
    this.#owner = undefined;
  }

  /** The connection has ended. Closes it now, or with `graceMs` unless it is resumed in that time. Never rejects. */
  async end(graceMs?: number): Promise<void> {
    this.#owner = undefined;
    if (this.isClosing) return;
    const listening = await this.#listening;
    if (graceMs === undefined) await listening?.close();
    else listening?.detach(graceMs);
  }

  #sendPosition(position: number): void {
    this.#send(`["subscribed",${this.id},${position},${this.channel}]`);
  }

  #send(frame: string): void {
    if (this.#early === undefined) this.#owner?.send(frame, this.agent);
    else this.#early.push(frame);
  }
}
