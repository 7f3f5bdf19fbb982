import { confirmCycle } from "../../actors/messaging/ask-cycles.ts";
import { workClassOf } from "../../actors/thread/work-class.ts";
import { AskCycleError } from "../../base/api/actor/errors.ts";
import { ready } from "../../base/api/actor/result.ts";
import { agentOf, isCall } from "../../base/api/named/call.ts";
import type { Wait } from "../../base/coordination/deadlocks/wait-edges.ts";
import { addressOf } from "../../base/coordination/topology/address.ts";
import { coordinatorOf, isNamedRow, sectorOf } from "../../base/coordination/topology/topology.ts";
import { FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { Count, SLOT_FRAME } from "../../mailbox/layout.ts";
import { EMPTY } from "../../mailbox/mailboxes.ts";
import { isOverflowed } from "../../mailbox/overflow-store.ts";
import { FULL } from "../../mailbox/ring.ts";
import { WorkClass } from "../../mailbox/run-queue.ts";
import type { Activation } from "./activation.ts";
import { errorReply, peekName } from "./calls/calls.ts";
import type { Directory } from "./directory.ts";
import type { DirectoryParts } from "./directory-parts.ts";
import { REQUEST_PRIORITY } from "./runs/child-protocol.ts";
import type { NamedThread } from "./thread.ts";

/** The collaborators of {@link CallDelivery}. */
export interface CallDeliveryParts {
  readonly parts: DirectoryParts;
  readonly thread: NamedThread;
  readonly bytes: Buffer;
  readonly directory: Pick<Directory, "find" | "rowsOf">;
}

/** Readdresses a call to its agent's row and delivers it, unless it would close a cycle of waiting agents. */
export class CallDelivery {
  readonly #parts: DirectoryParts;
  readonly #thread: NamedThread;
  readonly #bytes: Buffer;
  readonly #directory: Pick<Directory, "find" | "rowsOf">;

  constructor(parts: CallDeliveryParts) {
    this.#parts = parts.parts;
    this.#thread = parts.thread;
    this.#bytes = parts.bytes;
    this.#directory = parts.directory;
  }

  /** Readdresses a call from its agent's row back to the sector's coordinator. */
  toCoordinator(slot: number): void {
    const { custody, topology } = this.#thread.view;
    const row = custody.targetOf(slot);
    if (isNamedRow(topology, row) && this.nameIn(slot)?.includes(":") === true)
      this.retarget(slot, coordinatorOf(topology, sectorOf(topology, row)));
  }

  /** Puts a call into the agent's mailbox, unless it needs no turn. */
  deliver(slot: number, activation: Activation): void {
    const { row, hash } = activation;
    const { view, inbox } = this.#thread;
    const { words, doubles } = view.custody;
    const at = slot + SLOT_FRAME;
    const sequence = Frame.sequence(doubles, at);
    view.traces.noteCall(Frame.source(words, at), sequence, hash);
    const asker = this.retarget(slot, row);
    const { tiers } = this.#parts;
    if (tiers.of(row) > 0) this.#dropInheritedTier(activation);
    if (asker >= 0 || this.#thread.plan.hasNodes) tiers.inherit(row, tiers.ofCaller(slot));
    const { kind, awaiting } = activation;
    const mayPass = kind?.reads ?? kind?.interrupts ?? kind?.outline.events ?? awaiting;
    const mayActEarly = mayPass !== undefined || Frame.priority(words, at) >= REQUEST_PRIORITY;
    if (mayActEarly && this.#parts.offer(slot, activation)) return;
    const closesCycle = asker >= 0 && view.waits.findCycle(asker, row) !== undefined;
    if (closesCycle && !this.#parts.mayCloseCycle(slot, activation))
      this.#refuseCycle(slot, { asker, target: row, edge: Frame.hash(words, at) - 1 });
    if (!activation.isLoaded && workClassOf(view, slot) === WorkClass.FOREGROUND)
      this.#parts.onAwaitedLoad(row);
    inbox.deliver(slot);
  }

  /** Nobody awaits an idle agent. If it kept its tier, all agents that are often called would end up in the last one. */
  #dropInheritedTier(activation: Activation): void {
    const { row } = activation;
    const { tiers } = this.#parts;
    if (this.#thread.mailboxes.depth[row] > 0 || this.#thread.turnRunner.isBusy(row)) return;
    tiers.set(row, Math.min(tiers.of(row), this.#directory.rowsOf(activation).reserve.tier));
  }

  #refuseCycle(slot: number, wait: Wait): void {
    const { context, mailboxes, view, inbox } = this.#thread;
    const { overflow } = view;
    // The call may move to the overflow meanwhile, and its slot be reused.
    const rank = overflow.rankOf(slot);
    confirmCycle(context, wait, (cycle) => {
      const entry = mailboxes.remove(wait.target, (each) => overflow.rankOf(each) === rank);
      if (entry === EMPTY) return;
      const loaded = isOverflowed(entry) ? inbox.overflow.load(entry) : entry;
      if (loaded === FULL) inbox.deliverOverflowed(wait.target, entry);
      else this.#answerCycle(loaded, cycle);
    });
  }

  #answerCycle(slot: number, cycle: readonly number[]): void {
    const { view, replyRouter, counters, plan } = this.#thread;
    const path = cycle.map(
      (each) => this.#parts.table.nameOf(each) ?? addressOf(view.topology, each),
    );
    replyRouter.answer(
      slot,
      ready(errorReply(new AskCycleError(path), plan.maxPayloadBytes)),
      false,
    );
    counters.counts[Count.HANDLED]++;
    this.#thread.cycle.finish(slot, true);
  }

  /** Changes the target of a frame, and of its edge in the wait graph. Returns the agent that waits, or −1. */
  retarget(slot: number, target: number): number {
    const { custody, waits } = this.#thread.view;
    const { words } = custody;
    const at = slot + SLOT_FRAME;
    const previous = Frame.target(words, at);
    Frame.setTarget(words, at, target);
    const edge = Frame.hash(words, at) - 1;
    if (edge < 0 || Frame.kind(words, at) !== FrameKind.ASK) return -1;
    const asker = Frame.source(words, at);
    if (!waits.retarget(asker, edge, previous, target)) return -1;
    // Update what the `why` command shows. Compare first, because the asker's thread may be ending the wait at this
    // moment.
    Atomics.compareExchange(this.#thread.view.registry.waitsOn, asker, previous, target);
    return asker;
  }

  /** The agent that the message in `slot` calls; undefined if it is no call. */
  nameIn(slot: number): string | undefined {
    const { view, payloadReader } = this.#thread;
    const { words } = view.custody;
    const kind = Frame.kind(words, slot + SLOT_FRAME);
    if (kind !== FrameKind.ASK && kind !== FrameKind.TELL) return undefined;
    const name = peekName(words, this.#bytes, slot + SLOT_FRAME);
    if (name !== undefined) return name;
    try {
      const message = payloadReader.decodeSlot(slot);
      return isCall(message) ? agentOf(message) : undefined;
    } catch {
      return undefined;
    }
  }
}
