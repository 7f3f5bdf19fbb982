/** SIGINT and SIGTERM: the first signal requests a graceful stop, the second exits immediately. */
import { constants } from "node:os";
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

/** By source of signals: the clean-ups, latest first. They share one listener, because each would leave a signal to the other. */
const endings = new WeakMap<
  object,
  { readonly cleanUps: (() => void)[]; readonly listening: Disposable }
>();

/**
 * Until disposal, calls `cleanUp` before the process exits or a signal ends it. A signal that has another listener
 * does not end the process, and so is left to that listener.
 */
export function beforeProcessEnds(frontEnd: FrontEnd, cleanUp: () => void): Disposable {
  const ending = endings.get(frontEnd.signals) ?? {
    cleanUps: [],
    listening: listenForEnd(frontEnd, () => {
      for (const each of ending.cleanUps) each();
    }),
  };
  endings.set(frontEnd.signals, ending);
  ending.cleanUps.unshift(cleanUp);
  return {
    [Symbol.dispose]() {
      const at = ending.cleanUps.indexOf(cleanUp);
      if (at < 0) return;
      ending.cleanUps.splice(at, 1);
      if (ending.cleanUps.length > 0) return;
      ending.listening[Symbol.dispose]();
      endings.delete(frontEnd.signals);
    },
  };
}

function listenForEnd({ signals, exit }: FrontEnd, cleanUp: () => void): Disposable {
  const ending = [...SIGNALS, "SIGHUP"] as const;
  function onSignal(signal: NodeJS.Signals): void {
    if (signals.listenerCount(signal) > 1) return;
    cleanUp();
    stopListening();
    // A shell stops its script at Ctrl-C only if the signal itself has ended the command.
    process.kill(process.pid, signal);
    // Process 1 of a container survives that.
    exit(128 + constants.signals[signal]);
  }
  function stopListening(): void {
    for (const signal of ending) signals.off(signal, onSignal);
    signals.off("exit", cleanUp);
  }
  // First in line, so that a listener that was added with `once` is still counted.
  for (const signal of ending) signals.prependListener(signal, onSignal);
  signals.on("exit", cleanUp);
  return { [Symbol.dispose]: stopListening };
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
