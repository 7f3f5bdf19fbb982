import { InvalidOptionError } from "../../../../base/api/actor/errors.ts";
import type { GroupOrigin, WatchListener } from "../../../../base/api/named/client-port.ts";
import type { KindOutline } from "../../../../base/api/named/named-agents.ts";
import { diffValues } from "../../../../base/api/protocol/value-diff.ts";
import { backOffMs } from "../../../../base/platform/back-off.ts";
import { Deferred } from "../../../../base/platform/promises.ts";
import type { MainParts } from "../../main.ts";
import { decodeFields } from "../../queries/fields.ts";
import { checkFields, syncIndex, visibleMatches } from "../../queries/finder.ts";
import { type Found, type Query, scanIndex } from "../../queries/index-scan.ts";
import { hasUser } from "../../users.ts";
import { ReadResult } from "../read-result.ts";
import { ListWindow } from "./list-window.ts";

/** Matches that are kept beyond the limit, so that not every removal runs the query again. */
const SPARE_MATCHES = 32;
/**
 * Maximum matches that a list keeps. Its capacity doubles, up to this, whenever too many matches leave it while its
 * query runs.
 */
const MAX_CAPACITY = 16_384;
/** Maximum changes that wait for one list. Beyond that, the list runs its query again instead. */
const MAX_PENDING = 100_000;
const RETRY = { firstMs: 20, mostMs: 2000 };
/** An outage is reported to the watcher as an error once it has lasted this long, ms. */
const PATIENCE_MS = 10_000;

/** A valid watched query. */
export interface ListQuery {
  readonly outline: KindOutline;
  readonly query: Query;
  readonly limit: number;
  readonly origin: GroupOrigin;
}

/** What a list needs of its hub. */
export interface ListOwner {
  readonly parts: MainParts;
  /** Resolves when every worker has all lists, and the lists have been given all changes up to now. */
  sync(): Promise<void>;
  /** Runs a query, after waiting if too many others are running. */
  inTurn<T>(query: () => Promise<T>): Promise<T>;
  /**
   * The delay after which a user's list of this kind must be rechecked without any commit, ms; undefined unless the
   * kind's `allow` reads the clock.
   */
  recheckMs(kind: string): number | undefined;
}

/**
 * One list (watched query) on the main thread. It runs its query once, and then applies the changes that workers
 * report.
 *
 * - The list keeps 32 matches beyond its `limit`. It runs its query again only when changes have used up those matches,
 *   or after a crash or a move.
 * - If the kind's `allow` reads the clock, a user's lists are also run again every 2 s. With over 100 such lists on a
 *   node, the interval is 20 ms for each list.
 */
export class WatchedList {
  readonly query: ListQuery;
  readonly #owner: ListOwner;
  readonly #listener: WatchListener;
  /** The current matches; undefined if the query has to run. */
  #window: ListWindow | undefined;
  /** Grows whenever changes may have been missed. */
  #generation = 0;
  #capacity: number;
  /**
   * The changes not yet applied to the window: by key, the agent's fields as JSON, or null if it no longer belongs in
   * the list.
   */
  #pending = new Map<string, string | null>();
  #shown: ReadResult | undefined;
  #hasFailed = false;
  #wake: (() => void) | undefined;
  #cancelRecheck: (() => void) | undefined;
  #isClosed = false;

  constructor(owner: ListOwner, query: ListQuery, listener: WatchListener) {
    this.#owner = owner;
    this.query = query;
    this.#listener = listener;
    this.#capacity = query.limit + SPARE_MATCHES;
    queueMicrotask(() => void this.#run());
  }

  take(key: string, fields: string | null): void {
    if (this.#pending.set(key, fields).size > MAX_PENDING) this.invalidate();
    this.#wake?.();
  }

  /** Runs the query again, because changes may have been missed. */
  invalidate(): void {
    this.#window = undefined;
    this.#generation++;
    this.#pending.clear();
    this.#wake?.();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelRecheck?.();
    this.#wake?.();
  }

  async #run(): Promise<void> {
    const { main, later } = this.#owner.parts;
    const { clock } = main.thread.ports;
    for (let [failures, sinceMs] = [0, 0]; !this.#isClosed;) {
      if (failures === 0) sinceMs = clock.nowMs();
      try {
        await this.#update();
        failures = 0;
        if (this.#window !== undefined && this.#pending.size === 0) await this.#untilWoken();
      } catch (error) {
        if (this.#isClosed) return;
        if (error instanceof InvalidOptionError) return this.#listener.onEnd(error);
        this.invalidate();
        if (!this.#hasFailed && clock.nowMs() - sinceMs >= PATIENCE_MS) {
          this.#hasFailed = true;
          this.#listener.onResult(error as Error);
        }
        await new Promise<void>((resolve) => later(backOffMs(RETRY, ++failures), resolve));
      }
    }
  }

  async #untilWoken(): Promise<void> {
    if (this.#isClosed) return;
    const woken = new Deferred<void>();
    this.#wake = () => woken.resolve();
    await woken.promise;
  }

  async #update(): Promise<void> {
    const generation = this.#generation;
    const isFresh = this.#window === undefined;
    const window = this.#window ?? (await this.#owner.inTurn(() => this.#load()));
    const changes = this.#pending;
    this.#pending = new Map();
    for (const [key, json] of changes) {
      const found = json === null ? undefined : { key, fields: decodeFields(json) };
      const { admits } = this.query.origin;
      const isRefused = found && admits && window.covers(found) && !(await admits(key));
      window.set(key, isRefused ? undefined : found);
    }
    if (generation !== this.#generation || this.#isClosed) return;
    const matches = window.first(this.query.limit);
    this.#window = matches && window;
    if (matches !== undefined) this.#show(matches);
    else if (isFresh) this.#capacity = Math.min(2 * this.#capacity, MAX_CAPACITY);
    this.#scheduleRecheck();
  }

  /**
   * Runs the query. Commits made meanwhile arrive as pending changes, which are at least as new as what the query saw.
   */
  async #load(): Promise<ListWindow> {
    const { parts } = this.#owner;
    const { outline, query } = this.query;
    if (this.#isClosed) return new ListWindow(query, 0, undefined);
    const used = [...query.conditions.map(({ field }) => field), query.orderBy ?? []].flat();
    await this.#owner.sync();
    await syncIndex(
      parts,
      outline,
      { timeoutMs: PATIENCE_MS },
      used.length > 0 ? used : outline.index?.slice(0, 1),
    );
    const { matches, last } = await this.#scan();
    if (matches.length === 0 && this.#shown === undefined) await checkFields(parts, outline, used);
    await this.#owner.sync();
    const window = new ListWindow(query, this.#capacity, last);
    for (const found of matches) window.set(found.key, found);
    return window;
  }

  /** The first matches that the user may see, and the entry at which the scan has stopped, unless it reached the end. */
  async #scan(): Promise<{ matches: Found[]; last?: Found | undefined }> {
    const { main, store } = this.#owner.parts;
    const { outline, query, origin } = this.query;
    const matches: Found[] = [];
    for await (const page of scanIndex(store, query))
      for (let from = 0; from < page.length && !this.#isClosed; from += this.#capacity) {
        const some = page.slice(from, from + this.#capacity);
        matches.push(
          ...(hasUser(origin) ? await visibleMatches(main, outline, origin, some, query) : some),
        );
        if (matches.length >= this.#capacity) return { matches, last: some.at(-1) };
      }
    return { matches };
  }

  #show(matches: Found[]): void {
    const edits = diffValues(this.#shown?.value, matches);
    if (edits.length === 0 && !this.#hasFailed) return;
    this.#shown = new ReadResult(this.#shown, edits);
    this.#hasFailed = false;
    this.#listener.onResult(this.#shown);
  }

  #scheduleRecheck(): void {
    const { outline, origin } = this.query;
    const delayMs = hasUser(origin) ? this.#owner.recheckMs(outline.name) : undefined;
    if (delayMs === undefined || this.#isClosed) return;
    this.#cancelRecheck ??= this.#owner.parts.later(delayMs, () => {
      this.#cancelRecheck = undefined;
      // Do not restart a query that is running: it is recent enough, and restarting could keep it from ever finishing.
      if (this.#window !== undefined) this.invalidate();
    });
  }
}
