import { isOverflowed, type MessageEntry } from "../../../mailbox/overflow-store.ts";
import { MAX_TIER, OUTSIDE_TIER, REQUEST_TIER, RowReserve } from "./row-reserve.ts";

const NO_CALLS: readonly MessageEntry[] = [];

/** Gives a waiting agent a row. `tier` is that of its call, or 0. It must call {@link SectorRows.take}. */
export type Admit = (name: string, row: number, tier: number) => void;

/** The free rows of one sector, and the calls that wait for one or for their admission (`root-queue.ts`). */
export class SectorRows {
  readonly sector: number;
  readonly free: number[];
  readonly reserve: RowReserve;
  /** Calls that wait for a free row: by name, oldest first. The coordinator's queue depth counts them. */
  readonly waiting: Map<string, MessageEntry[]> = new Map();
  /** How many waiting agents have been given a row. */
  admitted = 0;
  /** By tier (see {@link RowReserve}): the names in `waiting` whose answer another agent awaits. */
  readonly #awaited: (Set<string> | undefined)[] = [];
  /** The names in `waiting` whose answer a caller outside the mesh awaits. */
  readonly #asked = new Set<string>();

  /** `free` are the rows without an agent, and `rows` counts all. */
  constructor(sector: number, free: number[], rows: number, isOnlySector: boolean) {
    this.sector = sector;
    this.free = free;
    this.reserve = new RowReserve(free, rows, isOnlySector);
  }

  /** Whether an agent awaits one of the waiting calls. */
  get isAwaited(): boolean {
    return this.#awaited.some((names) => names !== undefined && names.size > 0);
  }

  /** Whether a caller awaits one of the waiting calls. */
  get hasCallers(): boolean {
    return this.#asked.size > 0 || this.isAwaited;
  }

  /** Whether more agents wait than there are free rows. */
  get isShort(): boolean {
    return this.waiting.size > this.free.length;
  }

  /** Whether calls wait although a row is free. After {@link handOut}, no caller awaits them. */
  get hasRoots(): boolean {
    return this.waiting.size > 0 && this.free.length > 0;
  }

  add(name: string, entry: MessageEntry): void {
    if (this.waiting.get(name)?.push(entry) === undefined) this.waiting.set(name, [entry]);
  }

  /** Notes that a caller outside the mesh awaits a waiting agent. */
  noteAsked(name: string): void {
    this.#asked.add(name);
  }

  /** Notes that an agent at `callerTier` awaits a waiting agent. */
  noteAwaited(name: string, callerTier: number): void {
    this.#noteTier(name, Math.min(MAX_TIER, Math.max(OUTSIDE_TIER, callerTier) + 1));
  }

  /** Reads the tiers of the awaited calls again. */
  updateTiers(callerTierOf: (slot: number) => number): void {
    for (const name of this.#awaited.flatMap((names) => [...(names ?? [])]))
      for (const entry of this.waiting.get(name) ?? NO_CALLS)
        if (!isOverflowed(entry)) this.noteAwaited(name, callerTierOf(entry));
  }

  /** Notes that a run's request about its child waits for this agent. */
  noteRequested(name: string): void {
    this.#noteTier(name, REQUEST_TIER);
  }

  #noteTier(name: string, tier: number): void {
    this.#awaited[tier] ??= new Set();
    this.#awaited[tier].add(name);
  }

  /** Removes and returns the calls of an agent that has been given a row. */
  take(name: string): readonly MessageEntry[] {
    const entries = this.waiting.get(name);
    if (entries !== undefined) this.#forget(name);
    this.admitted++;
    return entries ?? NO_CALLS;
  }

  /** Removes some calls of an agent. Without calls, the agent no longer waits. */
  remove(name: string, removed: readonly MessageEntry[]): void {
    const rest = this.waiting.get(name)?.filter((entry) => !removed.includes(entry)) ?? [];
    if (rest.length > 0) this.waiting.set(name, rest);
    else this.#forget(name);
  }

  /** Like {@link take}, but only for the calls that `choose` returns. The others keep waiting. */
  takeRequests(
    name: string,
    choose: (entries: readonly MessageEntry[]) => MessageEntry[],
  ): readonly MessageEntry[] {
    const entries = choose(this.waiting.get(name) ?? NO_CALLS);
    this.remove(name, entries);
    this.#awaited[REQUEST_TIER]?.delete(name);
    return entries;
  }

  #forget(name: string): void {
    this.waiting.delete(name);
    for (const names of this.#awaited) names?.delete(name);
    this.#asked.delete(name);
  }

  /** Takes back a row that has become free. */
  giveBack(row: number): void {
    if (!this.reserve.put(row)) this.free.push(row);
  }

  /**
   * Hands out rows to awaited calls, oldest first: to those awaited by agents, from the last tier, and then to those
   * awaited by outside callers.
   */
  handOut(admit: Admit): void {
    const { free, waiting } = this;
    for (let tier = this.#awaited.length - 1; tier > OUTSIDE_TIER; tier--) {
      for (const name of this.#awaited[tier] ?? []) if (!this.#handTo(name, tier, admit)) return;
    }
    for (const name of this.#asked) {
      // Outside callers need the reserve only to pass other calls.
      if (free.length === 0 && waiting.size === this.#asked.size) return;
      if (!this.#handTo(name, OUTSIDE_TIER, admit)) return;
    }
  }

  /** Gives a free row to the agent that has waited longest. Call it only if the sector {@link hasRoots}. */
  handOutOldest(admit: Admit): void {
    const [name] = this.waiting.keys();
    admit(name, this.free.pop() as number, 0);
  }

  /** Gives an agent a free row, or else a reserved one. Returns false if there is none for its tier. */
  #handTo(name: string, tier: number, admit: Admit): boolean {
    const freeRow = this.free.pop();
    const row = freeRow ?? this.reserve.take(tier);
    if (row === undefined) return false;
    // Only a reserved row is restricted to the request.
    admit(name, row, freeRow !== undefined && tier === REQUEST_TIER ? 0 : tier);
    return true;
  }
}
