/**
 * Commands from main that switch a worker's agents to another version of their module. They use the port that closes
 * when the thread exits: a dead thread does not reply, and its successor starts with the active version.
 */

import type { MessagePort } from "node:worker_threads";
import type { SavedState } from "../../actors/thread/control-requests.ts";
import { Deferred } from "../../base/platform/promises.ts";

/** A version command; `module` is the module's index. */
export type VersionOrder =
  /** Switches all of the module's agents, or none. */
  | { readonly step: "forward"; readonly module: number; readonly url: string }
  /** Rolls back unconditionally. `unreadable` comes from this thread's reply to the forward step. */
  | {
      readonly step: "back";
      readonly module: number;
      readonly url: string;
      readonly unreadable: readonly SavedState[];
    }
  /** Keeps the running version and discards the rollback data. */
  | { readonly step: "settle" };

/** The result of a switch. */
export interface Changed {
  readonly agents: number;
  /** The states from before the switch, for agents whose new snapshots the old version cannot read. */
  readonly unreadable: readonly SavedState[];
}

/** The result of a command, or the reason it failed. */
export type VersionReply = Changed | { readonly why: string; readonly isRefused?: boolean };

/** A new version's `configure` has not finished in time, so none of the thread's agents has switched. */
export class ConfigureTimeout extends Error {}

interface Order {
  readonly kind: "version";
  readonly id: number;
  readonly order: VersionOrder;
}

interface Ordered {
  readonly kind: "versioned";
  readonly id: number;
  readonly reply: VersionReply;
}

let lastId = 0;

/** Sends a command. Resolves to undefined if the thread exits without replying; a timeout counts as a failure. */
export function orderVersion(
  port: MessagePort,
  order: VersionOrder,
  timeoutMs: number,
): Promise<VersionReply | undefined> {
  return new Promise((resolve) => {
    const id = ++lastId;
    const end = (reply: VersionReply | undefined): void => {
      clearTimeout(timer);
      port.off("message", hear);
      port.off("close", gone);
      resolve(reply);
    };
    const hear = (message: Ordered): void => {
      if (message.kind === "versioned" && message.id === id) end(message.reply);
    };
    const gone = (): void => end(undefined);
    const timer = setTimeout(() => end({ why: `no answer within ${timeoutMs} ms` }), timeoutMs);
    port.on("message", hear);
    port.on("close", gone);
    port.postMessage({ kind: "version", id, order } satisfies Order);
    port.unref();
  });
}

/** Executes a version command. */
export type ChangeVersion = (order: VersionOrder) => Promise<Changed>;

/** Starts queuing commands. They run one at a time once the returned function has been given a handler. */
export function serveVersions(port: MessagePort): (change: ChangeVersion) => void {
  const { promise: begun, resolve: begin } = new Deferred<ChangeVersion>();
  let last: Promise<unknown> = begun;
  port.on("message", ({ kind, id, order }: Order) => {
    if (kind !== "version") return;
    last = last
      .then(() => begun)
      .then((change) => change(order))
      .then(
        (changed): VersionReply => changed,
        (error: Error): VersionReply => ({
          why: error.message,
          isRefused: error instanceof ConfigureTimeout,
        }),
      )
      .then((reply) => port.postMessage({ kind: "versioned", id, reply } satisfies Ordered));
  });
  port.unref();
  return begin;
}
