import { frameOfEvent } from "../../actors/events/event-frame.ts";
import type { Cut, CutMessage } from "../../base/api/mesh/cut.ts";
import { snapshotsOfMembers } from "../../base/coordination/topology/member-record.ts";
import { closedEntry, doneEntry, endedEntry, openedEntry } from "../../mailbox/journal-entry.ts";
import { recordOfRoutes } from "../../operations/orchestrator/operation-record.ts";
import type { RecoveredJournal, StoredEvent } from "../journal/journal-recovery.ts";
import { entriesOfLetter, frameOfMessage } from "../journal/letter-entries.ts";
import { offsetOfOrigin } from "../journal/run-clocks.ts";
import { stateEntry } from "../journal/seed-entries.ts";

/**
 * The entries that replace a journal's live ones by those of `moved`, which is its cut in a changed tree. A message keeps
 * its id, so the records of what its unfinished turn has sent stay valid. `dateMs` is when the cut was made, ms since the epoch.
 */
export function moveEntries(
  { live, mesh }: RecoveredJournal,
  moved: Cut,
  dateMs: number,
): Uint8Array[] {
  const kept = new Set(moved.messages.map(({ origin, sequence }) => `${origin} ${sequence}`));
  const entries = Array.from(live.states.keys(), endedEntry);
  // Their windows have passed, and their maps of agents would not fit the new tree.
  for (const operation of live.operations.keys()) entries.push(closedEntry(operation));
  const records = [
    ...moved.routes.map((route) => recordOfRoutes([route])),
    ...(moved.agenda ?? []).map((text) => Buffer.from(text, "base64")),
  ];
  // The lowest numbers are those of the first process, so no later one uses them.
  for (const [i, record] of records.entries()) entries.push(openedEntry(i + 1, record));
  for (const [origin, messages] of [...live.messages, ...live.letters])
    for (const sequence of messages.keys())
      if (!kept.has(`${origin} ${sequence}`)) entries.push(doneEntry(origin, sequence));
  for (const { agent, bytes } of [...moved.snapshots, ...snapshotsOfMembers(moved.members)])
    entries.push(stateEntry(agent, bytes));
  for (const message of moved.messages) {
    const origin = message.origin as number;
    // The journal's own message has the deadline, where a cut has the time that is left.
    const stored = live.messages.get(origin)?.get(message.sequence)?.value;
    const { leftMs } = stored as CutMessage;
    const deadlineMs = leftMs === Number.POSITIVE_INFINITY ? 0 : leftMs;
    entries.push(frameOfMessage({ ...message, origin }, deadlineMs));
  }
  // The events of a journal's cut have their ids, so these replace them.
  for (const event of (moved.events ?? []) as StoredEvent[])
    entries.push(frameOfEvent(event, dateMs - offsetOfOrigin(mesh, event.origin)).bytes);
  return [...entries, ...(moved.deadLetters ?? []).flatMap(entriesOfLetter)];
}
