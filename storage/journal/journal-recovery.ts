import { isDeepStrictEqual } from "node:util";
import { cutEventAt } from "../../actors/events/event-frame.ts";
import { ownerStampAt } from "../../actors/messaging/owner-stamp.ts";
import { epochCovering, resumedEpoch } from "../../actors/thread/epoch-ids.ts";
import { StoreProgress } from "../../actors/thread/store-progress.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Cut, CutEvent, CutMessage } from "../../base/api/mesh/cut.ts";
import { decodeMember, isRecordSubject } from "../../base/coordination/topology/member-record.ts";
import {
  createTopology,
  isNamedRow,
  sizeInWords,
  topologySize,
} from "../../base/coordination/topology/topology.ts";
import { describeTreeChanges } from "../../base/coordination/topology/tree-changes.ts";
import { canMove, hasSameRefs, needsMove } from "../../base/coordination/topology/tree-move.ts";
import { endOfEmbargo, isEmbargoed } from "../../mailbox/embargo.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { readPayload } from "../../mailbox/header.ts";
import type { MessageName } from "../../mailbox/journal-entry.ts";
import {
  ENTRY_DATA,
  ENTRY_DETAIL,
  ENTRY_SUBJECT,
  EntryKind,
  type EntryMemory,
  OPENED_DATA,
} from "../../mailbox/journal-entry.ts";
import { broughtNameAt } from "../../mailbox/origin-id.ts";
import type { Shape } from "../../mailbox/values/shapes.ts";
import { type EntryReader, readerInMemory, readerOnDisk } from "./entry-reader.ts";
import { FinishedMessages } from "./finished-messages.ts";
import type { JournalFolder, JournalReader } from "./journal-files.ts";
import { type EntryPlace, emptySegment, JournalIndex } from "./journal-index.ts";
import { type LiveContents, LiveEntries } from "./journal-live.ts";
import { type ReadJournal, readJournal } from "./journal-segments.ts";
import { offsetOfOrigin, type RunClocks } from "./run-clocks.ts";

/** How several nodes change their tree. */
export const BY_BACKUP: string =
  "several nodes cannot move their data to another tree. Take a backup with the previous tree, stop all nodes, " +
  "restore it into a new data directory for each, and start them with the new tree";

/** Identifies the mesh that a journal belongs to; written in every segment. */
export interface JournalMesh extends RunClocks {
  /** Unique among journals. The journal's run numbers are offset by it. */
  readonly id: number;
  readonly run: number;
  /** Highest thread epoch at the time of writing. */
  readonly epoch: number;
  readonly topology: Cut["topology"];
  /** Names of the agent modules. */
  readonly modules: readonly string[];
  /** SHA-256 of the assignment of agents to modules. */
  readonly moduleOf: string;
}

/** An event that a listener may not have finished. */
export interface StoredEvent extends CutEvent, MessageName {}

/** Where an EVENT entry is in memory. */
interface EventEntry {
  readonly memory: EntryMemory;
  readonly word: number;
}

/** The contents of a live entry: a message, an event, the bytes of a state or plan, or the digest of a send. */
export interface Kept {
  readonly value: CutMessage | EventEntry | Uint8Array | number;
}

/** The result of reading a journal from disk. */
export interface RecoveredJournal {
  readonly read: ReadJournal;
  readonly index: JournalIndex;
  /** Its messages and events are decoded at each access, and only until a writer has taken over the `index`. */
  readonly live: LiveContents<Kept>;
  /** No message in the journal is addressed to a higher row. */
  readonly highestTarget: number;
  /** Undefined when nothing was ever written. */
  readonly mesh: JournalMesh | undefined;
  readonly shapes: readonly Shape[];
  /** Highest incarnation of any thread. */
  readonly epoch: number;
  /** True if the last run stopped cleanly. */
  readonly stopped: boolean;
  readonly finished: FinishedMessages;
  /** Its last batch, and the commits that it expects of the SQLite store. */
  readonly progress: StoreProgress;
}

/** Reads a journal into memory. Throws JournalCorruptError when it is damaged. */
export function recoverJournal(files: JournalReader): RecoveredJournal {
  const reader = readerInMemory(files);
  return recover(reader.files, reader, true);
}

/**
 * Reads a locked journal, but leaves its messages on disk and `finished` empty. Throws JournalCorruptError when it is
 * damaged.
 */
export function recoverForStart(
  files: JournalReader & Pick<JournalFolder, "part">,
): RecoveredJournal {
  // Each segment takes the memory of the one before it, which the garbage collector would free only much later.
  let spare: ArrayBufferLike | undefined;
  const read = (name: string): Uint8Array => {
    const bytes = files.read(name, spare);
    spare = bytes.buffer;
    return bytes;
  };
  const part: JournalFolder["part"] = (name, offset, length) => files.part(name, offset, length);
  return recover({ list: () => files.list(), read, part }, readerOnDisk(files), false);
}

function recover(
  files: JournalReader,
  reader: EntryReader,
  needsFinished: boolean,
): RecoveredJournal {
  const index = new JournalIndex(new LiveEntries(), []);
  const finished = new FinishedMessages();
  let mesh: JournalMesh | undefined;
  let shapes: readonly Shape[] = [];
  const progress = new StoreProgress();
  let epoch = 0;
  let stopped = false;
  let highestTarget = -1;
  const noteSequence = (sequence: number): void => {
    epoch = epochCovering(epoch, sequence);
  };
  const read = readJournal(files, (memory, word, ordinal, segment) => {
    const { words, doubles } = memory;
    const kind = Frame.kind(words, word);
    stopped = kind === EntryKind.STOPPED;
    if (kind === EntryKind.RUN) {
      mesh = JSON.parse(textOf(memory, word)) as JournalMesh;
      // It covers all earlier entries, and is lower than theirs only after a wrap.
      epoch = mesh.epoch;
    } else if (kind === EntryKind.SHAPES) shapes = JSON.parse(textOf(memory, word)) as Shape[];
    else if (kind === EntryKind.STORED) progress.storeCommits = Number(textOf(memory, word));
    else if (kind === EntryKind.ACCEPT || kind === EntryKind.EVENT)
      noteSequence(Frame.sequence(doubles, word));
    // A member's later messages must have higher numbers than this, or they would count as its predecessor's.
    else if (kind === EntryKind.STATE && isRecordSubject(words[word + ENTRY_SUBJECT]))
      noteSequence(decodeMember(keptOf(memory, word, kind) as Uint8Array).bornAfter);
    else if (kind === EntryKind.DONE) {
      const at = (word + ENTRY_DATA) >>> 1;
      for (let i = 0; i < words[word + ENTRY_SUBJECT]; i++) noteSequence(doubles[at + i * 2 + 1]);
    }
    if (kind === EntryKind.ACCEPT)
      highestTarget = Math.max(highestTarget, Frame.target(words, word));
    if (needsFinished) finished.apply(memory, word, ordinal);
    if (index.segments.at(-1)?.number !== segment)
      index.addSegment(emptySegment(segment, ordinal, 0));
    index.addEntry(memory, word, word * 4);
  });
  completeSegments(index, read);
  const live = contentsOf(index, reader);
  epoch = resumedEpoch(epoch);
  progress.journalBatch = read.sequence - 1;
  return { read, index, live, highestTarget, mesh, shapes, epoch, stopped, finished, progress };
}

/** Adds the segments' lengths to the index, and the segments that have no entries. */
function completeSegments({ segments }: JournalIndex, read: ReadJournal): void {
  for (const [at, { number, bytes }] of read.segments.entries()) {
    if (segments[at]?.number === number) segments[at].bytes = bytes;
    else segments.splice(at, 0, emptySegment(number, segments[at]?.first ?? read.ordinal, bytes));
  }
}

function contentsOf(index: JournalIndex, reader: EntryReader): LiveContents<Kept> {
  const unread: { readonly ordinal: number; value: Kept["value"] }[] = [];
  const live = index.live.map<Kept>(
    (ordinal) => unread[unread.push({ ordinal, value: 0 }) - 1],
    (ordinal) => ({ value: contentAt(reader, index.placeOf(ordinal)) }),
  );
  // In the order of the files, so that each block is read once.
  for (const entry of unread.sort((a, b) => a.ordinal - b.ordinal))
    entry.value = contentAt(reader, index.placeOf(entry.ordinal));
  return live;
}

function contentAt(reader: EntryReader, place: EntryPlace): Kept["value"] {
  const window = reader.windowOf(place);
  const { memory } = window;
  const word = (place.offset - window.offset) / 4;
  const kind = Frame.kind(memory.words, word);
  if (kind !== EntryKind.ACCEPT) return keptOf(memory, word, kind);
  return messageAt(memory, word, (from, length) => reader.payloadAt(window, from, length));
}

/** The snapshots of named agents, by row. */
export function namedSnapshotsOf({ mesh, live }: RecoveredJournal): Map<number, Uint8Array> {
  const topology = mesh && createTopology(mesh.topology);
  const named = [...live.states].filter(([row]) => topology && isNamedRow(topology, row));
  return new Map(named.map(([row, { value }]) => [row, value as Uint8Array]));
}

/** The text of a RUN, SHAPES, STORED or STOPPED entry. */
export function textOf({ words, bytes }: EntryMemory, word: number): string {
  const from = (word + ENTRY_DATA) * 4;
  return new TextDecoder().decode(bytes.subarray(from, from + words[word + ENTRY_SUBJECT]));
}

/** The value kept for a live entry other than a message: an event, the bytes of a state or plan, or the digest of a send. */
function keptOf(memory: EntryMemory, word: number, kind: number): Kept["value"] {
  const { words, doubles, bytes } = memory;
  if (kind === EntryKind.EVENT) return { memory, word };
  if (kind === EntryKind.SENT) return doubles[((word + ENTRY_DATA) >>> 1) + 2];
  const from = (word + (kind === EntryKind.OPENED ? OPENED_DATA : ENTRY_DATA)) * 4;
  const length = words[word + (kind === EntryKind.OPENED ? ENTRY_SUBJECT : ENTRY_DETAIL)];
  return bytes.slice(from, from + length);
}

/** The events that the journal keeps, in each worker's order, older runs first. They are read one by one. `nowMs` is the date. */
export function* eventsOfJournal(
  { live, mesh }: Pick<RecoveredJournal, "live" | "mesh">,
  nowMs: number,
): Iterable<StoredEvent> {
  for (const [origin, events] of [...live.events].sort(([a], [b]) => a - b))
    for (const { value } of events.values()) {
      const { memory, word } = value as EventEntry;
      const event = cutEventAt(memory, word, nowMs - offsetOfOrigin(mesh, origin));
      yield Object.assign(event, { origin, sequence: Frame.sequence(memory.doubles, word) });
    }
}

/** Decodes the ACCEPT entry at `word` into its durable message. */
export function messageAt(
  memory: EntryMemory,
  word: number,
  payloadAt?: Parameters<typeof readPayload>[2],
): CutMessage {
  const { words, doubles } = memory;
  const firstName = broughtNameAt(memory, word);
  const stamp = ownerStampAt(words, doubles, word);
  const message: CutMessage = {
    kind: "tell",
    target: Frame.target(words, word),
    sender: Frame.source(words, word),
    priority: Frame.priority(words, word),
    sequence: Frame.sequence(doubles, word),
    createdMs: Frame.createdMs(doubles, word),
    // An absolute deadline here. The caller converts it to the time left once it knows the reference time.
    leftMs: Frame.deadlineMs(doubles, word) || Number.POSITIVE_INFINITY,
    payload: readPayload(words, word, payloadAt),
    ...(stamp !== 0 && { stamp }),
    redelivered: true,
    deaths: 0,
    origin: Frame.operation(doubles, word),
    // Absolute here too.
    ...(isEmbargoed(Frame.type(words, word)) && {
      heldMs: endOfEmbargo(Frame.hash(words, word), Frame.createdMs(doubles, word)),
    }),
  };
  return firstName === undefined ? message : { ...message, firstName };
}

/** Throws MESH_JOURNAL_MISMATCH, describing both meshes, when a non-empty journal belongs to a different mesh. */
export function checkJournalMesh(
  folder: string,
  { mesh }: RecoveredJournal,
  mine: JournalMesh,
): void {
  const written = mesh as JournalMesh;
  const theirs = createTopology(written.topology);
  const own = createTopology(mine.topology);
  const changes = describeTreeChanges(theirs.tree?.layout, own.tree?.layout);
  // A single node has moved its journal by now.
  if (changes !== "" && needsMove(theirs, own))
    throw new MeshError("MESH_JOURNAL_MISMATCH", `${changes}: ${BY_BACKUP}`);
  if (changes !== "" && !canMove(theirs, own))
    throw new MeshError(
      "MESH_JOURNAL_MISMATCH",
      `${changes}: ${folder} holds states or messages, and the agents of a topology have no names that those could follow; ` +
        "start with the earlier settings, or set the journal aside and start empty (start --fresh, or fresh: true)",
    );
  const [size, ownSize] = [theirs, own].map((topology) => sizeInWords(topologySize(topology)));
  if (size !== ownSize) throw mismatch(folder, `a mesh of ${size}`, `one of ${ownSize}`);
  if (!hasSameRefs(theirs, own)) throw mismatch(folder, "a tree with other refs", "this one");
  // An agent of a tree is known by its name, whichever class and file it has.
  if (theirs.tree !== undefined && own.tree !== undefined) return;
  if (!isDeepStrictEqual(theirs.classOf, own.classOf))
    throw mismatch(folder, "a mesh with other classes of agents", "this one");
  if (!isDeepStrictEqual(written.modules, mine.modules) || written.moduleOf !== mine.moduleOf)
    throw mismatch(folder, `agents of ${written.modules.join(", ")}`, `${mine.modules.join(", ")}`);
}

function mismatch(folder: string, theirs: string, mine: string): MeshError {
  return new MeshError(
    "MESH_JOURNAL_MISMATCH",
    `dataDir: ${folder} holds the states and messages of ${theirs}, not of ${mine}; ` +
      "start the same mesh, or set the journal aside and start empty (start --fresh, or fresh: true)",
  );
}
