import { AskCycleError } from "../../base/api/actor/errors.ts";
import type { SuspendedWait, Wait } from "../../base/coordination/deadlocks/wait-edges.ts";
import { STARTING } from "../../base/coordination/registry/agent-state.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { type AddressView, addressIn } from "../thread/addresses.ts";
import type { ThreadContext } from "../thread/context.ts";
import { GATEWAY_IDS } from "./gateway.ts";

/** Time that the turn of an ask gets to end without awaiting it, ms. */
const CONFIRM_MS = 1;

/**
 * For an ask that has closed a cycle of waits: calls `onCycle` if its turn goes on to wait and the cycle still exists.
 * A turn that returns without awaiting the ask is no deadlock, which is not known when the ask is made.
 */
export function confirmCycle(
  thread: ThreadContext,
  wait: Wait,
  onCycle: (path: readonly number[]) => void,
): void {
  const { waits, registry } = thread.view;
  const { asker, target, edge } = wait;
  const version = waits.versionOf(edge);
  const onTimer = (_: number, nowMs: number): void => {
    if (version % 2 === 0 || waits.versionOf(edge) !== version) return;
    if (waits.findCycle(asker, target) === undefined) return;
    // The asker's code may still be running on its own thread.
    const isRunning = registry.currentSinceMs[asker] === 0 && registry.state[asker] !== STARTING;
    const path = isRunning ? undefined : waits.breakCycle(asker, target, edge);
    if (path === undefined) thread.wheel.schedule(nowMs + CONFIRM_MS, { onTimer }, 0);
    else onCycle([...path, asker]);
  };
  thread.wheel.schedule(thread.nowMs + CONFIRM_MS, { onTimer }, 0);
  thread.nudge();
}

/** The error that names a cycle, given as its agents' rows. */
export function cycleError(view: AddressView, agents: readonly number[]): AskCycleError {
  return new AskCycleError(agents.map((agent) => addressIn(view, agent)));
}

/**
 * Call when the turn of the ask in `slot` ends without its answer, so that the target's next turns close no cycle with it.
 * Undefined if no turn on this node waits for that answer.
 */
export function suspendWait({ view }: ThreadContext, slot: number): SuspendedWait | undefined {
  const { words, doubles } = view.custody;
  const at = slot + SLOT_FRAME;
  const asker = Frame.source(words, at);
  if (asker < 0 || Frame.operation(doubles, at) >= GATEWAY_IDS) return undefined;
  const [target, edge] = [Frame.target(words, at), Frame.hash(words, at) - 1];
  const version = view.waits.suspend(asker, target, edge);
  return version === 0 ? undefined : { asker, target, edge, version };
}

/**
 * Call when that answer has to wait for its agent's open turn, and call the returned function when the turn has ended.
 * Calls `onCycle` if the turn is already waiting for the asker. An ask that closes the cycle afterwards fails itself.
 */
export function resumeWait(
  thread: ThreadContext,
  wait: SuspendedWait,
  onCycle: (error: AskCycleError) => void,
): () => void {
  const { view } = thread;
  const { asker, target, edge, version } = wait;
  if (view.waits.resume(asker, target, edge, version))
    confirmCycle(thread, wait, (path) => onCycle(cycleError(view, path)));
  return () => {
    if (view.waits.versionOf(edge) === version) view.waits.suspend(asker, target, edge);
  };
}
