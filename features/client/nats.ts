/** `mesh-30k/client/nats`: joins a mesh of several nodes through their NATS server. */
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { joinSubjects, Sequence } from "../../base/api/protocol/nats.ts";
import type { Transport } from "./transport.ts";

/** What the transport uses of a connection of `@nats-io/transport-node` or `@nats-io/nats-core`. */
export interface NatsLike {
  publish(subject: string, data: Uint8Array, options?: { reply: string }): void;
  subscribe(
    subject: string,
    options: {
      callback(error: Error | null, message: { data: Uint8Array; reply?: string }): void;
    },
  ): { unsubscribe(): void };
  status(): AsyncIterable<{ type: string }>;
  isClosed(): boolean;
}

/** The options of {@link natsTransport}. */
export interface NatsTransportOptions {
  /** The mesh's name, `nodes.mesh`. Default "mesh". */
  readonly mesh?: string;
  /** Puts this device's subjects below `mesh30k-join.MESH.device.INBOX`, so that NATS permissions can name them. */
  readonly inbox?: string;
}

const NAME = /^[\w-]+$/;
/** NATS keeps a node that hangs in the queue group, so any `hello` may go to that node. */
const ANSWER_MS = 2_000;
const NOTHING = new Uint8Array(0);

/**
 * A `transport` for `joinMesh` and `createGateway`. The connection stays the caller's: it reconnects by itself, and is
 * not closed here. Throws InvalidOptionError.
 *
 * @example
 * const nats = await connect({ servers: "tls://nats.example:4222", maxReconnectAttempts: -1 });
 * await joinMesh({ transport: natsTransport(nats), kind: "lamp", key: "porch", joinToken, actions });
 */
export function natsTransport(
  nats: NatsLike,
  { mesh = "mesh", inbox = "any" }: NatsTransportOptions = {},
): Transport {
  if (typeof nats?.publish !== "function")
    throw new InvalidOptionError("natsTransport", typeof nats, "an open NATS connection");
  for (const [field, name] of Object.entries({ mesh, inbox }))
    if (!NAME.test(name)) throw new InvalidOptionError(field, name, "letters, digits, - and _");
  const subjects = joinSubjects(mesh);
  const decoder = new TextDecoder();
  const open = new Set<(why: string) => void>();
  void watch(nats, (why) => {
    for (const end of [...open]) end(why);
  });
  return {
    name: `the NATS subject ${subjects.connect}`,
    answerMs: ANSWER_MS,
    connect(events) {
      const reply = `${subjects.device}${inbox}.${crypto.randomUUID()}`;
      const sequence = new Sequence();
      let node: string | undefined;
      let subscription: { unsubscribe(): void } | undefined;
      const end = (why: string, isFinal = nats.isClosed()): void => {
        if (!open.delete(end)) return;
        attempt(() => subscription?.unsubscribe());
        if (node !== undefined) attempt(() => nats.publish(node as string, NOTHING));
        queueMicrotask(() => events.close(why, isFinal));
      };
      const callback = (error: Error | null, message: { data: Uint8Array; reply?: string }) => {
        if (error) return end(error.message);
        const frame = sequence.unwrap(message.data);
        if (frame === "gap") return end("NATS has dropped a message");
        if (frame === "closed") return end(node ? "its node has closed it" : "no node answered");
        if (message.reply?.startsWith(subjects.node)) node ??= message.reply;
        events.frame(decoder.decode(frame));
      };
      open.add(end);
      const problem = attempt(() => {
        subscription = nats.subscribe(reply, { callback });
      });
      if (problem === undefined) queueMicrotask(() => events.open());
      else end(problem);
      return {
        send(frame) {
          if (!open.has(end)) return;
          const to = node ?? subjects.connect;
          const problem = attempt(() => nats.publish(to, sequence.wrap(frame), { reply }));
          if (problem !== undefined) end(problem);
        },
        close: () => end("closed"),
      };
    },
  };
}

/** Messages are lost while the connection is down, and the last of them leaves no gap. */
async function watch(nats: NatsLike, onLoss: (why: string) => void): Promise<void> {
  try {
    for await (const { type } of nats.status())
      if (type === "disconnect") onLoss("the NATS server does not answer");
  } catch {
    // It has closed with an error, which its owner is told.
  }
  onLoss("the NATS connection is closed");
}

/** Runs a call of the NATS client, which throws once it is closed. Returns the error's message. */
function attempt(call: () => void): string | undefined {
  try {
    call();
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}
