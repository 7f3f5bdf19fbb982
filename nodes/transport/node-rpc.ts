import { MeshError, MeshStoppedError } from "../../api/actor/errors.ts";
import { PayloadCodec } from "../../mailbox/payload.ts";
import { PendingRequests, type Waiter } from "../../platform/pending-requests.ts";
import type { Scheduler } from "../../platform/scheduler.ts";
import { MOST_BYTES, NodeKind, type NodeMessage, nameOf } from "./node-message.ts";

/** Default request timeout, ms. */
const ANSWER_MS = 5_000;

/** Dependencies of {@link NodeRpc}. */
export interface QuestionPorts {
  readonly later: Scheduler;
  readonly say: (node: string, message: NodeMessage) => void;
}

interface Waiting extends Waiter {
  readonly node: string;
}

/** RPC between nodes: one request to one node, and its response. */
export class NodeRpc {
  readonly #ports: QuestionPorts;
  readonly #waiting = new PendingRequests<Waiting>();
  readonly #codec = PayloadCodec.forwarding();
  /** This node's handlers. */
  readonly answers: Record<string, (...words: never[]) => unknown> = {};

  constructor(ports: QuestionPorts) {
    this.#ports = ports;
  }

  /** Rejects with MESH_NODE_SILENT if the node is gone or times out, or with the remote handler's error. */
  ask(
    node: string,
    question: string,
    words: readonly unknown[],
    timeoutMs: number = ANSWER_MS,
  ): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const bytes = this.#encode(question, words);
      const cleanUp = this.#ports.later(timeoutMs, () => {
        this.#waiting.take(id)?.reject(silent(node, `has not answered within ${timeoutMs} ms`));
      });
      const id = this.#waiting.add({ node, resolve, reject, cleanUp });
      this.#ports.say(node, [NodeKind.QUESTION, id, question, bytes]);
    });
  }

  #encode(question: string, value: unknown): Uint8Array {
    const length = this.#codec.encode(value);
    if (length <= MOST_BYTES) return this.#codec.bytes.slice(0, length);
    throw new MeshError(
      "MESH_TOO_MUCH",
      `${question}: expected at most ${MOST_BYTES} bytes from node to node, got ${length}: ask for less at once`,
    );
  }

  /** Handles a QUESTION from another node. */
  async onQuestion(node: string, id: number, question: string, words: Uint8Array): Promise<void> {
    const answer = this.answers[question];
    const { say } = this.#ports;
    try {
      if (answer === undefined) throw new MeshError("MESH_QUESTION", `${question}: not known here`);
      const value = await answer(...(this.#codec.decodeBytes(words) as never[]));
      say(node, [NodeKind.TOLD, id, null, this.#encode(question, value)]);
    } catch (error) {
      const { code = "MESH_QUESTION", message } = error as MeshError;
      say(node, [NodeKind.TOLD, id, [code, message], null]);
    }
  }

  /** Handles a TOLD from another node. */
  onTold(
    id: number,
    error: readonly [code: string, sentence: string] | null,
    value: Uint8Array | null,
  ): void {
    const waiting = this.#waiting.take(id);
    if (waiting === undefined) return;
    if (error !== null) waiting.reject(new MeshError(error[0], error[1]));
    else waiting.resolve(value && this.#codec.decodeBytes(value));
  }

  gone(node: string): void {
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
