import type { DeadLetterStore } from "../../../../actors/inspection/dead-letters.ts";
import type { Incidents } from "../../../../actors/inspection/incidents.ts";
import type { DeadLetter, DeadLetters } from "../../../../base/api/mesh/dead-letter-api.ts";
import type { EmittedEvent } from "../../../../base/api/mesh/mesh-events.ts";
import type { NodeCounts } from "../../../../base/api/mesh/node-api.ts";
import type { MeshStatus } from "../../../../base/api/mesh/status-api.ts";
import type { EventBacklog } from "../../../../base/api/services/backlog-api.ts";
import type { CircuitStatus } from "../../../../base/api/services/circuit-api.ts";
import type { Incident } from "../../../../base/api/services/incident-api.ts";
import { type KpiChanges, KpiShares } from "../../../../base/coordination/kpis/kpi-shares.ts";
import type { Kpis } from "../../../../base/coordination/kpis/kpis.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import { nameOf } from "../transport/node-message.ts";
import type { ForwardedEvent, RecentNodeEvents } from "./recent-events.ts";

/** One gossip message: a node's status, and what has happened there since the previous message. */
interface GossipMessage extends RemoteProcess {
  /** Identifies the process; different at each start. */
  readonly origin: string;
  /**
   * True in the first message to a node. The receiver discards what it knew about the sender, whose history is resent.
   */
  readonly first: boolean;
  readonly counts: NodeCounts;
  /** Ids of recently replayed dead letters. */
  readonly replayed: readonly number[];
  readonly kpis: KpiChanges;
  readonly events: readonly ForwardedEvent[];
}

type LetterCounts = ReturnType<DeadLetters["summary"]>;

/** The local sources of gossip. */
export interface GossipSources {
  readonly name: () => string;
  readonly origin: string;
  /** The wall clock minus the mesh clock, ms. Gossip has times of the mesh clock, whose offset the links measure. */
  readonly wallOffsetMs: () => number;
  readonly counts: () => NodeCounts;
  readonly incidents: Incidents;
  readonly letters: DeadLetterStore;
  readonly kpis: (since: number, max?: number) => KpiChanges;
  readonly events: RecentNodeEvents;
  /** Receives the events that happened on another node since first contact. */
  readonly heard: (node: string, events: readonly ForwardedEvent[]) => void;
}

/** The positions up to which incidents, dead letters, KPIs and events have been sent to one other node. */
interface Cursor {
  readonly incidents: number;
  readonly letter: number;
  readonly kpis: number;
  readonly events: number;
}

/** What is known about another process. */
interface RemoteProcess {
  readonly name: string;
  readonly incidents: readonly Incident[];
  readonly letters: readonly DeadLetter[];
  readonly letterCounts: LetterCounts;
}

/** Maximum incidents per message. The limits below are also per message; the rest follows a second later. */
const INCIDENTS = 100;
/** Limit on the incidents' exceptions, bytes, so that a message fits into one frame. */
const EXCEPTION_BYTES = 128 * 1024;
const LETTERS = 25;
const SPANS = 8;
/** Longest dead letter payload that is included, in bytes, and longest incident error, in characters. */
const MESSAGE_BYTES = 2_048;
const ERROR_LENGTH = 500;
/** Maximum characters of an emitted event's name. */
export const MAX_EVENT_NAME = 500;
/** Maximum incidents, and dead letters, kept per process. */
const KEPT = 1_000;
/** Maximum number of ended processes that are remembered. */
const PROCESSES = 64;

/**
 * Status gossip, sent about once a second: each node's counters and recent events. Any node can therefore report on the
 * whole mesh from its own memory, without querying the others.
 */
export class Gossip {
  readonly #sources: GossipSources;
  readonly #codec = PayloadCodec.forwarding();
  /** By node: how much has been sent to that node. */
  readonly #cursor = new Map<string, Cursor>();
  /** The latest counters of each other live node, by its link key. */
  readonly counts: Map<string, NodeCounts> = new Map();
  /** What is known about other processes, including ended ones, by their `origin`. */
  readonly #remoteProcesses = new Map<string, RemoteProcess>();
  readonly #shares = new KpiShares();

  constructor(sources: GossipSources) {
    this.#sources = sources;
  }

  /** This node's wall clock minus its mesh clock, ms. */
  get wallOffsetMs(): number {
    return this.#sources.wallOffsetMs();
  }

  /** Encodes the next gossip message for each of these nodes. */
  write(nodes: Iterable<string>): ReadonlyMap<string, Uint8Array> {
    // Counting scans every agent, so do it once for all receivers.
    const counts = this.#sources.counts();
    return new Map(Array.from(nodes, (node) => [node, this.#write(node, counts)]));
  }

  #write(node: string, counts: NodeCounts): Uint8Array {
    const { incidents, letters, kpis, name, origin, events, wallOffsetMs } = this.#sources;
    const cursor = this.#cursor.get(node);
    const noted = this.#incidentsSince(cursor?.incidents ?? incidents.count - KEPT);
    const dead = letters.after(cursor?.letter ?? letters.lastId - KEPT, LETTERS);
    const changes = kpis(cursor?.kpis ?? 0, SPANS);
    const letter = dead.at(-1)?.id ?? cursor?.letter ?? 0;
    const now = { incidents: noted.count, letter, kpis: changes.version, events: events.count };
    this.#cursor.set(node, now);
    const message: GossipMessage = {
      name: name(),
      origin,
      first: cursor === undefined,
      counts,
      incidents: noted.incidents.map((incident) => {
        return { ...incident, error: incident.error.slice(0, ERROR_LENGTH) };
      }),
      letters: dead.map((each) => ({
        ...this.#withoutLongMessage(each),
        atMs: each.atMs - wallOffsetMs(),
      })),
      replayed: letters.replayed,
      letterCounts: letters.summary(),
      kpis: changes,
      events: cursor === undefined ? [] : events.since(cursor.events),
    };
    return this.#codec.encodeBytes(message);
  }

  #incidentsSince(count: number): ReturnType<Incidents["since"]> {
    const { incidents } = this.#sources;
    const all = incidents.since(count, INCIDENTS);
    let bytes = 0;
    const fitting = all.incidents.findIndex(({ exception }) => {
      bytes += exception === undefined ? 0 : this.#codec.encode(exception);
      return bytes > EXCEPTION_BYTES;
    });
    return fitting < 0 ? all : incidents.since(count, fitting);
  }

  #withoutLongMessage(letter: DeadLetter): DeadLetter {
    if (this.#codec.encode(letter.message) <= MESSAGE_BYTES) return letter;
    if (letter.reason !== "listener-failed") return { ...letter, message: undefined };
    // Listings name the event, so leave out only its value.
    const { agent, name } = letter.message as EmittedEvent;
    return { ...letter, message: { agent, name: name.slice(0, MAX_EVENT_NAME) } };
  }

  /** Applies a node's gossip. `offsetMs` is its clock minus ours. */
  read(node: string, bytes: Uint8Array, offsetMs: number): void {
    const message = this.#codec.decodeBytes(bytes) as GossipMessage;
    const { name, origin, first, counts, letterCounts, kpis } = message;
    this.counts.set(node, counts);
    const before = first ? undefined : this.#remoteProcesses.get(origin);
    const moved = <T extends { readonly atMs: number }>(one: T): T & { readonly node: string } => {
      return { ...one, atMs: one.atMs - offsetMs + this.#sources.wallOffsetMs(), node: name };
    };
    const replayed = new Set(message.replayed);
    // Reinsert the entry at the end, so that the map's first entry is the process that has been silent for longest.
    this.#remoteProcesses.delete(origin);
    const happened = [
      ...message.incidents.map((each) => ["incident", moved(each)] as const),
      ...message.letters.map((each) => ["deadLetter", moved(each)] as const),
    ];
    // Do not emit the history from before first contact as if it happened now.
    if (!first) this.#sources.heard(name, [...happened, ...message.events]);
    const letters = [...(before?.letters ?? []), ...message.letters.map(moved)];
    this.#remoteProcesses.set(origin, {
      name,
      incidents: [...(before?.incidents ?? []), ...message.incidents.map(moved)].slice(-KEPT),
      letters: letters.filter(({ id }) => !replayed.has(id)).slice(-KEPT),
      letterCounts,
    });
    this.#shares.take(origin, kpis, first, name);
    if (this.#remoteProcesses.size <= PROCESSES + this.counts.size) return;
    const [oldest] = this.#remoteProcesses.keys();
    this.#remoteProcesses.delete(oldest);
    this.#shares.forget(oldest);
  }

  onNodeGone(node: string): void {
    this.#cursor.delete(node);
    this.counts.delete(node);
    // The node that takes over the journal lists the durable dead letters from now on.
    for (const [origin, remote] of this.#remoteProcesses) {
      if (remote.name !== nameOf(node)) continue;
      this.#remoteProcesses.set(origin, {
        ...remote,
        letters: remote.letters.filter(({ durable }) => !durable),
      });
    }
  }

  /** The other nodes' circuit breakers that are not CLOSED. */
  circuits(): readonly CircuitStatus[] {
    return [...this.counts.values()].flatMap(({ circuits }) => circuits);
  }

  /** Updates the cached state of a circuit breaker on the named node. */
  noteCircuit(node: string, circuit: CircuitStatus): void {
    for (const [key, counts] of this.counts) {
      if (nameOf(key) !== node) continue;
      const others = counts.circuits.filter(({ target }) => target !== circuit.target);
      const circuits = circuit.state === "CLOSED" ? others : [...others, circuit];
      this.counts.set(key, { ...counts, circuits });
    }
  }

  /** The other live nodes' conflicts of the last hour, by their names in a shared conflict log, or else by their link keys. */
  conflictsByWriter(): ReadonlyMap<string, number> {
    return new Map(
      Array.from(this.counts, ([key, { conflictWriter = key, conflictsLastHour = 0 }]) => [
        conflictWriter,
        conflictsLastHour,
      ]),
    );
  }

  /** This node's status with the counters of all other nodes added, except {@link conflictsByWriter}. */
  status(local: MeshStatus): MeshStatus {
    const status = [...this.counts.values()].reduce(add, local);
    const eventsByNode = [
      ...(local.events ? [{ ...local.events, node: this.#sources.name() }] : []),
      ...[...this.counts].flatMap(([key, { events }]) =>
        events ? { ...events, node: nameOf(key) } : [],
      ),
    ];
    if (eventsByNode.length === 0) return status;
    return { ...status, events: sumBacklogs(eventsByNode), eventsByNode };
  }

  kpis(): Kpis {
    return this.#shares.sum(this.#sources.kpis(0));
  }

  /** The incidents of all nodes, newest first. */
  incidents(): readonly Incident[] {
    const node = this.#sources.name();
    const local = this.#sources.incidents.list().map((incident) => ({ ...incident, node }));
    const others = [...this.#remoteProcesses.values()].flatMap(({ incidents }) => incidents);
    return [...local, ...others].sort((one, other) => other.atMs - one.atMs);
  }

  /** The dead letters of the other nodes, unordered. */
  letters(): readonly DeadLetter[] {
    return [...this.#remoteProcesses.values()].flatMap(({ letters }) => letters);
  }

  letterCounts(): readonly LetterCounts[] {
    return [...this.#remoteProcesses.values()].map(({ letterCounts }) => letterCounts);
  }
}

function add(status: MeshStatus, counts: NodeCounts): MeshStatus {
  const cascades = [status.lastCascadeMs, counts.lastCascadeMs].filter((ms) => ms !== undefined);
  // Every node reports a freeze of the whole mesh itself, and one of a role, so add only the other nodes' further parts.
  const known = new Set(["all", ...(status.frozen ?? []).map(({ scope }) => scope)]);
  const parts = (counts.frozen ?? []).filter(({ scope }) => !known.has(scope));
  const frozen = [...(status.frozen ?? []), ...parts];
  const { tasks } = status;
  const { waiting = 0, running = counts.tasks.open.length } = counts.tasks.counts ?? {};
  return {
    ...status,
    ...(frozen.length > 0 && { frozen }),
    ...(tasks && {
      tasks: { ...tasks, waiting: tasks.waiting + waiting, running: tasks.running + running },
    }),
    ...(counts.children && {
      children: sumCounts(counts.children, status.children ? [status.children] : []),
    }),
    heartbeats: status.heartbeats + counts.heartbeats,
    messages: addMessages(status.messages, counts.messages),
    lost: status.lost + counts.lost,
    restarts: sumCounts(status.restarts, [counts.restarts]),
    ...(cascades.length > 0 && { lastCascadeMs: Math.min(...cascades) }),
  };
}

function sumBacklogs(backlogs: readonly EventBacklog[]): EventBacklog {
  const oldestFirst = backlogs.toSorted((one, other) => other.oldest.ageMs - one.oldest.ageMs);
  const error = oldestFirst.find((each) => each.error !== undefined)?.error;
  return {
    ...sumCounts({ waiting: 0, agents: 0, bytes: 0, failing: 0, failures: 0 }, backlogs),
    oldest: oldestFirst[0].oldest,
    ...(error !== undefined && { error }),
    hasListener: backlogs.every(({ hasListener }) => hasListener),
    isFull: backlogs.some(({ isFull }) => isFull),
  };
}

type Messages = MeshStatus["messages"];

function addMessages(one: Messages, other: Messages): Messages {
  const { shed, ...counts } = one;
  const [background, normal, high] = shed.map((count, priority) => count + other.shed[priority]);
  return { ...one, ...sumCounts(counts, [other]), shed: [background, normal, high] };
}

/** Adds the counters of other nodes to this one's. A node of another version may lack some. */
export function sumCounts<Name extends string>(
  own: Record<Name, number>,
  others: readonly Record<NoInfer<Name>, number>[],
): Record<Name, number> {
  const sum = (name: Name): number =>
    others.reduce((total, one) => total + (one[name] ?? 0), own[name]);
  const names = Object.keys(own) as Name[];
  return Object.fromEntries(names.map((name) => [name, sum(name)])) as Record<Name, number>;
}
