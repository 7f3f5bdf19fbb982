/** The result of an operation for a call on another node. */

import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { GatherResult, ResumeOptions } from "../../../../base/api/mesh/operation-api.ts";
import { setNewest } from "../../../../base/coordination/primitives/bounded-map.ts";
import { defined } from "../../../../base/coordination/primitives/values.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import type { OperationResult } from "../../../../operations/orchestrator/operation-entry.ts";
import {
  fromPlain,
  type PlainResult,
  toPlain,
} from "../../../../operations/orchestrator/plain-result.ts";
import type { NodeClient } from "./node-client.ts";

/** Maximum results that other nodes can resume. */
const MAX_RESUMABLE = 32;
/** The timeout of a request that lasts as long as an operation: the longest delay that a timer accepts, ms. */
export const LONGEST_ASK_MS: number = 2 ** 31 - 1;

/** A result that its node has encoded. */
export interface OfferedResult {
  readonly number: number;
  readonly bytes: Uint8Array;
}

/** Encodes results for other nodes, and decodes theirs. */
export class JoinedResults {
  readonly #nodes: NodeClient;
  readonly #resumable = new Map<number, OperationResult>();
  #count = 0;

  constructor(nodes: NodeClient) {
    this.#nodes = nodes;
    nodes.handle({
      "operations.resume": (number, phase, options) => this.#resumeHere(number, phase, options),
    });
  }

  /** Encodes a result for {@link open}. */
  offer(result: OperationResult): OfferedResult {
    const bytes = PayloadCodec.forwarding().encodeBytes(toPlain(result));
    const number = ++this.#count;
    if ("resume" in result) setNewest(this.#resumable, number, result, MAX_RESUMABLE);
    return { number, bytes };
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

  /** The result that `node` has offered. Its `resume` runs there. */
  open(node: string, { number, bytes }: OfferedResult): OperationResult {
    const key = this.#nodes.joined.others.get(node);
    const plain = new PayloadCodec().decodeBytes(bytes) as PlainResult;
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
        return this.open(
          node,
          await this.#nodes.ask(node, "operations.resume", [...args], LONGEST_ASK_MS),
        ) as GatherResult;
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
