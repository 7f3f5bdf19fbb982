import { Fifo } from "../../../mailbox/fifo.ts";

/** A longer frame is sent in parts of this many characters. */
export const PART_LENGTH: number = 64 * 1024;

/** The start of a frame that only its own request needs, with that request's id. */
const VALUE_FRAME = /^\["(?:result|update|item)",(\d+),/;

interface WaitingFrame {
  /** Empty once its request has been cancelled. */
  text: string;
  /** Characters that have been sent. */
  sent: number;
}

interface Line {
  readonly number: number;
  readonly frames: Fifo<WaitingFrame>;
}

/** Sends a connection's long frames in parts, between its other frames. Those of the same agent wait behind them. */
export class LongFrames {
  /** Characters that wait. */
  length = 0;
  readonly #lines = new Map<string, Line>();
  /** The id of the request of each long frame that a cancellation can drop. */
  readonly #requestIds = new Map<WaitingFrame, number>();
  #lastNumber = 0;

  /** Whether frames of this agent, or of any, have yet to be taken. */
  has(agent?: string): boolean {
    return this.#lines.size > 0 && (agent === undefined || this.#lines.has(agent));
  }

  add(agent: string, text: string): void {
    const line = this.#lines.get(agent) ?? { number: ++this.#lastNumber, frames: new Fifo() };
    const frame = { text, sent: 0 };
    this.#lines.set(agent, line);
    line.frames.push(frame);
    this.length += text.length;
    const id = text.length > PART_LENGTH ? VALUE_FRAME.exec(text)?.[1] : undefined;
    if (id !== undefined) this.#requestIds.set(frame, Number(id));
  }

  /** Drops what is left of a cancelled request's long frames, so that its agent's later frames do not wait for them. */
  drop(requestId: number): void {
    for (const [frame, id] of this.#requestIds) {
      if (id !== requestId) continue;
      this.length -= frame.text.length - frame.sent;
      frame.text = "";
      this.#requestIds.delete(frame);
    }
  }

  /** The next frames to send, about one part in all. Agents take turns. */
  take(): string[] {
    const frames: string[] = [];
    const [[agent, line] = []] = this.#lines;
    if (agent === undefined || line === undefined) return frames;
    for (let length = 0; length < PART_LENGTH && line.frames.length > 0;) {
      const frame = line.frames.at(0) as WaitingFrame;
      const { text, sent } = frame;
      if (text === "") {
        if (sent > 0) frames.push(JSON.stringify(["part", line.number, null, true]));
        line.frames.shift();
        continue;
      }
      const part = text.slice(sent, sent + PART_LENGTH);
      frame.sent += part.length;
      const isLast = frame.sent === text.length;
      frames.push(
        part.length === text.length ? text : JSON.stringify(["part", line.number, part, isLast]),
      );
      if (isLast) {
        line.frames.shift();
        this.#requestIds.delete(frame);
      }
      length += part.length;
      this.length -= part.length;
    }
    this.#lines.delete(agent);
    if (line.frames.length > 0) this.#lines.set(agent, line);
    return frames;
  }
}
