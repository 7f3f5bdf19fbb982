import { abandonPredecessorLaters } from "../../actors/cell/open-laters.ts";
import { REHEARSED } from "../../actors/rehearsal/rehearsal.ts";
import { DeadLetterCode } from "../../actors/sending/dead-letter-code.ts";
import { addressIn } from "../../actors/thread/addresses.ts";
import { wasInLater } from "../../actors/turns/later-messages.ts";
import {
  isOver,
  NOT_STARTED,
  OFFLINE,
  STOPPED,
} from "../../base/coordination/registry/agent-state.ts";
import { FLAG_LOST, rowsInUse } from "../../base/coordination/registry/registry.ts";
import type { Custody, RecoveredSlots } from "../../mailbox/custody.ts";
import { isEmbargoed } from "../../mailbox/embargo.ts";
import { FrameFlag, FrameKind, frameFlags } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import {
  CONTROL_CURRENT_SLOT,
  CONTROL_CYCLES,
  CONTROL_TRACED,
  Count,
  SLOT_DEATHS,
  SLOT_FRAME,
  SLOT_LANE,
  SLOT_POSITION,
} from "../../mailbox/layout.ts";
import { isOverflowed, type MessageEntry } from "../../mailbox/overflow-store.ts";
import { FULL } from "../../mailbox/ring.ts";
import type { Dispatcher } from "./dispatcher.ts";
import { replaySuspects } from "./suspect-replay.ts";
import { traceSuspects } from "./suspect-tracing.ts";

/** How the previous incarnation of a thread ended. */
export interface Death {
  /** The thread was killed on request, so no message is to blame. */
  readonly blameless: boolean;
  /** Index + 1 of the agent whose turn or `init` ran at that moment; 0 for none. */
  readonly current: number;
  /** A real thread died between turns. The cause may return with a new message, such as a timer's next one. */
  readonly mayRecur?: boolean;
}

/** The recovered messages of a dead thread, to be delivered once its agents are up again. */
export interface ThreadRecovery {
  /** Puts the surviving messages into the mailboxes, in their order. */
  redeliver(): void;
}

/**
 * Recovers from the thread's previous incarnation, whose exit main has seen: completes or discards its last
 * publication, rebuilds custody and the overflow as of its last committed cycle, and finds the messages that may have killed it. Does
 * nothing for the first incarnation.
 */
export function recoverThread(dispatcher: Dispatcher, death: Death): ThreadRecovery {
  const { view, checkpoints, journal } = dispatcher;
  const { counters } = dispatcher.thread;
  const { committed } = counters;
  // Before the lanes: no agent may act on a message that the journal does not have.
  journal?.recover(committed);
  view.lanes.recoverProducer(committed);
  view.custody.nextRank = counters.counts[Count.NEXT_RANK];
  if (!death.blameless && death.current > 0) dispatcher.turnRunner.unblamed.find(death.current - 1);
  const found = withoutRehearsed(view.custody, view.custody.recover(committed));
  const { messages, outgoing } = view.overflow.recover(committed, found);
  const lastCommitted = messages.findLastIndex(
    (entry) => view.overflow.rankOf(entry) < counters.counts[Count.NEXT_RANK],
  );
  // At a start that is a whole backlog, which is not worth a copy.
  const uncommitted = lastCommitted < 0 ? messages : messages.slice(lastCommitted + 1);
  takeOverLanes(dispatcher, uncommitted);
  counters.counts[Count.ACCEPTED] += uncommitted.length;
  counters.counts[Count.IN_FLIGHT] = messages.length;
  const traced = Math.abs(Atomics.exchange(view.control, CONTROL_TRACED, 0));
  const suspects = findSuspects(dispatcher, found.messages, death, traced);
  const poison = poisonAmong(dispatcher, suspects);
  dispatcher.deathWatch.holdSignals();
  dispatcher.resourceSnapshots.adopt(found.belongings);
  dispatcher.deduplicator.keep(found.messages);
  resetRows(dispatcher);
  abandonPredecessorLaters(dispatcher.thread);
  dispatcher.outbox.unsent.adopt(journal?.flush?.inherit(found.messages, outgoing) ?? outgoing);
  const states = dispatcher.lifecycle.roster.adopt(found.checkpoints);
  checkpoints.adopt(statesOfTheLiving(dispatcher, states));
  dispatcher.lifecycle.startTells.setRecovered(messages, poison);
  return {
    redeliver() {
      dispatcher.lifecycle.startTells.setRecovered([], new Set());
      const { words } = view.custody;
      const earlier = found.messages.filter((slot) => words[slot + SLOT_DEATHS] > 0);
      redeliver(dispatcher, messages, suspects, poison, death.current - 1);
      dispatcher.deathWatch.releaseSignals();
      // As long as another death would count as consecutive.
      const leastMs = death.mayRecur ? dispatcher.plan.supervision.intensity.withinMs : 0;
      if (death.current === 0 && (earlier.length > 0 || leastMs > 0))
        traceSuspects(dispatcher, earlier, leastMs);
    },
  };
}

/** Frees the messages of a rehearsal in which the thread died. */
function withoutRehearsed(custody: Custody, found: RecoveredSlots): RecoveredSlots {
  const isReal = (slot: number): boolean => custody.sequenceOf(slot) !== REHEARSED;
  const messages = found.messages.filter(isReal);
  for (const slot of found.messages) if (!isReal(slot)) custody.free(slot);
  return { ...found, messages };
}

/** Frees the snapshots of children that died with the thread, or the next child in their row would find them. */
function statesOfTheLiving(
  dispatcher: Dispatcher,
  checkpoints: ReadonlyMap<number, number>,
): ReadonlyMap<number, number> {
  const { topology } = dispatcher.view;
  const living = new Map<number, number>();
  for (const [agent, slot] of checkpoints) {
    if (agent < topology.spawnBase || dispatcher.resourceSnapshots.willRestore(agent))
      living.set(agent, slot);
    else dispatcher.thread.giveBack(slot);
  }
  return living;
}

/** Resets this thread's rows to nothing queued or running. Agents that had ended stay ended. */
function resetRows(dispatcher: Dispatcher): void {
  const { registry, placement, topology, thread } = dispatcher.view;
  for (let row = 0, end = rowsInUse(registry); row < end; row++) {
    if (placement[row] !== thread) continue;
    registry.queueDepth[row] = 0;
    registry.queueBytes[row] = 0;
    registry.currentSinceMs[row] = 0;
    registry.waitsOn[row] = -1;
    registry.isQueued[row] = 0;
    const state = registry.state[row];
    if (state === NOT_STARTED || isOver(state)) continue;
    if (row < topology.spawnBase || dispatcher.resourceSnapshots.willRestore(row)) {
      registry.state[row] = OFFLINE;
      continue;
    }
    // A spawned child that was not saved is lost with its parent's state; the parent may spawn another. The flag tells
    // current and future watchers so, and outlives this thread too.
    registry.state[row] = STOPPED;
    registry.flags[row] |= FLAG_LOST;
  }
}

/**
 * A frame that reached custody must not be read from its lane again, even if the lane's position was not updated. That
 * can only be one of the `uncommitted` messages, which were accepted after the last commit. An older message's position
 * must not be compared: positions wrap, so after 128 GiB on its lane it would seem to be ahead.
 */
function takeOverLanes(dispatcher: Dispatcher, uncommitted: readonly MessageEntry[]): void {
  const { custody, overflow, lanes } = dispatcher.view;
  const reached = new Map(lanes.incoming.map(({ id, ring }) => [id, ring.accepted]));
  for (const entry of uncommitted) {
    const { words } = isOverflowed(entry) ? overflow.read(entry) : custody;
    const slot = isOverflowed(entry) ? 0 : entry;
    const id = words[slot + SLOT_LANE];
    const position = words[slot + SLOT_POSITION];
    const accepted = reached.get(id) ?? position;
    if (((position - accepted) | 0) > 0) reached.set(id, position);
  }
  for (const [index, { id }] of lanes.incoming.entries())
    dispatcher.resumeLane(index, reached.get(id) as number);
}

/**
 * The message whose turn, or a consequence of it, was running when the thread died. If none was, it is the suspended
 * turn of the `traced` agent, which clears the other suspended turns, or else all of them. Each one's death count rises
 * now, whether or not this thread lives to deliver it.
 */
function findSuspects(
  dispatcher: Dispatcher,
  messages: readonly number[],
  { blameless, current }: Death,
  traced: number,
): ReadonlySet<number> {
  const { custody, registry, control } = dispatcher.view;
  const { words } = custody;
  // No turn has run yet, so these were open when the previous process ended.
  if (dispatcher.thread.counters.committed === 0)
    return new Set(messages.filter((slot) => words[slot + SLOT_DEATHS] > 0));
  const inLater = new Set(messages.filter((slot) => wasInLater(custody, slot)));
  if (blameless) return new Set();
  const isSuspended = (slot: number): boolean => {
    const agent = custody.targetOf(slot);
    const sequence = custody.sequenceOf(slot) % 2 ** 32;
    return registry.currentSinceMs[agent] > 0 && registry.currentMessage[agent] === sequence;
  };
  let suspects = messages.filter((slot) =>
    current === 0 ? isSuspended(slot) || inLater.has(slot) : slot === control[CONTROL_CURRENT_SLOT],
  );
  const executing = suspects.find((slot) => current === 0 && custody.targetOf(slot) === traced - 1);
  if (executing !== undefined) {
    for (const slot of suspects) if (slot !== executing) words[slot + SLOT_DEATHS] = 0;
    suspects = [executing];
  }
  for (const slot of suspects) words[slot + SLOT_DEATHS]++;
  return new Set(suspects);
}

/**
 * The suspects that are not delivered again. Of several that have reached `maxDeliveries` only the one whose turn began
 * last is: they were replayed one after another ({@link replaySuspects}). At twice that many deaths all are, so that the
 * deaths end even if that was the wrong one.
 */
function poisonAmong(
  { view, plan }: Dispatcher,
  suspects: ReadonlySet<number>,
): ReadonlySet<number> {
  const { words } = view.custody;
  const { maxDeliveries } = plan;
  const due = [...suspects].filter((slot) => words[slot + SLOT_DEATHS] >= maxDeliveries);
  if (due.length < 2 || maxDeliveries === 1) return new Set(due);
  const sinceMs = (slot: number): number =>
    view.registry.currentSinceMs[Frame.target(words, slot + SLOT_FRAME)];
  const latest = due.reduce((a, b) => (sinceMs(b) > sinceMs(a) ? b : a));
  return new Set(
    due.filter((slot) => slot === latest || words[slot + SLOT_DEATHS] >= 2 * maxDeliveries),
  );
}

function redeliver(
  dispatcher: Dispatcher,
  messages: readonly number[],
  suspects: ReadonlySet<number>,
  poison: ReadonlySet<number>,
  hungAgent: number,
): void {
  const { view, plan, inbox, deadLetterRouter, sectorCoordinator, ports } = dispatcher;
  const { counters } = dispatcher.thread;
  const { words } = view.custody;
  // Most suspects of a death between turns are innocent, so they are held back only before their last attempt.
  const leastDeaths = hungAgent >= 0 ? 1 : plan.maxDeliveries - 1;
  const held = [...suspects]
    .filter((slot) => !poison.has(slot) && words[slot + SLOT_DEATHS] >= leastDeaths)
    .map((slot) => Frame.target(words, slot + SLOT_FRAME));
  if (held.length > 0) replaySuspects(dispatcher, held);
  const receivers = new Set<number>();
  const logged = new Set<number>();
  for (const slot of messages) {
    if (isOverflowed(slot)) {
      redeliverOverflowed(dispatcher, slot, receivers);
      continue;
    }
    const at = slot + SLOT_FRAME;
    Frame.addFlags(words, at, FrameFlag.REDELIVERED);
    const isOperation = Frame.kind(words, at) === FrameKind.OPERATION;
    if (isOperation) sectorCoordinator.slots.recover(slot, counters.committed);
    if (suspects.has(slot)) {
      const deaths = words[slot + SLOT_DEATHS];
      const agent = isOperation ? hungAgent : Frame.target(words, at);
      // An agent may have thousands of messages in promises of `later`.
      if (!logged.has(agent) || poison.has(slot))
        ports.log.warn(
          { actor: addressIn(view, agent), deaths, isPoison: poison.has(slot) },
          "a worker or the process died while this agent had a turn; deaths counts only those during this message",
        );
      logged.add(agent);
      if (poison.has(slot)) {
        if (!isOperation) {
          deadLetterRouter.deadLetter(slot, DeadLetterCode.POISON);
          continue;
        }
        // Exclude only the agent that crashes on it; its siblings still get the operation.
        sectorCoordinator.slots.exclude(slot, agent);
      }
    }
    if (Frame.has(words, at, FrameFlag.VOLATILE)) {
      deadLetterRouter.deadLetter(slot, DeadLetterCode.VOLATILE);
      continue;
    }
    counters.counts[Count.REDELIVERED]++;
    if (isOperation) {
      sectorCoordinator.begin(slot);
    } else if (!dispatcher.lifecycle.stopper.holdForRestore(slot)) {
      inbox.deliver(slot);
    }
  }
  dispatcher.thread.touch();
}

/**
 * Only the first overflowed message for each agent is read: where that one goes, the others follow. `receivers` has the
 * agents whose first message has reached their mailbox.
 */
function redeliverOverflowed(dispatcher: Dispatcher, ref: number, receivers: Set<number>): void {
  const { view, inbox, lifecycle, hooks, thread } = dispatcher;
  const { overflow, topology, registry } = view;
  const target = overflow.targetOf(ref);
  if ((frameFlags(overflow.typeOf(ref)) & FrameFlag.VOLATILE) !== 0) {
    inbox.closed.deadLetter(ref, DeadLetterCode.VOLATILE);
    return;
  }
  overflow.addFlags(ref, FrameFlag.REDELIVERED);
  thread.counters.counts[Count.REDELIVERED]++;
  if (lifecycle.stopper.holdForRestore(ref)) return;
  const isWaitingForT = isEmbargoed(overflow.typeOf(ref));
  if (receivers.has(target) && !isWaitingForT) {
    inbox.deliverOverflowed(target, ref);
    return;
  }
  // A long backlog takes a while, which is no hang.
  view.control[CONTROL_CYCLES]++;
  const slot = inbox.overflow.load(ref);
  if (slot === FULL) {
    inbox.closed.forward(ref);
    return;
  }
  const depth = registry.queueDepth[target];
  // A named agent may have another row now.
  hooks.named?.readdress(slot);
  inbox.deliver(slot);
  const isInMailbox = !isWaitingForT && registry.queueDepth[target] > depth;
  if (target < topology.agents && isInMailbox) receivers.add(target);
}
