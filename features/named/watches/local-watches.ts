import { MeshStoppedError } from "../../../base/api/actor/errors.ts";
import type {
  CallOrigin,
  ClientPort,
  WatchedResult,
  WatchListener,
} from "../../../base/api/named/client-port.ts";
import type { Watch, WatchFindOptions, WatchOptions } from "../../../base/api/named/watches.ts";
import type { Edit } from "../../../base/api/protocol/edits.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import { LiveValue } from "../../client/mesh/live-value.ts";
import { splitFindOptions, WATCH_RULES } from "../../client/mesh/options.ts";
import { proxyHandle } from "../../client/mesh/proxy-handle.ts";
import { checkOptions } from "../../client/options.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import { StateCodec } from "../state/state-codec.ts";

const RULES: typeof WATCH_RULES = { ...WATCH_RULES, user: ["any user", () => true] };

type WatchPort = Pick<ClientPort, "watch" | "watchFind">;

/** `mesh.watch` and `mesh.watchFind`: watches whose listeners run in this process. */
export class LocalWatches {
  readonly #port: () => WatchPort;
  readonly #later: Scheduler;
  readonly #codec = new StateCodec();
  /** For each open watch, the function that registers it with the `WatchHub`. */
  readonly #open = new Map<LiveValue, () => void>();

  constructor(port: () => WatchPort, later: Scheduler) {
    this.#port = port;
    this.#later = later;
  }

  /** See `WatchAccess.watch`. */
  handle(kind: string, key: string, given: WatchOptions = {}): never {
    const options = checkOptions(given, RULES);
    return proxyHandle(`${kind}:${key}`, (action, args) =>
      this.#watch(`${action} of ${kind}:${key}`, options, (origin, listener) =>
        this.#port().watch(kind, key, action, args, origin, listener),
      ),
    );
  }

  /** See `WatchAccess.watchFind`. */
  async find(kind: string, where: unknown, options: WatchFindOptions = {}): Promise<Watch> {
    const [list, own] = splitFindOptions(options, RULES);
    return this.#watch(`the query of ${kind}`, own, (origin, listener) =>
      this.#port().watchFind(kind, where, list, origin, listener),
    );
  }

  /** Registers all open watches again. A test mesh calls this after a simulated restart. */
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
    what: string,
    options: WatchOptions,
    openAtHub: (origin: CallOrigin, listener: WatchListener) => () => void,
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
      close = openAtHub(origin, { onResult, onEnd });
    };
    signal?.throwIfAborted();
    open();
    const release = (): void => {
      this.#open.delete(live);
      close?.();
    };
    const live = new LiveValue(what, { ...options, timeoutMs }, this.#later, release);
    this.#open.set(live, open);
    return live.opened;
  }
}
