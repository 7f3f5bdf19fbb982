import type { ListRequest } from "../../../actors/thread/control-requests.ts";
import { getOrCreate } from "../../../coordination/primitives/bounded-map.ts";
import { attempt } from "../../../coordination/primitives/values.ts";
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

/** The lists of a hub that has not asked for one such period are dropped, ms. */
const EXPIRY_MS = 4 * RENEW_MS;
/** Changed entries that wait for one hub. With more, it runs its queries again instead. */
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

/** The lists that one hub has at this worker. */
interface HubLink {
  readonly hub: string;
  readonly id: number;
  readonly lists: Map<number, LinkedList>;
  /** By agent, the lists that its commits since the last request concern. The hub has been told if there are any. */
  changed: Map<string, Set<LinkedList>>;
  changes: number;
  isUsed: boolean;
}

/** An agent's last commit as its kind's lists have seen it. */
interface Listing {
  /** The JSON of its index fields; undefined if it does not exist. */
  fields: string | undefined;
  /** The lists that those match, as of {@link ListHost}'s `version`. */
  lists: readonly LinkedList[];
  version: number;
}

/** A worker's end of lists. A commit whose agent matches none costs a lookup if its fields change, and otherwise nothing. */
export class ListHost {
  readonly #parts: ListHostParts;
  /** By hub. */
  readonly #links = new Map<string, HubLink>();
  /** By the index of a kind; undefined while it has no lists. */
  readonly #indexes: (WhereIndex<LinkedList> | undefined)[] = [];
  /** Grows when a list comes or goes. */
  #version = 0;
  #isSweeping = false;

  constructor(parts: ListHostParts) {
    this.#parts = parts;
  }

  /** Call it before a commit changes the record of an agent whose kind has an index. */
  beforeCommit(activation: Activation, kind: KindEntry): void {
    if (activation.listing !== undefined || this.#indexes[kind.index] === undefined) return;
    // Not `activation.fields`: the store's may be those of earlier code.
    const fields = activation.exists ? committedFields(activation) : undefined;
    activation.listing = { fields, lists: NO_LISTS, version: -1 } satisfies Listing;
  }

  /** Call it when that commit has been applied. `isChange`: it has a new record. */
  afterCommit({ activation, kind, hasState }: Transaction, isChange: boolean): void {
    const index = this.#indexes[kind.index];
    const listing = activation.listing as Listing | undefined;
    if (index === undefined || listing === undefined) {
      activation.listing = undefined;
      // The first list has come while the commit waited, so the earlier fields are not known.
      if (index !== undefined) this.#note(activation.name, index.items, false);
      return;
    }
    // Only a commit of runs, or one that destroys the agent, can end its existence.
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

  /** With `onlyRestricted` the fields are the same, so only access can have changed. */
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
    // Not within the cycle that has brought the request.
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

  /** Call it when a sector has come or left. The hubs then find out again which worker has which sectors. */
  onSectorsChanged(): void {
    for (const link of this.#links.values()) {
      this.#tell(link);
      this.#forget(link);
    }
  }

  /** Undefined if the worker does not have the link. */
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
