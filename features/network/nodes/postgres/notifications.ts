/**
 * Messages as PostgreSQL notifications. A payload is text of less than 8,000 bytes, so a message travels in parts:
 *
 *   SENDER NUMBER INDEX COUNT SUBJECT BASE64
 *
 * The message's number and the part's index make each payload unique. The server would merge equal ones.
 */
import { hash } from "node:crypto";

/** Bytes of a message in one part. In base64 they leave 400 bytes for the other fields. */
const PART_BYTES = 5_700;

/** A message between nodes. `sender` identifies one process, and `number` one of its messages. */
export interface NotifiedMessage {
  readonly sender: string;
  readonly number: number;
  readonly subject: string;
  readonly bytes: Uint8Array;
}

/**
 * The channel of a subject. It omits the second token, the only one that may be `*` in a subscription. It is a hash
 * because a channel's name has at most 63 bytes.
 */
export function channelOf(mesh: string, subject: string): string {
  const tokens = subject.split(".").toSpliced(1, 1);
  return `mesh30k_${hash("sha256", [mesh, ...tokens].join(".")).slice(0, 32)}`;
}

/** The payloads of a message, in order. */
export function payloadsOf({ sender, number, subject, bytes }: NotifiedMessage): string[] {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const count = Math.max(1, Math.ceil(bytes.length / PART_BYTES));
  return Array.from({ length: count }, (_, index) => {
    const data = buffer.toString("base64", index * PART_BYTES, (index + 1) * PART_BYTES);
    return `${sender} ${number} ${index} ${count} ${subject} ${data}`;
  });
}

/**
 * Returns a function that takes a connection's payloads, and returns a message at its last part. The server delivers a
 * transaction's notifications together, so at most one message is incomplete. Other payloads are ignored.
 */
export function messageAssembler(): (payload: string) => NotifiedMessage | undefined {
  let parts: Buffer[] = [];
  return (payload) => {
    const [sender, number, index, count, subject, data] = payload.split(" ");
    if (index === "0") parts = [];
    if (data === undefined || Number(index) !== parts.length) return undefined;
    parts.push(Buffer.from(data, "base64"));
    if (parts.length < Number(count)) return undefined;
    return { sender, number: Number(number), subject, bytes: Buffer.concat(parts.splice(0)) };
  };
}
