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

/** Aborts at the first stop signal, from construction until disposal. `abort` counts as a first signal. */
export class StopSignals extends AbortController implements Disposable {
  /** Exit code for the first signal received: 130 or 143, or 0 if none has arrived. */
  code: number = EXIT.ok;
  readonly #listening: Disposable;

  constructor(frontEnd: FrontEnd) {
    super();
    this.#listening = onStopSignals(frontEnd, (signal) => {
      const code = signal === "SIGINT" ? EXIT.interrupted : EXIT.terminated;
      if (this.signal.aborted) {
        say(frontEnd, `${signal} again: stopped at once`);
        return frontEnd.exit(code);
      }
      this.code = code;
      this.abort(new Error(`stopped by ${signal}`));
    });
  }

  [Symbol.dispose](): void {
    this.#listening[Symbol.dispose]();
  }
}
