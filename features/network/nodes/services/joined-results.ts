/** The result of an operation for a call on another node. */

import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { GatherResult, ResumeOptions } from "../../../../base/api/mesh/operation-api.ts";
import { setNewest } from "../../../../base/coordination/primitives/bounded-map.ts";
import { defined } from "../../../../base/coordination/primitives/values.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import type { OperationResult } from "../../../../operations/orchestrator/operation-entry.ts";
import {
  fromPlain,
  type PlainResult,
  toPlain,
} from "../../../../operations/orchestrator/plain-result.ts";
import type { NodeClient } from "./node-client.ts";

/** How long an encoded result can be fetched, ms. */
const KEPT_MS = 30_000;
/** Maximum results that other nodes can resume. */
const MAX_RESUMABLE = 32;
/** The timeout of a request that lasts as long as an operation: the longest delay that a timer accepts, ms. */
export const LONGEST_ASK_MS: number = 2 ** 31 - 1;

/** A result that its node has encoded. */
export interface OfferedResult {
  readonly number: number;
  readonly bytes: number;
}

/** Sends results to other nodes, and fetches theirs. */
export class JoinedResults {
  readonly #nodes: NodeClient;
  readonly #later: Scheduler;
  readonly #offered = new Map<
    number,
    { readonly bytes: Uint8Array; readonly cancel: () => void }
  >();
  readonly #resumable = new Map<number, OperationResult>();
  #count = 0;

  constructor(nodes: NodeClient, later: Scheduler) {
    this.#nodes = nodes;
    this.#later = later;
    nodes.handle({
      "operations.result": (number, from) => this.#piece(number, from),
      "operations.resume": (number, phase, options) => this.#resumeHere(number, phase, options),
    });
  }

  /** Encodes a result for one {@link fetch}. */
  offer(result: OperationResult): OfferedResult {
    const bytes = PayloadCodec.forwarding().encodeBytes(toPlain(result));
    const number = ++this.#count;
    const cancel = this.#later(KEPT_MS, () => this.#offered.delete(number));
    this.#offered.set(number, { bytes, cancel });
    if ("resume" in result) setNewest(this.#resumable, number, result, MAX_RESUMABLE);
    return { number, bytes: bytes.length };
  }

  /** Forgets the results that no node has fetched. Their timers would keep the process alive. */
  close(): void {
    for (const { cancel } of this.#offered.values()) cancel();
    this.#offered.clear();
  }

  #piece(number: number, from: number): Uint8Array {
    const offered = this.#offered.get(number);
    if (offered === undefined)
      throw new MeshError("MESH_NODE_SILENT", `${this.#nodes.name} no longer has the result`);
    const to = from + this.#nodes.pieceBytes;
    if (to >= offered.bytes.length) {
      offered.cancel();
      this.#offered.delete(number);
    }
    return offered.bytes.slice(from, to);
  }

  async #resumeHere(
    number: number,
    phase: number | null,
    options: ResumeOptions,
  ): Promise<OfferedResult> {
    const whole = this.#resumable.get(number);
    const result =
      phase !== null && whole && "phases" in whole ? whole.phases[phase].result : whole;
    if (result !== undefined) return this.offer(await result.resume(options));
    const text = `resume: ${this.#nodes.name} has run this operation, and keeps only its last ${MAX_RESUMABLE} results for other nodes`;
    throw new MeshError("MESH_NOTHING_LEFT", text);
  }

  /** Rejects with MESH_NODE_SILENT. */
  async fetch(node: string, { number, bytes }: OfferedResult): Promise<OperationResult> {
    const key = this.#nodes.joined.others.get(node);
    const all = new Uint8Array(bytes);
    for (let from = 0; from < bytes;) {
      const piece = await this.#nodes.ask(node, "operations.result", [number, from]);
      all.set(piece, from);
      from += piece.length;
    }
    const plain = new PayloadCodec().decodeBytes(all) as PlainResult;
    return fromPlain(plain, null, async (phase, { signal, at, timeoutMs } = {}) => {
      signal?.throwIfAborted();
      // The node's next process numbers its results from the start.
      if (this.#nodes.joined.others.get(node) !== key)
        throw new MeshError(
          "MESH_NODES_APART",
          `resume: ${node} has run this operation, and is gone`,
        );
      // A failed cancellation leaves the result, which then reports what has happened.
      const cancel = (): unknown =>
        this.#nodes.ask(node, "operations.cancel", [plain.operationId]).catch(() => {});
      signal?.addEventListener("abort", cancel, { once: true });
      try {
        const args = [number, phase, defined({ at, timeoutMs })] as const;
        return (await this.fetch(
          node,
          await this.#nodes.ask(node, "operations.resume", [...args], LONGEST_ASK_MS),
        )) as GatherResult;
      } catch (error) {
        throw signal?.aborted && (error as MeshError).code === "MESH_CANCELLED"
          ? signal.reason
          : error;
      } finally {
        signal?.removeEventListener("abort", cancel);
      }
    });
  }
}
