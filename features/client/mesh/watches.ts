import type { Watch, WatchOptions } from "../../../base/api/named/watches.ts";
import type { AnswerFrame } from "../../../base/api/protocol/client-frames.ts";
import type { Edit } from "../../../base/api/protocol/edits.ts";
import { retryDelayMs } from "../reconnector.ts";
import { callFields, type Target } from "./call.ts";
import { LiveValue } from "./live-value.ts";
import type { Requests } from "./requests.ts";
import { receivedError, receivedValue, valueText } from "./values.ts";

/** The watches of one client, over all connections. */
export class ClientWatches {
  readonly #requests: Requests;
  /** With their agents' names. */
  readonly #open = new Map<LiveValue, string>();
  /** Those that had a value on an earlier connection, and what waits until they have one on this. */
  readonly #resuming = new Map<LiveValue, (() => void)[]>();

  constructor(requests: Requests) {
    this.#requests = requests;
  }

  /** See `WatchAccess.watch`. */
  async open(
    target: Target,
    action: string,
    args: unknown[],
    options: WatchOptions,
  ): Promise<Watch> {
    const fields = callFields(target, action, args);
    return this.#watch(
      target,
      `${action} of ${target.name}`,
      options,
      (id) => `["watch",${id},${fields},true]`,
    );
  }

  /** See `WatchAccess.watchFind`. The target's options are those of the query. */
  find(target: Target, where: unknown, options: WatchOptions): Promise<Watch> {
    const fields = `${JSON.stringify(target.kind)},${valueText(where ?? null, "where")},${target.options}`;
    return this.#watch(
      target,
      `the query of ${target.kind}`,
      options,
      (id) => `["watch-find",${id},${fields}]`,
    );
  }

  #watch(
    { name, timeoutMs }: Target,
    what: string,
    options: WatchOptions,
    frameOf: (id: number) => string,
  ): Promise<Watch> {
    const requests = this.#requests;
    const { connection } = requests;
    options.signal?.throwIfAborted();
    let attempt = 0;
    let cancelRetry: (() => void) | undefined;
    const receive = (frame: AnswerFrame): void => {
      if (frame[0] === "update") {
        attempt = 0;
        live.update(receivedValue(frame[2]) as Edit[], frame[3] && receivedError(frame[3]));
      } else if (frame[0] === "error" && frame[2].retry) {
        cancelRetry = requests.retry(id, retryDelayMs(connection.timing, ++attempt));
      } else if (frame[0] === "error") {
        requests.remove(id);
        live.end(receivedError(frame[2]), true);
      }
      this.#onResumed(live);
    };
    const id = requests.add({
      frame: frameOf,
      receive,
      fail: (error) => live.end(error, Object(error).code !== "MESH_CLOSED"),
    });
    const release = (): void => {
      cancelRetry?.();
      void requests.cancel(id);
      this.#open.delete(live);
      this.#onResumed(live);
    };
    const live = new LiveValue(what, { ...options, timeoutMs }, connection.timing.after, release);
    this.#open.set(live, name);
    return live.opened;
  }

  /** The connection is lost. */
  offline(): void {
    for (const live of this.#open.keys()) {
      const hadValue = live.watch.status === "live" || this.#resuming.has(live);
      this.#onResumed(live);
      if (hadValue) this.#resuming.set(live, []);
      live.setStatus("offline");
    }
  }

  /** Resolves when the watches of an agent have a value on this connection; undefined if they have one now. */
  resumed(agent: string): Promise<unknown> | undefined {
    if (this.#resuming.size === 0) return undefined;
    const own = [...this.#resuming].filter(([live]) => this.#open.get(live) === agent);
    if (own.length === 0) return undefined;
    return Promise.all(own.map(([, waiting]) => new Promise<void>((go) => waiting.push(go))));
  }

  #onResumed(live: LiveValue): void {
    for (const go of this.#resuming.get(live) ?? []) go();
    this.#resuming.delete(live);
  }
}
