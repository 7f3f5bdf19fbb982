import { pauseOn } from "../../../../base/platform/promises.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { ENTRY_DATA, EntryKind } from "../../../../mailbox/journal-entry.ts";
import {
  FinishedMessages,
  type MessageNames,
} from "../../../../storage/journal/finished-messages.ts";
import type { JournalReader } from "../../../../storage/journal/journal-files.ts";
import { readJournal } from "../../../../storage/journal/journal-segments.ts";
import {
  OrphanedJournal,
  type UnfinishedMessage,
} from "../../../../storage/journal/orphaned-journal.ts";
import type { DurableName } from "../gateway/inbound-durable.ts";
import type { NodeParts } from "../node-parts.ts";
import { targetsOf } from "./sector-return.ts";

/** Requests within this time share one read of the journal, ms. Sectors usually move many at a time. */
const TOGETHER_MS = 10;
/** Read attempts, because compaction may delete a segment during a read. */
const TRIES = 3;

/** How far a sector has come with its durable messages. */
export interface SectorProgress {
  readonly finished: MessageNames;
  /** The messages whose turns have made durable sends, and have not ended. */
  readonly interrupted: readonly UnfinishedMessage[];
}

/** Reads a sector's progress; see {@link localProgress}. */
export type ProgressOfSector = (sector: number) => Promise<SectorProgress>;

interface Reading {
  readonly finished: FinishedMessages;
  /** Only if a turn was interrupted, because reading the whole journal takes longer. */
  readonly whole: OrphanedJournal | undefined;
}

/**
 * Returns a function that reads a sector's progress from this node's journal. The sector's agents must have halted. The
 * function rejects if the journal cannot be written or read, because with an incomplete list some messages would take
 * effect twice.
 */
export function localProgress(parts: NodeParts<"tail" | "endpoint" | "later">): ProgressOfSector {
  let reading: Promise<Reading> | undefined;
  const { tail, endpoint, later } = parts;

  function read(): Promise<Reading> {
    reading ??= pauseOn(later, TOGETHER_MS).then(() => {
      reading = undefined;
      return readProgress(tail.files);
    });
    return reading;
  }

  return async function progressOf(sector: number): Promise<SectorProgress> {
    const targets = targetsOf(endpoint.topology, sector);
    for (let tries = 1; ; tries++) {
      try {
        await endpoint.flushed();
        const { finished, whole } = await read();
        return {
          finished: finished.between(...targets),
          interrupted: whole?.interruptedFor(...targets) ?? [],
        };
      } catch (error) {
        if (tries === TRIES) throw error;
      }
    }
  };
}

function readProgress(files: JournalReader): Reading {
  const finished = new FinishedMessages();
  const haveSent: DurableName[] = [];
  readJournal(files, (memory, word, ordinal) => {
    finished.apply(memory, word, ordinal);
    if (Frame.kind(memory.words, word) !== EntryKind.SENT) return;
    const at = (word + ENTRY_DATA) >>> 1;
    haveSent.push([memory.doubles[at], memory.doubles[at + 1]]);
  });
  const isAnyInterrupted = haveSent.some((name) => finished.isUnfinished(...name));
  return { finished, whole: isAnyInterrupted ? new OrphanedJournal(files) : undefined };
}
