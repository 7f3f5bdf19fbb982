import { Commit } from "../../actors/commit.ts";
import { MeshError } from "../../api/actor/errors.ts";
import { isRefusal } from "../../api/actor/refusal.ts";
import { ready } from "../../api/actor/result.ts";
import { type Call, isCall } from "../../api/named/call.ts";
import { FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { Count, SLOT_DEATHS, SLOT_FRAME } from "../../mailbox/layout.ts";
import { EMPTY } from "../../mailbox/mailboxes.ts";
import type { ActionCounters } from "../action-counters.ts";
import type { Activation } from "../activation.ts";
import { type CallHeader, fieldsOf, notFound, withoutHeader } from "../calls/call-header.ts";
import { CALL_TIMEOUT_MS, errorReply, resultReply } from "../calls/calls.ts";
import type { ActionFunction } from "../catalog.ts";
import { thawed, within } from "../thread.ts";
import { CommittedContext, type ReadParts, runRead } from "./read-context.ts";

/** Reads of one agent that are tracked at once. Further ones wait in its mailbox. */
const MAX_READS = 1024;

interface AgentReads {
  /** The slots of reads that went into the mailbox. They may hold other messages by now. */
  readonly queued: Set<number>;
  running: number;
}

type Parts = ReadParts & {
  readonly committer: { read(activation: Activation, answer: unknown): unknown };
};

/** Answers `read` calls without a turn while an action of their agent awaits something. Otherwise they take turns. */
export class ConcurrentReads {
  readonly #parts: Parts;
  readonly #agents = new WeakMap<Activation, AgentReads>();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Takes charge of a call that has arrived; false if it is to go into the mailbox. */
  take(slot: number, activation: Activation): boolean {
    const { mailboxes, turnRunner } = this.#parts.thread;
    if (mailboxes.depth[activation.row] === 0 && !turnRunner.isBusy(activation.row)) return false;
    if (this.#readIn(slot, activation) === undefined) return false;
    const reads = this.#agents.get(activation) ?? { queued: new Set(), running: 0 };
    this.#agents.set(activation, reads);
    if (this.#mayRun(activation, reads)) {
      void this.#answer(slot, activation, reads);
      return true;
    }
    if (reads.queued.size === MAX_READS)
      reads.queued.delete(reads.queued.values().next().value as number);
    reads.queued.add(slot);
    return false;
  }

  /** Takes the reads out of the mailbox of an agent whose action has begun to wait. */
  release(activation: Activation): void {
    const reads = this.#agents.get(activation);
    if (reads === undefined) return;
    const isRead = (slot: number): boolean =>
      reads.queued.delete(slot) && this.#readIn(slot, activation) !== undefined;
    while (reads.queued.size > 0 && this.#mayRun(activation, reads)) {
      const slot = this.#parts.thread.mailboxes.remove(activation.row, isRead);
      if (slot === EMPTY) reads.queued.clear();
      else void this.#answer(slot, activation, reads);
    }
  }

  #mayRun({ awaiting }: Activation, { running }: AgentReads): boolean {
    return awaiting?.isOver === false && awaiting.cell.alive && running < MAX_READS;
  }

  #readIn(slot: number, { kind }: Activation): Call | undefined {
    const { view, payloadReader } = this.#parts.thread;
    const { words } = view.custody;
    if (Frame.kind(words, slot + SLOT_FRAME) !== FrameKind.ASK || words[slot + SLOT_DEATHS] > 0)
      return undefined;
    try {
      const message = payloadReader.decodeSlot(slot);
      return isCall(message) && kind?.reads?.has(withoutHeader(message)[1] as string)
        ? message
        : undefined;
    } catch {
      // Its turn reports that.
      return undefined;
    }
  }

  async #answer(slot: number, activation: Activation, reads: AgentReads): Promise<void> {
    const { thread, committer } = this.#parts;
    const { replyRouter, counters, cycle, plan } = thread;
    const late = (): Error =>
      new MeshError(
        "MESH_TIMEOUT",
        `a read of ${activation.name} took more than ${CALL_TIMEOUT_MS} ms`,
      );
    reads.running++;
    const reply = await within(thread, CALL_TIMEOUT_MS, this.#run(slot, activation), late).catch(
      (error) => errorReply(error, plan.maxPayloadBytes),
    );
    await thawed(thread);
    replyRouter.answer(slot, ready(reply), committer.read(activation, undefined) instanceof Commit);
    counters.counts[Count.HANDLED]++;
    cycle.finish(slot, true);
    reads.running--;
    this.release(activation);
    thread.context.touch();
    thread.context.nudge();
  }

  async #run(slot: number, activation: Activation): Promise<unknown> {
    const { thread } = this.#parts;
    // Not within the cycle that is routing the call.
    await thawed(thread);
    const message = this.#readIn(slot, activation) as Call;
    const call = withoutHeader(message);
    const header = call === message ? undefined : (message[2] as CallHeader);
    if (fieldsOf(header).mustExist && !activation.exists) throw notFound(activation.name);
    const read = activation.kind?.reads?.get(call[1] as string) as ActionFunction;
    const counters = activation.kind?.counters.get(call[1] as string) as ActionCounters;
    const endSample = counters.begin(thread.context);
    try {
      const result = await runRead(
        read,
        new CommittedContext(this.#parts, activation, header),
        call.slice(2),
      );
      if (isRefusal(result)) throw result;
      return thread.replyRouter.copyOf(resultReply(result));
    } catch (error) {
      counters.errors++;
      throw error;
    } finally {
      endSample?.();
    }
  }
}
