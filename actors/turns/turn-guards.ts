/** Checks that can deny a waiting message its turn. */

import { RouteMark } from "../../base/coordination/routing/routes.ts";
import { toDateMs } from "../../base/platform/dates.ts";
import { FrameFlag, FrameKind, frameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import type { AgentCell } from "../cell/cell.ts";
import { deadlineOf } from "../cell/current-message.ts";
import type { Hooks } from "../hooks.ts";
import { DeadLetterCode } from "../sending/dead-letter-code.ts";
import type { ThreadContext } from "../thread/context.ts";

/** The flag of a liveness probe, shifted to its position in a frame's type word. */
export const PROBE: number = FrameFlag.PROBE << 16;
/** The message may have its turn. */
export const NO_BAR = -1;

const { REVOKED } = RouteMark;

/** Why the message in `slot` gets no turn: a {@link DeadLetterCode}, or {@link NO_BAR}. */
export function skipReason(
  thread: ThreadContext,
  hooks: Pick<Hooks, "operations" | "named">,
  cell: AgentCell,
  slot: number,
): number {
  const { view, nowMs, trust } = thread;
  const { operations } = hooks;
  const { words, doubles } = view.custody;
  const at = slot + SLOT_FRAME;
  const type = Frame.type(words, at);
  const kind = frameKind(type);
  const deadlineMs = Frame.deadlineMs(doubles, at);
  const isOver = deadlineMs !== 0 && deadlineMs <= nowMs && deadlineOf(view, slot) <= nowMs;
  if (isOver) {
    const isStillDue =
      kind === FrameKind.OPERATION
        ? operations.mayAct(slot, cell.self)
        : hooks.named?.hasActed(cell.self, slot);
    if (!isStillDue) return DeadLetterCode.EXPIRED;
  }
  if (isRevoked(view.routes.marks, cell, type)) return DeadLetterCode.REVOKED;
  const isWord = kind === FrameKind.TELL || kind === FrameKind.ASK;
  const sender = Frame.source(words, at);
  if (!isWord || sender < 0 || trust === undefined || view.routes.isClear) return NO_BAR;
  // The sender may have been revoked while the message waited. A child is identified by its ancestor's keys.
  const saidMs = toDateMs(thread.ports.clock, Frame.createdMs(doubles, at));
  if (!trust.isVoid(view.routes.homeOf(sender), saidMs)) return NO_BAR;
  trust.refusedRevoked();
  return DeadLetterCode.UNTRUSTED;
}

/** Whether the agent's keys are revoked, so that it may neither get nor answer a message of this type. */
export function isRevoked(marks: Uint16Array, { identity }: AgentCell, type: number): boolean {
  const isMarked = (marks[identity] & REVOKED) !== 0;
  return isMarked && frameKind(type) !== FrameKind.SIGNAL && (type & PROBE) === 0;
}
