import { MeshStoppedError, PayloadTooLargeError } from "../../actors/errors.ts";
import { RouteMark } from "../../coordination/routes.ts";
import { leadOf } from "../../coordination/topology.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_CURRENT } from "../../mailbox/layout.ts";
import type { Dispatcher } from "../dispatch/dispatcher.ts";
import type { SavedState } from "../dispatch/requests.ts";
import { REQUEST_MS, type ShardRequests } from "../dispatch/shard-requests.ts";
import type { Later } from "../machine/later.ts";
import type { AwayRows } from "./away-rows.ts";
import { type DurablePast, NO_PAST } from "./durable-arrivals.ts";
import type { NodeGateway } from "./node-gateway.ts";
import type { SectorHost, SectorMap } from "./sector-map.ts";

/** How often agents that are to finish are looked at, ms. */
const LOOK_MS = 10;
/** Looks in a row that must find nothing. */
const LOOKS = 2;
/** Orders to one worker that are tried before its successor is left to do it. */
const TRIES = 6;
/** The longest wait for a worker's answer about states, ms. */
const LONGEST_REQUEST_MS = 600_000;
/** After a worker had no room for states, ms. */
const UNFIT_MS = 1_000;

/** States of the agents of a range that have any, on their way from one node to another. */
export interface StateChunk {
  readonly from: number;
  readonly to: number;
  readonly states: readonly SavedState[];
}

/** With what the agents of a sector begin: these states, or those that this node has from before or from the cut. */
export type SectorStart = readonly StateChunk[] | "own" | "cut";

/** The lease under which a sector begins here. */
export interface Tenure {
  /** Whether it is still this node's. */
  holds(): boolean;
  /**
   * Resolves when the states of its agents are where they can be found should this node be lost; false when the sector
   * is another's by then.
   */
  settle(): Promise<boolean>;
}

/** Hears of sectors that come to this node and leave it. */
export interface SectorListener {
  /** It is coming, and this node has neither had it nor heard from whoever had it last: who is there? */
  coming(sector: number): void;
  /** Its agents are about to begin, and cannot be reached yet. */
  came(sector: number): void;
  /** Its agents finish what they have, and cannot be reached any more. */
  went(sector: number): void;
}

/** What moving sectors needs of its mesh. */
export interface MovePorts {
  readonly dispatcher: Dispatcher;
  readonly requests: ShardRequests;
  readonly later: Later;
  readonly map: SectorMap;
  readonly rows: AwayRows;
  readonly gateway: NodeGateway;
  readonly listener?: () => SectorListener | undefined;
}

/**
 * Brings sectors to this node and away from it while it runs.
 *
 * A turn that outlasts the drain is cut off, and its message is handled again on the new node.
 */
export class SectorMoves {
  readonly #ports: MovePorts;

  constructor(ports: MovePorts) {
    this.#ports = ports;
  }

  /**
   * Starts the agents of a sector here, under a lease of this epoch, with these states, or those that this node has of
   * them from before, or from the cut that the mesh begins from; resolves when they are ready, and have got what was
   * held for them. None begins before its worker has its state, and the lease is settled.
   */
  async takeOver(
    sector: number,
    epoch: number,
    states: SectorStart,
    tenure: Tenure,
    past: DurablePast = NO_PAST,
  ): Promise<void> {
    const { map, rows, gateway, dispatcher } = this.#ports;
    map.setHost(sector, { node: undefined, epoch });
    map.placeLeads(sector, true);
    const learned = gateway.durable?.learn(sector, past.finished);
    if (states === "cut") await this.#promise(sector, tenure);
    else if (states !== "own" && !rows.isHeardOf(sector)) this.#ports.listener?.()?.coming(sector);
    const isTaken = typeof states === "string" || (await this.#adopt(states, tenure));
    await learned;
    if (!isTaken || !(await tenure.settle())) {
      map.placeLeads(sector, false);
      return;
    }
    rows.prepare(sector, states === "cut");
    this.#ports.listener?.()?.came(sector);
    map.place(sector, true);
    // Before the messages: the urgent lane, by which orders go, is read first.
    const kind = typeof states === "string" ? states : states.length === 0 ? "none" : "given";
    const started = this.#orderAll(sector, "move-in", kind);
    // Before the copies that others have, which do not know what their turns have sent; and they are the oldest.
    for (const message of past.open) gateway.durable?.adopt(message, past.offsetMs);
    gateway.moved(sector);
    dispatcher.nudge();
    await started;
  }

  /** From the lease on others go on from this node's journal: the durable messages of the cut are there before. */
  async #promise(sector: number, tenure: Tenure): Promise<void> {
    const { gateway, dispatcher } = this.#ports;
    while (tenure.holds() && !gateway.promise(sector)) {
      dispatcher.nudge();
      await this.#wait(LOOK_MS);
    }
    await gateway.durable?.written();
  }

  /** Another node has a sector by now, or nobody: what is held for it goes there. */
  moved(sector: number, host: SectorHost): void {
    const { map, rows, gateway } = this.#ports;
    const before = map.hostOf(sector);
    map.setHost(sector, host);
    if (map.isHere(sector)) return;
    // Said again, or under another epoch: what is on its way there must not go twice.
    if (host.node !== undefined && host.node === before.node) return;
    if (host.node === undefined) rows.vacate(sector);
    else rows.leaveTo(sector);
    gateway.moved(sector);
  }

  /**
   * Lets the agents of a sector finish what they have within `drainMs`, and stops them; what they did not get to is
   * held for whoever has the sector next. From the first moment on new messages are. Gives what the agents are by then;
   * `keep` has it before their end here is in the journal, from which others may have to go on.
   */
  async giveUp(
    sector: number,
    drainMs: number,
    keep?: (states: readonly StateChunk[]) => Promise<void>,
  ): Promise<readonly StateChunk[]> {
    const { map, rows, gateway } = this.#ports;
    if (!map.isHere(sector)) return [];
    rows.setLeaving(sector, true);
    map.setHost(sector, { node: undefined, epoch: map.hostOf(sector).epoch });
    map.place(sector, false);
    this.#ports.listener?.()?.went(sector);
    await this.#quiet(sector, drainMs);
    const states = await this.lastStates(sector);
    await keep?.(states);
    map.letPass(sector, this.#ports.dispatcher.ports.clock.nowMs());
    await this.#orderAll(sector, "move-out", "none");
    rows.setLeaving(sector, false);
    // It has come back meanwhile.
    if (map.isHere(sector)) return [];
    map.placeLeads(sector, false);
    rows.vacate(sector);
    gateway.moved(sector);
    return states;
  }

  /** What the agents of a sector are, in parts that fit into a message each; from then on they do nothing here. */
  lastStates(sector: number): Promise<readonly StateChunk[]> {
    return this.#states(sector, true);
  }

  /** The same of agents that keep running. Rejects when a state cannot be read. */
  async currentStates(sector: number): Promise<readonly StateChunk[]> {
    return this.#ports.map.isHere(sector) ? this.#states(sector, false) : [];
  }

  async #states(sector: number, isLast: boolean): Promise<readonly StateChunk[]> {
    const { topology } = this.#ports.dispatcher.view;
    const { clustersPerSector, agentsPerCluster } = topology;
    const first = sector * clustersPerSector;
    const chunks = Array.from({ length: clustersPerSector }, async (_, i) => {
      const from = (first + i) * agentsPerCluster;
      return this.#statesOf(from, from + agentsPerCluster, isLast);
    });
    const all = (await Promise.all(chunks)).flat();
    // Otherwise with those that are empty: nothing older counts for these agents either.
    return all.some(({ states }) => states.length > 0) ? all : [];
  }

  /** In halves where all are too much for one message; without those that are too much by themselves. */
  async #statesOf(from: number, to: number, isLast: boolean): Promise<StateChunk[]> {
    const { dispatcher, requests } = this.#ports;
    const { topology } = dispatcher.view;
    const lead = leadOf(topology, Math.floor(from / topology.agentsPerCluster));
    try {
      const request = { verb: "states", from, to, isLast } as const;
      let answer: unknown;
      // No answer does not mean no states: the worker is busy, or is being replaced.
      for (let timeoutMs = REQUEST_MS; answer === undefined; timeoutMs = longer(timeoutMs))
        answer = await requests.ask(lead, request, timeoutMs);
      const states = (answer as { states?: readonly SavedState[] }).states ?? [];
      return [{ from, to, states }];
    } catch (error) {
      if (to - from > 1) {
        const middle = (from + to) >>> 1;
        const first = await this.#statesOf(from, middle, isLast);
        return [...first, ...(await this.#statesOf(middle, to, isLast))];
      }
      if (!isLast) throw error;
      dispatcher.ports.log.warn({ agent: from, error: String(error) }, "a state does not move");
      return [];
    }
  }

  /** False when the sector is not to begin here any more: it is another's, or the mesh stops. */
  async #adopt(chunks: readonly StateChunk[], tenure: Tenure): Promise<boolean> {
    const taken = await Promise.all(chunks.map((chunk) => this.#adoptOne(chunk, tenure)));
    return taken.every(Boolean);
  }

  async #adoptOne(chunk: StateChunk, tenure: Tenure): Promise<boolean> {
    const { dispatcher, requests } = this.#ports;
    const { log } = dispatcher.ports;
    const { topology } = dispatcher.view;
    const { from, to, states } = chunk;
    const lead = leadOf(topology, Math.floor(from / topology.agentsPerCluster));
    // Later each time: what a worker has not read yet stays in its lane.
    for (let timeoutMs = REQUEST_MS; tenure.holds(); timeoutMs = longer(timeoutMs)) {
      try {
        const answer = await requests.ask(lead, { verb: "adopt", ...chunk }, timeoutMs);
        if (answer !== undefined) return true;
        log.warn({ agent: from }, "a worker has not taken the states of its agents yet");
      } catch (error) {
        if (error instanceof MeshStoppedError) return false;
        if (error instanceof PayloadTooLargeError && to - from > 1) {
          const middle = (from + to) >>> 1;
          const first = states.filter(([agent]) => agent < middle);
          const second = { from: middle, to, states: states.slice(first.length) };
          return this.#adopt([{ from, to: middle, states: first }, second], tenure);
        }
        log.error({ agent: from, error: String(error) }, "a sector waits: states do not fit here");
        await this.#wait(UNFIT_MS);
      }
    }
    return false;
  }

  async #quiet(sector: number, drainMs: number): Promise<void> {
    const { dispatcher } = this.#ports;
    const { clock } = dispatcher.ports;
    const endMs = clock.nowMs() + drainMs;
    for (let looks = 0; looks < LOOKS && clock.nowMs() < endMs; ) {
      looks = this.#isIdle(sector) ? looks + 1 : 0;
      await this.#wait(LOOK_MS);
    }
  }

  #isIdle(sector: number): boolean {
    const { dispatcher, map } = this.#ports;
    const { view, plan } = dispatcher;
    const { queueDepth, currentSinceMs } = view.registry;
    const { marks } = view.routes;
    const { agentsPerSector } = view.topology;
    const from = sector * agentsPerSector;
    const to = from + agentsPerSector;
    for (let agent = from; agent < to; agent++) {
      // What waits at who is frozen by itself waits on where it goes.
      const isWaited = (marks[agent] & RouteMark.FROZEN) === 0 && queueDepth[agent] > 0;
      if (isWaited || currentSinceMs[agent] > 0) return false;
    }
    const control = controlOf(plan.memory.control, map.homeOf(sector));
    const current = Atomics.load(control, CONTROL_CURRENT) - 1;
    return current < from || current >= to;
  }

  /** Cluster by cluster, each again while its worker does not answer. */
  async #orderAll(
    sector: number,
    order: "move-in" | "move-out",
    states: "own" | "cut" | "given" | "none",
  ): Promise<void> {
    const { dispatcher, requests } = this.#ports;
    const { topology } = dispatcher.view;
    const { clustersPerSector, agentsPerCluster } = topology;
    const first = sector * clustersPerSector;
    const move = async (cluster: number): Promise<void> => {
      const from = cluster * agentsPerCluster;
      const request = { verb: order, from, to: from + agentsPerCluster, states };
      for (let tries = 0; tries < TRIES; tries++) {
        const answer = await requests
          .ask(leadOf(topology, cluster), request, REQUEST_MS)
          .catch(() => undefined);
        if (answer !== undefined) return;
      }
    };
    await Promise.all(Array.from({ length: clustersPerSector }, (_, i) => move(first + i)));
  }

  #wait(ms: number): Promise<void> {
    return new Promise((resolve) => this.#ports.later(ms, () => resolve()));
  }
}

function longer(timeoutMs: number): number {
  return Math.min(2 * timeoutMs, LONGEST_REQUEST_MS);
}
