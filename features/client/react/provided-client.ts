import type { CallOptions } from "../../../base/api/named/handle.ts";
import { NOT_ACTIONS } from "../../../base/api/named/handle-display.ts";
import type { MeshClient } from "../mesh/api.ts";
import type { MountedSubscription } from "./mounted-subscription.ts";
import { SharedWatches } from "./shared-watches.ts";

/** The client of one provider, which may still be connecting. */
export class ProvidedClient {
  /** Undefined until it has connected. */
  client: MeshClient | undefined;
  readonly connected: Promise<MeshClient>;
  readonly watches: SharedWatches;
  readonly subscriptions: Set<MountedSubscription> = new Set();

  constructor(given: MeshClient | PromiseLike<MeshClient> | undefined) {
    if (given !== undefined && !("then" in given)) this.client = given;
    this.connected = Promise.resolve(given).then((client) => {
      if (client === undefined) throw new Error("MeshProvider has no client");
      this.client = client;
      return client;
    });
    // The hooks report it.
    this.connected.catch(() => {});
    this.watches = new SharedWatches(this.connected);
  }

  /** A handle whose calls wait until the client has connected. */
  handle(kind: string, key: string, options: CallOptions | undefined): object {
    const call = (action: string, args: unknown[]): unknown => {
      if (this.client !== undefined) {
        const result: unknown = this.client.get(kind, key, options)[action](...args);
        if (!(result instanceof Promise)) return result;
        return result.then((value) => {
          this.watches.retry(`${kind}:${key}`);
          for (const subscription of this.subscriptions) subscription.retry(`${kind}:${key}`);
          return value;
        });
      }
      // Only the server knows whether the action is a stream.
      const result = this.connected.then(() => call(action, args));
      return Object.assign(result, {
        async *[Symbol.asyncIterator]() {
          yield* (await result) as AsyncIterable<unknown>;
        },
      });
    };
    const get = (plain: object, action: string | symbol): unknown =>
      typeof action === "string" && !NOT_ACTIONS.includes(action)
        ? (...args: unknown[]) => call(action, args)
        : Reflect.get(plain, action);
    return new Proxy({}, { get });
  }
}
