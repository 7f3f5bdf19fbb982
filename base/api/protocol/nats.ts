/**
 * The join protocol over core NATS (docs/join-protocol.md). NATS may drop messages, so each one starts with its number,
 * and a gap ends the connection. A message without a frame ends it too, which includes the server's "no responders".
 */

/** The subjects of one mesh. */
export interface JoinSubjects {
  /** A device sends its first frame here, and one of the nodes takes it. */
  readonly connect: string;
  /** A device's own subject starts with this. */
  readonly device: string;
  /** A node's subject for one connection starts with this. */
  readonly node: string;
}

/** The subjects of the mesh with this name. */
export function joinSubjects(mesh: string): JoinSubjects {
  const prefix = `mesh30k-join.${mesh}`;
  return { connect: `${prefix}.connect`, device: `${prefix}.device.`, node: `${prefix}.node.` };
}

const NUMBER_BYTES = 4;
const encoder = new TextEncoder();

/** Numbers the messages of one end of a connection, and checks those of the other. */
export class Sequence {
  #sent = 0;
  #received = 0;

  /** The next message to send. */
  wrap(frame: string | Uint8Array): Uint8Array {
    const bytes = typeof frame === "string" ? encoder.encode(frame) : frame;
    const message = new Uint8Array(NUMBER_BYTES + bytes.length);
    new DataView(message.buffer).setUint32(0, this.#sent++, true);
    message.set(bytes, NUMBER_BYTES);
    return message;
  }

  /** The frame of a message that was received; otherwise why the connection is over. */
  unwrap(message: Uint8Array): Uint8Array | "closed" | "gap" {
    if (message.length <= NUMBER_BYTES) return "closed";
    const number = new DataView(message.buffer, message.byteOffset).getUint32(0, true);
    return number === this.#received++ >>> 0 ? message.subarray(NUMBER_BYTES) : "gap";
  }
}
