import { MeshError, UndeliverableError } from "../../base/api/actor/errors.ts";
import { FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { EMPTY } from "../../mailbox/mailboxes.ts";
import { firstNameAt } from "../../mailbox/origin-id.ts";
import { isOverflowed } from "../../mailbox/overflow-store.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { CellTable } from "../cell/cell-table.ts";
import type { Hooks } from "../hooks.ts";
import { DeadLetterCode } from "../sending/dead-letter-code.ts";
import type { Outbox } from "../sending/outbox.ts";
import { addressIn } from "../thread/addresses.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { AbortRequest } from "../thread/control-requests.ts";
import type { DeadLetterRouter } from "./dead-letter-router.ts";

/** An abort may overtake its ask, so it is remembered for at least this long, ms. */
const EXPECTED_MS = 60_000;
/** Early aborts that a thread remembers per period. Beyond that, their asks run if they arrive. */
const MAX_EXPECTED = 65_536;

/** The reason for aborting an ask only if its turn has not begun. A turn that has begun continues undisturbed. */
export class AskWithdrawal extends Error {}

/** Aborts one ask as {@link Aborts.recall} does. */
export type Recall = (manner: RecallManner) => void;

type RecallManner = NonNullable<AbortRequest["manner"]>;

/** The reason for aborting an ask whose sender still waits for its answer. */
class AskRecall {
  readonly manner: RecallManner;
  /** Called instead of an answer if the ask has not left its thread. */
  readonly onUnsent: () => void;

  constructor(manner: RecallManner, onUnsent: () => void) {
    this.manner = manner;
    this.onUnsent = onUnsent;
  }
}

/** Why an ask was refused that its sender has recalled. */
export const RECALLED = "its caller has aborted it before it began";

type Manner = AbortRequest["manner"] | "abort";

/** The collaborators of {@link Aborts}. */
export interface AbortsParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "freezeGate" | "named">;
  readonly cells: CellTable;
  readonly outbox: Outbox;
  readonly deadLetterRouter: DeadLetterRouter;
}

/** Delivers the abort of an ask to its agent: a waiting message expires, and a running turn's signal aborts. */
export class Aborts {
  readonly #parts: AbortsParts;
  /**
   * Aborted asks that were not found, each with the manner of its abort. They are in transit or in the overflow,
   * are kept for a turn, or were answered meanwhile.
   */
  #expected = new Map<string, Manner>();
  /** The same for the previous period. */
  #older = new Map<string, Manner>();
  /** Whether {@link drop} can be true at all. */
  isExpecting = false;

  constructor(parts: AbortsParts) {
    this.#parts = parts;
  }

  /** The caller's side: `asker` no longer waits for the ask that it sent to `target`. */
  send(asker: number, target: number, sequence: number, createdMs: number, reason?: unknown): void {
    const { thread, hooks, outbox } = this.#parts;
    const { view } = thread;
    hooks.freezeGate.whenRunning(() => {
      if (outbox.unsent.expireAsk(sequence)) {
        if (reason instanceof AskRecall) reason.onUnsent();
        return;
      }
      const request: AbortRequest = {
        verb: "abort",
        sequence,
        createdMs,
        ...(reason instanceof AskWithdrawal && { manner: "withdrawal" }),
        ...(reason instanceof AskRecall && { manner: reason.manner }),
      };
      if (view.thread !== 0 && view.placement[target] === view.thread)
        this.receive(asker, target, request);
      else outbox.posts.control(target, 0, request, asker);
      thread.nudge();
    });
  }

  /**
   * Aborts an ask whose sender still waits for its answer. If the ask has not left this thread, no answer follows, and
   * `reject` gets an UndeliverableError.
   */
  recall(
    asker: number,
    target: number,
    sequence: number,
    createdMs: number,
    manner: RecallManner,
    reject: (error: Error) => void,
  ): void {
    const onUnsent = (): void =>
      reject(new UndeliverableError(addressIn(this.#parts.thread.view, target), RECALLED));
    this.send(asker, target, sequence, createdMs, new AskRecall(manner, onUnsent));
  }

  /** The agent's side. Only the ask's own sender can abort it. */
  receive(asker: number, target: number, request: AbortRequest): void {
    const { sequence, createdMs } = request;
    const manner = request.manner ?? "abort";
    const sparesTurn = manner === "withdrawal";
    const isIt = (slot: number): boolean => {
      const name = isOverflowed(slot) ? undefined : this.#nameOf(slot);
      return name?.[1] === sequence && name[2] === createdMs && name[0] === asker;
    };
    const { named } = this.#parts.hooks;
    for (const later of this.#parts.cells.cellOf(target)?.extras?.laters?.all ?? []) {
      if (later.ask?.[1] !== sequence || later.ask[2] !== createdMs || later.ask[0] !== asker)
        continue;
      if (!sparesTurn) later.abort(abortError());
      return;
    }
    for (const agent of named?.rowsBehind(target) ?? [target])
      if (this.#abortAt(agent, isIt, manner)) return;
    // End it now: a remembered abort would be lost with this worker, whereas the ask would survive in custody.
    const waiting = named?.takeWaiting(target, isIt, sparesTurn) ?? [];
    for (const slot of waiting) this.#end(slot, manner);
    if (waiting.length > 0) return;
    if (this.#expected.size < MAX_EXPECTED)
      this.#expected.set(askKeyOf(asker, sequence, createdMs), manner);
    if (!this.isExpecting) this.#forgetLater();
  }

  /** False if the agent does not have the ask, or must keep it. */
  #abortAt(agent: number, isIt: (slot: number) => boolean, manner: Manner): boolean {
    const { mailboxes } = this.#parts.thread;
    const { named } = this.#parts.hooks;
    const cell = this.#parts.cells.cellOf(agent);
    if (cell !== undefined && cell.slot !== 0 && isIt(cell.slot)) {
      if (manner === "withdrawal") named?.onSpared(agent);
      else if (manner === "abort") abortTurn(cell);
      // A recall is repeated. A second one must not cut off what the turn does about the first.
      else if (!cell.extras?.controller?.signal.aborted) abortTurn(cell, recallError);
      return true;
    }
    const stash = cell?.extras?.stash ?? [];
    const stashed = stash.findIndex(isIt);
    const isDropped = (each: number): boolean =>
      isIt(each) && !named?.keepsAborted(agent, each, manner === "withdrawal");
    const slot = stashed >= 0 ? stash.splice(stashed, 1)[0] : mailboxes.remove(agent, isDropped);
    if (slot === EMPTY) return false;
    this.#end(slot, manner);
    return true;
  }

  #end(slot: number, manner: Manner): void {
    const { deadLetterRouter } = this.#parts;
    if (manner === "abort") deadLetterRouter.deadLetter(slot, DeadLetterCode.EXPIRED);
    else deadLetterRouter.refuseQuietly(slot, RECALLED);
  }

  /** Ends a message that has just arrived, or left the overflow, if it is an ask whose abort came first. Returns whether it did. */
  drop(slot: number): boolean {
    const { thread, hooks } = this.#parts;
    const key = this.#keyOf(slot);
    const manner = this.#mannerOf(key);
    if (manner === undefined) return false;
    const target = thread.view.custody.targetOf(slot);
    if (hooks.named?.keepsAborted(target, slot, manner === "withdrawal")) return false;
    this.#expected.delete(key);
    this.#older.delete(key);
    this.#end(slot, manner);
    return true;
  }

  /** Whether the message is an ask that was aborted, and that its agent has kept for a turn. */
  isAborted(slot: number): boolean {
    if (!this.isExpecting) return false;
    const manner = this.#mannerOf(this.#keyOf(slot));
    return manner !== undefined && manner !== "withdrawal";
  }

  #mannerOf(key: string): Manner | undefined {
    return this.#expected.get(key) ?? this.#older.get(key);
  }

  /** Empty unless the message is an ask. */
  #keyOf(slot: number): string {
    const name = this.#nameOf(slot);
    return name === undefined ? "" : askKeyOf(...name);
  }

  #forgetLater(): void {
    const { view, wheel, nowMs } = this.#parts.thread;
    const onTimer = (): void => {
      // The ask may be in the overflow, which is not searched.
      if (view.overflow.isEmpty) {
        this.#older = this.#expected;
        this.#expected = new Map();
        this.isExpecting = this.#older.size > 0;
      }
      if (this.isExpecting) this.#forgetLater();
    };
    this.isExpecting = true;
    wheel.schedule(nowMs + EXPECTED_MS, { onTimer }, 0);
  }

  /** Undefined unless the message is an ask. The sender is the frame's: another node knows a child by its parent. */
  #nameOf(slot: number): readonly [number, number, number] | undefined {
    const { custody } = this.#parts.thread.view;
    const at = slot + SLOT_FRAME;
    if (Frame.kind(custody.words, at) !== FrameKind.ASK) return undefined;
    const [, sequence, createdMs] = firstNameAt(custody, at);
    return [Frame.source(custody.words, at), sequence, createdMs];
  }
}

/** Identifies an ask on every thread and node, as its abort does. */
export function askKeyOf(asker: number, sequence: number, createdMs: number): string {
  return `${asker} ${sequence} ${createdMs}`;
}

/** Named "AbortError" like a standard abort reason, because libraries check that name. */
function abortError(): MeshError {
  const error = new MeshError("MESH_ABORTED", "the caller has aborted the ask");
  error.name = "AbortError";
  return error;
}

/** Tells an agent's open turn that its caller has aborted it. */
export function abortTurn(cell: AgentCell, reason: () => Error = abortError): void {
  if (cell.extras?.onAbort !== undefined) cell.extras.onAbort();
  // Reading `signal` creates it, for a turn that reads it only later.
  else if (!cell.turnSignal().aborted) cell.more.controller?.abort(reason());
}

function recallError(): MeshError {
  return new MeshError("MESH_CANCELLED", "the calling action has cancelled this call");
}
