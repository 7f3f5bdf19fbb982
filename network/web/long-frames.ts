import { Fifo } from "../../mailbox/fifo.ts";

/** A longer frame is sent in parts of this many characters. */
export const PART_LENGTH: number = 64 * 1024;

interface Line {
  readonly number: number;
  readonly frames: Fifo<string>;
  /** Characters of the first frame that have been sent. */
  sent: number;
}

/** Sends a connection's long frames in parts, between its other frames. Those of the same agent wait behind them. */
export class LongFrames {
  /** Characters that wait. */
  length = 0;
  readonly #lines = new Map<string, Line>();
  #lastNumber = 0;

  has(agent: string): boolean {
    return this.length > 0 && this.#lines.has(agent);
  }

  add(agent: string, frame: string): void {
    const line = this.#lines.get(agent) ?? {
      number: ++this.#lastNumber,
      frames: new Fifo(),
      sent: 0,
    };
    this.#lines.set(agent, line);
    line.frames.push(frame);
    this.length += frame.length;
  }

  /** The next frames to send, about one part in all. Agents take turns. */
  take(): string[] {
    const frames: string[] = [];
    const [[agent, line] = []] = this.#lines;
    if (agent === undefined || line === undefined) return frames;
    for (let length = 0; length < PART_LENGTH && line.frames.length > 0; ) {
      const frame = line.frames.at(0) as string;
      const part = frame.slice(line.sent, line.sent + PART_LENGTH);
      const isLast = line.sent + part.length === frame.length;
      frames.push(
        part.length === frame.length ? frame : JSON.stringify(["part", line.number, part, isLast]),
      );
      line.sent = isLast ? 0 : line.sent + part.length;
      if (isLast) line.frames.shift();
      length += part.length;
      this.length -= part.length;
    }
    this.#lines.delete(agent);
    if (line.frames.length > 0) this.#lines.set(agent, line);
    return frames;
  }
}
