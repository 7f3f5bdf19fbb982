/**
 * A call that a lost node has not answered is sent again from the gateway, where it keeps its place. If its caller repeated it,
 * it would run behind that caller's later calls.
 */
import { askKeyOf } from "../../../../actors/messaging/aborts.ts";
import type { PayloadReader } from "../../../../actors/messaging/payload-reader.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import type { AbortRequest } from "../../../../actors/thread/control-requests.ts";
import { isCall } from "../../../../base/api/named/call.ts";
import { kindOf } from "../../../../base/coordination/topology/topology.ts";
import { FrameFlag, FrameKind } from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../../../mailbox/layout.ts";
import { headerOf, isSafeToRepeat } from "../../../named/calls/call-header.ts";
import { callKeyOf, type Held, isAwaitedCall } from "./held-message.ts";
import type { HeldMessages } from "./held-messages.ts";
import type { ObsoleteMessages } from "./obsolete-messages.ts";

/** Repeats are limited, because the call may be what ends its nodes. */
const MAX_REPEATS = 3;

/** Decides which calls of a lost node are sent again. */
export class CallRepeats {
  readonly #thread: ThreadContext;
  readonly #payloadReader: PayloadReader;
  readonly #held: HeldMessages;
  readonly #obsolete: ObsoleteMessages;
  /** The keys of the calls that their callers have aborted. Only the node that has such a call is told of that. */
  #aborted = new Set<string>();

  constructor(
    { thread, payloadReader }: { thread: ThreadContext; payloadReader: PayloadReader },
    held: HeldMessages,
    obsolete: ObsoleteMessages,
  ) {
    this.#thread = thread;
    this.#payloadReader = payloadReader;
    this.#held = held;
    this.#obsolete = obsolete;
  }

  /** Notes the outbound message in `slot`, if it is the abort of a call. */
  noteAbort(slot: number): void {
    const { custody, topology } = this.#thread.view;
    if (custody.kindOf(slot) !== FrameKind.CONTROL) return;
    if (kindOf(topology, custody.targetOf(slot)) !== "coordinator") return;
    const { verb, sequence, createdMs } = this.#payloadReader.decodeSlot(slot) as AbortRequest;
    if (verb === "abort") this.#aborted.add(askKeyOf(custody.sourceOf(slot), sequence, createdMs));
  }

  /** Forgets the aborts of calls that have ended. */
  sweep(): void {
    if (this.#aborted.size === 0) return;
    this.#aborted = new Set(this.#held.callKeys().filter((key) => this.#aborted.has(key)));
  }

  /** Marks a call whose node is lost as a repeat. Returns false if it could run twice, or is no longer wanted. */
  admit(held: Held): boolean {
    const { view } = this.#thread;
    const { slot } = held;
    if (held.repeats === MAX_REPEATS || !isAwaitedCall(view, slot)) return false;
    if (this.#aborted.has(callKeyOf(view.custody, slot))) return false;
    // The caller's action continues on another node, which may have cancelled the call.
    if (this.#obsolete.isLost(view.custody.sourceOf(slot))) return false;
    const call = this.#payloadReader.decodeSlot(slot);
    if (!isCall(call) || !isSafeToRepeat(headerOf(call))) return false;
    held.repeats++;
    Frame.addFlags(view.custody.words, slot + SLOT_FRAME, FrameFlag.REPEATED);
    return true;
  }
}
