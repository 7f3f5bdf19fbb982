/** Turns a recovered journal into the mesh snapshot that its mesh resumes from. */

import {
  CUT_VERSION,
  type Cut,
  type CutDeadLetter,
  type CutMessage,
} from "../../base/api/mesh/cut.ts";
import { DEAD_LETTER_REASONS } from "../../base/api/mesh/dead-letter-reasons.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { membersAmong } from "../../base/coordination/topology/member-record.ts";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import type { SentResource } from "../../mailbox/actor-resource.ts";
import { operationTurnOf } from "../../mailbox/journal-entry.ts";
import { countsOfHeld } from "../freeze/cut-counts.ts";
import { withChildRows } from "../freeze/cut-rows.ts";
import type { LiveContents } from "./journal-live.ts";
import {
  eventsOfJournal,
  type JournalMesh,
  type Kept,
  type RecoveredJournal,
} from "./journal-recovery.ts";
import { offsetOfOrigin } from "./run-clocks.ts";

/** What a mesh resumes from. A backlog may not fit into memory as objects, so it is not part of the cut. */
export interface ResumedCut {
  /** It has no messages and no events. */
  readonly cut: Cut;
  /** The unfinished messages in each sender's order. They are read from the journal one by one, before its writer starts. */
  readonly backlog: Iterable<CutMessage>;
  /** Their number. */
  readonly messageCount: number;
}

/** The whole journal as one cut, with its messages and events. `nowMs` is the date. */
export function cutOfJournal(recovered: RecoveredJournal, predictor: string, nowMs: number): Cut {
  const { cut, backlog, messageCount } = resumedCut(recovered, predictor, nowMs);
  const events = [...eventsOfJournal(recovered, nowMs)];
  const whole = { ...cut, messages: [...backlog], counts: countsOfHeld(messageCount) };
  return events.length === 0 ? whole : { ...whole, events };
}

/**
 * The states and unfinished messages of a journal. Spawned children are not recovered, so their messages become dead
 * letters. `nowMs` is the date.
 */
export function resumedCut(
  { live, highestTarget, mesh, shapes, epoch }: RecoveredJournal,
  predictor: string,
  nowMs: number,
): ResumedCut {
  const { topology } = mesh as JournalMesh;
  const { rows, agents, named, orchestrator, spawnBase } = createTopology(topology);
  // Calls of named agents are addressed to coordinators.
  const targets = named > 0 ? orchestrator : agents;
  const ofChildren: CutDeadLetter[] = [];
  for (const message of highestTarget < targets ? [] : messagesOf(live))
    if (message.target >= targets) ofChildren.push(letterOf(message, "stopped", nowMs));
  function* backlog(): Iterator<CutMessage> {
    for (const message of messagesOf(live)) {
      if (message.target >= targets) continue;
      const sender = message.sender < agents ? message.sender : -1;
      const shiftMs = offsetOfOrigin(mesh, message.origin as number) - nowMs;
      const leftMs = message.leftMs + shiftMs;
      const held = message.heldMs === undefined ? undefined : { heldMs: message.heldMs + shiftMs };
      // A child is gone, but its message keeps its `originId`.
      const isOfChild = message.sender >= spawnBase && message.firstName === undefined;
      const name = isOfChild && {
        firstName: [message.sender, message.sequence, message.createdMs],
      };
      // Each access decodes a new object, so this changes no other reader's.
      yield Object.assign(message, { sender, leftMs }, held, name);
    }
  }
  const snapshots = Array.from(live.states, ([agent, { value }]) => ({
    agent,
    bytes: value as Uint8Array,
  }));
  const cut = withChildRows({
    version: CUT_VERSION,
    takenMs: nowMs,
    topology,
    epoch,
    shapes,
    snapshots: snapshots.filter(({ agent }) => agent < agents).sort((a, b) => a.agent - b.agent),
    ...defined({ members: membersAmong(snapshots) }),
    messages: [],
    deadLetters: [...deadLettersOf(live), ...ofChildren],
    belongings: sendsOf(live).filter(({ agent }) => agent < agents),
    operations: [],
    gathers: [],
    registry: { rows, columns: {} },
    arrivals: { kind: predictor, shares: [] },
    routes: [],
    counts: countsOfHeld(0),
  });
  const messageCount = live.messageCount - ofChildren.length;
  return { cut, backlog: { [Symbol.iterator]: backlog }, messageCount };
}

/** The unfinished messages in each sending thread's order, older runs first. */
export function* messagesOf(live: LiveContents<Kept>): Iterable<CutMessage> {
  for (const [, messages] of [...live.messages].sort(([a], [b]) => a - b))
    for (const { value } of messages.values()) yield value as CutMessage;
}

/** The dead letters, oldest first. */
export function deadLettersOf({ letters }: LiveContents<Kept>): CutDeadLetter[] {
  return [...letters.values()]
    .flatMap((ofOrigin) => [...ofOrigin.values()])
    .map(({ message, mark: { code, atMs } }) =>
      letterOf(message.value as CutMessage, DEAD_LETTER_REASONS[code] ?? "undecodable", atMs),
    )
    .sort((a, b) => a.atMs - b.atMs || a.sequence - b.sequence);
}

function letterOf(
  message: CutMessage,
  reason: CutDeadLetter["reason"],
  atMs: number,
): CutDeadLetter {
  const { origin, sequence, target, sender, priority, stamp, payload: stored } = message;
  // A letter is kept after the start, when its segment may be gone.
  const payload =
    stored !== undefined && "bytes" in stored ? { bytes: new Uint8Array(stored.bytes) } : stored;
  const letter = { sequence, reason, atMs, target, sender, priority, payload };
  return { origin: origin as number, ...letter, ...defined({ stamp }) };
}

/** The send records of unfinished turns. */
function sendsOf({ sends, messages }: LiveContents<Kept>): SentResource[] {
  const found: SentResource[] = [];
  for (const [origin, turns] of sends)
    for (const [sequence, sent] of turns) {
      const turn = operationTurnOf(origin, sequence);
      const message = messages.get(origin)?.get(sequence)?.value as CutMessage | undefined;
      const agent = turn?.agent ?? message?.target;
      if (agent === undefined) continue;
      const named = turn === undefined ? sequence : turn.acts ? -turn.operation : turn.operation;
      const createdMs = message?.createdMs ?? 0;
      for (const [place, { value }] of sent)
        found.push({
          kind: "sent",
          agent,
          place,
          sequence: named,
          createdMs,
          digest: value as number,
        });
    }
  return found;
}
