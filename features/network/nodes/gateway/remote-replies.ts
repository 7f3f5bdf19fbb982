import { GATEWAY_IDS } from "../../../../actors/messaging/gateway.ts";
import type { PendingAsks } from "../../../../actors/messaging/pending-asks.ts";
import type { ReplyRouter, ReplyRouterParts } from "../../../../actors/messaging/reply-router.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { ErrorReply } from "../../../../base/api/named/call.ts";
import {
  FrameFlag,
  FrameKind,
  frameFlags,
  frameKind,
  frameTrinary,
} from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../../../mailbox/layout.ts";
import type { FrameMemory } from "../../../../mailbox/ring.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import { errorReply } from "../../../named/calls/calls.ts";
import { MAX_MESSAGE_BYTES, NodeKind, type NodeMessage } from "../transport/node-message.ts";
import type { PendingAcks } from "./pending-acks.ts";

/** The collaborators of {@link RemoteReplies}. */
export interface RemoteRepliesParts
  extends Pick<ReplyRouterParts, "thread" | "payloadReader" | "outbox"> {
  readonly replyRouter: ReplyRouter;
  readonly asks: PendingAsks;
}

/** Routes replies between local and remote agents, in both directions. */
export class RemoteReplies {
  readonly #parts: RemoteRepliesParts;
  readonly #pendingAcks: PendingAcks;
  readonly #send: (node: string, message: NodeMessage, agent: number) => void;
  readonly #wire = PayloadCodec.forwarding();

  /** `send` gets the row of the agent whose turn has answered, or −1 for a reply of the runtime. */
  constructor(
    parts: RemoteRepliesParts,
    pendingAcks: PendingAcks,
    send: (node: string, message: NodeMessage, agent: number) => void,
  ) {
    this.#parts = parts;
    this.#pendingAcks = pendingAcks;
    this.#send = send;
  }

  /** Delivers a remote reply to the sender of the ask in a slot of main's custody. */
  take(slot: number, trinary: number, flags: number, bytes: Uint8Array): void {
    const value = this.#wire.decodeBytes(bytes);
    const type = this.#parts.thread.view.custody.typeOf(slot);
    if (frameKind(type) === FrameKind.ASK) this.#relay(slot, trinary, flags, value);
    else this.#replyControl(slot, value);
  }

  /** Rejects the call of a named agent in a slot, because the node that it was sent to is gone. */
  lose(slot: number, node: string): void {
    const text = `node ${node} was lost before it answered; the call has run once or not at all. Retry it only if it is safe to repeat or has an idempotencyKey`;
    const error = new MeshError("MESH_CALL_UNCERTAIN", text);
    const reply = errorReply(error, this.#parts.thread.plan.maxPayloadBytes);
    this.#relay(slot, 1, 0, { ...reply, isNodeLost: true } satisfies ErrorReply);
  }

  #relay(slot: number, trinary: number, flags: number, value: unknown): void {
    try {
      this.#parts.replyRouter.relay(slot, trinary, flags, value);
    } catch (error) {
      // The reply can be too long here if the shape table is full. Fail only this ask, not the messages after it.
      this.#parts.replyRouter.refuse(slot, FrameFlag.FAILED, String(error));
    }
  }

  #replyControl(slot: number, value: unknown): void {
    const { view } = this.#parts.thread;
    const { words, doubles } = view.custody;
    const at = slot + SLOT_FRAME;
    const asker = Frame.source(words, at);
    const id = Frame.operation(doubles, at);
    if (id === 0) return;
    if (asker === view.topology.orchestrator) this.#parts.asks.resolve(id, { state: 1, value });
    else this.#parts.outbox.posts.replyControl(Frame.target(words, at), asker, id, value);
  }

  /** Handles a reply on one of main's lanes. Returns false unless the asker is on another node. */
  give(ring: FrameMemory, word: number): boolean {
    const { words, doubles } = ring;
    const number = Frame.operation(doubles, word);
    if (number < GATEWAY_IDS) return false;
    const owed = this.#pendingAcks.answered(number);
    if (owed === undefined) return true;
    const type = Frame.type(words, word);
    let length: number;
    let flags = frameFlags(type) & (FrameFlag.FAILED | FrameFlag.REFUSED);
    try {
      length = this.#wire.encode(this.#parts.payloadReader.decodeAt(words, ring.bytes, word));
      if (length > MAX_MESSAGE_BYTES)
        throw new RangeError(
          `an answer of ${length} bytes is too long for another node (at most ${MAX_MESSAGE_BYTES}); return less at once`,
        );
    } catch (error) {
      length = this.#wire.encode(String(error));
      flags = FrameFlag.FAILED;
    }
    const value = this.#wire.bytes.slice(0, length);
    const answer: NodeMessage = [NodeKind.ANSWER, owed.id, frameTrinary(type), flags, value];
    this.#send(owed.node, answer, owed.isOfTurn ? Frame.source(words, word) : -1);
    return true;
  }
}
