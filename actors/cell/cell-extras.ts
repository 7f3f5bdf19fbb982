/** The fields of a cell that few agents need, and which of them end with a turn. */

import type { Behavior } from "../../base/api/actor/behavior.ts";
import type { AgentLog } from "../../base/api/actor/ports.ts";
import type { RemoteSystem } from "../../base/api/actor/remote-system.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import type { AgentCell } from "./cell.ts";
import type { OpenLaters } from "./open-laters.ts";
import type { RemoteTurn } from "./remote-turn.ts";
import type { StagedSend } from "./staged-block.ts";
import type { TurnSends } from "./turn-sends.ts";
import type { TurnTap } from "./turn-tap.ts";

/** Allocated on first use. A class, so that compiled turns see only one shape. */
export class CellExtras {
  /** Called as soon as its `init` or `restore` has settled. */
  beforeFirstTurn: (() => void) | undefined = undefined;
  controller: AbortController | undefined = undefined;
  /** The signal outside turns: in `init`, `restore` and callbacks. It lasts as long as what those hooks have started. */
  lifetime: AbortController | undefined = undefined;
  /** The timer that aborts `signal` at the message's deadline. */
  deadlineTimer = 0;
  stash: number[] | undefined = undefined;
  log: AgentLog | undefined = undefined;
  /** Stop when the current turn is over. */
  stopping = false;
  /** A continuation of `later` or a callback has asked for that stop, so the turn's rollback keeps it. */
  isStopKept = false;
  /** The cell has ended, but its `stopped` hook is being called, and may still send. */
  isInStoppedHook = false;
  /** That hook has sent a message or an event. */
  hasSentAtStop = false;
  /** Why the changes of its `stopped` hook must not be saved; undefined if they may. */
  unsavedReason: string | undefined = undefined;
  measured: { rttMs: number; processingMs: number } | undefined = undefined;
  remote: RemoteSystem | undefined = undefined;
  /** Created for the first turn that waits for a remote system, and reused by later ones. */
  remoteTurn: RemoteTurn | undefined = undefined;
  waitsFor: string | undefined = undefined;
  /** The open turn, or `init`, has added edges to the wait graph. */
  hasWaits = false;
  /** A `ctx` of another message is calling, and the suspended turn is set aside meanwhile. */
  isBesideTurn = false;
  /** Undefined while no promise of `later` is open. */
  laters: OpenLaters | undefined = undefined;
  /** An `init` or `restore` that replaces the state is being called. */
  isReplacingState = false;
  /** The promise of the open turn's latest ask. */
  lastAsk: Promise<Answer> | undefined = undefined;
  /** Continuations of `later` may have changed the state since the snapshot to which the open turn would roll back. */
  mayHoldChanges = false;
  /** The name that a child was spawned with. */
  childName: string | undefined = undefined;
  /** What the last turn was waiting for when its message timed out; cleared when a later turn ends in time. */
  waitedFor: string | undefined = undefined;
  /** The open turn's handler has returned or thrown, but the turn cannot end yet. */
  isSettled = false;
  /** What the open turn has sent durably. */
  sends: TurnSends | undefined = undefined;
  /** The items of the open turn's staged list that are objects. */
  stagedSends: StagedSend[] | undefined = undefined;
  /** The version that the agent switches to when the current turn is over. */
  nextBehavior: Behavior | undefined = undefined;
  /** Is called instead of aborting `signal`, if the open turn's caller aborts. */
  onAbort: (() => void) | undefined = undefined;
  /** Whether the open turn outlives its message's deadline. */
  isDetached = false;
  /** The function that has the open turn's envelope, if that is not `receive`. */
  code: object | undefined = undefined;
  /** Set while a console taps the agent. Its turns then take the general path. */
  tap: TurnTap<AgentCell> | undefined = undefined;
}

/** Clears the per-turn fields. */
export function forgetTurn(extras: CellExtras): void {
  extras.deadlineTimer = 0;
  extras.controller = undefined;
  extras.isSettled = false;
  extras.mayHoldChanges = false;
  extras.lastAsk = undefined;
  extras.onAbort = undefined;
  extras.isDetached = false;
  extras.code = undefined;
  extras.measured = undefined;
  extras.remoteTurn?.clear();
  extras.waitsFor = undefined;
  extras.waitedFor = undefined;
}

/** Whether the end of the open turn has to act on a field, or clear one. A log alone leaves it nothing to do. */
export function hasTurnFields(extras: CellExtras): boolean {
  const { controller, stash, measured, waitsFor, waitedFor, sends, nextBehavior } = extras;
  const isSet =
    (controller ?? measured ?? waitsFor ?? waitedFor ?? sends ?? nextBehavior) !== undefined ||
    extras.remoteTurn?.hasTimes === true;
  return isSet || extras.stopping || extras.hasWaits || (stash !== undefined && stash.length > 0);
}

/** Whether every turn needs the general path: a state is saved before it while a `later` is open, and a tap records it. */
export function needsGeneralPath({ extras }: AgentCell): boolean {
  return extras !== undefined && (extras.laters ?? extras.tap) !== undefined;
}
