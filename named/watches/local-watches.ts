import { MeshStoppedError } from "../../api/actor/errors.ts";
import type { ClientPort, WatchedResult } from "../../api/named/client-port.ts";
import type { Watch, WatchOptions } from "../../api/named/watches.ts";
import type { Edit } from "../../api/protocol/edits.ts";
import { LiveValue } from "../../client/mesh/live-value.ts";
import { WATCH_RULES } from "../../client/mesh/options.ts";
import { proxyHandle } from "../../client/mesh/proxy-handle.ts";
import { checkOptions } from "../../client/options.ts";
import type { Scheduler } from "../../platform/scheduler.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import { StateCodec } from "../state/state-codec.ts";

/** `mesh.watch`: watches whose listeners run in this process. */
export class LocalWatches {
  readonly #port: () => Pick<ClientPort, "watch">;
  readonly #later: Scheduler;
  readonly #codec = new StateCodec();
  /** For each watch, what opens it at the hub. */
  readonly #open = new Map<LiveValue, () => void>();

  constructor(port: () => Pick<ClientPort, "watch">, later: Scheduler) {
    this.#port = port;
    this.#later = later;
  }

  /** See `WatchAccess.watch`. */
  handle(kind: string, key: string, options: WatchOptions = {}): never {
    checkOptions(options, { ...WATCH_RULES, user: ["any user", () => true] });
    return proxyHandle(`${kind}:${key}`, (action, args) =>
      this.#watch(kind, key, action, args, options),
    );
  }

  /** Opens the watches again, at the hub of a test mesh's next process. */
  reopen(): void {
    for (const [live, open] of this.#open) {
      try {
        open();
      } catch (error) {
        live.end(error, true);
      }
    }
  }

  closeAll(): void {
    for (const live of this.#open.keys()) live.end(new MeshStoppedError(), false);
  }

  async #watch(
    kind: string,
    key: string,
    action: string,
    args: unknown[],
    options: WatchOptions,
  ): Promise<Watch> {
    const { signal, timeoutMs = CALL_TIMEOUT_MS } = options;
    const origin = "user" in options ? { user: options.user } : {};
    let shown: WatchedResult | undefined;
    let close: (() => void) | undefined;
    const onResult = (result: WatchedResult | Error): void => {
      if (result instanceof Error) {
        live.update([], result);
        return;
      }
      // A copy, because a Map or a Date in it cannot be frozen.
      const edits = this.#codec.clone(result.editsSince(shown)) as Edit[];
      shown = result;
      live.update(edits, undefined);
    };
    const open = (): void => {
      const onEnd = (error: Error): void => live.end(error, true);
      close?.();
      close = this.#port().watch(kind, key, action, args, origin, { onResult, onEnd });
    };
    signal?.throwIfAborted();
    open();
    const release = (): void => {
      this.#open.delete(live);
      close?.();
    };
    const what = `${action} of ${kind}:${key}`;
    const live = new LiveValue(what, { ...options, timeoutMs }, this.#later, release);
    this.#open.set(live, open);
    return live.opened;
  }
}
