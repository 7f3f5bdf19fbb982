import { createHash } from "node:crypto";
import { types } from "node:util";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { RoutingStrategy, Verb } from "../../base/api/actor/message.ts";
import type { Trinary } from "../../base/api/actor/result.ts";
import type { CascadeStrategy } from "../../base/api/mesh/operation-api.ts";
import { fence } from "../../mailbox/fence.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { DIGEST_WORDS, OPERATION_DIGEST } from "../../mailbox/operation-frame.ts";
import { interned } from "../../mailbox/values/interned.ts";
import type { ThreadContext } from "../thread/context.ts";

/** An operation's metadata, sent with its payload; the same for all its agents. */
export interface OperationFacts {
  readonly messageId: string;
  readonly correlationId: string;
  readonly causationId: string;
  readonly strategy: RoutingStrategy;
  readonly verb: Verb;
  readonly ttlMs: number;
  readonly payloadWeight: number;
  readonly requiresCapabilities: readonly string[];
  readonly trinaryExpectation: Trinary;
  /** The encoded context of the span that it was sent in; absent if there was none. */
  readonly context?: Uint8Array;
  /** Absent for a broadcast, and in the first format of a stored operation. */
  readonly request?: OperationRequestFacts;
}

/** What the caller of an operation asked for, beyond its message. A call that joins it must ask for the same. */
export interface OperationRequestFacts {
  /** The id that the caller chose. A later operation may have it too, so agents and nodes deduplicate by `messageId`. */
  readonly id?: string;
  /** Absent for a scatter-gather. */
  readonly strategy?: CascadeStrategy;
  /** The other options that differ from their defaults, by name. Absent in a stored record that does not have them. */
  readonly options?: Readonly<Record<string, unknown>>;
  /** A hash of the selection and the required capabilities. */
  readonly selection: string;
  /** The capabilities in the selection, whose routes apply. */
  readonly capabilities?: readonly string[];
  /** T, if it was given as a date, ms since the epoch. */
  readonly dateMs?: number;
  /** The schedule of which it is an occurrence. */
  readonly schedule?: string;
  /** The id under which devices get it, if that is not `id`. A device acts at most once for each. */
  readonly idForDevices?: string;
}

/** The `operationId` of the operation with these facts. */
export function operationIdOf(facts: Pick<OperationFacts, "messageId" | "request">): string {
  return facts.request?.id ?? facts.messageId;
}

/** The payload is corrupted: its SHA-256 differs from the one that was sent. */
export class HashMismatchError extends MeshError {
  readonly expected: string;
  readonly received: string;

  constructor(expected: string, received: string) {
    super("MESH_HASH_MISMATCH", `the payload's SHA-256 is ${received}, expected ${expected}`);
    this.expected = expected;
    this.received = received;
  }
}

/** Decoded payloads that a thread caches; with more running operations, some are decoded again. */
const MAX_KEPT = 256;

/** A decoded payload of up to this many encoded bytes stays in memory until the next operation, for its shape. */
const MAX_SHAPE_BYTES = 4096;

/** A string field of up to this many characters may be a tag. */
const LONGEST_TAG = 32;

/** A cached payload, or its hash mismatch. */
interface Kept {
  readonly slot: number;
  /** Identifies this use of the slot. */
  readonly hash: number;
  readonly message: unknown;
  /** The bytes of a payload that freezing cannot protect: each agent decodes its own copy. */
  readonly encoded: Uint8Array | undefined;
  readonly facts: OperationFacts | undefined;
  readonly error: HashMismatchError | undefined;
}

/**
 * Caches operation payloads that main holds once for many agents. They are kept decoded, and frozen because all agents
 * of the thread share them. A payload's hash is checked when it is decoded, once per thread.
 */
export class SharedPayloads {
  readonly #thread: ThreadContext;
  /** By slot: only main holds payloads. */
  readonly #kept = new Map<number, Kept>();
  /** The latest one read without an error, which the next agent nearly always needs too. */
  #last: Kept | undefined;

  constructor(thread: ThreadContext) {
    this.#thread = thread;
  }

  /** The message of the OPERATION frame at `word`. Throws HashMismatchError, or when the payload is gone. */
  messageAt(words: Int32Array, word: number): unknown {
    const { message, encoded } = this.#read(words, word);
    if (encoded === undefined) return message;
    return (this.#thread.codec.decodeBytes(encoded) as unknown[])[0];
  }

  /** The operation's metadata; throws as {@link messageAt} does. */
  factsAt(words: Int32Array, word: number): OperationFacts {
    return this.#read(words, word).facts as OperationFacts;
  }

  /** Clears the cache when no operation is running. */
  forget(): void {
    this.#kept.clear();
    this.#last = undefined;
  }

  #read(words: Int32Array, word: number): Kept {
    const last = this.#last;
    const isLast =
      last !== undefined &&
      last.slot === Frame.payload(words, word) &&
      last.hash === Frame.hash(words, word);
    return isLast ? last : this.#lookUp(words, word);
  }

  #lookUp(words: Int32Array, word: number): Kept {
    const slot = Frame.payload(words, word);
    let kept = this.#kept.get(slot);
    // Compare the hash too: main may have reused the slot while the earlier operation is still in a mailbox.
    if (kept?.hash !== Frame.hash(words, word)) {
      kept = this.#decode(words, word, slot);
      if (this.#kept.size >= MAX_KEPT) this.#kept.clear();
      this.#kept.set(slot, kept);
    }
    if (kept.error !== undefined) throw kept.error;
    this.#last = kept;
    return kept;
  }

  #decode(words: Int32Array, word: number, slot: number): Kept {
    const { view, codec, hiddenClasses } = this.#thread;
    const thread = view.placement[Frame.source(words, word)];
    const hash = Frame.hash(words, word);
    const held = view.custodyWords[thread];
    const bytes = view.custodyBytes[thread];
    const frame = slot + SLOT_FRAME;
    // The payload of an ended operation is readable until main reuses its slot.
    const heldHash = Frame.hash(held, frame);
    if (heldHash !== hash && heldHash !== ~hash) throw payloadGone();
    const from = Frame.dataByte(frame);
    const payload = bytes.subarray(from, from + Math.max(0, Frame.payload(held, frame)));
    const { length } = payload;
    // Copy first, so that the decoded bytes are the checked ones even if shared memory changes in between.
    const copy = new Uint8Array((length + 7) & ~7);
    copy.set(payload);
    const at = word + OPERATION_DIGEST;
    const digest = digestOf(copy.subarray(0, length));
    if (digest.some((part, i) => part !== words[at + i])) {
      // Main may have reused the slot during the copy, which is no corruption.
      fence();
      if (Frame.hash(held, frame) !== hash) throw payloadGone();
      const error = new HashMismatchError(hexOf(words.slice(at, at + DIGEST_WORDS)), hexOf(digest));
      return { slot, hash, message: undefined, encoded: undefined, facts: undefined, error };
    }
    const [message, facts] = codec.decode(new Int32Array(copy.buffer), copy, 0, length) as [
      unknown,
      OperationFacts,
    ];
    internTags(message);
    const encoded = deepFreeze(message) ? undefined : copy.subarray(0, length);
    const decoded = { slot, hash, message, encoded, facts, error: undefined };
    const isSmall = length <= MAX_SHAPE_BYTES;
    hiddenClasses.keep(
      "payload",
      isSmall ? decoded : { ...decoded, message: {}, encoded: undefined },
    );
    return decoded;
  }
}

/** Inverts the hash of the payload in `slot`, so that readers know that its bytes may change. Call before freeing it. */
export function markPayloadEnded(words: Int32Array, slot: number): void {
  Frame.setHash(words, slot + SLOT_FRAME, ~Frame.hash(words, slot + SLOT_FRAME));
  fence();
}

function payloadGone(): MeshError {
  return new MeshError(
    "MESH_OPERATION_OVER",
    "the operation's payload is gone: the operation ended before this agent's turn",
  );
}

/** SHA-256, as eight words. */
export function digestOf(bytes: Uint8Array): Int32Array {
  const digest = createHash("sha256").update(bytes).digest();
  return new Int32Array(digest.buffer.slice(digest.byteOffset, digest.byteOffset + 32));
}

/** The hexadecimal form of such a digest. */
export function hexOf(digest: Int32Array): string {
  return Buffer.from(digest.buffer, digest.byteOffset, digest.byteLength).toString("hex");
}

/** Interns the message's short string fields, so that each agent's `switch` on one compares only addresses. */
function internTags(message: unknown): void {
  if (typeof message !== "object" || message === null) return;
  if (Object.getPrototypeOf(message) !== Object.prototype || Object.isFrozen(message)) return;
  const fields = message as Record<string, unknown>;
  for (const [key, value] of Object.entries(fields))
    if (typeof value === "string" && value.length <= LONGEST_TAG) fields[key] = interned(value);
}

/** False when the value holds a Map, Set, typed array or the like. Buffers and dates are shared though writable. */
function deepFreeze(value: unknown): boolean {
  if (typeof value !== "object" || value === null || Buffer.isBuffer(value)) return true;
  if (Object.isFrozen(value) && !ArrayBuffer.isView(value)) return true;
  const isPlain = Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype;
  if (!isPlain && !types.isDate(value)) return false;
  for (const inner of Object.values(value)) if (!deepFreeze(inner)) return false;
  Object.freeze(value);
  return true;
}
