import { MeshError, MeshStoppedError } from "../../../../base/api/actor/errors.ts";
import { PendingRequests, type Waiter } from "../../../../base/platform/pending-requests.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import { MAX_MESSAGE_BYTES, NodeKind, type NodeMessage, nameOf } from "./node-message.ts";

/** Default request timeout, ms. */
const ANSWER_MS = 5_000;
/** Space in a packet for its headers and its signature, bytes. */
const PACKET_ROOM_BYTES = 4096;

/** Dependencies of {@link NodeRpc}. */
export interface NodeRpcPorts {
  readonly later: Scheduler;
  readonly send: (node: string, message: NodeMessage) => void;
}

/** RPC between nodes: one request to one node, and its response. */
export class NodeRpc {
  readonly #ports: NodeRpcPorts;
  readonly #waiting = new PendingRequests<Waiter & { node: string }>();
  readonly #codec = PayloadCodec.forwarding();
  /** This node's handlers. */
  readonly handlers: Record<string, (...args: never[]) => unknown> = {};

  /** Maximum size of a packet between nodes, bytes. Set by the lease layer. */
  linkBytes: () => number = () => Number.POSITIVE_INFINITY;

  constructor(ports: NodeRpcPorts) {
    this.#ports = ports;
  }

  /** Maximum size of a request or an answer, bytes. It leaves half of a packet to the messages before it. */
  get maxBytes(): number {
    return Math.min(MAX_MESSAGE_BYTES, Math.floor(this.linkBytes() / 2) - PACKET_ROOM_BYTES);
  }

  /** Rejects with MESH_NODE_SILENT if the node is gone or times out, or with the remote handler's error. */
  ask(
    node: string,
    call: string,
    args: readonly unknown[],
    timeoutMs: number = ANSWER_MS,
  ): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const bytes = this.#encode(call, args);
      const cleanUp = this.#ports.later(timeoutMs, () => {
        this.#waiting.take(id)?.reject(silent(node, `has not answered within ${timeoutMs} ms`));
      });
      const id = this.#waiting.add({ node, resolve, reject, cleanUp });
      this.#ports.send(node, [NodeKind.REQUEST, id, call, bytes]);
    });
  }

  #encode(call: string, value: unknown): Uint8Array {
    const length = this.#codec.encode(value);
    if (length <= this.maxBytes) return this.#codec.bytes.slice(0, length);
    throw new MeshError(
      "MESH_TOO_MUCH",
      `${call}: expected at most ${this.maxBytes} bytes between nodes, got ${length}: ask for less at once`,
    );
  }

  /** Handles a REQUEST from another node. */
  async onRequest(node: string, id: number, call: string, args: Uint8Array): Promise<void> {
    const answer = this.handlers[call];
    const { send } = this.#ports;
    try {
      if (answer === undefined)
        throw new MeshError(
          "MESH_QUESTION",
          `${call}: the node that got this request has no such service; start all nodes with the same options`,
        );
      const value = await answer(...(this.#codec.decodeBytes(args) as never[]));
      send(node, [NodeKind.RESPONSE, id, null, this.#encode(call, value)]);
    } catch (error) {
      const { code = "MESH_QUESTION", message } = error as MeshError;
      send(node, [NodeKind.RESPONSE, id, [code, message], null]);
    }
  }

  /** Handles a RESPONSE from another node. */
  onResponse(
    id: number,
    error: readonly [code: string, text: string] | null,
    value: Uint8Array | null,
  ): void {
    const waiting = this.#waiting.take(id);
    if (waiting === undefined) return;
    if (error !== null) waiting.reject(new MeshError(error[0], error[1]));
    else waiting.resolve(value && this.#codec.decodeBytes(value));
  }

  onNodeGone(node: string): void {
    this.#waiting.rejectAll(silent(node, "is gone"), (waiting) => waiting.node === node);
  }

  /** Rejects pending requests after this node has left, so that their timers do not keep the process alive. */
  close(): void {
    this.#waiting.rejectAll(new MeshStoppedError());
  }
}

function silent(node: string, why: string): MeshError {
  return new MeshError("MESH_NODE_SILENT", `${nameOf(node)} ${why}`);
}
