import { USER_VALUES } from "../../../actors/thread/value-policy.ts";
import { PayloadCodec } from "../../../mailbox/values/payload.ts";
import { declareTuple } from "../../../mailbox/values/small-writer.ts";
import { checkInstance } from "./stored-classes.ts";

/** Up to this many bytes, a plain loop is faster than creating views for a native copy or comparison. */
const SHORT_BYTES = 128;

/** Encodes states and schedules exactly and without the mesh's shape table, so that any later mesh can read them. */
export class StateCodec {
  readonly #codec = new PayloadCodec(undefined, { ...USER_VALUES, onInstance: checkInstance });

  /** Encodes into a scratch buffer that the thread's next encoding overwrites; returns the length, bytes. */
  encode(value: unknown, root: string): number {
    return this.#codec.encodeKeyed(value, root);
  }

  /** A view of the scratch buffer. */
  view(length: number): Uint8Array {
    return this.#codec.bytes.subarray(0, length);
  }

  /** Encodes an array of the runtime's own, which has only items, into the scratch buffer. */
  viewOfTuple(tuple: readonly unknown[], root: string): Uint8Array {
    declareTuple(tuple);
    return this.view(this.encode(tuple, root));
  }

  /** Encodes a value into a new buffer, which the caller may keep. `root` names the value in errors. */
  copyOf(value: unknown, root: string): Uint8Array {
    return new Uint8Array(this.view(this.encode(value, root)));
  }

  /** Whether the scratch buffer equals `other` from `at` to its end. */
  equals(length: number, other: Uint8Array, at: number): boolean {
    if (other.length - at !== length) return false;
    if (length > SHORT_BYTES) return Buffer.compare(this.view(length), other.subarray(at)) === 0;
    const { bytes } = this.#codec;
    for (let i = 0; i < length; i++) if (bytes[i] !== other[at + i]) return false;
    return true;
  }

  /** Copies the scratch buffer into `target` at `at`. */
  copyTo(length: number, target: Uint8Array, at: number): void {
    const { bytes } = this.#codec;
    if (length > SHORT_BYTES) target.set(this.view(length), at);
    else for (let i = 0; i < length; i++) target[at + i] = bytes[i];
  }

  /** The state as it would be after it was stored and loaded. Throws UnsupportedValueError. */
  clone(state: unknown): unknown {
    if (typeof state !== "object" || state === null) return state;
    return this.decode(this.view(this.encode(state, "state")));
  }

  decode(encoded: Uint8Array): unknown {
    return this.#codec.decodeBytes(encoded);
  }
}
