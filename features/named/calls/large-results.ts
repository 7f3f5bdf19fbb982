/** Results that do not fit a message. The worker keeps their bytes, and the caller's main thread fetches them in parts. */

import type { ControlSender } from "../../../actors/messaging/control-sender.ts";
import type { ThreadContext } from "../../../actors/thread/context.ts";
import type { ResultPartRequest } from "../../../actors/thread/control-requests.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Answer } from "../../../base/api/actor/result.ts";
import type { EventPlace, LargeReply } from "../../../base/api/named/call.ts";
import { getOrCreate } from "../../../base/coordination/primitives/bounded-map.ts";
import { SerialTasks } from "../../../base/platform/promises.ts";
import { MAX_STATE_BYTES } from "../state/record.ts";
import type { StateCodec } from "../state/state-codec.ts";

/** Bytes reserved in a reply for everything other than the result or its part. */
export const ENVELOPE_BYTES = 256;
/** Maximum bytes of results that one worker keeps for callers to fetch. */
const MAX_KEPT_BYTES = 256 * 1024 * 1024;
/** A result that is not asked for during one such period is dropped, ms. */
const KEEP_MS = 30_000;
/** How many parts of one result are requested at a time, and the timeout of each request in ms. */
const [WINDOW, PART_MS] = [4, 10_000];

/** Results of an operation are not wrapped, so a large one is an object with this key. */
const LARGE_OUTCOME = "\0large";

/** A worker asks main to fetch a result for one of its actions. */
export interface FetchRequest {
  readonly type: "fetch result";
  readonly target: number;
  readonly reply: LargeReply;
}

interface KeptResult {
  readonly id: string;
  readonly bytes: Buffer;
  readers: number;
  isUsed: boolean;
}

/** The {@link LargeReply} in an answer; undefined if the answer contains the result itself. */
export function largeReplyOf(answer: Answer): LargeReply | undefined {
  const reply = answer.state === 1 ? (answer.value as Partial<LargeReply> | null) : undefined;
  return typeof reply === "object" && reply?.large !== undefined
    ? (reply as LargeReply)
    : undefined;
}

/** The {@link LargeReply} in one agent's result of `all`; undefined if that is the result itself. */
export function largeOutcomeOf(result: unknown): LargeReply | undefined {
  return typeof result === "object" && result !== null
    ? Reflect.get(result, LARGE_OUTCOME)
    : undefined;
}

/** On a worker: has main fetch a large result from the coordinator `target`, and returns it as an ordinary answer. */
export async function fetchedAnswer(
  {
    callMain,
    codec,
  }: { readonly codec: StateCodec; callMain(request: FetchRequest): Promise<unknown> },
  target: number,
  reply: LargeReply,
): Promise<Answer> {
  const bytes = await callMain({ type: "fetch result", target, reply });
  return { state: 1, value: codec.decode(bytes as Uint8Array) };
}

/** The encoding of a result in the thread's scratch buffer. Throws MESH_PAYLOAD_TOO_LARGE. */
export function encodeResult({ codec }: Pick<ThreadContext, "codec">, value: unknown): Uint8Array {
  const length = codec.encodeKeyed(value, "answer");
  if (length <= MAX_STATE_BYTES + ENVELOPE_BYTES) return codec.bytes.subarray(0, length);
  const text = `the result is ${length} bytes, at most ${MAX_STATE_BYTES}; return it in pages`;
  throw new MeshError("MESH_PAYLOAD_TOO_LARGE", text);
}

/** Keeps a worker's large results in memory, and serves their parts. */
export class LargeResults {
  readonly #thread: ThreadContext;
  readonly #newId: () => string;
  readonly #kept = new Map<string, KeptResult>();
  #latest: KeptResult | undefined;
  #bytes = 0;
  #isSweeping = false;

  constructor(thread: ThreadContext, newId: () => string) {
    this.#thread = thread;
    this.#newId = newId;
  }

  /** A reply that fits a message: `reply` itself, or a {@link LargeReply}. Throws MESH_PAYLOAD_TOO_LARGE and MESH_BUSY. */
  fit(reply: unknown, place: EventPlace | undefined): unknown {
    const { codec, plan } = this.#thread;
    const length = codec.encode(reply, "answer");
    if (length <= plan.maxPayloadBytes) return reply;
    return { ...this.keep(encodeResult(this.#thread, reply)), ...place };
  }

  /** Like {@link fit}, for one agent's result in `all`: see {@link largeOutcomeOf}. */
  fitOutcome(result: unknown): unknown {
    const { codec, plan } = this.#thread;
    const length = codec.encode(result, "answer");
    if (length <= plan.maxPayloadBytes) return result;
    return { [LARGE_OUTCOME]: this.keep(encodeResult(this.#thread, result)) };
  }

  /** Keeps a copy until it has been fetched. Throws MESH_BUSY. */
  keep(bytes: Uint8Array): LargeReply {
    // Equal results share one copy, because many browser pages that open at once read the same value.
    if (this.#latest?.bytes.equals(bytes) !== true) {
      if (this.#bytes > MAX_KEPT_BYTES) {
        const text = `this worker reached its limit of ${MAX_KEPT_BYTES} bytes of large results that callers have not fetched yet; retry later`;
        throw new MeshError("MESH_BUSY", text);
      }
      this.#latest = { id: this.#newId(), bytes: Buffer.from(bytes), readers: 0, isUsed: true };
      this.#kept.set(this.#latest.id, this.#latest);
      this.#bytes += bytes.length;
      if (!this.#isSweeping) this.#sweep();
    }
    const kept = this.#latest as KeptResult;
    kept.readers++;
    kept.isUsed = true;
    return { large: kept.id, length: bytes.length };
  }

  /** Returns a byte range of a kept result. The reply has no `bytes` if the result has been dropped. */
  part({ id, from, to }: ResultPartRequest): { readonly bytes?: Uint8Array } {
    const kept = this.#kept.get(id);
    if (kept === undefined) return {};
    kept.isUsed = true;
    if (to >= kept.bytes.length && --kept.readers === 0) this.#drop(kept);
    return { bytes: kept.bytes.subarray(from, to) };
  }

  #drop(kept: KeptResult): void {
    this.#kept.delete(kept.id);
    this.#bytes -= kept.bytes.length;
    if (this.#latest === kept) this.#latest = undefined;
  }

  #sweep(): void {
    const { wheel, ports } = this.#thread;
    for (const kept of this.#kept.values()) {
      if (!kept.isUsed) this.#drop(kept);
      kept.isUsed = false;
    }
    this.#isSweeping = this.#kept.size > 0;
    if (this.#isSweeping)
      wheel.schedule(ports.clock.nowMs() + KEEP_MS, { onTimer: () => this.#sweep() }, 0);
  }
}

/** Gets the encoded reply from the worker of the coordinator `target`. Rejects with MESH_CALL_UNCERTAIN. */
export type FetchResult = (target: number, reply: LargeReply) => Promise<Uint8Array>;

/** Makes the function with which main fetches large results from workers. */
export function resultFetcher(
  requests: Pick<ControlSender, "ask">,
  maxPayloadBytes: number,
): FetchResult {
  const partBytes = maxPayloadBytes - ENVELOPE_BYTES;
  /** One queue per coordinator. Its fetches run one after another, which limits the parts in flight. */
  const queues = new Map<number, SerialTasks>();

  async function fetchParts(
    target: number,
    { large: id, length }: LargeReply,
  ): Promise<Uint8Array> {
    const whole = new Uint8Array(length);
    let next = 0;
    const work = async (): Promise<void> => {
      while (next < length) {
        const from = next;
        next += partBytes;
        const request = { verb: "result-part", id, from, to: next } as const;
        const { bytes } = Object(await requests.ask(target, request, PART_MS));
        if (bytes === undefined) {
          const text =
            "the call has run, but its large result was lost because its worker restarted or its agent moved; read the result again";
          throw new MeshError("MESH_CALL_UNCERTAIN", text);
        }
        whole.set(bytes, from);
      }
    };
    await Promise.all(Array.from({ length: WINDOW }, work));
    return whole;
  }

  return function fetch(target, reply) {
    const fetches = getOrCreate(queues, target, () => new SerialTasks());
    return fetches.run(() => fetchParts(target, reply));
  };
}
