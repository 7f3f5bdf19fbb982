/** SIGINT and SIGTERM: the first signal requests a graceful stop, the second exits immediately. */
import { EXIT } from "../terminal/exit.ts";
import { type FrontEnd, say } from "./front-end.ts";

const SIGNALS = ["SIGINT", "SIGTERM"] as const;

/** Calls `listener` at each SIGINT and SIGTERM until disposal. */
export function onStopSignals(
  { signals }: FrontEnd,
  listener: (signal: NodeJS.Signals) => void,
): Disposable {
  for (const signal of SIGNALS) signals.on(signal, listener);
  return {
    [Symbol.dispose]() {
      for (const signal of SIGNALS) signals.off(signal, listener);
    },
  };
}

/** Listens for stop signals from construction until disposal. */
export class StopSignals implements Disposable {
  readonly #frontEnd: FrontEnd;
  readonly #abort = new AbortController();
  readonly #listening: Disposable;
  #code: number = EXIT.ok;

  constructor(frontEnd: FrontEnd) {
    this.#frontEnd = frontEnd;
    this.#listening = onStopSignals(frontEnd, (signal) => this.#take(signal));
  }

  /** Aborts at the first signal. */
  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** Exit code for the first signal received: 130 or 143, or 0 if none has arrived. */
  get code(): number {
    return this.#code;
  }

  /** Asks for the same graceful end as a first signal; does nothing when one was asked for already. */
  request(): void {
    this.#abort.abort(new Error("stopped by the stop command"));
  }

  [Symbol.dispose](): void {
    this.#listening[Symbol.dispose]();
  }

  #take(signal: NodeJS.Signals): void {
    const code = signal === "SIGINT" ? EXIT.interrupted : EXIT.terminated;
    if (this.#abort.signal.aborted) {
      say(this.#frontEnd, `${signal} again: stopped at once`);
      this.#frontEnd.exit(code);
      return;
    }
    this.#code = code;
    this.#abort.abort(new Error(`stopped by ${signal}`));
  }
}
