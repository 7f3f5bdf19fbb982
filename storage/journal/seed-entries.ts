import { frameOfEvent } from "../../actors/events/event-frame.ts";
import { type MeshPlan, openMessages } from "../../actors/thread/memory.ts";
import type { Cut } from "../../base/api/mesh/cut.ts";
import {
  encodeRemoved,
  isRecordSubject,
  LAST_REF_SUBJECT,
} from "../../base/coordination/topology/member-record.ts";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { resourceIn, type SentResource } from "../../mailbox/actor-resource.ts";
import { FrameFlag, frameFlags } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import {
  ENTRY_BYTES,
  EntryKind,
  entryMemory,
  entryRoom,
  originOf,
  SENT_BYTES,
  writeEntry,
  writeSent,
} from "../../mailbox/journal-entry.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { isOverflowed } from "../../mailbox/overflow-store.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import type { StoredEvent } from "./journal-recovery.ts";

/** Origin and sequence of durable messages, keyed by the name that their turns' send records use. */
type DurableNames = Map<string, readonly [origin: number, sequence: number]>;

/**
 * Converts the starting cut into entries for the mesh's own journal, which does not have them yet: agent states, members,
 * durable messages, and the send records of those messages' turns. Call it before any worker starts. With several
 * nodes, each journals all states now, and messages when their sector starts there.
 */
export function inheritedEntries(plan: MeshPlan, lastMemberRef: number | undefined): Uint8Array[] {
  const topology = createTopology(plan.topology);
  const { agents } = topology;
  const entries =
    lastMemberRef === undefined ? [] : [stateEntry(LAST_REF_SUBJECT, encodeRemoved(lastMemberRef))];
  for (let thread = 0; thread < plan.threads; thread++) {
    const { custody, overflow } = openMessages(plan, thread, topology);
    const found = custody.survey(0);
    const { checkpoints, belongings } = found;
    for (const [agent, slot] of checkpoints)
      if (agent < agents || isRecordSubject(agent))
        entries.push(stateEntry(agent, custody.snapshotIn(slot)));
    const names: DurableNames = new Map();
    for (const entry of overflow.survey(0, found).messages) {
      const flags = frameFlags(overflow.typeOf(entry));
      if ((flags & (FrameFlag.DURABLE | FrameFlag.SHARED)) !== FrameFlag.DURABLE) continue;
      const [memory, slot] = isOverflowed(entry) ? [overflow.read(entry), 0] : [custody, entry];
      entries.push(messageEntry(memory, slot + SLOT_FRAME, names));
    }
    for (const slot of belongings) {
      const note = resourceIn(custody, slot);
      const key = note.kind === "sent" ? names.get(nameOf(note)) : undefined;
      if (note.kind === "sent" && key !== undefined) entries.push(sentEntry(key, note));
    }
  }
  return entries;
}

/**
 * The events of the cut that a mesh starts from, with their names in the journal that has this `id`. They belong to no run of it,
 * and so come before all others. Without a journal their origin is 0.
 */
export function inheritedEvents(from: Cut | undefined, id: number | undefined): StoredEvent[] {
  const origin = id === undefined ? 0 : originOf(id, 0);
  return (from?.events ?? []).map((event, at) => ({ ...event, origin, sequence: at + 1 }));
}

/** The EVENT entries of {@link inheritedEvents}. `nowMs` is a time of the mesh clock. */
export function eventEntries(events: Iterable<StoredEvent>, nowMs: number): Uint8Array[] {
  return Array.from(events, (event) => frameOfEvent(event, nowMs).bytes);
}

/** A STATE entry in a dedicated buffer. */
export function stateEntry(agent: number, snapshot: Uint8Array): Uint8Array {
  const { length } = snapshot;
  const entry = entryMemory(new ArrayBuffer(entryRoom(ENTRY_BYTES + length)));
  writeEntry(entry.words, 0, ENTRY_BYTES + length, EntryKind.STATE, agent, length);
  entry.bytes.set(snapshot, ENTRY_BYTES);
  return entry.bytes;
}

/** A message's entry is its frame, unchanged. */
function messageEntry({ words, doubles, bytes }: FrameMemory, at: number, names: DurableNames) {
  const sequence = Frame.sequence(doubles, at);
  const createdMs = Frame.createdMs(doubles, at);
  const name = nameOf({ agent: Frame.target(words, at), sequence, createdMs });
  names.set(name, [Frame.operation(doubles, at), sequence]);
  const length = Frame.length(words, at);
  const entry = new Uint8Array(entryRoom(length));
  entry.set(bytes.subarray(at * 4, at * 4 + length));
  return entry;
}

function sentEntry(key: readonly [number, number], { place, digest }: SentResource): Uint8Array {
  const entry = entryMemory(new ArrayBuffer(SENT_BYTES));
  writeSent(entry, 0, key, place, digest);
  return entry.bytes;
}

function nameOf(turn: Pick<SentResource, "agent" | "sequence" | "createdMs">): string {
  return `${turn.agent} ${turn.sequence} ${turn.createdMs}`;
}
