// Kept in the declarations: they use AsyncDisposable, which the default libraries of tsc lack.
/// <reference lib="esnext.disposable" preserve="true" />
import type { EventAccess } from "../../../base/api/named/events.ts";
import type { NamedAccess, UntypedKinds } from "../../../base/api/named/handle.ts";
import type { WatchAccess } from "../../../base/api/named/watches.ts";
import type { LinkStatus } from "../api.ts";

/** Options of `connectMesh`. */
export interface ConnectOptions {
  /** A ws, wss, http or https URL. Its path defaults to `/mesh`. In a page it may be relative, or omitted. */
  readonly url?: string | URL | undefined;
  /** Given to the server's `authenticate`. A function is called for each connection. */
  readonly token?:
    | string
    | (() => string | undefined | PromiseLike<string | undefined>)
    | undefined;
  /** In Node: certificates to trust instead of the system's, in PEM. */
  readonly ca?: string | Uint8Array | undefined;
  /** How long the first connection is retried, ms. Later ones are retried without end. Default 3,000. */
  readonly connectTimeoutMs?: number | undefined;
  /**
   * Values that a generator may yield before they are read, 0 to 32. They are lost if the reader leaves. Default 0: each
   * value takes a round trip.
   */
  readonly readAhead?: number | undefined;
  /** Called when the status changes. Without it, an error that closes the client goes to `console.error`. */
  onStatus?(status: LinkStatus, error?: Error): void;
  /** Gives up connecting, or closes the client. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * A mesh as a browser or another process sees it. The server checks kinds, keys and options, so a mistake in them
 * rejects the call, where the embedded mesh throws from `get`.
 */
export interface MeshClient<Kinds = UntypedKinds>
  extends Omit<NamedAccess<Kinds>, "any">,
    EventAccess<Kinds>,
    WatchAccess<Kinds>,
    AsyncDisposable {
  readonly status: LinkStatus;
  /** The server's wall clock as this client estimates it, ms since the epoch. */
  readonly wallMs: number;
  /** Resolves when the client has closed: to the error, unless `close` was called. */
  readonly closed: Promise<Error | undefined>;
  /** Ends all watches, subscriptions and streams. Unanswered calls reject with MESH_CLOSED, and may still run. */
  close(): Promise<void>;
}
