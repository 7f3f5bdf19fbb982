import type {
  ListNamedRequest,
  ListUnreachedRequest,
} from "../../../actors/thread/control-requests.ts";
import type { NameTable } from "../../../actors/thread/name-table.ts";
import { sectorOfName } from "../../../actors/thread/names.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { MqttDeviceStatus } from "../../../base/api/named/device-access.ts";
import { keyOfName, kindOfName } from "../../../base/api/named/name.ts";
import type { KindOutline } from "../../../base/api/named/named-agents.ts";
import { addressOf } from "../../../base/coordination/topology/address.ts";
import { coordinatorOf } from "../../../base/coordination/topology/topology.ts";
import { withinMs } from "../../../base/platform/promises.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import type { NamedSelections } from "../../../operations/orchestrator/selection.ts";
import { fittingNames } from "../calls/name-batches.ts";
import type { MainParts, NamedMain } from "../main.ts";
import { type KindLister, kindLister, type Listed, type Listing } from "./listing.ts";
import { Roster } from "./roster.ts";

/** How long to wait for a sector to list its agents, ms. */
const LIST_MS = 5000;
/**
 * How long to wait for a sector to give registry rows to offline devices, ms. After that, the operation continues
 * without them.
 */
const LOAD_MS = 1000;
/** The same for an operation that is resumed after a crash, ms. The workers have just started, and no caller waits. */
const RESUME_LOAD_MS = 30_000;
/** How long an operation waits for a count of other nodes' devices that it does not select, and how long that is valid, ms. */
const [RECOUNT_MS, RECOUNT_EVERY_MS] = [250, 1000];

/** The names of a remote kind's enrolled devices, which are the devices that have been given an access key. */
export interface Enrolment {
  readonly valid: ReadonlySet<string>;
  /**
   * Devices that were revoked or forgotten, or for a kind of services all names that are no members. Such a name may
   * still have a registry row for a while.
   */
  readonly removed: Pick<ReadonlySet<string>, "has" | "size">;
  /** Services that are listed, but that no task or operation selects, because they take no calls. */
  readonly watchedOnly?: ReadonlySet<string>;
  /** Only for a kind with `mqtt`, whose devices enrol by a presence message. */
  readonly listMqtt?: () => MqttDeviceStatus[];
}

/** Reads the {@link Enrolment} of a remote kind. */
export interface EnrolmentSource {
  /** Rejects with MESH_STORE. */
  enrolmentOf(kind: string): Promise<Enrolment>;
  /** For a kind of services: the keys of the members that have this impedance class. Undefined for any other kind. */
  membersOfClass?(kind: string, impedanceClass: string): ReadonlySet<string> | undefined;
  /** The {@link Enrolment.watchedOnly} of all kinds. */
  watchedOnly?(): readonly string[];
}

/** The enrolled devices of a kind. */
export interface Fleet {
  readonly roster: Roster;
  /** The names of the enrolled devices that have no registry row, and so are offline. */
  readonly offline: readonly string[];
}

/** Finds the rows of named agents for operations and delegations, and resolves `kind:*` and `kind:key`. */
export class KindSelections implements NamedSelections {
  readonly #main: NamedMain;
  readonly #table: NameTable;
  readonly #list: KindLister;
  readonly #kinds: () => readonly KindOutline[];
  /** The latest roster of each kind. It is used only for sectors on other nodes; local sectors are read directly. */
  readonly #rosters = new Map<string, Roster>();
  /** For each remote kind, its revoked or forgotten devices at the time the kind was last listed. */
  readonly #removed = new Map<string, Enrolment["removed"]>();
  /**
   * Caches the names of the devices without a row, and the roster they were computed from. Each change of an enrolment
   * makes a new `Enrolment` object, which invalidates the entry.
   */
  readonly #offline = new WeakMap<Enrolment, { roster: Roster; names: string[] }>();
  readonly #enrolments: EnrolmentSource | undefined;
  /** By kind: when {@link recount} last asked the other nodes, ms. */
  readonly #recountedMs = new Map<string, number>();
  readonly #later: Scheduler;

  constructor({ main, table, kinds, later }: MainParts, enrolments: EnrolmentSource | undefined) {
    this.#later = later;
    this.#enrolments = enrolments;
    this.#main = main;
    this.#table = table;
    this.#list = kindLister(table, main.thread.view.topology, main.thread.ports.clock);
    this.#kinds = kinds;
    if (main.route.names !== undefined)
      main.route.names.listSector = (kind, sector) =>
        this.#listThere({ verb: "list-named", kind, sector, from: 0 });
  }

  rowsOf(selection: string, isLocal: boolean): Int32Array | undefined {
    const kind = this.#kindIn(selection);
    if (kind === undefined) return undefined;
    const wanted = keyOfName(selection);
    const removed = this.#removed.get(kind);
    const isMeant = (key: string): boolean =>
      wanted === "*" ? removed?.has(`${kind}:${key}`) !== true : key === wanted;
    return Int32Array.from(this.#rowsOfKeys(kind, isMeant, isLocal));
  }

  #rowsOfKeys(kind: string, isMeant: (key: string) => boolean, isLocal: boolean): number[] {
    const rows: number[] = [];
    const elsewhere = isLocal ? undefined : this.#rosters.get(kind);
    for (const sector of this.#sectors()) {
      const agents = this.#isHere(sector)
        ? this.#listHere(sector, kind).agents
        : elsewhere?.sectors[sector];
      if (agents !== undefined)
        for (const [i, key] of agents.keys.entries()) if (isMeant(key)) rows.push(agents.rows[i]);
    }
    return rows;
  }

  nameAt(row: number): string | undefined {
    const { names, placement } = this.#main.thread.view;
    if (placement[row] !== 0) return names?.nameOf(row);
    // A row that has changed its kind may be in an older roster too, and the latest roster comes last.
    return Array.from(this.#rosters.values(), (roster) => roster.nameAt(row)).findLast(Boolean);
  }

  isService(row: number): boolean {
    const kind = kindOfName(this.nameAt(row) ?? ":");
    return this.#kinds().some(({ name, http }) => name === kind && http === true);
  }

  watchedOnlyRows(): number[] {
    const names = this.#enrolments?.watchedOnly?.() ?? [];
    return names.map((name) => this.#table.rowOf(name)).filter((row) => row >= 0);
  }

  rowsOfClass(selection: string, isLocal: boolean): number[] {
    return this.#selectionsOfClass(selection).flatMap((each) => {
      const kind = kindOfName(each);
      const members = this.#enrolments?.membersOfClass?.(kind, selection);
      if (members === undefined) return [...(this.rowsOf(each, isLocal) ?? [])];
      return this.#rowsOfKeys(kind, (key) => members.has(key), isLocal);
    });
  }

  refresh(selection: string): Promise<void> | undefined {
    const ofClass = this.#selectionsOfClass(selection);
    if (ofClass.length > 0)
      return Promise.all(ofClass.map((each) => this.refresh(each))).then(() => {});
    const kind = this.#kindIn(selection);
    if (kind === undefined) return undefined;
    const isCurrent = this.#sectors().every((sector) => this.#isInTable(sector));
    if (isCurrent && !this.isRemote(kind)) return undefined;
    const isMeant = (name: string): boolean => keyOfName(selection) === "*" || name === selection;
    const listed = this.isRemote(kind)
      ? this.devices(kind, isMeant).then(({ roster }) => roster)
      : this.roster(kind);
    return listed.then((roster) => this.#keep(kind, roster));
  }

  #keep(kind: string, roster: Roster): void {
    this.#rosters.delete(kind);
    this.#rosters.set(kind, roster);
  }

  deviceKinds(): readonly KindOutline[] {
    return this.#kinds().filter(({ remote, http }) => remote === true && http !== true);
  }

  recount(kind: string): Promise<void> | undefined {
    const nowMs = this.#main.thread.ports.clock.nowMs();
    const isRecent =
      nowMs - (this.#recountedMs.get(kind) ?? Number.NEGATIVE_INFINITY) < RECOUNT_EVERY_MS;
    if (isRecent || this.#sectors().every((sector) => this.#isHere(sector))) return undefined;
    this.#recountedMs.set(kind, nowMs);
    // While a sector is silent, the previous list stays. The operation's own result shows that sector.
    const listed = this.roster(kind).then(
      (roster) => this.#keep(kind, roster),
      () => {},
    );
    return withinMs(listed, RECOUNT_MS, this.#later);
  }

  /**
   * Lists the active agents of a kind. With a `lease`, no agent of the kind is unloaded until the lease ends. Rejects
   * with MESH_SECTOR_SILENT if a sector does not answer, because the list would be incomplete.
   */
  async roster(kind: string, lease?: ListNamedRequest["lease"]): Promise<Roster> {
    const listings = await Promise.all(
      this.#sectors().map((sector) =>
        lease === undefined && this.#isInTable(sector)
          ? this.#listHere(sector, kind)
          : this.#listThere({ verb: "list-named", kind, sector, from: 0, ...(lease && { lease }) }),
      ),
    );
    return new Roster(
      kind,
      listings.map(({ agents }) => agents),
      listings.map(({ listedMs }) => listedMs),
    );
  }

  /** Whether the kind's agents are devices. */
  isRemote(kind: string): boolean {
    return this.#kinds().some(({ name, remote }) => name === kind && remote === true);
  }

  /**
   * Lists a remote kind with all its enrolled devices, apart from those that are only watched. An offline device for which `needsRow` is true gets a registry
   * row if its sector has one to spare, so that the device takes part if it reconnects. Rejects like {@link roster},
   * and with MESH_STORE.
   */
  async devices(kind: string, needsRow: (name: string) => boolean): Promise<Fleet> {
    const enrolment = await this.#enrolments?.enrolmentOf(kind);
    let roster = await this.roster(kind);
    if (enrolment === undefined) return { roster, offline: [] };
    const isCallable = (name: string): boolean => enrolment.watchedOnly?.has(name) !== true;
    const withoutRow = (active: Roster): string[] => {
      const last = this.#offline.get(enrolment);
      if (last?.roster.sectors.every((each, i) => each === active.sectors[i])) return last.names;
      const listed = new Set(active.names().values());
      const names = [...enrolment.valid].filter((name) => !listed.has(name) && isCallable(name));
      this.#offline.set(enrolment, { roster: active, names });
      return names;
    };
    let offline = withoutRow(roster);
    const wanted = offline.filter(needsRow);
    if (wanted.length > 0) {
      await this.#load(wanted);
      roster = await this.roster(kind);
      offline = withoutRow(roster);
    }
    this.#removed.set(kind, enrolment.removed);
    const { removed } = enrolment;
    const isLeftOut = (name: string): boolean => removed.has(name) || !isCallable(name);
    if (removed.size > 0) roster = roster.without((_, key) => isLeftOut(`${kind}:${key}`));
    return { roster, offline };
  }

  async rowsOfDevices(names: readonly string[]): Promise<number[]> {
    const wanted = new Set(names.filter((name) => this.isRemote(kindOfName(name))));
    await this.#load([...wanted], RESUME_LOAD_MS);
    const kinds = new Set(Array.from(wanted, kindOfName));
    const rosters = await Promise.all(Array.from(kinds, (kind) => this.roster(kind)));
    return rosters.flatMap((roster) =>
      [...roster.names()].flatMap(([row, name]) => (wanted.has(name) ? row : [])),
    );
  }

  async #load(all: readonly string[], timeoutMs = LOAD_MS): Promise<void> {
    const { view, plan } = this.#main.thread;
    const bySector = this.#sectors().map((): string[] => []);
    for (const name of all) bySector[sectorOfName(name, bySector.length)].push(name);
    await Promise.all(
      bySector.map(async (left, sector) => {
        const target = coordinatorOf(view.topology, sector);
        while (left.length > 0) {
          const names = left.splice(0, fittingNames(left, plan.maxPayloadBytes));
          const request = { verb: "load-devices", sector, names } as const;
          if ((await this.#main.requests.ask(target, request, timeoutMs)) === undefined) return;
        }
      }),
    );
  }

  /**
   * The devices of a sector that the abort of an operation has not reached, so they may still act. Rejects with
   * MESH_SECTOR_SILENT.
   */
  async unreached(operationId: string, sector: number): Promise<string[]> {
    const { agents } = await this.#request({
      verb: "list-unreached",
      operationId,
      sector,
      from: 0,
    });
    return agents.map(([, name]) => name);
  }

  async #listThere(request: ListNamedRequest): Promise<Listed> {
    const { agents, listedMs } = await this.#request(request);
    // The end of a lease lists no agents.
    if (request.lease?.ms !== 0)
      this.#main.route.names?.noteListing(request.kind, request.sector, agents);
    const rows = agents.map(([row]) => row);
    return { agents: { rows, keys: agents.map(([, name]) => keyOfName(name)) }, listedMs };
  }

  async #request(request: ListNamedRequest | ListUnreachedRequest): Promise<Listing> {
    const { topology } = this.#main.thread.view;
    const target = coordinatorOf(topology, request.sector);
    const page = (await this.#main.requests.ask(target, request, LIST_MS)) as Listing | undefined;
    if (page === undefined) {
      const what = request.verb === "list-named" ? `agents of ${request.kind}` : "devices";
      const text = `${addressOf(topology, target)} did not list its ${what} within ${LIST_MS} ms, so nothing was sent; retry when its worker or node is back`;
      throw new MeshError("MESH_SECTOR_SILENT", text);
    }
    if (page.next === undefined) return page;
    const rest = await this.#request({ ...request, from: page.next });
    return { agents: [...page.agents, ...rest.agents], listedMs: page.listedMs };
  }

  #listHere(sector: number, kind: string): Listed {
    const index = this.#kinds().findIndex(({ name }) => name === kind);
    return this.#list(sector, index);
  }

  #selectionsOfClass(selection: string): string[] {
    return this.#kinds().flatMap(({ name, impedanceClass }) => {
      const members = this.#enrolments?.membersOfClass?.(name, selection);
      return (members ? members.size > 0 : impedanceClass === selection) ? `${name}:*` : [];
    });
  }

  #kindIn(selection: string): string | undefined {
    const kind = kindOfName(selection);
    return kind !== selection && this.#kinds().some(({ name }) => name === kind) ? kind : undefined;
  }

  #sectors(): number[] {
    return Array.from({ length: this.#main.thread.view.topology.sectors }, (_, i) => i);
  }

  /** Whether the name table has all of a sector's agents. Otherwise its worker must list them, and admits them first. */
  #isInTable(sector: number): boolean {
    return this.#isHere(sector) && !this.#table.isAdmitting(sector);
  }

  #isHere(sector: number): boolean {
    const { topology, placement } = this.#main.thread.view;
    return placement[coordinatorOf(topology, sector)] !== 0;
  }
}
