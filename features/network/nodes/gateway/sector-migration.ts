import type { SectorEvents } from "../../../../actors/events/sector-events.ts";
import type { ForwardingProgress } from "../../../../actors/messaging/closed-mailboxes.ts";
import { type ControlSender, REQUEST_MS } from "../../../../actors/messaging/control-sender.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import {
  HOLD_ALL_CALLS,
  type MoveRequest,
  type NamedRow,
  type Request,
  type SavedState,
  type StartTell,
} from "../../../../actors/thread/control-requests.ts";
import { MeshStoppedError, PayloadTooLargeError } from "../../../../base/api/actor/errors.ts";
import { FROZEN_MARKS } from "../../../../base/coordination/routing/routes.ts";
import {
  clusterOf,
  leadOf,
  namedRowsOf,
  type Topology,
} from "../../../../base/coordination/topology/topology.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import { controlOf } from "../../../../mailbox/lanes.ts";
import { CONTROL_CURRENT } from "../../../../mailbox/layout.ts";
import type { ArrivalBarrier } from "./arrival-barrier.ts";
import type { DepartedSends } from "./departed-sends.ts";
import { type DurablePast, NO_PAST } from "./inbound-durable.ts";
import { stuckWorkerMs, whenLanesRead } from "./lane-waits.ts";
import type { NodeGateway } from "./node-gateway.ts";
import type { EndedRows, RemoteRows } from "./remote-rows.ts";
import type { SectorHost, SectorMap } from "./sector-map.ts";

/** Polling interval while agents drain, ms. */
const POLL_MS = 10;
/** Checks without progress after which a backlog is left to follow its sector later. Main then has no room for it. */
const STALLED_CHECKS = 100;
/** Consecutive checks that must find the sector idle. */
const IDLE_CHECKS = 2;
/** Attempts to send a command to a worker, before leaving it to the worker's replacement. */
const TRIES = 6;
/** The longest wait for a worker's answer about states, ms. */
const LONGEST_REQUEST_MS = 600_000;
/** Retry delay after a worker had no room for states, ms. */
const UNFIT_MS = 1_000;

/** The states of a range of agents, in transit between nodes. Agents without state are omitted. */
export interface StateChunk {
  readonly from: number;
  readonly to: number;
  readonly states: readonly SavedState[];
  /** In a handover: the active named agents. They keep their rows, by which operations address them. */
  readonly names?: readonly NamedRow[] | undefined;
}

/** Whether a chunk has nothing to hand over. */
export function isEmptyChunk({ states, names = [] }: StateChunk): boolean {
  return states.length + names.length === 0;
}

/** What a sector's agents start from: the given states, this node's own earlier ones, or the cut's. */
export type SectorStart = readonly StateChunk[] | "own" | "cut";

/** The lease under which a sector starts on this node. */
export interface Tenure {
  /** Whether this node still holds the lease. */
  holds(): boolean;
  /** Resolves when the agents' states would survive the loss of this node, or with false if the sector was lost. */
  settle(): Promise<boolean>;
  /** Collects the messages that have waited for the sector on other nodes. */
  readonly barrier: Pick<ArrivalBarrier, "isComplete" | "collectRest" | "takeRecovered">;
  /** Resolves when what the sector's fixed agents have sent from other nodes has arrived. */
  readonly earlierSends: Promise<void>;
  /** The agents that had ended on the sector's last node. */
  readonly ended?: EndedRows;
  /** Called when the sector has become reachable here, before its agents start. */
  onPlaced?(): void;
}

/** How far the handover of a sector has come, in the words of the error that reports it. */
export type HandoverPhase =
  | "not begun"
  | "testing the store"
  | "draining"
  | "reading states"
  | "storing states"
  | "stopping agents";

/** How a sector leaves this node. */
export interface Departure {
  /** Maximum time for the sector's agents to finish their messages, ms. */
  readonly drainMs: number;
  /**
   * Stores the agents' final states for the next host. Called before the agents' stop is journaled, because the journal
   * must keep the states until they are stored.
   */
  keep(states: readonly StateChunk[]): Promise<void>;
  onPhase(phase: HandoverPhase): void;
}

/** Observes sectors that arrive on this node or leave it. */
export interface SectorListener {
  /**
   * Called before a sector arrives if this node does not know which agents the sector has, because this node has
   * neither run the sector nor heard from its host.
   */
  beforeArrival(sector: number): void;
  /** The sector's agents are about to start, and are not reachable yet. */
  onArrival(sector: number): void;
  /** The sector's agents are draining, and are no longer reachable. */
  onDeparture(sector: number): void;
}

/** Dependencies of {@link SectorMigration}. */
export interface SectorMigrationPorts {
  readonly thread: ThreadContext;
  readonly requests: ControlSender;
  readonly later: Scheduler;
  readonly map: SectorMap;
  readonly rows: RemoteRows;
  readonly gateway: NodeGateway;
  readonly departedSends: Pick<DepartedSends, "begin">;
  readonly events: Pick<SectorEvents, "isWorking" | "hasOfChildren">;
}

/**
 * Migrates sectors to and from this node while it runs.
 *
 * A turn that outlasts the drain is cut off, and its message is handled again on the new node. A step that fails
 * rejects the whole migration: no later step may run on a part of the states.
 */
export class SectorMigration {
  listener: SectorListener | undefined;
  readonly #ports: SectorMigrationPorts;
  #isAbandoned = false;
  #arrivals = 0;

  constructor(ports: SectorMigrationPorts) {
    this.#ports = ports;
  }

  /**
   * Call before the workers stop, because their answers are incomplete from then on. Each migration in progress rejects
   * with MeshStoppedError at its next request to a worker.
   */
  abandon(): void {
    this.#isAbandoned = true;
  }

  /**
   * Starts a sector's agents here under a lease with this epoch. Resolves when they are ready and have received the
   * messages held for them. No agent starts before its worker has its state and the lease is settled.
   */
  async takeOver(
    sector: number,
    epoch: number,
    states: SectorStart,
    tenure: Tenure,
    past: DurablePast = NO_PAST,
  ): Promise<void> {
    const { map, rows, gateway, thread } = this.#ports;
    map.setHost(sector, { node: undefined, epoch });
    gateway.lostSenders.onBack(sector, epoch);
    map.placeLeads(sector, true);
    gateway.inbound.early.arriving.add(sector);
    const learned = gateway.durable?.learn(sector, past.finished);
    if (states === "cut") await this.#journalDurableMessages(sector, tenure);
    else if (states !== "own" && !rows.populationKnown.has(sector))
      this.listener?.beforeArrival(sector);
    const isTaken = typeof states === "string" || (await this.#adopt(states, tenure));
    await learned;
    if (!isTaken || !(await tenure.settle())) {
      map.placeLeads(sector, false);
      return;
    }
    gateway.inbound.early.arriving.delete(sector);
    rows.prepare(sector, states === "cut");
    if (tenure.ended !== undefined) rows.keepDown(tenure.ended);
    this.listener?.onArrival(sector);
    thread.refreshClock();
    map.place(sector, true);
    map.setStarting(sector, thread.nowMs);
    tenure.onPlaced?.();
    // Commands use the urgent lane. A held message that the worker still reads first waits there for its agent.
    const kind = typeof states === "string" ? states : states.length === 0 ? "none" : "given";
    const { barrier } = tenure;
    const sinceMs = barrier.isComplete ? thread.nowMs : HOLD_ALL_CALLS;
    const holdSinceMs = thread.view.topology.named > 0 ? sinceMs : undefined;
    if (holdSinceMs === HOLD_ALL_CALLS) gateway.inbound.early.beginCollecting(sector);
    const arrival = ++this.#arrivals;
    const starts = this.#commandClusters(sector, {
      verb: "move-in",
      states: kind,
      arrival,
      ...(holdSinceMs && { holdSinceMs }),
    });
    this.#deliverWaiting(sector, barrier, past);
    // It rejects only when the workers stop.
    this.#reportDelivered(sector, arrival, tenure.earlierSends).catch(() => {});
    thread.nudge();
    // The last cluster has named agents, which start at once. Meanwhile main passes on the workers' earlier calls.
    const release = async (): Promise<void> => {
      if (holdSinceMs === HOLD_ALL_CALLS) {
        await barrier.collectRest();
        this.#deliverWaiting(sector, barrier);
      }
      // The new calls run once the worker has those that waited. See `features/named/arrival-holds.ts`.
      await this.#askAfterWaiting(sector, { verb: "release-calls" });
    };
    const released = holdSinceMs && starts.at(-1)?.then(release);
    await Promise.all([...starts, released]).finally(() =>
      gateway.inbound.early.endCollecting(sector),
    );
    map.setStarting(sector, undefined);
  }

  #deliverWaiting(sector: number, barrier: Tenure["barrier"], past = NO_PAST): void {
    const { gateway } = this.#ports;
    const { durable } = gateway;
    const open = durable && past.open.map((message) => durable.waitingOf(message, past.offsetMs));
    const found = barrier.takeRecovered();
    const recovered = durable && found.map((one) => durable.waitingOf(one.message, one.offsetMs));
    gateway.moved(sector, recovered, open);
  }

  /** Lets a sector's fixed agents start, once the earlier messages to and from them have arrived. See `sector-arrivals.ts`. */
  async #reportDelivered(sector: number, arrival: number, sends: Promise<void>): Promise<void> {
    const { map } = this.#ports;
    await Promise.all([
      this.#collectLocalSends(sector),
      sends.then(() => this.#whenInMailboxes(sector)),
    ]);
    const request = { verb: "delivered", sector, arrival } as const;
    while (map.isHere(sector) && !(await this.#askAfterWaiting(sector, request)));
  }

  /** Resolves when main has routed what this node's agents sent to the sector before it was here. */
  async #collectLocalSends(sector: number): Promise<void> {
    const { gateway, thread } = this.#ports;
    // Twice, because a worker publishes its answer just before the messages of the same cycle.
    if (await this.#askEachWorker()) await this.#askEachWorker();
    await this.#untilNoneLeft(thread.view.lanes.watchUnread());
    await this.#untilNoneLeft(gateway.departures.watchQueued());
    await this.#untilNoneLeft(() => gateway.countUnwritten(sector));
  }

  /** Resolves when the workers have read what has come from other nodes so far. A local sender would reach them directly. */
  async #whenInMailboxes(sector: number): Promise<void> {
    const { gateway, thread, later } = this.#ports;
    await gateway.whenPlaced();
    // Main publishes its lanes only at the end of a cycle.
    await this.#askLead(
      sector * thread.view.topology.agentsPerSector,
      { verb: "forwarding" },
      REQUEST_MS,
    );
    await whenLanesRead(thread, later, 0, () => !this.#isAbandoned);
  }

  /**
   * Resolves when each worker with agents has committed what it has sent so far, and routes by the present placement. False
   * if one is stuck.
   */
  async #askEachWorker(): Promise<boolean> {
    const { map, thread } = this.#ports;
    const { sectors, agentsPerSector } = thread.view.topology;
    const firstAgents = new Map<number, number>();
    for (let sector = 0; sector < sectors; sector++)
      if (map.isHere(sector)) firstAgents.set(map.homeOf(sector), sector * agentsPerSector);
    const ask = (agent: number): Promise<unknown> =>
      this.#askLead(agent, { verb: "forwarding" }, stuckWorkerMs(thread));
    return !(await Promise.all(firstAgents.values().map(ask))).includes(undefined);
  }

  /** Sends a request to a sector's worker, behind the messages that main has for it now. False if it does not answer. */
  async #askAfterWaiting(sector: number, request: Request): Promise<boolean> {
    const { gateway, requests, thread } = this.#ports;
    const { topology } = thread.view;
    await this.#untilNoneLeft(gateway.departures.watchQueued());
    await gateway.whenPlaced();
    const lead = leadOf(topology, sector * topology.clustersPerSector);
    return requests.askInOrder(lead, request, REQUEST_MS);
  }

  /** Journals the cut's durable messages before the lease points other nodes at this node's journal. */
  async #journalDurableMessages(sector: number, tenure: Tenure): Promise<void> {
    const { gateway, thread } = this.#ports;
    while (tenure.holds() && !gateway.promise(sector)) {
      thread.nudge();
      await pauseOn(this.#ports.later, POLL_MS);
    }
    await gateway.durable?.written();
  }

  /** Another node now has the sector, or none does. Reroutes the messages held for it. */
  moved(sector: number, host: SectorHost): void {
    const { map, rows, gateway } = this.#ports;
    const before = map.hostOf(sector);
    map.setHost(sector, host);
    if (map.isHere(sector)) return;
    gateway.lostSenders.onElsewhere(sector, host.epoch);
    // The sector has not come here after all, so its early messages go back to their senders.
    gateway.inbound.early.arriving.delete(sector);
    for (const { deliver } of gateway.inbound.takeEarly(sector)) deliver();
    // Same host, possibly under a new epoch: messages in flight must not be sent twice.
    if (host.node !== undefined && host.node === before.node) return;
    if (host.node === undefined) rows.vacate(sector);
    // The new host may add or remove agents, so this node no longer knows which exist.
    else rows.populationKnown.delete(sector);
    gateway.moved(sector);
  }

  /**
   * Drains a sector's agents, then stops them. Unhandled messages, and all new ones from the start of the call, are
   * held for the next holder. Returns the agents' final states.
   *
   * Rejects if a state cannot be read or `keep` rejects. The journal then still has the states, and the sector runs no
   * more until it has been {@link evict}ed.
   */
  async giveUp(sector: number, departure: Departure): Promise<readonly StateChunk[]> {
    const drainedByMs = this.#ports.thread.refreshClock() + departure.drainMs;
    if (!this.#ports.map.isHere(sector)) return [];
    this.#beginDeparture(sector);
    departure.onPhase("draining");
    await this.#quiet(sector, departure.drainMs);
    departure.onPhase("reading states");
    const interrupted = this.#openNamedTurns(sector);
    const states = await this.#states(sector, true);
    this.#ports.gateway.withdrawCallsOf(interrupted);
    await this.#awaitEvents(sector, drainedByMs);
    departure.onPhase("storing states");
    await departure.keep(states);
    departure.onPhase("stopping agents");
    return (await this.#endDeparture(sector)) ? states : [];
  }

  /**
   * Stops the agents of a sector whose lease this node has lost. Returns their last states, which serve only to report
   * conflicts: the next holder continues from the server's copy of this node's journal.
   */
  async evict(sector: number): Promise<readonly StateChunk[]> {
    const { map, rows, thread } = this.#ports;
    thread.refreshClock();
    if (map.isHere(sector)) this.#beginDeparture(sector);
    if (!rows.leaving.has(sector)) return [];
    const states = await this.#states(sector, true).catch((error) => {
      if (error instanceof MeshStoppedError) throw error;
      const fields = { sector: sector + 1, error: String(error) };
      thread.ports.log.error(fields, "a lost sector's states cannot be checked for conflicts");
      return [];
    });
    return (await this.#endDeparture(sector, await this.#startTellsOf(sector))) ? states : [];
  }

  /** Resolves when main has the events of a halted sector, and working listeners have finished them or `endMs` has come. */
  async #awaitEvents(sector: number, endMs: number): Promise<void> {
    const { thread, events, later } = this.#ports;
    const from = sector * thread.view.topology.agentsPerSector;
    const to = from + thread.view.topology.agentsPerSector;
    const hasTime = (): boolean => thread.ports.clock.nowMs() < endMs && !this.#isAbandoned;
    const collect = async (withHooks: boolean): Promise<void> => {
      const request = { verb: "waiting-events", from, to, withHooks } as const;
      // Also beyond `endMs`: an event that stays behind would overtake those that leave.
      for (let checks = 0; hasTime() || checks < STALLED_CHECKS; checks++) {
        const answer = await this.#askLead(from, request, REQUEST_MS);
        if ((answer as { hasEvents: boolean } | undefined)?.hasEvents !== true) break;
        await pauseOn(later, POLL_MS);
      }
      await this.#untilNoneLeft(thread.view.lanes.watchUnread());
    };
    await collect(false);
    while (hasTime() && events.isWorking(sector)) await pauseOn(later, POLL_MS);
    // A child's `stopped` follows other hooks. Waiting for those delays the move, so only if its event could overtake one.
    if (events.hasOfChildren(sector)) await collect(true);
  }

  /** What the start hooks on a lost sector's next node tell their own agents. A cluster that cannot say counts as none. */
  async #startTellsOf(sector: number): Promise<StartTell[]> {
    const answers = await Promise.allSettled(
      clustersOf(this.#ports.thread.view.topology, sector).map((range) =>
        this.#askLead(range.from, { verb: "start-tells", ...range }, REQUEST_MS),
      ),
    );
    return answers.flatMap((answer) =>
      answer.status === "fulfilled"
        ? ((answer.value as { tells: StartTell[] } | undefined)?.tells ?? [])
        : [],
    );
  }

  /** By named agent of the sector: when its open turn began, ms. */
  #openNamedTurns(sector: number): Map<number, number> {
    const { topology, registry } = this.#ports.thread.view;
    const { from, to } = namedRowsOf(topology, sector);
    const turns = new Map<number, number>();
    for (let row = from; row < to; row++)
      if (registry.currentSinceMs[row] > 0) turns.set(row, registry.currentSinceMs[row]);
    return turns;
  }

  /** From now on, the sector's new messages are held for its next holder. */
  #beginDeparture(sector: number): void {
    const { map, rows } = this.#ports;
    rows.leaving.add(sector);
    map.setHost(sector, { node: undefined, epoch: map.hostOf(sector).epoch });
    map.place(sector, false);
    this.listener?.onDeparture(sector);
  }

  /**
   * Removes the halted agents, and reroutes their messages. `repeated` is given for a lost sector, and has those that the
   * next node has made again without waiting for them. False if the sector has come back in the meantime.
   */
  async #endDeparture(sector: number, repeated?: readonly StartTell[]): Promise<boolean> {
    const { map, rows, gateway, thread } = this.#ports;
    map.allowForwarding(sector, thread.ports.clock.nowMs());
    const isLost = repeated !== undefined;
    await Promise.all(this.#commandClusters(sector, { verb: "move-out", states: "none", isLost }));
    await this.#collectBacklog(sector);
    rows.leaving.delete(sector);
    if (map.isHere(sector)) return false;
    map.placeLeads(sector, false);
    rows.vacate(sector);
    if (isLost) gateway.dropOwnTells(repeated);
    gateway.moved(sector);
    this.#ports.departedSends.begin(sector);
    return true;
  }

  /**
   * Resolves when main has the messages that the sector's agents have left in their mailboxes. If they do not fit, the
   * rest follows once the sector has started on its next node: see `sector-backlog.ts`.
   */
  async #collectBacklog(sector: number): Promise<void> {
    const { view } = this.#ports.thread;
    const firstAgent = sector * view.topology.agentsPerSector;
    let end: number | undefined;
    await this.#untilNoneLeft(async () => {
      const answer = await this.#askLead(firstAgent, { verb: "forwarding" }, REQUEST_MS);
      // The worker is busy, or is being replaced. Its messages follow later.
      if (answer === undefined) return 0;
      const { forwarded, waiting } = answer as ForwardingProgress;
      end ??= forwarded + waiting;
      return Math.min(waiting, end - forwarded);
    });
    await this.#untilNoneLeft(view.lanes.watchUnread());
  }

  /** Polls `countLeft` for as long as its result is positive and keeps falling. */
  async #untilNoneLeft(countLeft: () => number | Promise<number>): Promise<void> {
    let least = Number.POSITIVE_INFINITY;
    for (let stalledChecks = 0; stalledChecks < STALLED_CHECKS;) {
      const left = await countLeft();
      if (left <= 0) return;
      stalledChecks = left < least ? 0 : stalledChecks + 1;
      least = Math.min(least, left);
      await pauseOn(this.#ports.later, POLL_MS);
    }
  }

  /** The final states of a sector's agents, in chunks that each fit into one message. The agents then run no turns. */
  lastStates(sector: number): Promise<readonly StateChunk[]> {
    this.#ports.thread.refreshClock();
    return this.#states(sector, true);
  }

  /** Like `lastStates`, but the agents keep running. Rejects if a state cannot be read. */
  async currentStates(sector: number): Promise<readonly StateChunk[]> {
    this.#ports.thread.refreshClock();
    return this.#ports.map.isHere(sector) ? this.#states(sector, false) : [];
  }

  async #states(sector: number, isLast: boolean): Promise<readonly StateChunk[]> {
    const clusters = clustersOf(this.#ports.thread.view.topology, sector);
    const chunks = clusters.map(async ({ from, to }) => this.#statesOf(from, to, isLast));
    const all = (await Promise.all(chunks)).flat();
    // If any agent has state, include the empty chunks too, so that they override older states on the next host.
    return all.every(isEmptyChunk) ? [] : all;
  }

  /**
   * Reads the states of a range of agents. If that fails, usually because the answer is too large for one message,
   * reads each half of the range separately.
   */
  async #statesOf(from: number, to: number, isLast: boolean): Promise<StateChunk[]> {
    try {
      const request = { verb: "states", from, to, isLast } as const;
      let answer: unknown;
      // No answer does not mean no states: the worker is busy, or is being replaced.
      for (let timeoutMs = REQUEST_MS; answer === undefined; timeoutMs = longer(timeoutMs))
        answer = await this.#askLead(from, request, timeoutMs);
      const { states, names } = answer as StateChunk;
      return [{ from, to, states, ...(names && { names }) }];
    } catch (error) {
      if (error instanceof MeshStoppedError || to - from === 1) throw error;
      const middle = (from + to) >>> 1;
      const first = await this.#statesOf(from, middle, isLast);
      return [...first, ...(await this.#statesOf(middle, to, isLast))];
    }
  }

  /** Passes states to their workers. Returns false if the sector was lost or the mesh is stopping. */
  async #adopt(chunks: readonly StateChunk[], tenure: Tenure): Promise<boolean> {
    const taken = await Promise.all(chunks.map((chunk) => this.#adoptOne(chunk, tenure)));
    return taken.every(Boolean);
  }

  async #adoptOne(chunk: StateChunk, tenure: Tenure): Promise<boolean> {
    const { log } = this.#ports.thread.ports;
    const { from, to, states } = chunk;
    // Double the timeout each time, because unread requests stay in the worker's lane.
    for (let timeoutMs = REQUEST_MS; tenure.holds(); timeoutMs = longer(timeoutMs)) {
      try {
        const answer = await this.#askLead(from, { verb: "adopt", ...chunk }, timeoutMs);
        if (answer !== undefined) return true;
        log.warn({ agent: from }, "a worker has not accepted its agents' states yet");
      } catch (error) {
        if (error instanceof MeshStoppedError) return false;
        if (error instanceof PayloadTooLargeError && to - from > 1) {
          const middle = (from + to) >>> 1;
          const first = states.filter(([agent]) => agent < middle);
          const second = { ...chunk, from: middle, states: states.slice(first.length) };
          return this.#adopt([{ ...chunk, to: middle, states: first }, second], tenure);
        }
        log.error(
          { agent: from, error: String(error) },
          "cannot start a sector yet: its states do not fit on this node; check custodyBytes and maxPayloadBytes",
        );
        await pauseOn(this.#ports.later, UNFIT_MS);
      }
    }
    return false;
  }

  async #quiet(sector: number, drainMs: number): Promise<void> {
    const { thread } = this.#ports;
    const { clock } = thread.ports;
    const endMs = clock.nowMs() + drainMs;
    for (let idleChecks = 0; idleChecks < IDLE_CHECKS && clock.nowMs() < endMs;) {
      if (this.#isAbandoned) return;
      idleChecks = this.#isIdle(sector) ? idleChecks + 1 : 0;
      await pauseOn(this.#ports.later, POLL_MS);
    }
  }

  #isIdle(sector: number): boolean {
    const { thread, map } = this.#ports;
    const { view, plan } = thread;
    const { queueDepth, currentSinceMs } = view.registry;
    const { marks } = view.routes;
    const { agentsPerSector } = view.topology;
    const from = sector * agentsPerSector;
    const to = from + agentsPerSector;
    for (let agent = from; agent < to; agent++) {
      // Messages for an individually frozen agent cannot drain. They wait on the next node.
      const isWaited = (marks[agent] & FROZEN_MARKS) === 0 && queueDepth[agent] > 0;
      if (isWaited || currentSinceMs[agent] > 0 || view.openLaters[agent] > 0) return false;
    }
    const control = controlOf(plan.memory.control, map.homeOf(sector));
    const current = Atomics.load(control, CONTROL_CURRENT) - 1;
    return current < from || current >= to;
  }

  /** Sends a command to each cluster, retrying while its worker does not answer. */
  #commandClusters(sector: number, command: Omit<MoveRequest, "from" | "to">): Promise<void>[] {
    const move = async ({ from, to }: AgentRange): Promise<void> => {
      const request = { ...command, from, to };
      for (let tries = 0; tries < TRIES; tries++) {
        try {
          if ((await this.#askLead(from, request, REQUEST_MS)) !== undefined) return;
        } catch (error) {
          // The worker has logged any other error.
          if (error instanceof MeshStoppedError) throw error;
        }
      }
    };
    return clustersOf(this.#ports.thread.view.topology, sector).map(move);
  }

  async #askLead(agent: number, request: Request, timeoutMs: number): Promise<unknown> {
    const { topology } = this.#ports.thread.view;
    const lead = leadOf(topology, clusterOf(topology, agent));
    if (this.#isAbandoned) throw new MeshStoppedError();
    const answer = await this.#ports.requests.ask(lead, request, timeoutMs);
    if (this.#isAbandoned) throw new MeshStoppedError();
    return answer;
  }
}

type AgentRange = Pick<StateChunk, "from" | "to">;

/** The agents of each cluster of a sector. */
export function clustersOf(topology: Topology, sector: number): AgentRange[] {
  const { clustersPerSector, agentsPerCluster } = topology;
  return Array.from({ length: clustersPerSector }, (_, i) => {
    const from = (sector * clustersPerSector + i) * agentsPerCluster;
    return { from, to: from + agentsPerCluster };
  });
}

function longer(timeoutMs: number): number {
  return Math.min(2 * timeoutMs, LONGEST_REQUEST_MS);
}
