import type { JetStreamManager } from "./nats-messaging.ts";
import { createUpTo } from "./stream-limits.ts";

/** Size limit of the stream for all nodes together, if the account has room. The oldest frames are dropped beyond it. */
const STREAM_BYTES = 64 * 1024 * 1024;
/** Maximum age of a frame in the stream, ms. The sender has resent an older one long before. */
const FRAME_MS = 10_000;
/** The server deletes a node's consumer after this much inactivity, ms. */
const LISTENER_MS = 60_000;

const NS_PER_MS = 1e6;

/**
 * Creates, if missing, the JetStream stream that carries frames and acknowledgements between nodes when `nodes.frames`
 * selects it, and this node's consumer. Frames sent to a disconnected node are delivered when it reconnects. Rejects if
 * JetStream does not answer or lacks the memory.
 *
 * The stream is in server memory and uses no JetStream acknowledgements in either direction. The sender keeps each
 * frame until the receiving node has it (`link.ts`), and the link's window limits the frames in flight.
 */
export async function openFrameStream(
  { streams, consumers }: JetStreamManager,
  mesh: string,
  node: string,
  replicas: number,
): Promise<void> {
  const name = `${mesh}-frames`;
  const prefix = `mesh30k.${mesh}.`;
  if (await consumers.info(name, node).then(Boolean, () => false)) return;
  const config = {
    name,
    subjects: [prefix + streamedSubject("*", "*")],
    storage: "memory" as const,
    max_age: FRAME_MS * NS_PER_MS,
    num_replicas: replicas,
  };
  await streams
    .info(name)
    .catch(() => createUpTo(STREAM_BYTES, (limit) => streams.add({ ...config, ...limit })));
  await consumers.add(name, {
    durable_name: node,
    filter_subject: prefix + streamedSubject("*", node),
    deliver_subject: frameInbox(mesh, node),
    deliver_policy: "new",
    ack_policy: "none",
    inactive_threshold: LISTENER_MS * NS_PER_MS,
  });
}

/** The subject that the server delivers a node's frames to. Each message keeps its original subject. */
export function frameInbox(mesh: string, node: string): string {
  return `mesh30k.${mesh}.frames.${node}`;
}

/** The subject for streamed frames from one node to another. */
export function streamedSubject(from: string, to: string): string {
  return `link.${from}.${to}.stream`;
}
