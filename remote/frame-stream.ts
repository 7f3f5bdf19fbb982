/** Of the frames of all nodes together; beyond that the oldest go. */
const STREAM_BYTES = 64 * 1024 * 1024;
/** A frame that is older has long been sent again, ms. */
const FRAME_MS = 10_000;
/** The server forgets how far a node had got that has not listened for so long, ms. */
const LISTENER_MS = 60_000;

const NS_A_MS = 1e6;

/** What is needed of the client's manager of JetStream. */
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
 * The stream of JetStream that frames between nodes and their acknowledgements go through where `nodes.frames` says so,
 * and one node's place in it: what is said to a node while it is not connected comes when it is back.
 *
 * It is in the server's memory, and nobody waits for the server's acknowledgement, nor the server for one: a frame
 * is kept by its sender until the other node has it (`link.ts`), and the link's window bounds what is on its way.
 */
export class FrameStream {
  /** At which the others say what is for this node. */
  readonly subject: string;
  /** Where the server hands that on, each word under the subject at which it was said. */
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

  /** Makes what the server has not, or no more. Rejects when JetStream does not answer, or has no memory for it. */
  async open({ streams, consumers }: JetStreamAdmin): Promise<void> {
    if (await consumers.info(this.#name, this.#node).then(Boolean, () => false)) return;
    const config = {
      name: this.#name,
      subjects: [this.#prefix + streamedSubject("*", "*")],
      storage: "memory",
      max_bytes: STREAM_BYTES,
      max_age: FRAME_MS * NS_A_MS,
      num_replicas: this.#replicas,
    };
    await streams.info(this.#name).catch(() => streams.add(config));
    await consumers.add(this.#name, {
      durable_name: this.#node,
      filter_subject: this.#prefix + this.subject,
      deliver_subject: this.inbox,
      deliver_policy: "new",
      ack_policy: "none",
      inactive_threshold: LISTENER_MS * NS_A_MS,
    });
  }
}

/** At which one node says to another what is to go through the stream. */
export function streamedSubject(from: string, to: string): string {
  return `link.${from}.${to}.stream`;
}
