import { createUpTo } from "./stream-limits.ts";

/** Size limit of the stream for all nodes together, if the account has room. The oldest frames are dropped beyond it. */
const STREAM_BYTES = 64 * 1024 * 1024;
/** Maximum age of a frame in the stream, ms. The sender has resent an older one long before. */
const FRAME_MS = 10_000;
/** The server deletes a node's consumer after this much inactivity, ms. */
const LISTENER_MS = 60_000;

const NS_PER_MS = 1e6;

/** The part of the NATS client's JetStream manager that is used. */
export interface JetStreamAdmin {
  readonly streams: {
    info(name: string): Promise<unknown>;
    add(config: { name: string }): Promise<unknown>;
  };
  readonly consumers: {
    info(stream: string, name: string): Promise<unknown>;
    add(stream: string, config: object): Promise<unknown>;
  };
}

/**
 * The JetStream stream that carries frames and acknowledgements between nodes when `nodes.frames` selects it, and this
 * node's consumer. Frames sent to a disconnected node are delivered when it reconnects.
 *
 * The stream is in server memory and uses no JetStream acknowledgements in either direction. The sender keeps each
 * frame until the receiving node has it (`link.ts`), and the link's window limits the frames in flight.
 */
export class FrameStream {
  /** The subject that other nodes publish to for this node. */
  readonly subject: string;
  /** The subject that the server delivers to. Each message keeps its original subject. */
  readonly inbox: string;
  readonly #name: string;
  readonly #prefix: string;
  readonly #node: string;
  readonly #replicas: number;

  constructor(mesh: string, node: string, replicas: number) {
    this.#name = `${mesh}-frames`;
    this.#prefix = `mesh30k.${mesh}.`;
    this.#node = node;
    this.#replicas = replicas;
    this.subject = streamedSubject("*", node);
    this.inbox = `${this.#prefix}frames.${node}`;
  }

  /** Creates the stream and consumer if missing. Rejects if JetStream does not answer or lacks the memory. */
  async open({ streams, consumers }: JetStreamAdmin): Promise<void> {
    if (await consumers.info(this.#name, this.#node).then(Boolean, () => false)) return;
    const config = {
      name: this.#name,
      subjects: [this.#prefix + streamedSubject("*", "*")],
      storage: "memory",
      max_age: FRAME_MS * NS_PER_MS,
      num_replicas: this.#replicas,
    };
    await streams
      .info(this.#name)
      .catch(() => createUpTo(STREAM_BYTES, (limit) => streams.add({ ...config, ...limit })));
    await consumers.add(this.#name, {
      durable_name: this.#node,
      filter_subject: this.#prefix + this.subject,
      deliver_subject: this.inbox,
      deliver_policy: "new",
      ack_policy: "none",
      inactive_threshold: LISTENER_MS * NS_PER_MS,
    });
  }
}

/** The subject for streamed frames from one node to another. */
export function streamedSubject(from: string, to: string): string {
  return `link.${from}.${to}.stream`;
}
