import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import type { Watch, WatchOptions } from "../../../base/api/named/watches.ts";
import { applyFrozen, type Edit, EditType } from "../../../base/api/protocol/edits.ts";
import { diffValues } from "../../../base/api/protocol/value-diff.ts";
import type { Cancel, Timing } from "../timers.ts";
import { guarded } from "./guarded.ts";

type Listener = Parameters<Watch["subscribe"]>[0];

/** A watch as the application has it, in a client and in the mesh's own process. */
export class LiveValue {
  readonly watch: { -readonly [Name in keyof Watch]: Watch[Name] };
  /** Resolves with the first value. */
  readonly opened: Promise<Watch>;
  readonly #options: WatchOptions;
  readonly #release: () => void;
  readonly #listeners = new Set<{ readonly listener: Listener }>();
  readonly #cancelTimer: Cancel;
  readonly #onAbort = (): void => this.end(this.#options.signal?.reason, false);
  #opening: { resolve(watch: Watch): void; reject(error: unknown): void } | undefined;

  /** `what` names the read in an error. `release` is called once, when the watch ends. */
  constructor(
    what: string,
    options: WatchOptions & { readonly timeoutMs: number },
    after: Timing["after"],
    release: () => void,
  ) {
    const close = async (): Promise<void> => this.end(undefined, false);
    this.watch = {
      value: undefined,
      error: undefined,
      status: "offline",
      subscribe: (listener) => this.#subscribe(listener),
      close,
      [Symbol.asyncDispose]: close,
    };
    this.#options = options;
    this.#release = release;
    this.opened = new Promise((resolve, reject) => {
      this.#opening = { resolve, reject };
    });
    const { timeoutMs, signal } = options;
    this.#cancelTimer = after(Math.min(timeoutMs, 2 ** 31), () =>
      this.#show(
        undefined,
        new MeshError("MESH_TIMEOUT", `${what} had no value in ${timeoutMs} ms`),
      ),
    );
    signal?.addEventListener("abort", this.#onAbort);
  }

  /** Takes the read's latest result, or its error. */
  update(edits: readonly Edit[], error: Error | undefined): void {
    const { value, status } = this.watch;
    if (status === "closed") return;
    // After an outage the whole value comes again, and most of it is usually the same.
    const isWhole = edits.length === 1 && edits[0].length === 2 && edits[0][0] === EditType.SET;
    this.#show(applyFrozen(value, isWhole ? diffValues(value, edits[0][1]) : edits), error);
    this.setStatus("live");
  }

  setStatus(status: Watch["status"]): void {
    if (this.watch.status === status || this.watch.status === "closed") return;
    this.watch.status = status;
    guarded(() => this.#options.onStatus?.(status));
  }

  /** Closes the watch. `reason` rejects one that has no value yet, and with `isFailure` becomes any other's `error`. */
  end(reason: unknown, isFailure: boolean): void {
    if (this.watch.status === "closed") return;
    this.#opening?.reject(reason);
    this.#opening = undefined;
    this.#cancelTimer();
    this.#options.signal?.removeEventListener("abort", this.#onAbort);
    this.#release();
    this.setStatus("closed");
    if (isFailure) this.#show(this.watch.value, reason as Error);
    this.#listeners.clear();
  }

  #show(value: unknown, error: Watch["error"]): void {
    const { watch } = this;
    if (this.#opening !== undefined) {
      if (error !== undefined && this.#options.allowError !== true) {
        this.end(error, false);
        return;
      }
      this.#cancelTimer();
      this.#opening.resolve(watch);
      this.#opening = undefined;
    }
    if (Object.is(value, watch.value) && error === watch.error) return;
    watch.value = value;
    watch.error = error;
    for (const entry of [...this.#listeners])
      if (this.#listeners.has(entry)) guarded(() => entry.listener(value, error));
  }

  #subscribe(listener: Listener): () => void {
    if (typeof listener !== "function")
      throw new InvalidOptionError("listener", listener, "a function");
    const entry = { listener };
    this.#listeners.add(entry);
    guarded(() => listener(this.watch.value, this.watch.error));
    return () => void this.#listeners.delete(entry);
  }
}
