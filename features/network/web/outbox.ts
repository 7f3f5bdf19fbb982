/** A batch of frames. Connections that are sent the same frames share one. */
export interface OutgoingMessage {
  readonly text: string;
  /** For the transport: the message as it is written to a socket. */
  bytes: Uint8Array | undefined;
}

interface Sender {
  flush(): void;
}

/** Batches the frames of one turn of the event loop, so that each connection has one write. */
export class WebOutbox {
  readonly #soon: (act: () => void) => void;
  #waiting: Sender[] = [];
  /** This turn's messages, by their first frame. */
  readonly #messages = new Map<string, OutgoingMessage & { readonly frames: readonly string[] }>();

  constructor(soon: (act: () => void) => void) {
    this.#soon = soon;
  }

  /** Calls `flush` at the end of this turn. */
  schedule(sender: Sender): void {
    if (this.#waiting.push(sender) === 1) this.#soon(() => this.#flush());
  }

  /** The message with these frames, which the caller must not change afterwards. */
  messageOf(frames: readonly string[]): OutgoingMessage {
    const known = this.#messages.get(frames[0]);
    if (known?.frames.length === frames.length && known.frames.every((it, i) => it === frames[i]))
      return known;
    const message = { frames, text: `[${frames.join()}]`, bytes: undefined };
    this.#messages.set(frames[0], message);
    return message;
  }

  #flush(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const sender of waiting) sender.flush();
    this.#messages.clear();
  }
}
