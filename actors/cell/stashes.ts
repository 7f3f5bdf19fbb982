/** Stashed messages: still owned by their agents, but out of the mailbox. */

import { MeshError } from "../../base/api/actor/errors.ts";
import { FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import type { ThreadContext } from "../thread/context.ts";

/** What a stash uses of its cell. */
interface Cell {
  readonly self: number;
  readonly slot: number;
  readonly label: string;
  readonly host: { readonly thread: ThreadContext };
  readonly extras: { readonly stash: number[] | undefined } | undefined;
  readonly more: { stash: number[] | undefined };
}

/** Puts the message of the current turn aside. */
export function stashRunning(cell: Cell): void {
  const { plan, view } = cell.host.thread;
  const { more } = cell;
  if (cell.slot === 0)
    throw new MeshError("MESH_NO_MESSAGE", `${cell.label} has no current message to stash`);
  if (view.custody.kindOf(cell.slot) === FrameKind.OPERATION)
    throw new MeshError("MESH_STASH", "a message for many agents cannot be stashed");
  more.stash ??= [];
  if (more.stash.length >= plan.bounds.maxMessages) {
    throw new MeshError(
      "MESH_STASH_FULL",
      `${cell.label} has stashed ${more.stash.length} messages, its mailbox limit`,
    );
  }
  if (more.stash[more.stash.length - 1] !== cell.slot) more.stash.push(cell.slot);
}

/** Puts stashed messages back in front of the mailbox, oldest first. */
export function unstashAll(cell: Cell): void {
  const stash = cell.extras?.stash;
  if (stash === undefined) return;
  const { mailboxes, view, runQueue } = cell.host.thread;
  // The message of the running turn, if it was stashed in this very turn, stays aside.
  const running = stash[stash.length - 1] === cell.slot ? stash.pop() : undefined;
  for (let slot = stash.pop(); slot !== undefined; slot = stash.pop()) {
    const { words } = view.custody;
    const at = slot + SLOT_FRAME;
    mailboxes.pushFront(cell.self, Frame.priority(words, at), slot, Frame.length(words, at));
  }
  if (running !== undefined) stash.push(running);
  if (mailboxes.depth[cell.self] > 0) runQueue.push(cell.self);
}

/** Removes the running turn's message from the stash: if the turn fails after stashing it, it is still consumed. */
export function unstashRunning(cell: Cell): void {
  const stash = cell.extras?.stash;
  if (stash?.[stash.length - 1] === cell.slot) stash.pop();
}
