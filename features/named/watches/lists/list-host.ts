import type { ListRequest } from "../../../../actors/thread/control-requests.ts";
import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { attempt } from "../../../../base/coordination/primitives/values.ts";
import { readsClock } from "../../access/rule.ts";
import type { Activation } from "../../activation.ts";
import { ENVELOPE_BYTES, type LargeResults } from "../../calls/large-results.ts";
import type { KindEntry } from "../../catalog.ts";
import type { EventHost } from "../../events/event-host.ts";
import { parseWhere } from "../../queries/conditions.ts";
import type { KindIndex } from "../../queries/fields.ts";
import { committed, pause, thawed } from "../../thread.ts";
import type { Transaction } from "../../transaction.ts";
import { hasUser } from "../../users.ts";
import type { WorkerParts } from "../../worker-parts.ts";
import { RENEW_MS } from "../protocol.ts";
import { changesOf, type HostedList, NO_FIELDS } from "./list-changes.ts";
import type { ListDefinition, ListReply } from "./protocol.ts";
import { WhereIndex } from "./where-index.ts";

/** A hub's lists are dropped if it sends no request for a whole period of this length, ms. */
const EXPIRY_MS = 4 * RENEW_MS;
/**
 * Maximum changed entries that wait for one hub. Beyond that the link is dropped, and the hub runs its queries again.
 */
const MAX_CHANGES = 200_000;
const FORGOTTEN: ListReply = { status: "forgotten" };
const NO_LISTS: readonly LinkedList[] = [];

/** The dependencies of {@link ListHost}. */
export interface ListHostParts
  extends Pick<
    WorkerParts,
    "thread" | "codec" | "catalog" | "store" | "directory" | "progress" | "callMain"
  > {
  readonly events: EventHost;
  readonly results: LargeResults;
}

interface LinkedList extends HostedList {
  readonly kind: KindEntry;
  readonly link: HubLink;
}

/** The lists (watched queries) that one hub has registered with this worker. A hub is a node's main thread. */
interface HubLink {
  readonly hub: string;
  readonly id: number;
  readonly lists: Map<number, LinkedList>;
  /**
   * By agent: the lists affected by its commits since the hub's last request. The hub is notified when the first is
   * added.
   */
  changed: Map<string, Set<LinkedList>>;
  changes: number;
  isUsed: boolean;
}

/** An agent's last commit as its kind's lists have seen it. */
interface Listing {
  /** The JSON of its index fields; undefined if it does not exist. */
  fields: string | undefined;
  /** The lists whose conditions `fields` meets. Valid while `version` equals that of the {@link ListHost}. */
  lists: readonly LinkedList[];
  version: number;
}

/**
 * Tracks, on a worker, which commits affect lists (watched queries). A commit of an agent in no list costs one lookup
 * if its fields change, and otherwise nothing.
 */
export class ListHost {
  readonly #parts: ListHostParts;
  /** The link of each hub, by hub id. */
  readonly #links = new Map<string, HubLink>();
  /** The lists of each kind, by the kind's position; undefined while a kind has none. */
  readonly #indexes: (WhereIndex<LinkedList> | undefined)[] = [];
  /** Incremented whenever a list is added or removed. */
  #version = 0;
  #isSweeping = false;

  constructor(parts: ListHostParts) {
    this.#parts = parts;
  }

  /** Call it before a commit changes the record of an agent whose kind has an index. */
  beforeCommit(activation: Activation, kind: KindEntry): void {
    if (activation.listing !== undefined || this.#indexes[kind.index] === undefined) return;
    // Compute the fields again, because `activation.fields` may come from the store and an earlier version of `index`.
    const fields = activation.exists ? committedFields(activation) : undefined;
    activation.listing = { fields, lists: NO_LISTS, version: -1 } satisfies Listing;
  }

  /**
   * Call it after the commit announced by {@link beforeCommit} has been applied. `isChange` says whether it made a new
   * record.
   */
  afterCommit({ activation, kind, hasState }: Transaction, isChange: boolean): void {
    const index = this.#indexes[kind.index];
    const listing = activation.listing as Listing | undefined;
    if (index === undefined || listing === undefined) {
      activation.listing = undefined;
      // The kind's first list was added while the commit waited. The earlier fields are unknown, so report the agent to
      // every list.
      if (index !== undefined) this.#note(activation.name, index.items, false);
      return;
    }
    // Skip the costly `exists` for an agent without runs that existed before: only its destruction, which drops the
    // record, can end it.
    const hadPlainCommit = listing.fields !== undefined && activation.runs === undefined;
    const exists = hadPlainCommit ? activation.record !== undefined : activation.exists;
    const known = hasState ? activation.fields : listing.fields;
    const fields = exists ? (known ?? committedFields(activation)) : undefined;
    const isSame = fields === listing.fields;
    if (isSame && !isChange) return;
    if (listing.version !== this.#version) listing.lists = matching(index, kind, listing.fields);
    listing.version = this.#version;
    if (listing.lists.length > 0) this.#note(activation.name, listing.lists, isSame);
    if (isSame) return;
    listing.fields = fields;
    listing.lists = matching(index, kind, fields);
    if (listing.lists.length > 0) this.#note(activation.name, listing.lists, false);
  }

  /**
   * Marks an agent as changed in these lists. Pass `onlyRestricted` if its fields are the same, so that only access can
   * have changed.
   */
  #note(agent: string, lists: Iterable<LinkedList>, onlyRestricted: boolean): void {
    for (const list of lists) {
      if (onlyRestricted && !list.isRestricted) continue;
      const { link } = list;
      if (link.changes === 0) this.#tell(link);
      const concerned = getOrCreate(link.changed, agent, () => new Set());
      if (concerned.size < concerned.add(list).size && ++link.changes > MAX_CHANGES)
        this.#forget(link);
    }
  }

  #tell({ hub, id }: HubLink): void {
    this.#parts.events.post({ agent: "", hub, notice: { type: "lists changed", link: id } });
  }

  /** Answers a hub. Rejects if the sector is not here, the store fails, or the commits cannot be confirmed. */
  async answer(request: ListRequest): Promise<ListReply> {
    const { thread, directory, catalog, codec, results, callMain } = this.#parts;
    // Wait, so that this does not run inside the cycle that delivered the request.
    await thawed(thread);
    if (!directory.isOpen(request.sector)) throw new Error("the sector is moving");
    const link = this.#register(request);
    if (link === undefined) return FORGOTTEN;
    const { changed } = link;
    link.changed = new Map();
    link.changes = 0;
    const changes = await changesOf(this.#parts, changed);
    if (changes.length > 0) {
      // No list may show what a crash or a takeover could still undo.
      await thawed(thread);
      await committed(thread);
      if (thread.plan.hasNodes) await callMain({ type: "confirm" });
    }
    if (this.#links.get(link.hub) !== link) return FORGOTTEN;
    const sectors = Array.from(directory.sectors, ({ sector }) => sector);
    const timedKinds = catalog.entries.filter(readsClock).map(({ name }) => name);
    const roomBytes =
      thread.plan.maxPayloadBytes - ENVELOPE_BYTES - codec.encode([sectors, timedKinds], "result");
    const bytes = codec.copyOf(changes, "result");
    const fitted = changes.length === 0 || bytes.length <= roomBytes ? bytes : results.keep(bytes);
    return { status: "linked", sectors, timedKinds, changes: fitted };
  }

  /**
   * Call it when this worker has gained or lost a sector. It drops all links, so the hubs learn again which worker has
   * which sectors.
   */
  onSectorsChanged(): void {
    for (const link of this.#links.values()) {
      this.#tell(link);
      this.#forget(link);
    }
  }

  /**
   * Applies a request's added and removed lists, and returns its link; undefined if this worker does not know the link.
   */
  #register({ hub, link: id, isNew, added, removed }: ListRequest): HubLink | undefined {
    const { codec, catalog } = this.#parts;
    let link = this.#links.get(hub);
    if (isNew && id > (link?.id ?? 0)) {
      if (link !== undefined) this.#forget(link);
      link = { hub, id, lists: new Map(), changed: new Map(), changes: 0, isUsed: true };
      this.#links.set(hub, link);
    }
    if (link?.id !== id) return undefined;
    link.isUsed = true;
    for (const each of removed) this.#remove(link.lists.get(each));
    for (const [each, encoded] of added) {
      const { kind: name, where, origin } = codec.decode(encoded) as ListDefinition;
      const kind = catalog.find(name);
      // During an upgrade, the query itself moves this worker's sectors to a node that has the index.
      if (kind?.fields === undefined) continue;
      const isRestricted = hasUser(origin) && kind.definition.allow !== undefined;
      this.#add({
        id: each,
        kind,
        link,
        conditions: parseWhere(where),
        isRestricted,
        user: origin.user,
      });
    }
    if (!this.#isSweeping) this.#sweep();
    return link;
  }

  #add(list: LinkedList): void {
    const index = this.#indexes[list.kind.index] ?? new WhereIndex();
    this.#indexes[list.kind.index] = index;
    index.add(list);
    list.link.lists.set(list.id, list);
    this.#version++;
  }

  #remove(list: LinkedList | undefined): void {
    if (list === undefined) return;
    const index = this.#indexes[list.kind.index] as WhereIndex<LinkedList>;
    index.delete(list);
    if (index.size === 0) this.#indexes[list.kind.index] = undefined;
    list.link.lists.delete(list.id);
    this.#version++;
  }

  #forget(link: HubLink): void {
    for (const list of link.lists.values()) this.#remove(list);
    if (this.#links.get(link.hub) === link) this.#links.delete(link.hub);
  }

  #sweep(): void {
    for (const link of this.#links.values()) {
      if (!link.isUsed) this.#forget(link);
      link.isUsed = false;
    }
    this.#isSweeping = this.#links.size > 0;
    if (this.#isSweeping) void pause(this.#parts.thread, EXPIRY_MS).then(() => this.#sweep());
  }
}

function committedFields(activation: Activation): string {
  const index = activation.kind?.fields as KindIndex;
  return attempt(() => index.encode(activation.committedState()), NO_FIELDS);
}

function matching(
  index: WhereIndex<LinkedList>,
  kind: KindEntry,
  json: string | undefined,
): readonly LinkedList[] {
  return json === undefined ? NO_LISTS : index.matching((kind.fields as KindIndex).parse(json));
}
