import { isDeepStrictEqual } from "node:util";
import type { PayloadReader } from "../../../../actors/messaging/payload-reader.ts";
import { DeadLetterCode } from "../../../../actors/sending/dead-letter-code.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import type { StartTell } from "../../../../actors/thread/control-requests.ts";
import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { attempt } from "../../../../base/coordination/primitives/values.ts";
import { staysDown } from "../../../../base/coordination/registry/agent-state.ts";
import {
  isFixedRow,
  isNamedRow,
  sectorOf,
} from "../../../../base/coordination/topology/topology.ts";
import { FrameFlag, FrameKind, frameFlags } from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../../../mailbox/layout.ts";
import { isWakeMessage } from "../../../named/schedules/wake-message.ts";
import type { CopyRules } from "./copy-rules.ts";
import { isAwaitedCall, isTransientTell } from "./held-message.ts";
import type { HeldMessages } from "./held-messages.ts";
import type { PendingAcks } from "./pending-acks.ts";

/** Recognizes and drops the outbound messages that must not be sent, because their sender's sector has moved or was taken over. */
export class ObsoleteMessages {
  readonly #thread: ThreadContext;
  readonly #payloadReader: PayloadReader;
  readonly #held: HeldMessages;
  readonly #copyRules: CopyRules;
  readonly #pendingAcks: PendingAcks;
  /** By row: the latest turn that a move has interrupted. */
  readonly #interrupted = new Map<number, { beganMs: number; endedMs: number }>();
  /** Sectors that another node has taken from this one, and that have not started here again. */
  readonly #lostSectors = new Set<number>();

  constructor(
    { thread, payloadReader }: { thread: ThreadContext; payloadReader: PayloadReader },
    held: HeldMessages,
    copyRules: CopyRules,
    pendingAcks: PendingAcks,
  ) {
    this.#thread = thread;
    this.#payloadReader = payloadReader;
    this.#held = held;
    this.#copyRules = copyRules;
    this.#pendingAcks = pendingAcks;
  }

  /** A move has interrupted these turns now. `turns` has each start by agent, ms. */
  onInterrupted(turns: ReadonlyMap<number, number>): void {
    if (turns.size === 0) return;
    const endedMs = this.#thread.refreshClock();
    for (const [row, beganMs] of turns) this.#interrupted.set(row, { beganMs, endedMs });
    this.#dropHeld();
  }

  onSectorLost(sector: number): void {
    this.#lostSectors.add(sector);
    this.#dropHeld();
  }

  onSectorBack(sector: number): void {
    this.#lostSectors.delete(sector);
  }

  /** Whether another node has taken the sector of the agent in a row. A child is in the sector of its fixed ancestor. */
  isLost(agent: number): boolean {
    const { topology, routes } = this.#thread.view;
    return (
      this.#lostSectors.size > 0 && this.#lostSectors.has(sectorOf(topology, routes.homeOf(agent)))
    );
  }

  /**
   * Whether a sector's next node makes this message again: a wake, a signal of a lost sector, or the call of a lost or
   * interrupted action. That call could take effect twice or after its cancellation, and a wake or call would delay this node's stop for as long as its agent is busy.
   */
  isMadeAgain(slot: number): boolean {
    const { view } = this.#thread;
    const at = slot + SLOT_FRAME;
    const source = Frame.source(view.custody.words, at);
    if (Frame.kind(view.custody.words, at) === FrameKind.SIGNAL)
      return this.#lostSectors.has(sectorOf(view.topology, source));
    if (this.isLost(source) && isNamedRow(view.topology, source) && isAwaitedCall(view, slot))
      return true;
    const turn = this.#interrupted.get(source);
    if (turn === undefined) return isWakeMessage(view, slot);
    const createdMs = Frame.createdMs(view.custody.doubles, at);
    return createdMs >= turn.beganMs && createdMs <= turn.endedMs && isAwaitedCall(view, slot);
  }

  /** Whether a message that has not been cleared to leave may show a change that a takeover has undone. */
  isVoid(slot: number): boolean {
    return (
      this.#lostSectors.size > 0 &&
      this.#copyRules.sharesSendersFate(slot) &&
      this.isLost(this.#thread.view.custody.sourceOf(slot))
    );
  }

  /**
   * Whether the message is another node's call that a lost sector has left behind. That node has repeated the call, or has
   * told its caller that it is uncertain. This copy would run late, and could not be aborted.
   */
  isAbandonedCall(slot: number): boolean {
    if (this.#lostSectors.size === 0) return false;
    const { view } = this.#thread;
    const number = Frame.operation(view.custody.doubles, slot + SLOT_FRAME);
    const sector = sectorOf(view.topology, view.custody.targetOf(slot));
    return (
      isAwaitedCall(view, slot) &&
      this.#lostSectors.has(sector) &&
      this.#pendingAcks.isAbandoned(number)
    );
  }

  /**
   * Whether the message is a tell whose fixed sender has ended in a lost sector. The sector's next node reports that end to
   * the watchers, without waiting for the tells that only this node has.
   */
  isOvertakenByEnd(slot: number): boolean {
    if (this.#lostSectors.size === 0) return false;
    const { custody, topology, registry } = this.#thread.view;
    const type = custody.typeOf(slot);
    if (!isTransientTell(type) || (frameFlags(type) & FrameFlag.NAMED) !== 0) return false;
    const sender = custody.sourceOf(slot);
    return isFixedRow(topology, sender) && this.isLost(sender) && staysDown(registry, sender);
  }

  /** For each of these messages, drops one equal held tell from its agent to itself. Stored tells stay. */
  dropOwnTells(tells: readonly StartTell[]): void {
    if (tells.length === 0) return;
    const { words, bytes } = this.#thread.view.custody;
    const byAgent = new Map<number, unknown[]>();
    for (const [agent, message] of tells) getOrCreate(byAgent, agent, Array).push(message);
    for (const [id, { slot, name }] of [...this.#held.inCustody]) {
      const at = slot + SLOT_FRAME;
      const agent = Frame.target(words, at);
      const isOwn = Frame.kind(words, at) === FrameKind.TELL && Frame.source(words, at) === agent;
      const messages = byAgent.get(agent);
      if (!isOwn || name !== null || messages === undefined) continue;
      const own = attempt(() => ({
        message: this.#payloadReader.decodeAt(words, bytes, at),
      }));
      const match = messages.findIndex((message) => isDeepStrictEqual({ message }, own));
      if (match < 0) continue;
      messages.splice(match, 1);
      this.#held.end(id, slot);
    }
  }

  #dropHeld(): void {
    for (const [id, { slot, isUnwritten }] of [...this.#held.inCustody])
      if (this.isMadeAgain(slot) || (isUnwritten && this.isVoid(slot))) this.#held.end(id, slot);
      else if (this.isOvertakenByEnd(slot))
        this.#held.deadLetter(id, slot, DeadLetterCode.OVERTAKEN);
  }
}
