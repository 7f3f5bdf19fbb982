/** The public types of `mesh-30k/client`. */
// Kept in the declarations: they use AsyncDisposable, which the default libraries of tsc lack.
/// <reference lib="esnext.disposable" preserve="true" />
import type { Clock } from "../../base/api/actor/ports.ts";
import type {
  GroupHandle,
  KindAt,
  KindName,
  OneWayHandle,
  UntypedKinds,
} from "../../base/api/named/handle.ts";
import type { Kind } from "../../base/api/named/kind.ts";
import type { KeyStore } from "./key-store.ts";
import type { Transport } from "./transport.ts";

/** What a handler knows about its message. */
export interface DeviceContext {
  readonly kind: string;
  readonly key: string;
  /** The message's id. The client runs the handlers once for each id. */
  readonly id: string;
  /** The agent that sent the message; undefined if it came from outside the mesh. */
  readonly from: string | undefined;
  /** T on the device's clock, ms; undefined if the message has no T. */
  readonly atMs: number | undefined;
  /** In `act`: what `receive` returned. */
  readonly prepared: unknown;
  /** Aborts when the caller aborts or times out, or the link closes. */
  readonly signal: AbortSignal;
}

/** An action of a device. A function runs at T; `prepare` runs before T, and `act` gets its result at T. */
export type DeviceAction =
  | ((ctx: DeviceContext, ...args: never[]) => unknown)
  | {
      prepare(ctx: DeviceContext, ...args: never[]): unknown;
      act(ctx: DeviceContext, prepared: never): unknown;
    };

/**
 * The handlers of a `DeviceKind`.
 *
 * @example
 * const actions: DeviceActions<Lamp> = { flash: (ctx, color) => color.length };
 */
export type DeviceActions<Device extends Pick<Kind<unknown, unknown>, "actions">> = {
  readonly [Name in keyof Device["actions"]]: Device["actions"][Name] extends (
    ctx: never,
    ...args: infer Args
  ) => infer Result
    ?
        | ((ctx: DeviceContext, ...args: Args) => Awaited<Result> | Promise<Awaited<Result>>)
        | {
            prepare(ctx: DeviceContext, ...args: Args): unknown;
            act(ctx: DeviceContext, prepared: never): Awaited<Result> | Promise<Awaited<Result>>;
          }
    : never;
};

/** The queue of an agent's one-way calls. */
export interface QueueOptions {
  /** Beyond this many waiting calls, or 16 MiB of them, a call rejects with MESH_QUEUE_FULL. Default 10,000. */
  readonly maxCalls?: number | undefined;
  /** Keeps the calls over a restart, such as `fileKeyStore(directory)`. By default they are in memory. */
  readonly store?: KeyStore | undefined;
  /** Called for a call that the mesh has refused permanently, and when the store fails. Default `console.error`. */
  onError?(error: Error): void;
}

/** `offline`: the client is reconnecting. `closed`: it never will again. */
export type LinkStatus = "online" | "offline" | "closed";

/** How to reach the mesh. */
export interface GatewayOptions {
  /** `ws://127.0.0.1:7300/join`. The server's `http` or `https` origin works too. Required without `transport`. */
  readonly url?: string | URL | undefined;
  /** Takes the place of `url`. */
  readonly transport?: Transport | undefined;
  /** In Node: the certificates to trust instead of the default ones, in PEM. */
  readonly ca?: string | Uint8Array | undefined;
  /** The kind's join token. It is needed only until the agent's key is enrolled. */
  readonly joinToken?: string | undefined;
  /** Where keys are kept. By default in files in Node, and in `localStorage` in a browser. */
  readonly keyStore?: KeyStore | undefined;
  /**
   * How long to retry a mesh that has never answered, ms. Default 3,000; Infinity for a device that may start before
   * its mesh. Once the mesh has answered, the client retries without end.
   */
  readonly connectTimeoutMs?: number | undefined;
  /**
   * The device's monotonic clock. It may be wrong by any amount. Default `performance`. One that stops while the device
   * sleeps needs `wallOffsetMs`, or an act can run after it has expired.
   */
  readonly clock?: Clock | undefined;
}

/** One agent. A handler that throws fails only its message. */
export interface AgentOptions<Message = unknown> {
  /** One of the mesh's `remoteKinds`. */
  readonly kind: string;
  /** The agent is `kind:key`. */
  readonly key: string;
  /** Overrides the gateway's. */
  readonly joinToken?: string | undefined;
  /** The capabilities to ask for. */
  readonly capabilities?: readonly string[] | undefined;
  /** Up to 16 labels, by which `find` and `where` select it. They replace those of its earlier joins. */
  readonly tags?: Readonly<Record<string, string | number | boolean>> | undefined;
  /** Handles the calls of `mesh.get` and `mesh.all`, and messages of the form `[action, ...args]`. */
  readonly actions?: Readonly<Record<string, DeviceAction>> | undefined;
  /** Prepares any other message; a call arrives as `[action, ...args]`. Its result is the READY answer. */
  receive?(message: Message, ctx: DeviceContext): unknown;
  /** Runs at T, or after `receive` for a call without one. Without `receive`, it also handles plain tells and asks. */
  act?(message: Message, ctx: DeviceContext): unknown;
  /** Where one-way calls wait for the mesh. */
  readonly queue?: QueueOptions | undefined;
  /** Work that waits in the device's own queues, for heartbeats. */
  queueDepth?(): number;
  /**
   * Called when the link's status changes, and after each failed attempt at the first join. Without it, an error that
   * closes the link goes to `console.error`.
   */
  onStatus?(status: LinkStatus, error?: Error): void;
  /** Gives up joining, or closes the link. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of `joinMesh`. */
export interface JoinOptions<Message = unknown> extends GatewayOptions, AgentOptions<Message> {}

/** Options of `link.get`. */
export interface LinkCallOptions {
  /**
   * The call rejects with MESH_TIMEOUT after this time, ms; its action may still have run. By default it waits without
   * limit while the link is offline, and 30,000 once it is sent.
   */
  readonly timeoutMs?: number | undefined;
  /** Rejects the call with the signal's reason; its action may still run. */
  readonly signal?: AbortSignal | undefined;
}

/** A joined agent. `Kinds` is the type of the mesh's `kinds` module. */
export interface Link<Kinds = UntypedKinds> extends AsyncDisposable {
  /** `kind:key` */
  readonly address: string;
  /** In hex. */
  readonly publicKey: string;
  /** The capabilities that the mesh granted. */
  readonly capabilities: readonly string[];
  readonly status: LinkStatus;
  /** Resolves when the link has closed: to the error, unless the device closed it. */
  readonly closed: Promise<Error | undefined>;
  /**
   * A handle of a named agent. A call waits while the link is offline, and runs at most once. It rejects with what the
   * action threw, with MESH_FORBIDDEN, or with MESH_CALL_UNCERTAIN if the mesh restarted meanwhile.
   */
  get<Name extends KindName<Kinds>>(
    kind: Name,
    key: string,
    options?: LinkCallOptions,
  ): GroupHandle<KindAt<Kinds, Name>, "one">;
  /** A call resolves once it is in the link's queue. Rejects with MESH_QUEUE_FULL and MESH_QUEUE_STORE. */
  get<Name extends KindName<Kinds>>(
    kind: Name,
    key: string,
    options: { readonly oneWay: true },
  ): OneWayHandle<KindAt<Kinds, Name>, Promise<void>>;
  /** Gives one-way calls up to 5 s, leaves the mesh, and drops the acts that wait for T. The key stays enrolled. */
  close(): Promise<void>;
}

/** Many agents on one connection, which is open while there are any. */
export interface Gateway<Kinds = UntypedKinds> extends AsyncDisposable {
  /** Joins an agent, as `joinMesh` does. A refusal affects no other agent. */
  join<Message = unknown>(options: AgentOptions<Message>): Promise<Link<Kinds>>;
  /** Closes all links. */
  close(): Promise<void>;
}
