import { type KpiChanges, KpiShares } from "../../coordination/kpi-shares.ts";
import type { Kpis } from "../../coordination/kpis.ts";
import { PayloadCodec } from "../../mailbox/payload.ts";
import type { CircuitStatus } from "../api/circuit-api.ts";
import type { Incident } from "../api/incident-api.ts";
import type { DeadLetter, DeadLetters, MeshStatus } from "../api/mesh-api.ts";
import type { NodeCounts } from "../api/node-api.ts";
import type { ToldTasks } from "../api/task-api.ts";
import type { Threat, ThreatStatus } from "../api/threat-api.ts";
import type { DeadLetterOffice } from "../inspection/dead-letters.ts";
import type { Incidents } from "../inspection/incidents.ts";
import type { EventTape, ToldEvent } from "./event-tape.ts";
import { nameOf } from "./node-message.ts";

/** How a node is, and what has happened there since it told last. */
interface NodeNews {
  readonly name: string;
  /** Of its process: another at each start. */
  readonly origin: string;
  /** What was known of this process is void: it is told from the beginning. */
  readonly first: boolean;
  readonly counts: NodeCounts;
  readonly incidents: readonly Incident[];
  readonly letters: readonly DeadLetter[];
  /** Ids of dead letters that were sent again of late. */
  readonly replayed: readonly number[];
  readonly letterCounts: LetterCounts;
  readonly kpis: KpiChanges;
  readonly events: readonly ToldEvent[];
}

type LetterCounts = ReturnType<DeadLetters["summary"]>;

/** What of this node is told. */
export interface NewsSources {
  readonly name: () => string;
  readonly origin: string;
  readonly counts: () => NodeCounts;
  readonly incidents: Incidents;
  readonly letters: DeadLetterOffice;
  readonly kpis: (since: number, most?: number) => KpiChanges;
  readonly events: EventTape;
  /** What has happened at another node, since it is known. */
  readonly heard: (node: string, events: readonly ToldEvent[]) => void;
}

/** How far another node has been told. */
interface Told {
  readonly incidents: number;
  readonly letter: number;
  readonly kpis: number;
  readonly events: number;
}

/** What is known of another process. */
interface Heard {
  readonly name: string;
  readonly incidents: readonly Incident[];
  readonly letters: readonly DeadLetter[];
  readonly letterCounts: LetterCounts;
}

/** Told at once of each, at most; the rest follows a second later. */
const INCIDENTS = 100;
/** Of the incidents' exceptions, bytes: news must fit into one frame. */
const EXCEPTION_BYTES = 128 * 1024;
const LETTERS = 25;
const SPANS = 8;
/** Longest message of a dead letter that is told with it, bytes, and longest error of an incident, characters. */
const MESSAGE_BYTES = 2_048;
const ERROR_LENGTH = 500;
/** Incidents and dead letters that are kept of each process. */
const KEPT = 1_000;
/** Processes that have ended and are remembered. */
const PROCESSES = 64;

/**
 * What nodes tell each other of themselves, about once a second: what each counts, and what has happened there since.
 * So every node answers for the mesh out of its own memory, and nobody is asked when somebody looks.
 */
export class NewsDesk {
  readonly #sources: NewsSources;
  readonly #codec = PayloadCodec.forwarding();
  /** By node. */
  readonly #told = new Map<string, Told>();
  readonly #counts = new Map<string, NodeCounts>();
  /** By process; who has ended stays. */
  readonly #heard = new Map<string, Heard>();
  readonly #shares = new KpiShares();

  constructor(sources: NewsSources) {
    this.#sources = sources;
  }

  /** What there is to tell these nodes now, by node. */
  write(nodes: Iterable<string>): ReadonlyMap<string, Uint8Array> {
    // Counting looks at every agent: once for all that are told.
    const counts = this.#sources.counts();
    return new Map(Array.from(nodes, (node) => [node, this.#write(node, counts)]));
  }

  #write(node: string, counts: NodeCounts): Uint8Array {
    const { incidents, letters, kpis, name, origin, events } = this.#sources;
    const told = this.#told.get(node);
    const noted = this.#incidentsSince(told?.incidents ?? incidents.count - KEPT);
    const dead = letters.after(told?.letter ?? letters.lastId - KEPT, LETTERS);
    const changes = kpis(told?.kpis ?? 0, SPANS);
    const letter = dead.at(-1)?.id ?? told?.letter ?? 0;
    const now = { incidents: noted.count, letter, kpis: changes.version, events: events.count };
    this.#told.set(node, now);
    const news: NodeNews = {
      name: name(),
      origin,
      first: told === undefined,
      counts,
      incidents: noted.incidents.map((incident) => {
        return { ...incident, error: incident.error.slice(0, ERROR_LENGTH) };
      }),
      letters: dead.map((each) => this.#short(each)),
      replayed: letters.replayed,
      letterCounts: letters.summary(),
      kpis: changes,
      events: told === undefined ? [] : events.since(told.events),
    };
    const length = this.#codec.encode(news);
    return this.#codec.bytes.slice(0, length);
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

  #short(letter: DeadLetter): DeadLetter {
    const isLong = this.#codec.encode(letter.message) > MESSAGE_BYTES;
    return isLong ? { ...letter, message: undefined } : letter;
  }

  /** What a node has told; `offsetMs` is its clock less ours. */
  read(node: string, bytes: Uint8Array, offsetMs: number): void {
    const news = this.#codec.decodeBytes(bytes) as NodeNews;
    const { name, origin, first, counts, letterCounts, kpis } = news;
    this.#counts.set(node, counts);
    const before = first ? undefined : this.#heard.get(origin);
    const moved = <T extends { readonly atMs: number }>(one: T): T & { readonly node: string } => {
      return { ...one, atMs: one.atMs - offsetMs, node: name };
    };
    const replayed = new Set(news.replayed);
    // Behind all others: the first has been silent for longest.
    this.#heard.delete(origin);
    const happened = [
      ...news.incidents.map((each) => ["incident", moved(each)] as const),
      ...news.letters.map((each) => ["deadLetter", moved(each)] as const),
    ];
    // What was before it came is told to nobody as if it happened now.
    if (!first) this.#sources.heard(name, [...happened, ...news.events]);
    const letters = [...(before?.letters ?? []), ...news.letters.map(moved)];
    this.#heard.set(origin, {
      name,
      incidents: [...(before?.incidents ?? []), ...news.incidents.map(moved)].slice(-KEPT),
      letters: letters.filter(({ id }) => !replayed.has(id)).slice(-KEPT),
      letterCounts,
    });
    this.#shares.take(origin, kpis, first);
    if (this.#heard.size <= PROCESSES + this.#counts.size) return;
    const [oldest] = this.#heard.keys();
    this.#heard.delete(oldest);
    this.#shares.forget(oldest);
  }

  gone(node: string): void {
    this.#told.delete(node);
    this.#counts.delete(node);
  }

  countsOf(node: string): NodeCounts | undefined {
    return this.#counts.get(node);
  }

  /** Of other nodes, those that are not CLOSED. */
  circuits(): readonly CircuitStatus[] {
    return [...this.#counts.values()].flatMap(({ circuits }) => circuits);
  }

  /** How a circuit of another node, by its name, is by now. */
  noteCircuit(node: string, circuit: CircuitStatus): void {
    for (const [key, counts] of this.#counts) {
      if (nameOf(key) !== node) continue;
      const others = counts.circuits.filter(({ target }) => target !== circuit.target);
      const circuits = circuit.state === "CLOSED" ? others : [...others, circuit];
      this.#counts.set(key, { ...counts, circuits });
    }
  }

  /** Delegated by way of other nodes. */
  tasks(): readonly ToldTasks[] {
    return [...this.#counts.values()].map(({ tasks }) => tasks);
  }

  /** Of other nodes, by their names. */
  threats(): readonly {
    readonly node: string;
    readonly status: ThreatStatus | undefined;
    readonly list: readonly Threat[];
  }[] {
    return [...this.#counts].map(([key, { threats, threatList }]) => {
      return { node: nameOf(key), status: threats, list: threatList };
    });
  }

  /** The status of this node with what all others count added to it. */
  status(own: MeshStatus): MeshStatus {
    return [...this.#counts.values()].reduce(add, own);
  }

  kpis(): Kpis {
    return this.#shares.sum(this.#sources.kpis(0));
  }

  /** Of all nodes, newest first. */
  incidents(): readonly Incident[] {
    const node = this.#sources.name();
    const own = this.#sources.incidents.list().map((incident) => ({ ...incident, node }));
    const others = [...this.#heard.values()].flatMap(({ incidents }) => incidents);
    return [...own, ...others].sort((one, other) => other.atMs - one.atMs);
  }

  /** Of other nodes, in no order. */
  letters(): readonly DeadLetter[] {
    return [...this.#heard.values()].flatMap(({ letters }) => letters);
  }

  letterCounts(): readonly LetterCounts[] {
    return [...this.#heard.values()].map(({ letterCounts }) => letterCounts);
  }
}

function add(status: MeshStatus, counts: NodeCounts): MeshStatus {
  const { restarts } = status;
  const cascades = [status.lastCascadeMs, counts.lastCascadeMs].filter((ms) => ms !== undefined);
  // Of the whole every node says so.
  const parts = (counts.frozen ?? []).filter(({ scope }) => scope !== "all");
  const frozen = [...(status.frozen ?? []), ...parts];
  return {
    ...status,
    ...(frozen.length > 0 && { frozen }),
    heartbeats: status.heartbeats + counts.heartbeats,
    messages: addMessages(status.messages, counts.messages),
    lost: status.lost + counts.lost,
    restarts: {
      agents: restarts.agents + counts.restarts.agents,
      workers: restarts.workers + counts.restarts.workers,
    },
    conflictsLastHour: (status.conflictsLastHour ?? 0) + (counts.conflictsLastHour ?? 0),
    ...(cascades.length > 0 && { lastCascadeMs: Math.min(...cascades) }),
  };
}

type Messages = MeshStatus["messages"];

function addMessages(one: Messages, other: Messages): Messages {
  const [background, normal, high] = one.shed.map(
    (count, priority) => count + other.shed[priority],
  );
  const names = Object.keys(one).filter((name) => name !== "shed") as Exclude<
    keyof Messages,
    "shed"
  >[];
  const sums = Object.fromEntries(names.map((name) => [name, one[name] + other[name]]));
  return { ...one, ...sums, shed: [background, normal, high] };
}
