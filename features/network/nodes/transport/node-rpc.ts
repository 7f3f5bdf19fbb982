import { MeshError, MeshStoppedError } from "../../../../base/api/actor/errors.ts";
import { PendingRequests, type Waiter } from "../../../../base/platform/pending-requests.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import { LongAnswers, tooMuch } from "./long-answers.ts";
import { MAX_MESSAGE_BYTES, NodeKind, type NodeMessage, nameOf } from "./node-message.ts";

/** Default request timeout, ms. */
const ANSWER_MS = 5_000;
/** Space in a packet for its headers and its signature, bytes. */
const PACKET_ROOM_BYTES = 4096;
/** The call that fetches a further piece of a long answer. Its response is that piece, without an encoding. */
const PIECE = "piece";

/** A response's bytes, and the size of the whole answer. */
type Piece = readonly [bytes: Uint8Array, total: number];

/** Dependencies of {@link NodeRpc}. */
export interface NodeRpcPorts {
  readonly later: Scheduler;
  readonly send: (node: string, message: NodeMessage) => void;
}

/** RPC between nodes: one request to one node, and its response. */
export class NodeRpc {
  readonly #ports: NodeRpcPorts;
  readonly #waiting = new PendingRequests<Waiter<Piece> & { node: string }>();
  /** A codec keeps the memory of its largest value, so it is replaced after a long answer. */
  #codec = PayloadCodec.forwarding();
  readonly #longAnswers: LongAnswers;
  /** This node's handlers. */
  readonly handlers: Record<string, (...args: never[]) => unknown> = {};

  /** Maximum size of a packet between nodes, bytes. Set by the lease layer. */
  linkBytes: () => number = () => Number.POSITIVE_INFINITY;

  constructor(ports: NodeRpcPorts) {
    this.#ports = ports;
    this.#longAnswers = new LongAnswers(ports.later);
  }

  /** Maximum size of a request, or of one piece of an answer, bytes. It leaves half of a packet to the messages before it. */
  get maxBytes(): number {
    return Math.min(MAX_MESSAGE_BYTES, Math.floor(this.linkBytes() / 2) - PACKET_ROOM_BYTES);
  }

  /**
   * Rejects with MESH_NODE_SILENT if the node is gone or times out, with MESH_TOO_MUCH, or with the remote handler's error.
   * `timeoutMs` is for the answer's first piece.
   */
  ask(
    node: string,
    call: string,
    args: readonly unknown[],
    timeoutMs: number = ANSWER_MS,
  ): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const onAnswer = ([bytes, total]: Piece): void => {
        if (bytes.length === total) resolve(this.#codec.decodeBytes(bytes));
        else resolve(this.#fetchRest(node, id, bytes, total));
      };
      const id = this.#request(node, call, args, timeoutMs, onAnswer, reject);
    });
  }

  /** Returns the request's id. */
  #request(
    node: string,
    call: string,
    args: readonly unknown[],
    timeoutMs: number,
    resolve: (piece: Piece) => void,
    reject: (error: unknown) => void,
  ): number {
    const bytes = this.#codec.encodeBytes(args);
    if (bytes.length > this.maxBytes) throw tooMuch(call, this.maxBytes, bytes.length);
    const cleanUp = this.#ports.later(timeoutMs, () => {
      this.#waiting.take(id)?.reject(silent(node, `has not answered within ${timeoutMs} ms`));
    });
    const id = this.#waiting.add({ node, resolve, reject, cleanUp });
    this.#ports.send(node, [NodeKind.REQUEST, id, call, bytes]);
    return id;
  }

  /** Fetches one piece at a time, so that agents' messages pass between them. */
  async #fetchRest(node: string, id: number, first: Uint8Array, total: number): Promise<unknown> {
    const all = new Uint8Array(total);
    all.set(first);
    for (let from = first.length; from < total;) {
      const [bytes] = await new Promise<Piece>((resolve, reject) =>
        this.#request(node, PIECE, [id, from], ANSWER_MS, resolve, reject),
      );
      all.set(bytes, from);
      from += bytes.length;
    }
    return PayloadCodec.forwarding().decodeBytes(all);
  }

  /** Handles a REQUEST from another node. */
  async onRequest(node: string, id: number, call: string, args: Uint8Array): Promise<void> {
    const { send } = this.#ports;
    try {
      const given = this.#codec.decodeBytes(args) as never[];
      if (call === PIECE) {
        const bytes = this.#longAnswers.take(`${node} ${given[0]}`, given[1], this.maxBytes);
        send(node, [NodeKind.RESPONSE, id, null, bytes, bytes.length]);
        return;
      }
      const value = await this.#handlerOf(call)(...given);
      const bytes = this.#codec.encodeBytes(value);
      const { maxBytes } = this;
      if (bytes.length > maxBytes) {
        this.#codec = PayloadCodec.forwarding();
        this.#longAnswers.keep(`${node} ${id}`, call, bytes);
      }
      send(node, [NodeKind.RESPONSE, id, null, bytes.subarray(0, maxBytes), bytes.length]);
    } catch (error) {
      const { code = "MESH_QUESTION", message } = error as MeshError;
      send(node, [NodeKind.RESPONSE, id, [code, message], null, 0]);
    }
  }

  #handlerOf(call: string): (...args: never[]) => unknown {
    const handler = this.handlers[call];
    if (handler !== undefined) return handler;
    throw new MeshError(
      "MESH_QUESTION",
      `${call}: the node that got this request has no such service; start all nodes with the same options`,
    );
  }

  /** Handles a RESPONSE from another node. `total` is the size of the whole answer, bytes. */
  onResponse(
    id: number,
    error: readonly [code: string, text: string] | null,
    value: Uint8Array | null,
    total: number,
  ): void {
    const waiting = this.#waiting.take(id);
    if (waiting === undefined) return;
    if (error !== null) waiting.reject(new MeshError(error[0], error[1]));
    else waiting.resolve([value as Uint8Array, total]);
  }

  onNodeGone(node: string): void {
    this.#waiting.rejectAll(silent(node, "is gone"), (waiting) => waiting.node === node);
  }

  /** Rejects pending requests after this node has left, so that their timers do not keep the process alive. */
  close(): void {
    this.#waiting.rejectAll(new MeshStoppedError());
    this.#longAnswers.clear();
  }
}

function silent(node: string, why: string): MeshError {
  return new MeshError("MESH_NODE_SILENT", `${nameOf(node)} ${why}`);
}
