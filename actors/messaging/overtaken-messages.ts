import {
  FrameFlag,
  FrameKind,
  frameFlags,
  frameKind,
  isJournaledTell,
} from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { EMPTY } from "../../mailbox/mailboxes.ts";
import { isOverflowed, type MessageEntry } from "../../mailbox/overflow-store.ts";
import type { ThreadContext } from "../thread/context.ts";

const PRIORITIES = [0, 1, 2, 3];

/**
 * Removes and returns the messages that a takeover has overtaken in an agent's mailbox, oldest first. The agent's next node
 * has got the stored tells from the journal's copy, so the same sender's earlier messages would now arrive after them.
 */
export function takeOvertaken(thread: ThreadContext, agent: number): MessageEntry[] {
  const { mailboxes } = thread;
  const { overflow } = thread.view;
  const overtaken: MessageEntry[] = [];
  for (const priority of PRIORITIES) {
    const entries: MessageEntry[] = [];
    const pop = (): MessageEntry => mailboxes.popOldest(agent, priority);
    for (let entry = pop(); entry !== EMPTY; entry = pop()) entries.push(entry);
    const storedSenders = new Set<number | undefined>();
    for (const entry of entries.reverse()) {
      const type = overflow.typeOf(entry);
      if (isJournaledTell(type)) storedSenders.add(senderOf(thread, entry));
      else if (
        storedSenders.size > 0 &&
        isOnlyHere(type) &&
        storedSenders.has(senderOf(thread, entry))
      ) {
        overtaken.push(entry);
        continue;
      }
      mailboxes.pushFront(agent, priority, entry, overflow.lengthOf(entry));
    }
  }
  return overtaken.reverse();
}

/** Another node resends its own messages in their order, and a timer's message does not move. */
function isOnlyHere(type: number): boolean {
  const isMessage = frameKind(type) === FrameKind.TELL || frameKind(type) === FrameKind.ASK;
  return isMessage && (frameFlags(type) & (FrameFlag.RECEIPT | FrameFlag.TIMER)) === 0;
}

/** Undefined if the overflow cannot be read, which forwarding the message reports. */
function senderOf({ view }: ThreadContext, entry: MessageEntry): number | undefined {
  if (!isOverflowed(entry)) return view.custody.sourceOf(entry);
  const memory = view.overflow.tryRead(entry);
  return memory && Frame.source(memory.words, SLOT_FRAME);
}
