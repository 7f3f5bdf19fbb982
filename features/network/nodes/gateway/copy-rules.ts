import type { PayloadReader } from "../../../../actors/messaging/payload-reader.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { isOutside } from "../../../../actors/thread/message-id.ts";
import { isCall } from "../../../../base/api/named/call.ts";
import { isNamedRow } from "../../../../base/coordination/topology/topology.ts";
import { FrameFlag, FrameKind, frameFlags, frameKind } from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { isOfMain } from "../../../../mailbox/journal-entry.ts";
import { SLOT_FRAME } from "../../../../mailbox/layout.ts";
import { broughtSendsAt } from "../../../../mailbox/sent-digests.ts";
import { fieldsOf, headerOf } from "../../../named/calls/call-header.ts";
import type { AwaitingJournal } from "./awaiting-journal.ts";
import { type Held, isAwaitedCall } from "./held-message.ts";
import type { DurableName } from "./inbound-durable.ts";

/** Decides which outbound messages must wait for the journal's copy, because they may show a change that a takeover would undo. */
export class CopyRules {
  readonly #thread: ThreadContext;
  readonly #payloadReader: PayloadReader;
  readonly #unwritten: AwaitingJournal | undefined;
  readonly #losses: (agent: number) => number | undefined;

  /** `losses` is that of `GatewayPorts`. */
  constructor(
    { thread, payloadReader }: { thread: ThreadContext; payloadReader: PayloadReader },
    unwritten: AwaitingJournal | undefined,
    losses: (agent: number) => number | undefined,
  ) {
    this.#thread = thread;
    this.#payloadReader = payloadReader;
    this.#unwritten = unwritten;
    this.#losses = losses;
  }

  /** Whether a message of `sender` that has just reached the gateway must wait. */
  mustWait(held: Held, sender: number): boolean {
    const { name, slot, isTaken } = held;
    return name === null ? this.#isEarly(held, sender) : this.#dependsOnCopy(name, slot, isTaken);
  }

  /**
   * Whether a durable message must wait for the journal's replication. It must if a takeover could still roll back the
   * message itself, or the earlier sends that it lists (see `features/network/nodes/replication/fenced-turns.ts`).
   */
  #dependsOnCopy([origin]: DurableName, slot: number, isTaken: boolean): boolean {
    if (!isTaken && !isOfMain(origin)) return true;
    const { custody } = this.#thread.view;
    const at = slot + SLOT_FRAME;
    const isProvisional = Frame.has(custody.words, at, FrameFlag.PROVISIONAL);
    return isProvisional || broughtSendsAt(custody, at).length > 0;
  }

  /** Whether a message that is not durable must wait for the journal's replication. */
  #isEarly(held: Held, sender: number): boolean {
    if (this.sharesSendersFate(held.slot)) return this.#unwritten?.isAhead(sender) === true;
    return this.#isEarlyStep(held, sender);
  }

  /**
   * Whether the message is an ask or a volatile tell from a fixed agent, whose changes count only once the journal's copy has
   * them. Those have no mark, so the sender decides whether they may show such a change. Any other tell would be marked.
   */
  sharesSendersFate(slot: number): boolean {
    const { custody, topology } = this.#thread.view;
    const type = custody.typeOf(slot);
    const flags = frameFlags(type);
    if (frameKind(type) !== FrameKind.ASK && (flags & FrameFlag.VOLATILE) === 0) return false;
    const sender = custody.sourceOf(slot);
    // A message with a name has passed a gateway before.
    if ((flags & FrameFlag.NAMED) !== 0 || isOutside(topology, sender)) return false;
    return !isNamedRow(topology, sender) && this.#losses(sender) !== undefined;
  }

  /**
   * Whether the message is a named agent's call with an idempotency key, made while replication is behind. Such a call
   * must wait, because it may derive from a change that is not yet durable.
   */
  #isEarlyStep(held: Held, sender: number): boolean {
    const { custody, topology } = this.#thread.view;
    if (
      !isNamedRow(topology, sender) ||
      !isAwaitedCall(this.#thread.view, held.slot) ||
      !this.#unwritten?.isBehind
    )
      return false;
    try {
      const at = held.slot + SLOT_FRAME;
      const call = this.#payloadReader.decodeAt(custody.words, custody.bytes, at);
      return isCall(call) && fieldsOf(headerOf(call)).idempotencyKey !== undefined;
    } catch {
      // An undecodable message need not wait: it becomes a dead letter when it is sent.
      return false;
    }
  }
}
