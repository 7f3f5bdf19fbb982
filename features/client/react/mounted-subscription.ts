import type { SubscribeOptions, Subscription } from "../../../base/api/named/events.ts";
import type { MeshClient } from "../mesh/api.ts";
import { RefusalRetry } from "./refusal-retry.ts";

/** What `useEvents` subscribes to, and the functions that it calls. */
export interface SubscriptionSource {
  readonly kind: string;
  readonly key: string;
  readonly events: readonly string[];
  onEvent(name: string, value: unknown): unknown;
  onGap(): unknown;
  onError(error: Error): unknown;
}

/** The subscription of one mounted component. If `allow` refuses it, it is tried again and resumes with a gap. */
export class MountedSubscription {
  readonly #client: Promise<MeshClient>;
  readonly #source: SubscriptionSource;
  readonly #retry = new RefusalRetry();
  #opened: Promise<Subscription | undefined> | undefined;
  #isClosed = false;
  /** The component has been told of a refusal, and has not been admitted since. */
  #wasRefused = false;
  #awaitsRetry = false;

  constructor(client: Promise<MeshClient>, source: SubscriptionSource) {
    this.#client = client;
    this.#source = source;
    this.#open();
  }

  /** Tries again now, if it is refused and belongs to `agent` (`kind:key`). */
  retry(agent: string): void {
    if (this.#awaitsRetry && agent === `${this.#source.kind}:${this.#source.key}`) this.#open();
  }

  close(): void {
    this.#isClosed = true;
    this.#retry.cancel();
    void this.#opened?.then((subscription) => subscription?.close());
  }

  #open(): void {
    this.#awaitsRetry = false;
    this.#retry.cancel();
    this.#opened = this.#subscribe().then(
      (subscription) => {
        this.#onAdmitted();
        return subscription;
      },
      (error) => void this.#onEnded(error),
    );
  }

  async #subscribe(): Promise<Subscription | undefined> {
    const client = await this.#client;
    // StrictMode has undone its first effect by now, so `onSubscribe` runs once.
    if (this.#isClosed) return undefined;
    const { kind, key, events, onEvent, onGap } = this.#source;
    const handlers = events.map((name) => [
      name,
      (value: unknown) => this.#isClosed || onEvent(name, value),
    ]);
    const options: SubscribeOptions = {
      onGap: () => this.#isClosed || onGap(),
      onError: (error) => this.#onEnded(error),
    };
    return client
      .subscribe(kind, key, Object.fromEntries(handlers), options)
      .catch((error) =>
        error.code === "MESH_TIMEOUT" ? this.#subscribe() : Promise.reject(error),
      );
  }

  #onAdmitted(): void {
    if (this.#isClosed || !this.#wasRefused || this.#awaitsRetry) return;
    this.#wasRefused = false;
    this.#retry.reset();
    // Outside this promise, so that a handler that throws cannot leave the subscription open.
    queueMicrotask(this.#source.onGap);
  }

  #onEnded(error: Error & { readonly code?: unknown }): void {
    if (this.#isClosed) return;
    const isRefused = error.code === "MESH_FORBIDDEN";
    const isReported = isRefused && this.#wasRefused;
    // Not after MESH_DESTROYED: a new subscription would store the agent again, and `find` would list it.
    if (isRefused) {
      this.#wasRefused = true;
      this.#awaitsRetry = true;
      this.#retry.schedule(() => this.#open());
    }
    if (!isReported) this.#source.onError(error);
  }
}
