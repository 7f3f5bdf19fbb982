import type { Clock } from "../api/actor/ports.ts";
import type { FrameTransport } from "../api/mesh/node-api.ts";
import { PayloadCodec } from "../mailbox/payload.ts";
import type { Scheduler } from "../platform/scheduler.ts";
import type { NodeEndpoint } from "./gateway/node-endpoint.ts";
import { BufferPool, behind } from "./transport/buffer-pool.ts";
import { streamedSubject } from "./transport/frame-stream.ts";
import type { NodeBus } from "./transport/node-bus.ts";
import { type LinkWord, NodeLink } from "./transport/node-link.ts";
import { NodeKind, type NodeMessage } from "./transport/node-message.ts";

/** Maximum messages per frame. Each frame costs a signature, and a stream drops whole frames. */
const FRAME_MESSAGES: Readonly<Record<FrameTransport, number>> = { core: 1_024, jetstream: 256 };

/**
 * Delay for non-urgent acknowledgements of frames and messages, ms. They may be piggybacked in the meantime, which
 * saves a signature.
 */
const OWED_MS = 10;
/** Acknowledge at once after this many frames, a quarter of the sender's window. */
const MOST_UNTOLD = 16;

/** One incarnation of another node. */
export interface Peer {
  readonly key: string;
  readonly name: string;
  readonly incarnation: string;
  readonly link: NodeLink<Uint8Array>;
  /** Link generation. Both ends reset together, and messages of an older generation are ignored. */
  readonly generation: number;
  heardMs: number;
}

export interface NodePeersPorts {
  readonly name: string;
  /** This node's current incarnation. */
  readonly incarnation: () => string;
  readonly frames: FrameTransport;
  readonly bus: NodeBus;
  readonly side: NodeEndpoint;
  readonly clock: Clock;
  readonly soon: (act: () => void) => void;
  readonly later: Scheduler;
  /** Called for a new link. The peer knows nothing about this node yet. */
  readonly onMet: (peer: Peer) => void;
}

type Word = LinkWord<Uint8Array>;
/** The payload comes last, so that up to half a megabyte is not copied twice. */
type Said = readonly [
  from: string,
  to: string,
  generation: number,
  word: Word,
  payload: Uint8Array,
];

const NOTHING = new Uint8Array(0);

/** The links to the other nodes, and the traffic on them. */
export class NodePeers {
  readonly #ports: NodePeersPorts;
  readonly #codec = new PayloadCodec();
  readonly #memory = new BufferPool();
  readonly #peers = new Map<string, Peer>();
  /** By node: the generation of its last link. */
  readonly #generations = new Map<string, number>();
  readonly #wanted = new Set<string>();
  #pumping = false;
  readonly #pumpNow = (): void => this.#pump();
  /** Nodes with a delayed acknowledgement pending. */
  readonly #owing = new Set<string>();

  constructor(ports: NodePeersPorts) {
    this.#ports = ports;
    ports.side.wanted = (key) => this.#want(key);
    ports.side.owes = (key) => this.#owe(key);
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

  get isTalking(): boolean {
    const { side } = this.#ports;
    return this.all.some(({ key, link }) => link.waiting > 0 || side.has(key));
  }

  /** Opens a link to a node unless one exists. */
  meet(key: string, node: Pick<Peer, "name" | "incarnation">): void {
    if (!this.#peers.has(key)) this.#begin(key, node, (this.#generations.get(key) ?? 0) + 1);
  }

  #begin(key: string, node: Pick<Peer, "name" | "incarnation">, generation: number): Peer {
    const { name, incarnation } = node;
    const heardMs = this.#ports.clock.nowMs();
    const link = new NodeLink<Uint8Array>((payload) => this.#memory.takeBack(payload));
    const peer = { key, name, incarnation, link, generation, heardMs };
    this.#peers.set(key, peer);
    this.#generations.set(key, generation);
    this.#ports.onMet(peer);
    this.#want(key);
    return peer;
  }

  part(key: string): void {
    this.#peers.delete(key);
    this.#ports.side.gone(key);
  }

  /** Sends pings and retransmissions. They bypass the stream, which may be what lost the frame. */
  tick(nowMs: number): void {
    for (const peer of this.#peers.values()) {
      for (const word of peer.link.tick(nowMs)) this.#say(peer, word);
      if (this.#ports.side.has(peer.key)) this.#want(peer.key);
    }
  }

  #want(key: string): void {
    this.#wanted.add(key);
    if (this.#pumping) return;
    this.#pumping = true;
    this.#ports.soon(this.#pumpNow);
  }

  #owe(key: string): void {
    if (this.#owing.size === 0)
      this.#ports.later(OWED_MS, () => {
        for (const owed of this.#owing) this.#want(owed);
        this.#owing.clear();
      });
    this.#owing.add(key);
  }

  #pump(): void {
    this.#pumping = false;
    const { side, bus, clock, frames } = this.#ports;
    const wanted = [...this.#wanted];
    this.#wanted.clear();
    if (!bus.connected) return;
    for (const key of wanted) {
      const peer = this.#peers.get(key);
      if (peer === undefined) continue;
      const most = bus.maxBytes / 2;
      const words = peer.link.pump(clock.nowMs(), () =>
        this.#written(side.next(key, FRAME_MESSAGES[frames], most)),
      );
      for (const word of words) this.#say(peer, word, frames === "jetstream");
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
    const length = this.#codec.encode(messages);
    return this.#codec.bytes.slice(0, length);
  }

  /** Decodes a payload. Agent messages are decoded in place, since they are copied on; others may be retained. */
  #read(payload: Uint8Array): readonly NodeMessage[] {
    const messages = this.#codec.decodeInPlace(payload) as readonly NodeMessage[];
    if (messages.every(([kind]) => kind === NodeKind.MESSAGES || kind === NodeKind.DONE))
      return messages;
    return this.#codec.decodeBytes(payload) as readonly NodeMessage[];
  }

  #say({ name, incarnation, generation }: Peer, word: Word, isStreamed = false): void {
    const { bus, name: self, incarnation: own } = this.#ports;
    const payload = word.kind === "frame" ? word.frame.payload : NOTHING;
    const said: Said = [own(), incarnation, generation, withPayload(word, NOTHING), NOTHING];
    const subject = isStreamed ? streamedSubject(self, name) : `link.${self}.${name}`;
    bus.publish(subject, this.#codec.encodeAhead(said, payload.length), (parts) =>
      behind(parts, payload),
    );
  }

  #onLink(bytes: Uint8Array, isStreamed: boolean): void {
    const { side, clock, frames, incarnation: own } = this.#ports;
    const [from, to, generation, word, carried] = this.#codec.decodeInPlace(bytes) as Said;
    if (to !== own()) return;
    let peer = this.all.find(({ incarnation }) => incarnation === from);
    if (peer === undefined || generation < peer.generation) return;
    if (generation > peer.generation) {
      // The peer had considered this node lost, so everything in flight between them is gone.
      this.part(peer.key);
      peer = this.#begin(peer.key, peer, generation);
    }
    peer.heardMs = clock.nowMs();
    const { key, link } = peer;
    const wasFull = !link.hasRoom;
    const { words, payloads } = link.take(withPayload(word, carried), clock.nowMs());
    for (const answer of words) this.#say(peer, answer);
    // The frame bypassed the stream, which may be down, so the acknowledgement bypasses it too.
    const ack =
      word.kind === "frame" && !isStreamed && frames === "jetstream" ? link.owedWord() : null;
    if (ack !== null) this.#say(peer, { kind: "ack", ack });
    const offsetMs = link.clock?.offsetMs ?? 0;
    for (const payload of payloads) side.receive(key, this.#read(payload), offsetMs);
    if (link.untold >= MOST_UNTOLD || (wasFull && link.hasRoom)) this.#want(key);
    else if (link.untold > 0) this.#owe(key);
  }
}

function withPayload(word: Word, payload: Uint8Array): Word {
  return word.kind === "frame" ? { ...word, frame: { ...word.frame, payload } } : word;
}
