/** A longer frame is sent in parts, so that those of other agents need not wait for it. Characters. */
const LONG_LENGTH = 256 * 1024;
/** Even with escapes, a part is a smaller message than its frame. */
const PART_LENGTH = LONG_LENGTH / 4;
/** Parts that the server has not confirmed. They are all that another frame waits for. */
const WINDOW = 4;

interface Held {
  readonly id: number;
  readonly text: string;
}

/** Sends one connection's long frames in parts, one frame at a time. Later requests of the same agent wait behind them. */
export class Uploads {
  readonly #send: (text: string) => void;
  /** By agent. The first frame of the first line is being sent. */
  readonly #lines = new Map<string, Held[]>();
  #offset = 0;
  #unconfirmed = 0;

  constructor(send: (text: string) => void) {
    this.#send = send;
  }

  /** Sends the frame of a request, now or later. */
  send(id: number, agent: string, text: string): void {
    const line = this.#lines.get(agent);
    if (line) line.push({ id, text });
    else if (text.length <= LONG_LENGTH) this.#send(text);
    else {
      this.#lines.set(agent, [{ id, text }]);
      this.#advance();
    }
  }

  /** The server has taken a part. */
  confirm(): void {
    this.#unconfirmed--;
    this.#advance();
  }

  /** The requests that the server does not have yet. */
  get heldIds(): number[] {
    return [...this.#lines.values()].flat().map(({ id }) => id);
  }

  /** Gives up a request, unless the server has it already. */
  drop(id: number, agent: string): boolean {
    const line = this.#lines.get(agent) ?? [];
    const index = line.findIndex((held) => held.id === id);
    if (index < 0) return false;
    line.splice(index, 1);
    if (index > 0) return true;
    if (this.#lines.keys().next().value === agent) this.#offset = 0;
    this.#release(agent, line);
    this.#advance();
    return true;
  }

  #advance(): void {
    for (; this.#unconfirmed < WINDOW && this.#lines.size > 0; this.#unconfirmed++) {
      const [[agent, line]] = this.#lines;
      const [{ text }] = line;
      const end = this.#offset + PART_LENGTH;
      const isLast = end >= text.length;
      this.#send(JSON.stringify(["part", this.#offset, text.slice(this.#offset, end), isLast]));
      this.#offset = isLast ? 0 : end;
      if (!isLast) continue;
      line.shift();
      // Agents take turns.
      this.#lines.delete(agent);
      this.#release(agent, line);
    }
  }

  /** Sends the short frames at the head of a line. */
  #release(agent: string, line: Held[]): void {
    const long = line.findIndex(({ text }) => text.length > LONG_LENGTH);
    for (const { text } of line.splice(0, long < 0 ? line.length : long)) this.#send(text);
    if (long < 0) this.#lines.delete(agent);
    else this.#lines.set(agent, line);
  }
}
