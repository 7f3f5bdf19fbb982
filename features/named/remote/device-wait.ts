import type { AgentCell } from "../../../actors/cell/cell.ts";
import type { TurnEnd } from "../../../actors/cell/turn-end.ts";
import type { TimerId } from "../../../actors/thread/timer-wheel.ts";
import { FrameFlag, FrameKind, frameFlags, frameKind } from "../../../mailbox/frame.ts";
import type { SectorOperation } from "../../../operations/sector/sector-operation.ts";
import type { Activation } from "../activation.ts";
import type { OpenMessage } from "./open-messages.ts";

/** One turn, while it waits for its device. */
export interface Wait {
  readonly activation: Activation;
  readonly cell: AgentCell;
  readonly slot: number;
  /** The word of the message's frame that has its kind and flags. */
  readonly type: number;
  readonly message: OpenMessage;
  readonly part: SectorOperation | undefined;
  /** Whether the message is a call, whose sender expects a call's reply, rather than a raw message. */
  readonly isCalled: boolean;
  /** Whether this is the second turn of a timed operation, in which the device acts. */
  readonly isActing: boolean;
  /** Whether another worker, node or process may have sent the message. */
  readonly isInherited: boolean;
  end: TurnEnd | undefined;
  timer: TimerId;
  /** The mailbox's depth when it was last looked at. */
  depth: number;
}

/** Whether the message is a task of `delegate` or `any`. */
export function isTask({ type }: Pick<Wait, "type">): boolean {
  return frameKind(type) === FrameKind.ASK && (frameFlags(type) & FrameFlag.TASK) !== 0;
}

/** Whether the device has said all that this turn waits for. */
export function isAnswered({ message, part, isActing }: Wait): boolean {
  const endsAtReady = !message.delivery.act || (part?.holds === true && !isActing);
  return message.isEnded || (endsAtReady && message.isReady);
}
