import type { Scheduler } from "../base/platform/scheduler.ts";
import type { Channel, ChannelEvents, Transport } from "../features/client/transport.ts";

/** The mesh's end of a connection. */
export interface ServerEnd {
  receive(frame: string | Uint8Array): void;
  closed(isLeaving: boolean): void;
}

/** Opens the mesh's end of a connection, given the other; undefined while the mesh is down. */
export type Accept = (peer: { send(text: string): void; close(): void }) => ServerEnd | undefined;

/** The network between one client or device and a test mesh, in virtual time. */
export class VirtualLink implements Transport {
  readonly name = "the test mesh";
  /** Frames that are on their way. */
  travelling = 0;
  readonly #later: Scheduler;
  readonly #latencyMs: number;
  readonly #accept: Accept;
  readonly #resets = new Set<(isMeshAlive: boolean) => void>();
  #isCut = false;

  constructor(later: Scheduler, latencyMs: number, accept: Accept) {
    this.#later = later;
    this.#latencyMs = latencyMs;
    this.#accept = accept;
  }

  cut(): void {
    this.#isCut = true;
    this.reset(true);
  }

  restore(): void {
    this.#isCut = false;
  }

  /** Ends the open connections, and loses the frames that are on their way. */
  reset(isMeshAlive: boolean): void {
    for (const reset of [...this.#resets]) reset(isMeshAlive);
  }

  connect(events: ChannelEvents): Channel {
    let server: ServerEnd | undefined;
    const reset = (isMeshAlive: boolean): void => {
      this.#resets.delete(reset);
      if (isMeshAlive) server?.closed(false);
      events.close("the link is down");
    };
    const queue: (() => void)[] = [];
    // A queue, because timers of the same instant may fire in any order.
    const carry = (arrive: () => void): void => {
      queue.push(arrive);
      this.travelling++;
      this.#later(this.#latencyMs, () => {
        this.travelling--;
        if (this.#resets.has(reset)) queue.shift()?.();
      });
    };
    const close = (): void => carry(() => reset(true));
    this.#resets.add(reset);
    carry(() => {
      const send = (text: string): void => carry(() => events.frame(text));
      server = this.#isCut ? undefined : this.#accept({ send, close });
      if (server === undefined) close();
      else carry(() => events.open());
    });
    return {
      send: (frame) => carry(() => server?.receive(frame)),
      close: (isLeaving) =>
        carry(() => {
          server?.closed(isLeaving);
          close();
        }),
    };
  }
}
