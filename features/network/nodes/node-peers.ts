import type { FrameTransport } from "../../../base/api/mesh/node-api.ts";
import { PayloadCodec } from "../../../mailbox/values/payload.ts";
import type { NodeParts } from "./node-parts.ts";
import { BufferPool, behind } from "./transport/buffer-pool.ts";
import { streamedSubject } from "./transport/frame-stream.ts";
import { type LinkPacket, NodeLink } from "./transport/node-link.ts";
import { NodeKind, type NodeMessage } from "./transport/node-message.ts";

/** Maximum messages per frame. Each frame costs a signature, and a stream drops whole frames. */
const FRAME_MESSAGES: Readonly<Record<FrameTransport, number>> = { core: 1_024, jetstream: 256 };

/**
 * Delay for non-urgent acknowledgements of frames and messages, ms. They may be piggybacked in the meantime, which
 * saves a signature.
 */
const ACK_DELAY_MS = 10;
/** Acknowledge at once after this many frames, a quarter of the sender's window. */
const MAX_UNACKNOWLEDGED = 16;

/** One incarnation of another node. */
export interface Peer {
  readonly key: string;
  readonly name: string;
  readonly incarnation: string;
  /** This node's incarnation when the link began. */
  readonly ownIncarnation: string;
  readonly link: NodeLink<Uint8Array>;
  /** A counter that grows each time the link is reset. Both ends reset together, and ignore older generations. */
  readonly generation: number;
  heardMs: number;
}

export interface NodePeersPorts
  extends NodeParts<"name" | "bus" | "endpoint" | "clock" | "soon" | "later"> {
  /** This node's current incarnation. */
  readonly incarnation: () => string;
  readonly frames: FrameTransport;
  /** Called for a new link. The peer knows nothing about this node yet. */
  readonly onLinked: (peer: Peer) => void;
}

type Packet = LinkPacket<Uint8Array>;
/** What a link publishes. The payload comes last, so that up to half a megabyte is not copied twice. */
type Envelope = readonly [
  from: string,
  to: string,
  generation: number,
  packet: Packet,
  payload: Uint8Array,
];

const NOTHING = new Uint8Array(0);

/** The links to the other nodes, and the traffic on them. */
export class NodePeers {
  readonly #ports: NodePeersPorts;
  readonly #codec = PayloadCodec.raw();
  readonly #memory = new BufferPool();
  readonly #peers = new Map<string, Peer>();
  /** By node: the generation of its last link. */
  readonly #generations = new Map<string, number>();
  readonly #wanted = new Set<string>();
  #pumping = false;
  #isMuted = false;
  readonly #pumpNow = (): void => this.#pump();
  /** Nodes with a delayed acknowledgement pending. */
  readonly #delayedAcks = new Set<string>();

  constructor(ports: NodePeersPorts) {
    this.#ports = ports;
    ports.endpoint.wanted = (key) => this.#want(key);
    ports.endpoint.onAcksPending = (key) => this.#scheduleAck(key);
    ports.bus.subscribe(`link.*.${ports.name}`, (bytes) => this.#onLink(bytes, false));
    // Subscribe to both transports, whichever one this node sends on.
    ports.bus.subscribe(streamedSubject("*", ports.name), (bytes) => this.#onLink(bytes, true));
  }

  get all(): readonly Peer[] {
    return [...this.#peers.values()];
  }

  get(key: string): Peer | undefined {
    return this.#peers.get(key);
  }

  get isSending(): boolean {
    const { endpoint } = this.#ports;
    return this.all.some(({ key, link }) => link.waiting > 0 || endpoint.gateway.has(key));
  }

  /** Opens a link to a node unless one exists. */
  openLink(key: string, node: Pick<Peer, "name" | "incarnation">): void {
    if (!this.#peers.has(key)) this.#begin(key, node, (this.#generations.get(key) ?? 0) + 1);
  }

  #begin(key: string, node: Pick<Peer, "name" | "incarnation">, generation: number): Peer {
    const { name, incarnation } = node;
    const heardMs = this.#ports.clock.nowMs();
    const link = new NodeLink<Uint8Array>((payload) => this.#memory.release(payload));
    const ownIncarnation = this.#ports.incarnation();
    const peer = { key, name, incarnation, ownIncarnation, link, generation, heardMs };
    this.#peers.set(key, peer);
    this.#generations.set(key, generation);
    this.#ports.onLinked(peer);
    this.#want(key);
    return peer;
  }

  /** Sends nothing from now on, so that the other nodes treat what is in flight as they would after a crash. */
  mute(): void {
    this.#isMuted = true;
  }

  dropPeer(key: string): void {
    this.#peers.delete(key);
    this.#ports.endpoint.onNodeGone(key);
  }

  /**
   * Drops all links, because this node has a new incarnation. The other nodes begin their links to it at the first
   * generation, and a higher one here would discard what they send first.
   */
  dropAll(): void {
    for (const { key } of this.all) this.dropPeer(key);
    this.#generations.clear();
  }

  /** Sends pings and retransmissions. They bypass the JetStream stream of frames, which may be what lost the frame. */
  tick(nowMs: number): void {
    for (const peer of this.#peers.values()) {
      for (const packet of peer.link.tick(nowMs)) this.#send(peer, packet);
      if (this.#ports.endpoint.gateway.has(peer.key)) this.#want(peer.key);
    }
  }

  #want(key: string): void {
    this.#wanted.add(key);
    if (this.#pumping) return;
    this.#pumping = true;
    this.#ports.soon(this.#pumpNow);
  }

  #scheduleAck(key: string): void {
    if (this.#delayedAcks.size === 0)
      this.#ports.later(ACK_DELAY_MS, () => {
        for (const owed of this.#delayedAcks) this.#want(owed);
        this.#delayedAcks.clear();
      });
    this.#delayedAcks.add(key);
  }

  #pump(): void {
    this.#pumping = false;
    const { endpoint, bus, clock, frames } = this.#ports;
    const wanted = [...this.#wanted];
    this.#wanted.clear();
    if (!bus.connected) return;
    for (const key of wanted) {
      const peer = this.#peers.get(key);
      if (peer === undefined) continue;
      const max = bus.maxBytes / 2;
      const packets = peer.link.pump(clock.nowMs(), () =>
        this.#written(endpoint.next(key, FRAME_MESSAGES[frames], max)),
      );
      for (const packet of packets) this.#send(peer, packet, frames === "jetstream");
    }
  }

  /** Encodes messages. Only the bytes are kept until they are acknowledged. */
  #written(messages: readonly NodeMessage[]): Uint8Array | undefined {
    const last = messages.at(-1);
    if (last === undefined) return undefined;
    if (last[0] === NodeKind.MESSAGES) {
      const [kind, block] = last;
      const empty: NodeMessage = [kind, NOTHING];
      const all = [...messages.slice(0, -1), empty];
      return this.#memory.join(this.#codec.encodeAhead(all, block.length), block);
    }
    return this.#codec.encodeBytes(messages);
  }

  /**
   * Decodes a payload. Agent messages are decoded without a copy, because they are copied to a lane later. Other
   * messages are copied, because their receivers may keep them.
   */
  #read(payload: Uint8Array): readonly NodeMessage[] {
    const messages = this.#codec.decodeInPlace(payload) as readonly NodeMessage[];
    if (messages.every(([kind]) => kind === NodeKind.MESSAGES || kind === NodeKind.DONE))
      return messages;
    return this.#codec.decodeBytes(payload) as readonly NodeMessage[];
  }

  #send(peer: Peer, packet: Packet, isStreamed = false): void {
    if (this.#isMuted) return;
    const { name, incarnation, ownIncarnation, generation } = peer;
    const { bus, name: self } = this.#ports;
    const payload = packet.kind === "frame" ? packet.frame.payload : NOTHING;
    const envelope: Envelope = [
      ownIncarnation,
      incarnation,
      generation,
      withPayload(packet, NOTHING),
      NOTHING,
    ];
    const subject = isStreamed ? streamedSubject(self, name) : `link.${self}.${name}`;
    bus.publish(subject, this.#codec.encodeAhead(envelope, payload.length), (parts) =>
      behind(parts, payload),
    );
  }

  #onLink(bytes: Uint8Array, isStreamed: boolean): void {
    const { endpoint, clock, frames, incarnation: incarnationNow } = this.#ports;
    const [from, to, generation, packet, carried] = this.#codec.decodeInPlace(bytes) as Envelope;
    if (to !== incarnationNow()) return;
    let peer = this.all.find(({ incarnation }) => incarnation === from);
    if (peer === undefined || generation < peer.generation) return;
    if (generation > peer.generation) {
      // The peer had considered this node lost, so everything in flight between them is gone.
      this.dropPeer(peer.key);
      peer = this.#begin(peer.key, peer, generation);
    }
    peer.heardMs = clock.nowMs();
    const { key, link } = peer;
    const wasFull = !link.hasRoom;
    const { packets, payloads } = link.take(withPayload(packet, carried), clock.nowMs());
    for (const answer of packets) this.#send(peer, answer);
    // The frame bypassed the stream, which may be down, so the acknowledgement bypasses it too.
    const ack =
      packet.kind === "frame" && !isStreamed && frames === "jetstream" ? link.takeAck() : null;
    if (ack !== null) this.#send(peer, { kind: "ack", ack });
    const { offsetMs } = link;
    for (const payload of payloads) endpoint.receive(key, this.#read(payload), offsetMs);
    if (link.unacknowledged >= MAX_UNACKNOWLEDGED || (wasFull && link.hasRoom)) this.#want(key);
    else if (link.unacknowledged > 0) this.#scheduleAck(key);
  }
}

function withPayload(packet: Packet, payload: Uint8Array): Packet {
  return packet.kind === "frame" ? { ...packet, frame: { ...packet.frame, payload } } : packet;
}
