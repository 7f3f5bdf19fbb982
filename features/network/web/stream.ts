import { answerText, resultFrame } from "./answers.ts";

/** A stream does not read ahead while it keeps this many characters. */
const MAX_KEPT_LENGTH = 64 * 1024;

/** Sends the values of a generator, `find` or `all` as the client reads them, and keeps them until it has. */
export class ServedStream {
  readonly #id: number;
  readonly #readAhead: number;
  readonly #errorFrame: (error: unknown) => string;
  readonly #abort = new AbortController();
  readonly #send: (frame: string) => void;
  /** From the loss of a connection until `resume`. */
  #isPaused = false;
  #source: AsyncIterator<unknown> | undefined;
  /** The frames after the first `#consumed`. */
  readonly #kept: string[] = [];
  #keptLength = 0;
  #consumed = 0;
  #isPulling = false;

  constructor(
    id: number,
    readAhead: number,
    send: (frame: string) => void,
    errorFrame: (error: unknown) => string,
  ) {
    this.#id = id;
    this.#errorFrame = errorFrame;
    this.#readAhead = readAhead;
    this.#send = send;
  }

  /** Opens the source, unless the stream was cancelled. */
  start(open: (signal: AbortSignal) => AsyncIterator<unknown>): void {
    if (this.#abort.signal.aborted) return;
    this.#source = open(this.#abort.signal);
    void this.#pull();
  }

  /** Ends the stream with an error. */
  fail(error: unknown): void {
    this.#emit(this.#errorFrame(error));
    void this.#closeSource();
  }

  /** The client has consumed this many values, and wants the next. False if that is no news, or impossible. */
  read(consumed: number): boolean {
    const count = consumed - this.#consumed;
    if (count <= 0 || count > this.#kept.length) return false;
    for (const frame of this.#kept.splice(0, count)) this.#keptLength -= frame.length;
    this.#consumed = consumed;
    void this.#pull();
    return true;
  }

  pause(): void {
    this.#isPaused = true;
  }

  /** If paused, resends the frames after the first `received`. */
  resume(received: number): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    for (const frame of this.#kept.slice(received - this.#consumed)) this.#send(frame);
  }

  /** Sends nothing more. Resolves when the source has closed, and never rejects. */
  cancel(): Promise<void> {
    this.pause();
    // Between two values, a generator ends as it does for `break`.
    if (this.#isPulling || this.#source === undefined) this.#abort.abort();
    return this.#closeSource();
  }

  async #closeSource(): Promise<void> {
    const source = this.#source;
    this.#source = undefined;
    await source?.return?.().catch(() => {});
  }

  async #pull(): Promise<void> {
    if (this.#isPulling) return;
    this.#isPulling = true;
    try {
      const kept = this.#kept;
      while (this.#source && kept.length <= this.#readAhead && this.#keptLength < MAX_KEPT_LENGTH) {
        const { done, value } = await this.#source.next();
        if (done) this.#source = undefined;
        this.#emit(
          done ? resultFrame(this.#id, value) : `["item",${this.#id},${answerText(value)}]`,
        );
      }
    } catch (error) {
      this.fail(error);
    }
    this.#isPulling = false;
  }

  #emit(frame: string): void {
    this.#kept.push(frame);
    this.#keptLength += frame.length;
    if (!this.#isPaused) this.#send(frame);
  }
}
