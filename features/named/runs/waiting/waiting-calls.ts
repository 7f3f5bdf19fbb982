/**
 * Reads and answers calls that wait in a busy agent's mailbox, for the calls that act before their turn
 * (`early-calls.ts`).
 */
import { originIdIn } from "../../../../actors/messaging/envelope.ts";
import { ready } from "../../../../base/api/actor/result.ts";
import { actionOf, type Call, isCall } from "../../../../base/api/named/call.ts";
import { FrameKind, frameKind } from "../../../../mailbox/frame.ts";
import { Count, SLOT_FRAME } from "../../../../mailbox/layout.ts";
import { EMPTY } from "../../../../mailbox/mailboxes.ts";
import { isOverflowed, type MessageEntry } from "../../../../mailbox/overflow-store.ts";
import { FULL } from "../../../../mailbox/ring.ts";
import { callOf, fieldsOf, headerOf, withoutHeader } from "../../calls/call-header.ts";
import { sharedCall } from "../../calls/shared-call.ts";
import type { NamedThread } from "../../thread.ts";
import { childOriginOf, requestIn } from "../child-protocol.ts";
import { keyOf, originOf } from "../stored/kept-runs.ts";

/** A call that waits for its turn. */
export interface WaitingCall {
  /**
   * The number that identifies the call's message on this thread, even if the message moves to the overflow storage and
   * back.
   */
  readonly rank: number;
  /** A `FrameKind`. */
  readonly frameKind: number;
  readonly message: Call;
  /** The id that all deliveries of the call share. See `originOf`. */
  readonly origin: string;
  /** For a call of `all`: its T, ms of the mesh clock; otherwise 0. */
  readonly arrivalMs: number;
}

/**
 * Decodes a mailbox entry. Undefined if the message is not a call or cannot be read; its own turn then reports the
 * error.
 */
export function readCall(thread: NamedThread, entry: MessageEntry): WaitingCall | undefined {
  const { view, payloadReader, payloads, sectorCoordinator } = thread;
  const { overflow } = view;
  try {
    const memory = isOverflowed(entry) ? overflow.read(entry) : view.custody;
    const word = (isOverflowed(entry) ? 0 : entry) + SLOT_FRAME;
    const kind = frameKind(overflow.typeOf(entry));
    const part = kind === FrameKind.OPERATION ? sectorCoordinator.parts.partIn(entry) : undefined;
    const payload = payloadReader.decodeAt(memory.words, memory.bytes, word);
    if (!isCall(payload)) return undefined;
    const shared = part && sharedCall(payload);
    const message = shared
      ? callOf(payload[0], shared.header, shared.action, shared.args)
      : payload;
    const origin = originOf(actionOf(withoutHeader(message)), keyOf(headerOf(message)), () =>
      part
        ? payloads.factsAt(memory.words, word).messageId
        : originIdIn(view.topology, memory, word),
    );
    const arrivalMs = part?.arrivalMs ?? 0;
    return { rank: overflow.rankOf(entry), frameKind: kind, message, origin, arrivalMs };
  } catch {
    return undefined;
  }
}

/** The entries in an agent's mailbox. */
export function entriesOf({ mailboxes }: NamedThread, row: number): MessageEntry[] {
  const entries: MessageEntry[] = [];
  mailboxes.remove(row, (entry) => entries.push(entry) < 0);
  return entries;
}

/**
 * The asks before `entries[index]` that are the same child call of the same run. A worker's death leaves such copies,
 * which no attempt of the run awaits any more. Copies in the overflow are left out.
 */
export function earlierCopies(
  thread: NamedThread,
  entries: readonly MessageEntry[],
  index: number,
): MessageEntry[] {
  const identityOf = (entry: MessageEntry): string | undefined => {
    if (isOverflowed(entry) || thread.view.custody.kindOf(entry) !== FrameKind.ASK)
      return undefined;
    const call = readCall(thread, entry);
    const parentRun = call && fieldsOf(headerOf(call.message)).parentRun;
    return parentRun && `${parentRun} ${call?.origin}`;
  };
  const identity = identityOf(entries[index]);
  if (identity === undefined) return [];
  return entries.slice(0, index).filter((entry) => identityOf(entry) === identity);
}

/** The entries that are a request about a call, that call, or another call of a run that has such a request. */
export function requestsWithCalls(
  thread: NamedThread,
  entries: readonly MessageEntry[],
): MessageEntry[] {
  const calls = entries.map((entry) => readCall(thread, entry));
  const parentOf = ({ message }: WaitingCall): string | undefined =>
    fieldsOf(headerOf(message)).parentRun;
  const [parents, origins] = [new Set<string | undefined>(), new Set<string>()];
  for (const call of calls) {
    const request = call && requestIn(call.message);
    if (call === undefined || request === undefined) continue;
    parents.add(parentOf(call));
    origins.add(childOriginOf(request));
  }
  // An unreadable entry may be such a call, and must not be left to begin after its cancellation.
  const isWanted = (call: WaitingCall | undefined): boolean =>
    call === undefined || parents.has(parentOf(call)) || origins.has(call.origin);
  return entries.filter((_, i) => isWanted(calls[i]));
}

/** Whether a call is still in an agent's mailbox. */
export function isWaiting(thread: NamedThread, row: number, { rank }: WaitingCall): boolean {
  return entriesOf(thread, row).some((entry) => thread.view.overflow.rankOf(entry) === rank);
}

/**
 * Removes a call from the mailbox and ends it without a turn. An ask gets `reply` once the thread's commits so far are
 * on disk. Returns true if the call is no longer in the mailbox. Returns false for a call of `all`, and if custody has
 * no space to load the call.
 */
export function answerWaiting(
  thread: NamedThread,
  row: number,
  call: WaitingCall,
  reply: unknown,
): boolean {
  const { mailboxes, view, inbox, replyRouter, counters, cycle, context } = thread;
  if (call.frameKind === FrameKind.OPERATION) return false;
  const entry = mailboxes.remove(row, (each) => view.overflow.rankOf(each) === call.rank);
  if (entry === EMPTY) return true;
  const slot = isOverflowed(entry) ? inbox.overflow.load(entry) : entry;
  if (slot === FULL) {
    inbox.deliverOverflowed(row, entry);
    return false;
  }
  if (call.frameKind === FrameKind.ASK) replyRouter.answer(slot, ready(reply), true);
  counters.counts[Count.HANDLED]++;
  cycle.finish(slot, true);
  context.touch();
  context.nudge();
  return true;
}

/**
 * Takes the calls of `all` with this origin out of an agent's mailbox. Aborting their operation does not suffice: one
 * that was restored after a crash has no caller that could abort it.
 */
export function withdrawGroupCalls(thread: NamedThread, row: number, origin: string): void {
  const { mailboxes, sectorCoordinator, context } = thread;
  for (const entry of entriesOf(thread, row)) {
    if (!sectorCoordinator.turns.has(entry) || readCall(thread, entry)?.origin !== origin) continue;
    mailboxes.remove(row, (each) => each === entry);
    sectorCoordinator.turns.skip(entry, row);
    context.touch();
    context.nudge();
  }
}
