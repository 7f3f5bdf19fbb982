/** The histories that one worker keeps in custody: finds them for reruns and answers, and frees them. */
import type { AgentCell } from "../../../../actors/cell/cell.ts";
import type { AnswerKeeper, SentAnswer } from "../../../../actors/messaging/reply-router.ts";
import { FrameKind } from "../../../../mailbox/frame.ts";
import { SLOT_AUX } from "../../../../mailbox/layout.ts";
import { isUnfinished, messageOfNote, type NotedMessage } from "../../../../mailbox/turn-notes.ts";
import { CustodyLog, type CustodyParts } from "./custody-log.ts";
import { type SentAsk, SentAsks } from "./sent-asks.ts";

/** Each new log has this many others checked, so that finished ones are freed while they are young and in the cache. */
const CHECKS_PER_LOG = 3;
/** How often all logs are checked, ms. */
const SWEEP_MS = 250;

/** A log outlasts its action, because the commit may have to wait, and the message may also end without a turn. */
export class CustodyLogs implements AnswerKeeper {
  readonly #parts: CustodyParts;
  readonly #logs: CustodyLog[] = [];
  readonly #asks = new SentAsks<CustodyLog>();
  /** The logs with notes, by the slot of their message. Only a rerun builds it. */
  #bySlot: Map<number, CustodyLog> | undefined;
  /** The index of the log that is checked next. */
  #next = 0;
  #isSweepDue = false;

  /** Takes over the logs of the worker's predecessor. */
  constructor(parts: CustodyParts) {
    const { view, counters, replyRouter } = parts.thread;
    this.#parts = parts;
    replyRouter.keeper = this;
    const inherited = new Map<string, CustodyLog>();
    for (const slot of view.custody.survey(counters.committed).notes) {
      const message = messageOfNote(view.custody, slot);
      const key = `${message.slot} ${message.rank}`;
      const log = inherited.get(key) ?? this.#add(message);
      inherited.set(key, log);
      log.inherit(slot);
    }
  }

  /** A new log for the cell's open turn, which must be that of an ask. */
  open({ slot }: AgentCell): CustodyLog {
    this.#freeFinished(CHECKS_PER_LOG);
    return this.#add({ slot, rank: this.#parts.thread.view.custody.rankOf(slot) });
  }

  /** The log that an earlier attempt of the cell's open turn has left, if any. */
  earlier(cell: AgentCell): CustodyLog | undefined {
    const { custody } = this.#parts.thread.view;
    const { slot } = cell;
    if (custody.words[slot + SLOT_AUX] === 0 || custody.kindOf(slot) !== FrameKind.ASK)
      return undefined;
    const isOpen = (log: CustodyLog | undefined): boolean =>
      log?.hasNotes === true && isUnfinished(custody, log.message);
    if (!isOpen(this.#bySlot?.get(slot)))
      this.#bySlot = new Map(this.#logs.filter(isOpen).map((log) => [log.message.slot, log]));
    // The notes are gone if their cycle has not committed.
    return this.#bySlot?.get(slot) ?? this.open(cell);
  }

  has(id: number): boolean {
    return this.#asks.get(id) !== undefined;
  }

  keep(id: number, answer: SentAnswer, isLocal: boolean): number {
    const ask = this.#asks.get(id) as SentAsk<CustodyLog>;
    if (ask.answerSlot === 0) ask.log.noteAnswer(ask, answer, isLocal);
    return ask.waitingId;
  }

  #add(message: NotedMessage): CustodyLog {
    const log = new CustodyLog(this.#parts, this.#asks, message);
    this.#logs.push(log);
    this.#sweepSoon();
    return log;
  }

  #freeFinished(checks: number): void {
    const { custody } = this.#parts.thread.view;
    const logs = this.#logs;
    for (let i = 0; i < checks && logs.length > 0; i++) {
      if (this.#next >= logs.length) this.#next = 0;
      const log = logs[this.#next];
      if (isUnfinished(custody, log.message)) this.#next++;
      else {
        log.free();
        logs[this.#next] = logs[logs.length - 1];
        logs.pop();
      }
    }
  }

  #sweepSoon(): void {
    if (this.#isSweepDue) return;
    this.#isSweepDue = true;
    this.#parts.thread.later(SWEEP_MS, () => {
      this.#isSweepDue = false;
      this.#bySlot = undefined;
      this.#next = 0;
      this.#freeFinished(this.#logs.length);
      if (this.#logs.length > 0) this.#sweepSoon();
    });
  }
}
