/**
 * Orders to change a module's agents over to another version, from main to the worker that runs them, over the port
 * whose end says that the thread is gone: a thread that ends answers nothing, and its successor begins with the version
 * that holds then.
 */
import type { MessagePort } from "node:worker_threads";
import type { SavedState } from "../dispatch/requests.ts";

/** What is ordered; `module` is the place of one among the mesh's. */
export type VersionOrder =
  /** All of its agents change over, or none. */
  | { readonly step: "forward"; readonly module: number; readonly url: string }
  /** To the version of before, whatever that costs; `unreadable` is what this thread had said of the way forward. */
  | {
      readonly step: "back";
      readonly module: number;
      readonly url: string;
      readonly unreadable: readonly SavedState[];
    }
  /** The version that runs stays: nothing is kept any more to go back to. */
  | { readonly step: "settle" };

/** What has changed over. */
export interface Changed {
  readonly agents: number;
  /** As they were, where the older version cannot read what the newer one writes. */
  readonly unreadable: readonly SavedState[];
}

/** What came of it, or why nothing did. */
export type VersionReply = Changed | { readonly why: string };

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

/** Gives the order; undefined when the thread has ended without an answer. A worker that is too slow has failed. */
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

/** Carries out an order. */
export type ChangeVersion = (order: VersionOrder) => Promise<Changed>;

/** Hears orders from now on; they are carried out, one after the other, once what it returns is told how. */
export function serveVersions(port: MessagePort): (change: ChangeVersion) => void {
  let begin: (change: ChangeVersion) => void = () => {};
  const begun = new Promise<ChangeVersion>((resolve) => {
    begin = resolve;
  });
  let last: Promise<unknown> = begun;
  port.on("message", ({ kind, id, order }: Order) => {
    if (kind !== "version") return;
    last = last
      .then(() => begun)
      .then((change) => change(order))
      .then(
        (changed): VersionReply => changed,
        (error: Error): VersionReply => ({ why: error.message }),
      )
      .then((reply) => port.postMessage({ kind: "versioned", id, reply } satisfies Ordered));
  });
  port.unref();
  return begin;
}
