import { MeshError, MeshStoppedError } from "../../../../base/api/actor/errors.ts";
import type { GroupOrigin, WatchListener } from "../../../../base/api/named/client-port.ts";
import type { KindOutline } from "../../../../base/api/named/named-agents.ts";
import type { ListOptions } from "../../../../base/api/named/watches.ts";
import { Semaphore } from "../../../../base/platform/http/semaphore.ts";
import { checkOptions } from "../../../client/options.ts";
import { parseWhere } from "../../queries/conditions.ts";
import { checkedField } from "../../queries/fields.ts";
import { cursorOf, FIND_RULES, noIndex } from "../../queries/finder.ts";
import { userOf } from "../../users.ts";
import type { ListChange, ListDefinition } from "./protocol.ts";
import { type ListOwner, type ListQuery, WatchedList } from "./watched-list.ts";
import { type LinkOwner, WorkerLink } from "./worker-link.ts";

const DEFAULT_LIMIT = 100;
const MAX_LIMIT = 1000;
/** Maximum lists (watched queries) on one node. */
const MAX_LISTS = 100_000;
/** Bytes reserved in a request for everything other than its lists. */
const REQUEST_BYTES = 384;
/** Maximum queries that run at a time. After a worker's restart, for example, every list needs its query run again. */
const RUNNING_QUERIES = 16;
/**
 * How often a list's query is rerun if its `allow` rule reads the clock, ms: the minimum period, and the period per
 * open list if that is longer.
 */
const RECHECK_MS = 2000;
const RECHECK_MS_PER_LIST = 20;

const RULES: typeof FIND_RULES = {
  orderBy: FIND_RULES.orderBy,
  reverse: FIND_RULES.reverse,
  after: FIND_RULES.after,
  limit: [
    `a whole number from 0 to ${MAX_LIMIT}`,
    (limit) => Number.isInteger(limit) && (limit as number) >= 0 && (limit as number) <= MAX_LIMIT,
  ],
};

interface OpenList {
  readonly list: WatchedList;
  /** An encoded {@link ListDefinition}. */
  readonly definition: Uint8Array;
}

/**
 * Keeps the lists (watched queries) of this node, on its main thread. While any list is open, it has a link to each
 * worker of the mesh.
 */
export class ListHub implements LinkOwner, ListOwner {
  readonly parts: LinkOwner["parts"];
  readonly roomBytes: number;
  readonly #lists = new Map<number, OpenList>();
  readonly #links = new Set<WorkerLink>();
  readonly #timedKinds = new Set<string>();
  readonly #queries = new Semaphore(RUNNING_QUERIES);
  #linking: Promise<void> | undefined;
  #lastId = 0;
  #isClosed = false;

  constructor(parts: LinkOwner["parts"]) {
    this.parts = parts;
    this.roomBytes = parts.main.thread.plan.maxPayloadBytes - REQUEST_BYTES;
  }

  /** See `ClientPort.watchFind`. */
  watch(
    outline: KindOutline,
    where: unknown = {},
    options: ListOptions,
    origin: GroupOrigin,
    listener: WatchListener,
  ): () => void {
    if (this.#isClosed) throw new MeshStoppedError();
    const query = listQueryOf(outline, where, options, origin);
    const given: ListDefinition = { kind: outline.name, where, origin: userOf(origin) };
    const definition = this.parts.codec.copyOf(given, "where");
    if (definition.length > this.roomBytes || this.#lists.size >= MAX_LISTS) {
      const text = `a query of ${outline.name} cannot be watched: a node allows at most ${MAX_LISTS} watched queries (it has ${this.#lists.size}), each with at most ${this.roomBytes} bytes of where and user (this one has ${definition.length}); close watches, or pass less data`;
      throw new MeshError("MESH_WATCH_LIMIT", text);
    }
    const id = ++this.#lastId;
    const list = new WatchedList(this, query, listener);
    this.#lists.set(id, { list, definition });
    for (const link of this.#links) link.add(id, definition);
    return () => {
      if (!this.#lists.delete(id)) return;
      list.close();
      for (const link of this.#links) link.remove(id);
    };
  }

  /** The kind of each open list. */
  kinds(): string[] {
    return Array.from(this.#lists.values(), ({ list }) => list.query.outline.name);
  }

  /** Asks for changes over the link with this id, or over all links if `id` is undefined. */
  refresh(id?: number): void {
    for (const link of this.#links) if ((id ?? link.id) === link.id) link.refresh();
  }

  /** These sectors have a new worker, which knows no lists and will not answer an earlier request. */
  onRestart(sectors: readonly number[]): void {
    for (const link of this.#links)
      if ([link.sector, ...link.sectors].some((sector) => sectors.includes(sector))) link.end();
  }

  /** Ends all requests and waits, because the mesh stops. */
  close(): void {
    this.#isClosed = true;
    for (const { list } of this.#lists.values()) list.close();
    this.#lists.clear();
    for (const link of this.#links) link.end();
  }

  async sync(): Promise<void> {
    // Link one worker at a time, because only a worker's answer says which other sectors it has.
    for (let sector = this.#firstUnlinked(); sector !== undefined; sector = this.#firstUnlinked()) {
      this.#linking ??= this.#link(sector).finally(() => {
        this.#linking = undefined;
      });
      await this.#linking;
    }
    // A link that ends from here on invalidates the lists.
    await Promise.all(Array.from(this.#links, (link) => link.sync()));
  }

  /** The first sector without a link; undefined if every sector has one, or no list is open. */
  #firstUnlinked(): number | undefined {
    const linked = new Set([...this.#links].flatMap((link) => link.sectors));
    let sector = 0;
    while (linked.has(sector)) sector++;
    const { sectors } = this.parts.main.thread.view.topology;
    return sector < sectors && this.#lists.size > 0 ? sector : undefined;
  }

  async #link(sector: number): Promise<void> {
    const definitions = new Map([...this.#lists].map(([id, { definition }]) => [id, definition]));
    const link = new WorkerLink(this, ++this.#lastId, sector, definitions);
    this.#links.add(link);
    await link.sync();
    for (const other of this.#links)
      if (other !== link && other.sectors.some((each) => link.sectors.includes(each))) other.end();
  }

  async inTurn<T>(query: () => Promise<T>): Promise<T> {
    await this.#queries.enter();
    return query().finally(() => this.#queries.leave());
  }

  recheckMs(kind: string): number | undefined {
    if (!this.#timedKinds.has(kind)) return undefined;
    return Math.max(RECHECK_MS, this.#lists.size * RECHECK_MS_PER_LIST);
  }

  onChanges(changes: readonly ListChange[], timedKinds: readonly string[]): void {
    for (const kind of timedKinds) this.#timedKinds.add(kind);
    for (const [id, key, fields] of changes) this.#lists.get(id)?.list.take(key, fields);
  }

  onLost(link: WorkerLink): void {
    this.#links.delete(link);
    for (const { list } of this.#lists.values()) list.invalidate();
  }
}

/** Validates the arguments of `watchFind`. Throws InvalidOptionError, MESH_NO_INDEX or MESH_UNSUPPORTED. */
function listQueryOf(
  outline: KindOutline,
  where: unknown,
  options: ListOptions,
  origin: GroupOrigin,
): ListQuery {
  const { name: kind } = outline;
  if (outline.remote === true)
    throw new MeshError(
      "MESH_UNSUPPORTED",
      `the tags of ${kind} devices cannot be watched; use find`,
    );
  if (outline.index === undefined) throw noIndex(kind);
  checkOptions(options, RULES);
  const conditions = parseWhere(where);
  const { reverse = false, limit = DEFAULT_LIMIT } = options;
  // A limit needs an order. Default to the first condition's field, as `find` does for a single condition.
  const orderBy =
    options.orderBy === undefined ? conditions[0]?.field : checkedField("orderBy", options.orderBy);
  const query = { kind, conditions, orderBy, reverse, after: cursorOf(options), signal: undefined };
  return { outline, query, limit, origin };
}
