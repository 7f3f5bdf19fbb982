import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
import { Listeners } from "../../base/api/mesh/listeners.ts";
import type {
  Decision,
  HumanInbox,
  InboxEvents,
  InboxItem,
  Question,
} from "../../base/api/services/conflict-api.ts";
import type {
  ConflictLog,
  InboxSelection,
  InboxWriters,
} from "../../base/api/services/conflict-log.ts";
import type { InboxNote } from "../../base/coordination/conflicts/conflict-entry.ts";
import type { ConflictRecorder } from "./conflict-recorder.ts";

/** Maximum open items. */
const MAX_OPEN = 10_000;
/** Maximum comments kept with an open item. The log has all of them. */
const MAX_COMMENTS = 100;
/** Fraction of an item's time limit after which a reminder is sent. */
const REMIND_AT = 0.75;
const MAX_TEXT = 4000;

/** The final states of an item. */
type End = Exclude<InboxItem["state"], "open">;

interface Open {
  item: InboxItem;
  readonly waiters: ((item: InboxItem) => void)[];
  reminded: boolean;
  deciding: boolean;
}

/** Dependencies of {@link QuestionInbox}. */
export interface InboxPorts {
  readonly log: ConflictLog;
  readonly recorder: ConflictRecorder;
  readonly nowMs: () => number;
  /** The date without the clock's steps forward of the last `withinMs`, which must not shorten a person's time. */
  readonly retentionDateMs?: ((withinMs: number) => number) | undefined;
  readonly newId: () => string;
  /** Runs the approval or denial of an open item, with whatever follows from it. Default: only `decide`. */
  readonly decideItem?: (item: InboxItem, decide: () => Promise<InboxItem>) => Promise<InboxItem>;
}

/** The inbox of questions for people, stored in the conflict log. Open items are also kept in memory. */
export class QuestionInbox implements HumanInbox {
  readonly #ports: InboxPorts;
  readonly #open = new Map<string, Open>();
  readonly #listeners = new Listeners<InboxEvents>();
  #writers: InboxWriters | undefined;
  /** The number of decisions so far. */
  #decisions = 0;

  constructor(ports: InboxPorts) {
    this.#ports = ports;
  }

  /** Loads the open items from the log, and resolves with those that are new here. */
  async begin(): Promise<readonly InboxItem[]> {
    const decisions = this.#decisions;
    const items = await this.#load(true);
    // One of the items may have been decided while the log was read.
    if (decisions !== this.#decisions) return this.begin();
    const added = [...items.values()].filter(
      ({ itemId, state }) => state === "open" && !this.#open.has(itemId),
    );
    for (const item of added)
      this.#open.set(item.itemId, { item, waiters: [], reminded: item.overdue, deciding: false });
    return added;
  }

  /** In a shared store: also serves the items of other nodes, which are gone. Resolves like {@link begin}. */
  async serve(writers: InboxWriters): Promise<readonly InboxItem[]> {
    this.#writers = writers;
    return writers.openedBy.length > 1 ? this.begin() : [];
  }

  /** In a shared store: whether a node has written notes on any items, or on open ones. */
  async hasNotes(node: string, openOnly: boolean): Promise<boolean> {
    const writers = { openedBy: [node], changedBy: [] };
    return (await this.#ports.log.inbox(openOnly, writers, { limit: 1 })).length > 0;
  }

  on<E extends keyof InboxEvents>(event: E, listener: (item: InboxEvents[E]) => void): () => void {
    return this.#listeners.on(event, listener);
  }

  async list(options: { readonly all?: boolean } = {}): Promise<readonly InboxItem[]> {
    const items = options.all
      ? [...(await this.#load(false)).values()]
      : [...this.#open.values()].map(({ item }) => item);
    const deadline = ({ deadlineMs }: InboxItem): number => deadlineMs ?? Number.MAX_VALUE;
    return items.sort((a, b) => deadline(a) - deadline(b) || a.openedMs - b.openedMs);
  }

  async show(itemId: string): Promise<InboxItem | undefined> {
    return this.#open.get(itemId)?.item ?? (await this.#load(false, { itemId })).get(itemId);
  }

  /** The open and the ended items whose id is one of these, or continues one with a dash. */
  async withIdPrefixes(idPrefixes: readonly string[]): Promise<readonly InboxItem[]> {
    return [...(await this.#load(false, { idPrefixes })).values()];
  }

  async #load(openOnly: boolean, only?: InboxSelection): Promise<Map<string, InboxItem>> {
    return fold(await this.#ports.log.inbox(openOnly, this.#writers, only), this.#ports.nowMs());
  }

  async open(question: Question): Promise<InboxItem> {
    const { kind, text, about, withinMs } = question;
    if (typeof text !== "string" || text === "")
      throw new InvalidOptionError("text", text, "the question as a string");
    if (withinMs !== undefined && !(withinMs > 0))
      throw new InvalidOptionError("withinMs", withinMs, "a time above 0 ms");
    const itemId = question.itemId ?? `ask-${this.#ports.newId()}`;
    // It may have been opened while the log was read.
    const known = (await this.show(itemId)) ?? this.#open.get(itemId)?.item;
    if (known !== undefined) return known;
    if (this.#open.size >= MAX_OPEN)
      throw new MeshError("MESH_INBOX_FULL", `${MAX_OPEN} questions are open: decide some of them`);
    const atMs = this.#ports.nowMs();
    const note: InboxNote = {
      itemId,
      atMs,
      act: "opened",
      by: "mesh",
      kind,
      text: text.slice(0, MAX_TEXT),
      about: about ?? null,
      ...(withinMs !== undefined && { deadlineMs: atMs + withinMs }),
    };
    const item = opened(note, atMs);
    this.#open.set(itemId, { item, waiters: [], reminded: false, deciding: false });
    try {
      await this.#write(note);
    } catch (error) {
      this.#open.delete(itemId);
      throw error;
    }
    this.#listeners.emit("opened", item);
    return item;
  }

  approve(itemId: string, decision: Decision = {}): Promise<InboxItem> {
    return this.#answer(itemId, "approved", decision);
  }

  deny(itemId: string, decision: Decision = {}): Promise<InboxItem> {
    return this.#answer(itemId, "denied", decision);
  }

  /** Closes an item whose answer is no longer needed. */
  close(itemId: string, decision: Decision): Promise<InboxItem> {
    return this.#decide(itemId, "closed", decision);
  }

  /** The first open item that matches a predicate. */
  findOpen(isIt: (item: InboxItem) => boolean): InboxItem | undefined {
    for (const { item } of this.#open.values()) if (isIt(item)) return item;
    return undefined;
  }

  async comment(
    itemId: string,
    text: string,
    options: { readonly by?: string } = {},
  ): Promise<InboxItem> {
    const open = await this.#requireOpen(itemId);
    const { by = "operator" } = options;
    const atMs = this.#ports.nowMs();
    const note: InboxNote = { itemId, atMs, act: "commented", by, text: text.slice(0, MAX_TEXT) };
    await this.#write(note);
    open.item = commented(open.item, note);
    return open.item;
  }

  async decision(itemId: string): Promise<InboxItem> {
    const open = this.#open.get(itemId);
    if (open === undefined) return this.#require(itemId);
    return new Promise((resolve) => open.waiters.push(resolve));
  }

  /** Emits the reminders and overdue events that are due. Called by main's timer. */
  tick(): void {
    for (const open of this.#open.values()) {
      const { deadlineMs, openedMs, overdue } = open.item;
      if (deadlineMs === undefined) continue;
      const nowMs = this.#ports.retentionDateMs?.(deadlineMs - openedMs) ?? this.#ports.nowMs();
      if (!open.reminded && nowMs >= openedMs + (deadlineMs - openedMs) * REMIND_AT) {
        open.reminded = true;
        this.#listeners.emit("reminder", open.item);
      }
      if (overdue || nowMs < deadlineMs) continue;
      open.item = { ...open.item, overdue: true };
      this.#listeners.emit("overdue", open.item);
    }
  }

  #answer(itemId: string, act: End, decision: Decision): Promise<InboxItem> {
    const decide = (): Promise<InboxItem> => this.#decide(itemId, act, decision);
    const item = this.#open.get(itemId)?.item;
    return (item && this.#ports.decideItem?.(item, decide)) ?? decide();
  }

  async #decide(
    itemId: string,
    act: End,
    { by = "operator", comment = "" }: Decision,
  ): Promise<InboxItem> {
    const open = await this.#requireOpen(itemId);
    const atMs = this.#ports.nowMs();
    // Only one of two concurrent decisions wins.
    if (open.deciding) throw new MeshError("MESH_DECIDED", `${itemId} is being decided`);
    open.deciding = true;
    try {
      await this.#write({ itemId, atMs, act, by, text: comment.slice(0, MAX_TEXT) });
    } catch (error) {
      open.deciding = false;
      throw error;
    }
    this.#open.delete(itemId);
    this.#decisions++;
    open.item = decided(open.item, act, { by, atMs, text: comment });
    for (const wake of open.waiters) wake(open.item);
    this.#listeners.emit("decided", open.item);
    return open.item;
  }

  async #requireOpen(itemId: string): Promise<Open> {
    const open = this.#open.get(itemId);
    if (open !== undefined) return open;
    const { state, decidedBy = "somebody" } = await this.#require(itemId);
    throw new MeshError(
      "MESH_DECIDED",
      `${itemId} is already decided: it was ${state} by ${decidedBy}`,
    );
  }

  async #require(itemId: string): Promise<InboxItem> {
    const item = await this.show(itemId);
    if (item === undefined) throw new MeshError("MESH_NO_ITEM", `the inbox has no ${itemId}`);
    return item;
  }

  #write(note: InboxNote): Promise<void> {
    return this.#ports.recorder.record({ entry: { kind: "inbox", note } });
  }
}

/** Replays inbox notes into the current state of each item. */
export function fold(notes: readonly InboxNote[], nowMs: number): Map<string, InboxItem> {
  const items = new Map<string, InboxItem>();
  for (const note of notes) {
    const { itemId, act } = note;
    const item = items.get(itemId);
    if (act === "opened") items.set(itemId, opened(note, nowMs));
    else if (item?.state !== "open") continue;
    else if (act === "commented") items.set(itemId, commented(item, note));
    else if (act === "approved" || act === "denied" || act === "closed")
      items.set(itemId, decided(item, act, note));
  }
  return items;
}

function opened(note: InboxNote, nowMs: number): InboxItem {
  const { itemId, kind = "question", text, about, atMs, deadlineMs } = note;
  return {
    itemId,
    kind,
    text,
    about,
    openedMs: atMs,
    state: "open",
    overdue: deadlineMs !== undefined && deadlineMs <= nowMs,
    comments: [],
    ...(deadlineMs !== undefined && { deadlineMs }),
  };
}

function commented(item: InboxItem, { atMs, by, text }: InboxNote): InboxItem {
  return { ...item, comments: [...item.comments, { atMs, by, text }].slice(-MAX_COMMENTS) };
}

function decided(
  item: InboxItem,
  state: End,
  { by, atMs, text }: Pick<InboxNote, "by" | "atMs" | "text">,
): InboxItem {
  const comments = text === "" ? item.comments : [...item.comments, { atMs, by, text }];
  const { deadlineMs } = item;
  const overdue = deadlineMs !== undefined && atMs > deadlineMs;
  return { ...item, state, decidedBy: by, decidedMs: atMs, overdue, comments };
}
