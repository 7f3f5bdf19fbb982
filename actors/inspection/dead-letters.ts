import type { CutDeadLetter, CutMessage } from "../../base/api/mesh/cut.ts";
import type {
  DeadLetter,
  DeadLetterReason,
  DeadLetters,
  DiscardFilter,
} from "../../base/api/mesh/dead-letter-api.ts";
import { DEAD_LETTER_REASONS, isExpendable } from "../../base/api/mesh/dead-letter-reasons.ts";
import type { ReplayFilter } from "../../base/api/mesh/replay-choice.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { refWithTag } from "../../base/coordination/registry/child-ref.ts";
import {
  isInNumericPlace,
  isInTreePart,
  numericAddressOf,
  withTreeName,
} from "../../base/coordination/topology/address.ts";
import { namesOfMember } from "../../base/coordination/topology/live-names.ts";
import { mostAffected } from "../../base/platform/logging/repeat-limit.ts";
import { FRAME_BYTES } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { readPayload } from "../../mailbox/header.ts";
import { ownerStampAt } from "../messaging/owner-stamp.ts";
import {
  ABANDONED_LETTER,
  DEAD_LETTER_CODES,
  ONE_WAY_LETTER,
  STORED_LETTER,
} from "../sending/dead-letter-code.ts";
import type { ConfirmReplay } from "../sending/write-ahead.ts";
import { type AddressView, isName, isSelected, recipientOf } from "../thread/addresses.ts";
import { isOutside } from "../thread/message-id.ts";
import { HEADER_VERB } from "../thread/names.ts";
import {
  CallOffloader,
  type CallStorage,
  type OffloadedCall,
  type OffloaderHost,
} from "./call-offloader.ts";
import { letterHeaderOf } from "./call-stub.ts";
import { checkDiscardFilter } from "./discard-filter.ts";
import { EventLetters, type FailedEvent } from "./event-letters.ts";
import { type FailedCall, FailedCalls } from "./failed-calls.ts";
import { isMemberTarget, memberRefOf, nameOfMember, rowOfMember } from "./member-letters.ts";
import { RecentLetters } from "./recent-letters.ts";
import { replayAll } from "./replay-all.ts";
import { type StoredLetter, StoredLetters } from "./stored-letters.ts";

/** The number of replayed letter ids that are remembered: as many letters as other nodes list of this one. */
const REPLAYED = 1000;
/** Length of a summary window, ms. */
const WINDOW_MS = 60_000;
/** Targets that a summary counts by name. It names those with the most letters. */
const MAX_COUNTED_TARGETS = 1000;

/** Letters for these reasons wait for a repair of their agent, which often takes a new deploy. So a stop stores them. */
const AWAITS_REPAIR: ReadonlySet<DeadLetterReason> = new Set([
  "failed",
  "refused",
  "quarantined",
  "poison",
]);

type Counts = Record<DeadLetterReason, number>;

function noCounts(): Counts {
  return Object.fromEntries(DEAD_LETTER_REASONS.map((reason) => [reason, 0])) as Counts;
}

/** Named agents: those listed, or all of a kind. */
export type LetterOwners = { readonly names: readonly string[] } | { readonly kind: string };

/** Whether a letter's target is one of `owners`. */
export function isOwner(owners: LetterOwners, target: string): boolean {
  return "names" in owners ? owners.names.includes(target) : target.startsWith(`${owners.kind}:`);
}

/** The parts of the mesh that the dead-letter store uses. */
export interface DeadLetterHost extends AddressView, OffloaderHost {
  /** Resends the message; true if it was accepted, which also deletes a stored letter's `record` from disk. */
  resend(
    letter: DeadLetter,
    record?: CutDeadLetter,
    childRef?: number,
    confirm?: ConfirmReplay,
  ): Promise<boolean>;
  /** The name of the actor in `row` that has sent the message numbered `sequence`. */
  senderOf(row: number, sequence: number): string;
  /** The address of the fixed agent that the child with this row and stamp descends from; undefined if another child has taken the row. */
  ancestorOf(row: number, stamp: number): string | undefined;
  /** `store` writes a letter to the journal, and `erase` deletes one. */
  store(record: CutDeadLetter): void;
  erase(record: CutDeadLetter): void;
  /** Replaces the journal's letter of the same name. False if the journal has no room now. */
  rewrite(record: CutDeadLetter): boolean;
  /** Throws MESH_STOPPED once the journal takes no more changes. */
  checkRunning(): void;
  /** Resolves when the journal has the changes so far on disk. */
  flush(): Promise<void>;
  /** Reports the letter of a named agent that was deleted at a limit, or whose call the store has lost. */
  onCallEvicted(letter: DeadLetter): void;
  onCallLost(letter: DeadLetter): void;
  /** Reports that named agents' letters have reached their limit; called at most once per window. */
  onFull(): void;
  /** Reports stored letters deleted at the limit; called at most once per window. */
  onEvicted(count: number): void;
  onLetter(letter: DeadLetter): void;
  /** Called once for each window that had dead letters. */
  onWindow(
    counts: Readonly<Partial<Counts>>,
    windowMs: number,
    agents: Record<string, number>,
  ): void;
}

/** Stores undeliverable messages with the reason. It keeps named agents' failed calls, the durable messages and the
 * latest others, each under separate limits, and counts all. */
export class DeadLetterStore implements DeadLetters {
  readonly #host: DeadLetterHost;
  readonly #recent = new RecentLetters();
  readonly #stored = new StoredLetters((record) => {
    this.#host.erase(record);
    this.#evicted++;
  });
  readonly #calls = new FailedCalls(({ letter, record, storedId }) => {
    this.#host.erase(record);
    this.#host.onCallEvicted(letter);
    this.#evicted++;
    if (storedId !== undefined) this.#offloader?.release([storedId]);
  });
  readonly #events = new EventLetters();
  /** Undefined in a mesh without named agents. */
  #offloader: CallOffloader | undefined;
  /** Settles when the latest replay that waits for the store has been resent. Later replays must not overtake it. */
  #reading: Promise<unknown> | undefined;
  #fullReportMs = Number.NEGATIVE_INFINITY;
  /** Stored letters deleted at the limit since the last report, and the time of that report, ms. */
  #evicted = 0;
  #evictedReportMs = Number.NEGATIVE_INFINITY;
  /** Ids of the letters that are being replayed. */
  readonly #replaying = new Set<number>();
  /** The ref of each letter's target child, whose address may since have been reused. */
  readonly #childRefs = new WeakMap<DeadLetter, number>();
  /** The same for a member, whose name may since have been reused too. */
  readonly #memberRefs = new WeakMap<DeadLetter, number>();
  /** Calls are listed without their header, and replayed with it. */
  readonly #wholeCalls = new WeakMap<DeadLetter, unknown>();
  #total: Counts = noCounts();
  #window: Counts = noCounts();
  /** The same by target, for the first {@link MAX_COUNTED_TARGETS}. */
  readonly #windowTargets = new Map<string, number>();
  #windowSinceMs: number;
  #nextId = 1;
  /** Ids of the most recently replayed or dropped letters. */
  readonly replayed: number[] = [];

  constructor(host: DeadLetterHost) {
    this.#host = host;
    this.#windowSinceMs = host.nowMs();
  }

  /** Lets the calls of named agents' letters move to `storage`. */
  useStorage(storage: CallStorage): void {
    const replace = (offloaded: OffloadedCall): boolean => this.#replaceByStub(offloaded);
    this.#offloader = new CallOffloader(this.#host, this.#calls, storage, replace);
  }

  #replaceByStub({ call, stub, record }: OffloadedCall): boolean {
    const { letter } = call;
    // A replay ends the journal's letter, which a later rewrite would bring back.
    if (this.#replaying.has(letter.id)) return false;
    if (letter.durable && !this.#host.rewrite(record)) return false;
    const shown = { ...letter, message: stub.toSpliced(1, 2), hasLargeArguments: true } as const;
    this.#calls.set(failedCallOf({ ...call, letter: shown, record }, stub));
    return true;
  }

  /** Whether a one-way call to this agent must be refused, because there may be no room for its letter. */
  isFullFor(agent: string): boolean {
    return this.#calls.refuses(agent);
  }

  /** Resolves when the store has deleted the calls of the letters that have ended; undefined if it is not at work. */
  settled(): Promise<void> | undefined {
    return this.#offloader?.settled();
  }

  /** Handles a DEAD_LETTER frame; see `Outbox` for its fields. */
  receive(words: Int32Array, doubles: Float64Array, word: number, message: unknown): void {
    const code = Frame.operation(doubles, word) % DEAD_LETTER_CODES;
    const unlisted = Math.floor(Frame.operation(doubles, word) / DEAD_LETTER_CODES);
    const { topology } = this.#host;
    const stamp = ownerStampAt(words, doubles, word);
    const facts = {
      ...(isMemberTarget(topology, Frame.target(words, word)) && { stamp }),
      atMs: Frame.deadlineMs(doubles, word),
      reason: DEAD_LETTER_REASONS[code] ?? "undecodable",
      target: Frame.target(words, word),
      sender: Frame.source(words, word),
      sequence: Frame.sequence(doubles, word),
      priority: Frame.priority(words, word),
    };
    this.#total[facts.reason] += 1 + unlisted;
    this.#window[facts.reason] += 1 + unlisted;
    const isStored = Frame.hash(words, word) === STORED_LETTER;
    const callerGaveUp = Frame.hash(words, word) === ABANDONED_LETTER;
    const isOfChild = facts.target >= topology.spawnBase;
    const childOf = isOfChild ? this.#host.ancestorOf(facts.target, stamp) : undefined;
    const formerChild =
      isOfChild && childOf === undefined ? numericAddressOf(topology, facts.target) : undefined;
    const letter = this.#letterOf(
      { ...facts, childOf, formerChild },
      message,
      isStored,
      callerGaveUp,
    );
    this.#countTarget(letter.target, 1 + unlisted);
    if (isOfChild && stamp > 0)
      this.#childRefs.set(letter, refWithTag(topology, facts.target, stamp - 1));
    const isOneWay = Frame.hash(words, word) === ONE_WAY_LETTER;
    if (isStored || (isOneWay && isName(this.#host, letter.target))) {
      const origin = Frame.createdMs(doubles, word);
      const record = { ...facts, origin, payload: readPayload(words, word) };
      this.#keep({ letter, record, isOrphan: false }, message);
      this.#offloader?.proceed();
    } else {
      const isOfFixedAgent = facts.target < topology.agents && !isName(this.#host, letter.target);
      const isKept = isOfFixedAgent && AWAITS_REPAIR.has(facts.reason);
      const record = isKept ? { ...facts, payload: readPayload(words, word) } : undefined;
      this.#recent.add(letter, Frame.length(words, word) - FRAME_BYTES, record);
    }
    this.#host.onLetter(letter);
  }

  #countTarget(target: string, count: number): void {
    const before = this.#windowTargets.get(target);
    if (before !== undefined || this.#windowTargets.size < MAX_COUNTED_TARGETS)
      this.#windowTargets.set(target, (before ?? 0) + count);
  }

  get hasRoomForEvent(): boolean {
    return !this.#events.isFull;
  }

  /** Takes the letter of an event, whose payload is a {@link FailedEvent}. `isStored`: the mesh has a journal. */
  addEvent(record: CutDeadLetter, isStored: boolean): void {
    this.#total[record.reason]++;
    this.#window[record.reason]++;
    this.#host.store(record);
    const letter = this.#letterOf(record, this.#host.decode(record), isStored);
    this.#events.add({ letter, record, isOrphan: false });
    this.#host.onLetter(letter);
  }

  #keep(stored: StoredLetter, message: unknown, isRestored = false): void {
    const { target, reason } = stored.letter;
    const isFailedCall =
      isName(this.#host, target) && Array.isArray(message) && !isExpendable(reason);
    if (reason === "listener-failed") this.#events.add(stored);
    else if (!isFailedCall) this.#stored.add(stored);
    else if (isRestored) this.#calls.restore(failedCallOf(stored, message));
    else this.#calls.set(failedCallOf(stored, message));
  }

  /** The letters that have a record. */
  #allKept(): FailedCall[] {
    const kept: FailedCall[] = [...this.#stored.all(), ...this.#calls.all(), ...this.#events.all()];
    return kept.sort((a, b) => a.letter.id - b.letter.id);
  }

  #kept(id: number): FailedCall | undefined {
    return this.#calls.get(id) ?? this.#stored.get(id) ?? this.#events.get(id);
  }

  /** Removes a letter that has a record from the list. */
  #forget(id: number): void {
    this.#stored.delete(id);
    this.#calls.delete(id);
    this.#events.delete(id);
    this.#unlist(id);
  }

  /** At a graceful stop: hands the journal the letters that wait for a repair. `nextName` gives each a name in it. */
  storeAtStop(nextName: () => Pick<CutDeadLetter, "origin" | "sequence">): void {
    for (const record of this.#recent.records()) this.#host.store({ ...record, ...nextName() });
  }

  /** Lists the stored letters of an earlier run. `isNew` says that this mesh's journal does not have them yet. */
  restore(records: readonly CutDeadLetter[], isNew: boolean): void {
    for (const record of records) {
      if (isNew) this.#host.store(record);
      // It may be a dead letter because it cannot be decoded. Its bytes are kept.
      const message = attempt(() => this.#host.decode(record));
      const isOrphan = record.target >= this.#host.topology.spawnBase;
      this.#keep(
        { letter: this.#letterOf(record, message, true), record, isOrphan },
        message,
        true,
      );
    }
  }

  /** Deletes the stored letters of these messages. Another node has them now, so their calls stay in the store. */
  drop(messages: readonly Pick<CutMessage, "origin" | "sequence">[]): void {
    if (messages.length === 0) return;
    const names = new Set(messages.map(({ origin, sequence }) => `${origin} ${sequence}`));
    for (const { letter, record } of this.#allKept()) {
      if (!names.has(`${record.origin} ${record.sequence}`)) continue;
      this.#replaying.delete(letter.id);
      this.#host.erase(record);
      this.#forget(letter.id);
    }
  }

  /** Deletes the letters of calls to these agents, and returns those calls with their headers. */
  deleteOf(owners: LetterOwners): unknown[] {
    return this.#delete(this.#all().filter(({ target }) => isOwner(owners, target)));
  }

  async discard(filter: DiscardFilter): ReturnType<DeadLetters["discard"]> {
    checkDiscardFilter(filter);
    this.#host.checkRunning();
    const matching = this.list({ ...filter, limit: Number.MAX_SAFE_INTEGER }).filter(
      ({ id, node }) => (filter.id ?? id) === id && (filter.node ?? node) === node,
    );
    // Without its letter, a failed run would stay in the store, and `health` would not report it.
    const chosen = matching.filter(({ id, run }) => run === undefined && !this.#replaying.has(id));
    const ids = this.#delete(chosen).flatMap((call) => letterHeaderOf(call).storedArguments ?? []);
    await this.#host.flush();
    this.#offloader?.release(ids);
    return { discarded: chosen.length, remaining: matching.length - chosen.length };
  }

  /** Returns the messages of the deleted letters, with their headers. */
  #delete(letters: readonly DeadLetter[]): unknown[] {
    const deleted = new Set(letters);
    this.#recent.deleteWhere((letter) => deleted.has(letter));
    return letters.map((letter) => {
      const stored = this.#kept(letter.id);
      this.#forget(letter.id);
      if (stored === undefined) return this.#wholeCalls.get(letter) ?? letter.message;
      this.#host.erase(stored.record);
      return attempt(() => this.#host.decode(stored.record));
    });
  }

  #unlist(id: number): void {
    if (this.replayed.push(id) > REPLAYED) this.replayed.shift();
  }

  /** The stored letters, oldest first, for a cut. */
  records(): readonly CutDeadLetter[] {
    return this.#allKept().flatMap(({ letter, record }) => (letter.durable ? record : []));
  }

  #letterOf(
    facts: Omit<CutDeadLetter, "origin" | "payload"> & {
      readonly childOf?: string | undefined;
      /** The address of a child whose row has passed to another, without that one's name. */
      readonly formerChild?: string | undefined;
    },
    message: unknown,
    isStored: boolean,
    callerGaveUp = false,
  ): DeadLetter {
    const host = this.#host;
    const { atMs, reason, target, childOf, sender, sequence, priority } = facts;
    const memberRef = memberRefOf(host.topology, facts);
    const failed = reason === "listener-failed" ? (message as FailedEvent | undefined) : undefined;
    const recipient =
      failed?.event.agent ??
      (memberRef === undefined
        ? (facts.formerChild ?? recipientOf(host, target, message))
        : nameOfMember(host.topology, memberRef));
    const hasHeader =
      isName(host, recipient) && Array.isArray(message) && message[1] === HEADER_VERB;
    const letter: DeadLetter = {
      id: this.#nextId++,
      atMs,
      reason,
      target: recipient,
      ...(childOf !== undefined && { childOf }),
      sender: isOutside(host.topology, sender) ? undefined : host.senderOf(sender, sequence),
      sequence,
      priority,
      message: hasHeader ? message.toSpliced(1, 2) : message,
      ...(failed && { message: failed.event, error: failed.error }),
      ...(isStored && { durable: true }),
      ...(callerGaveUp && { callerGaveUp }),
      ...(hasHeader && typeof message[2]?.run === "string" && { run: message[2].run }),
      ...(hasHeader &&
        typeof message[2]?.signalRun === "string" && { signalRun: message[2].signalRun }),
      ...(hasHeader && message[2]?.storedArguments !== undefined && { hasLargeArguments: true }),
    };
    if (memberRef !== undefined && failed === undefined) this.#memberRefs.set(letter, memberRef);
    if (hasHeader && !isStored) this.#wholeCalls.set(letter, message);
    return letter;
  }

  /** Oldest first. */
  #all(): readonly DeadLetter[] {
    const stored = this.#allKept().map(({ letter }) => letter);
    const recent = this.#recent.all();
    return stored.length === 0 ? recent : stored.concat(recent).sort((a, b) => a.id - b.id);
  }

  /** Closes the summary window when it is due; called by main's timer. */
  tick(): void {
    const nowMs = this.#host.nowMs();
    this.#offloader?.tick();
    if (this.#calls.isFull && nowMs - this.#fullReportMs >= WINDOW_MS) {
      this.#host.onFull();
      this.#fullReportMs = nowMs;
    }
    if (this.#evicted > 0 && nowMs - this.#evictedReportMs >= WINDOW_MS) {
      this.#host.onEvicted(this.#evicted);
      this.#evicted = 0;
      this.#evictedReportMs = nowMs;
    }
    if (nowMs - this.#windowSinceMs >= WINDOW_MS) this.closeWindow();
  }

  /** Reports the dead letters since the last summary. */
  closeWindow(): void {
    const nowMs = this.#host.nowMs();
    const counts = Object.fromEntries(
      Object.entries(this.#window).filter(([, count]) => count > 0),
    );
    if (Object.keys(counts).length > 0)
      this.#host.onWindow(counts, nowMs - this.#windowSinceMs, mostAffected(this.#windowTargets));
    this.#windowTargets.clear();
    this.#window = noCounts();
    this.#windowSinceMs = nowMs;
  }

  list(options: Parameters<DeadLetters["list"]>[0] = {}): readonly DeadLetter[] {
    const { reason, target, limit = 100 } = options;
    return this.#all()
      .filter(
        (letter) =>
          (reason === undefined || letter.reason === reason) &&
          (target === undefined || this.isFor(letter, target)),
      )
      .slice(-limit)
      .reverse();
  }

  /** Whether a letter was for an address, a kind (`lamp:*`), or an agent of a sector, cluster, group or role, or its child. */
  isFor({ target, childOf }: DeadLetter, wanted: string): boolean {
    if (wanted === "all") return true;
    const { topology } = this.#host;
    const name = withTreeName(topology, wanted);
    const placed = childOf ?? target;
    if (isSelected(target, name) || isInTreePart(topology, placed, name)) return true;
    if (isInNumericPlace(topology, placed, wanted)) return true;
    return namesOfMember(topology.tree, placed).includes(name);
  }

  get lastId(): number {
    return this.#nextId - 1;
  }

  /** Up to `most` letters with an id above `id`, oldest first. */
  after(id: number, most: number): readonly DeadLetter[] {
    if (id >= this.lastId) return [];
    const all = this.#all();
    const from = all.findIndex((letter) => letter.id > id);
    return from < 0 ? [] : all.slice(from, from + most);
  }

  summary(): ReturnType<DeadLetters["summary"]> {
    const { count, offloadedCount, isFull } = this.#calls;
    return {
      total: { ...this.#total },
      window: { ...this.#window },
      windowMs: this.#host.nowMs() - this.#windowSinceMs,
      failedCalls: { count, inStore: offloadedCount, isFull },
    };
  }

  replay(id: number): Promise<boolean> {
    return this.replayIf(id, undefined);
  }

  /** Like `replay`, but a stored letter's message waits for `confirm`. False if the letter is dropped meanwhile. */
  async replayIf(id: number, confirm: ConfirmReplay | undefined): Promise<boolean> {
    const stored = this.#kept(id);
    const letter = stored?.letter ?? this.#recent.get(id);
    if (letter === undefined || this.#replaying.has(id)) return false;
    // An undecodable message would be resent as `undefined`, which would lose its bytes.
    const isUndecodable = letter.message === undefined && stored?.record.payload !== undefined;
    if (isUndecodable || stored?.isOrphan) return false;
    const memberRef = this.#memberRefs.get(letter);
    if (memberRef !== undefined && rowOfMember(this.#host.topology, memberRef) < 0) return false;
    this.#replaying.add(id);
    try {
      if (!(await this.#resendInOrder(letter, stored, confirm)) || !this.#replaying.has(id))
        return false;
    } finally {
      this.#replaying.delete(id);
    }
    if (stored === undefined) this.#recent.deleteWhere((each) => each === letter);
    this.#forget(id);
    // The new message has the whole call. Large arguments, in contrast, now belong to that message.
    if (stored?.offloadedBytes !== undefined) this.#offloader?.release([stored.storedId as string]);
    return true;
  }

  /** Resends at once, unless this letter or one that was replayed before it waits for the store. */
  async #resendInOrder(
    letter: DeadLetter,
    stored: FailedCall | undefined,
    confirm: ConfirmReplay | undefined,
  ): Promise<boolean> {
    const resend = (message: unknown): Promise<boolean> =>
      this.#host.resend(
        { ...letter, message },
        stored?.record,
        this.#childRefs.get(letter),
        confirm,
      );
    // Decoded again: a listener may have changed the message that is listed.
    const inMemory = (): unknown =>
      stored ? this.#host.decode(stored.record) : (this.#wholeCalls.get(letter) ?? letter.message);
    const isOffloaded = stored?.offloadedBytes !== undefined;
    if (!isOffloaded && this.#reading === undefined) return resend(inMemory());

    const read = Promise.all([
      isOffloaded ? this.#offloader?.read(stored) : inMemory(),
      this.#reading,
    ]);
    // Without the calls, which the chain of waiting replays would otherwise keep in memory.
    const reading = read.then(() => {});
    this.#reading = reading;
    try {
      const [[message]] = await Promise.all([read, reading]);
      // Meanwhile `destroy` may have deleted the letter, or another node may have taken it.
      if (stored !== undefined && this.#kept(letter.id) !== stored) return false;
      if (!isOffloaded || message !== undefined) return resend(message);
      this.#host.onCallLost(letter);
      return false;
    } finally {
      if (this.#reading === reading) this.#reading = undefined;
    }
  }

  replayAll(filter: ReplayFilter = {}): ReturnType<DeadLetters["replayAll"]> {
    return replayAll(this, filter);
  }
}

function failedCallOf(stored: StoredLetter, message: unknown): FailedCall {
  const { storedArguments, offloadedBytes } = letterHeaderOf(message);
  return { ...stored, storedId: storedArguments, offloadedBytes };
}
