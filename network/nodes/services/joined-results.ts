/** The result of an operation for a call that has joined it on another node. */

import type { OperationResult } from "../../../actors/operations/orchestrator/operation-entry.ts";
import { MeshError } from "../../../api/actor/errors.ts";
import { PayloadCodec } from "../../../mailbox/values/payload.ts";
import type { Scheduler } from "../../../platform/scheduler.ts";
import type { NodeClient } from "./node-client.ts";

/** Size of the pieces in which a result is sent, bytes. */
const PIECE_BYTES = 256 * 1024;
/** How long an encoded result can be fetched, ms. */
const KEPT_MS = 30_000;

/** A result that its node has encoded. */
export interface OfferedResult {
  readonly number: number;
  readonly bytes: number;
}

type PlainResult = Record<string, unknown> & {
  readonly plan: readonly unknown[];
  readonly outcomes: readonly unknown[];
  readonly phases?: readonly { readonly result: PlainResult }[];
};

/** Sends results to other nodes, and fetches theirs. */
export class JoinedResults {
  readonly #nodes: NodeClient;
  readonly #later: Scheduler;
  readonly #offered = new Map<
    number,
    { readonly bytes: Uint8Array; readonly cancel: () => void }
  >();
  #count = 0;

  constructor(nodes: NodeClient, later: Scheduler) {
    this.#nodes = nodes;
    this.#later = later;
    nodes.handle({ "operations.result": (number, from) => this.#piece(number, from) });
  }

  /** Encodes a result for one {@link fetch}. */
  offer(result: OperationResult): OfferedResult {
    const bytes = PayloadCodec.forwarding().encodeBytes(toPlain(result));
    const number = ++this.#count;
    const cancel = this.#later(KEPT_MS, () => this.#offered.delete(number));
    this.#offered.set(number, { bytes, cancel });
    return { number, bytes: bytes.length };
  }

  #piece(number: number, from: number): Uint8Array {
    const offered = this.#offered.get(number);
    if (offered === undefined)
      throw new MeshError("MESH_NODE_SILENT", `${this.#nodes.name} no longer has the result`);
    if (from + PIECE_BYTES >= offered.bytes.length) {
      offered.cancel();
      this.#offered.delete(number);
    }
    return offered.bytes.slice(from, from + PIECE_BYTES);
  }

  /** Rejects with MESH_NODE_SILENT. */
  async fetch(node: string, { number, bytes }: OfferedResult): Promise<OperationResult> {
    const all = new Uint8Array(bytes);
    for (let from = 0; from < bytes; from += PIECE_BYTES)
      all.set(await this.#nodes.ask(node, "operations.result", [number, from]), from);
    return fromPlain(new PayloadCodec().decodeBytes(all) as PlainResult, node);
  }
}

function toPlain(result: OperationResult): PlainResult {
  const { resume: _, people: __, ...members } = result as OperationResult & { people?: unknown };
  return {
    ...members,
    plan: [...result.plan()],
    outcomes: [...result.outcomes()],
    ...("phases" in result && {
      phases: result.phases.map((phase) => ({ ...phase, result: toPlain(phase.result) })),
    }),
  } as PlainResult;
}

function fromPlain(plain: PlainResult, node: string): OperationResult {
  const text = `resume: the node ${node} has run this operation, and this call only joined it; resume it there`;
  return {
    ...plain,
    plan: () => plain.plan.values(),
    outcomes: () => plain.outcomes.values(),
    resume: () => Promise.reject(new MeshError("MESH_UNSUPPORTED", text)),
    ...(plain.phases && {
      phases: plain.phases.map((phase) => ({ ...phase, result: fromPlain(phase.result, node) })),
    }),
  } as unknown as OperationResult;
}
