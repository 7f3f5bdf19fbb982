import { BATCH_ROOT } from "../../../mailbox/batch.ts";
import { MESH_ID_BYTES } from "./certificate.ts";

const DOMAIN: Uint8Array = Buffer.from("mesh30k/batch/1\0", "latin1");
const HEADER_AT: number = DOMAIN.length + MESH_ID_BYTES;
/** Bytes of a batch header up to and including the root. */
export const SIGNED_HEADER_BYTES: number = BATCH_ROOT * 4 + 32;
const TARGET_AT: number = HEADER_AT + SIGNED_HEADER_BYTES;

/**
 * Builds the bytes that a batch signature covers: a domain string, the mesh id, the header with its root, and the
 * destination lane. A batch is therefore invalid on any other lane or mesh.
 */
export class SignedBatch {
  readonly bytes: Uint8Array = new Uint8Array(TARGET_AT + 4);
  readonly #view = new DataView(this.bytes.buffer);

  constructor(meshId: Uint8Array) {
    this.bytes.set(DOMAIN);
    this.bytes.set(meshId, DOMAIN.length);
  }

  /** Returns the signed bytes for this header and lane, valid until the next call. */
  of(header: Uint8Array, target: number, urgent: boolean): Uint8Array {
    this.bytes.set(header.subarray(0, SIGNED_HEADER_BYTES), HEADER_AT);
    this.#view.setUint16(TARGET_AT, target);
    this.#view.setUint16(TARGET_AT + 2, urgent ? 1 : 0);
    return this.bytes;
  }
}
