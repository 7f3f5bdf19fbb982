import { homeOfChildPath } from "../../../../actors/cell/child-paths.ts";
import {
  type MovedEvent,
  movedEvent,
  type SectorEvents,
} from "../../../../actors/events/sector-events.ts";
import type { Hooks } from "../../../../actors/hooks.ts";
import type { ControlSender } from "../../../../actors/messaging/control-sender.ts";
import { takesCalls } from "../../../../actors/sending/call-targets.ts";
import type { ConfirmReplay } from "../../../../actors/sending/write-ahead.ts";
import { coordinatorOfName } from "../../../../actors/thread/addresses.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import type { SavedState } from "../../../../actors/thread/control-requests.ts";
import type { Cut, CutDeadLetter, CutEvent, CutMessage } from "../../../../base/api/mesh/cut.ts";
import type { Registry } from "../../../../base/coordination/registry/registry.ts";
import { indexOfAddress } from "../../../../base/coordination/topology/address.ts";
import {
  isNamedRow,
  sectorOf,
  type Topology,
} from "../../../../base/coordination/topology/topology.ts";
import type { MessageName } from "../../../../mailbox/journal-entry.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import type { JournaledOperation } from "../../../../operations/orchestrator/operation-record.ts";
import type { ScatterGather } from "../../../../operations/orchestrator/scatter-gather.ts";
import type { RunningJournal } from "../../../../storage/journal/journal.ts";
import type {
  OrphanedJournal,
  UnfinishedMessage,
} from "../../../../storage/journal/orphaned-journal.ts";
import type { ConflictReporter } from "../../../../supervisors/conflicts/conflict-reporter.ts";
import type { SharedStore } from "../../../named/stores/store.ts";
import type { SharedAgenda } from "../leases/shared-agenda.ts";
import { NodeKind, type NodeMessage } from "../transport/node-message.ts";
import { NodeRpc } from "../transport/node-rpc.ts";
import { type Confirm, callConfirmer } from "./confirmed-calls.ts";
import { DepartedSends } from "./departed-sends.ts";
import { type CompareDiverged, divergences } from "./divergences.ts";
import type { Gossip } from "./gossip.ts";
import { type AwaitListeners, listenerWaits } from "./listener-waits.ts";
import { type MoveBarriers, moveBarriers } from "./move-barriers.ts";
import { NodeGateway, type NodeGatewayParts } from "./node-gateway.ts";
import type { AgentOutcomes } from "./operation-records.ts";
import { OUTCOMES, RelayedOperations } from "./relayed-operations.ts";
import { RemoteRows, readRows, type SectorRows } from "./remote-rows.ts";
import { remoteTiers } from "./remote-tiers.ts";
import { type SectorHost, SectorMap } from "./sector-map.ts";
import { SectorMigration } from "./sector-migration.ts";
import { WatchRenewals } from "./watch-renewals.ts";

/** Dependencies of {@link NodeEndpoint}. */
export interface NodeEndpointPorts extends NodeGatewayParts {
  readonly hooks: Pick<Hooks, "bind" | "cycle" | "inbox" | "journal">;
  readonly conflictReporter: ConflictReporter;
  readonly gathers: ScatterGather;
  readonly requests: ControlSender;
  readonly events: SectorEvents;
  readonly agentStore?: SharedStore | undefined;
  /** Called when agents on other nodes join or leave the mesh. */
  readonly onPopulation: () => void;
  /** This node's journal; undefined without a data directory. */
  readonly journal?: RunningJournal | undefined;
  /** The cut that the threads start from, if any. */
  readonly from?: Cut | undefined;
}

/**
 * The runtime's endpoint for other nodes. The lease layer tells it where sectors are, and the link layer takes its
 * outbound messages and delivers inbound ones. It depends on neither layer.
 */
export class NodeEndpoint {
  /** Called when there is something to send to a node. */
  wanted: (node: string) => void = () => {};
  /** Like `wanted`, but for acknowledgements, which can wait briefly to be batched. */
  onAcksPending: (node: string) => void = () => {};
  /** Whether the server's copy of the journal has everything that is on this node's disk. */
  hasWholeCopy: () => boolean = () => true;
  /** Like {@link hasWholeCopy}, and on PostgreSQL this node's lease is valid too, so that no other node has changed its agents. */
  isCopied: () => boolean = () => true;
  /** The key by which the other nodes know this one. */
  ownKey: () => string = () => "";
  /** The error of a node whose database has lost commits, and which serves no more. Undefined for any other node. */
  storeFailure: () => Error | undefined = () => undefined;
  /** Deletes the dead letters of these messages, if they have any. */
  dropLetters: (messages: readonly Pick<CutMessage, "origin" | "sequence">[]) => void = () => {};
  /** Lists and journals dead letters of another node. */
  addLetters: (letters: readonly CutDeadLetter[]) => void = () => {};
  /** Returns those of these messages or letters that are not among this node's stored dead letters. */
  withoutLetters: <Named extends Partial<MessageName>>(all: readonly Named[]) => readonly Named[] =
    (all) => all;
  /** Returns the check for a dead letter's replay that begins now; undefined without a journal. */
  beginReplay: () => ConfirmReplay | undefined = () => undefined;
  /** Whether answers to other nodes wait for {@link isCopied}. */
  confirmsAnswers = false;
  /** The status gossip. Set when the mesh is created. */
  gossip: Gossip | undefined;
  /** The store of named agents; undefined without kinds. */
  readonly store: SharedStore | undefined;
  /**
   * Incremented when another node takes a sector from this one, and again when that sector's agents have stopped here.
   */
  losses = 0;
  /** When the agents of the most recently lost sector stopped here, in ms of the mesh clock. */
  lostMs: number = Number.NEGATIVE_INFINITY;
  /** Number of sectors that this node has lost, but whose agents still run here. */
  losing = 0;
  /** See {@link callConfirmer}. */
  readonly confirm: Confirm;
  readonly events: SectorEvents;
  readonly #cutEvents: readonly CutEvent[];
  readonly rpc: NodeRpc;
  /** The waiting operations in the shared store. Set by the lease layer. */
  agenda: SharedAgenda | undefined;
  readonly barriers: MoveBarriers;
  readonly departedSends: DepartedSends;
  readonly awaitListeners: AwaitListeners;
  /** See {@link remoteTiers}. */
  readonly sendRaisedTiers: () => void;
  /** Each other node's clock minus ours, in ms, by the key of that node's link. */
  readonly #offsets = new Map<string, number>();
  readonly topology: Topology;
  readonly registry: Registry;
  readonly watches: WatchRenewals;
  readonly operations: RelayedOperations;
  readonly #thread: ThreadContext;
  readonly map: SectorMap;
  readonly rows: RemoteRows;
  readonly gateway: NodeGateway;
  readonly migration: SectorMigration;
  readonly #compareDiverged: CompareDiverged;
  readonly #journal: RunningJournal | undefined;
  /** Sectors that were between nodes at the last check. */
  #leaving: ReadonlySet<number> = new Set();

  /** Marks every sector as remote, before any thread looks for its agents. */
  constructor(ports: NodeEndpointPorts) {
    const { thread, hooks, conflictReporter, gathers } = ports;
    this.#journal = ports.journal;
    this.store = ports.agentStore;
    const { plan, view } = thread;
    this.topology = view.topology;
    this.registry = view.registry;
    this.#thread = thread;
    const map = new SectorMap(view, plan.threads);
    const rows = new RemoteRows(plan, view, map, ports.onPopulation);
    this.map = map;
    this.rows = rows;
    const passes = (target: number): boolean =>
      map.passes(sectorOf(this.topology, target), thread.nowMs);
    for (const guard of thread.trust?.guards ?? []) if (guard !== undefined) guard.passes = passes;
    for (let sector = 0; sector < this.topology.sectors; sector++) {
      if (ports.from !== undefined) map.allowForwarding(sector, thread.ports.clock.nowMs());
      map.place(sector, false);
      map.placeLeads(sector, false);
    }
    const gateway = new NodeGateway(ports, map, rows, {
      wanted: (node) => this.wanted(node),
      onAcksPending: (node) => this.onAcksPending(node),
      isCopied: () => this.isCopied(),
      losses: (agent) => {
        if (takesCalls(this.topology, agent)) return undefined;
        const isNamed = isNamedRow(this.topology, agent);
        return (isNamed ? this.confirmsAnswers : this.confirmsFixedAgents)
          ? this.losses
          : undefined;
      },
    });
    this.confirm = callConfirmer(this, thread.ports.clock, ports.later);
    // Without a lease, the agent's next node may have passed later events already.
    const mayPass = (): boolean => this.isCopied() && this.operations.lease.isValid;
    ports.events.holdWhile(() => this.confirmsFixedAgents && !mayPass());
    this.events = ports.events;
    this.#cutEvents = ports.from?.events ?? [];
    this.gateway = gateway;
    const send = (node: string, message: NodeMessage): void => gateway.send(node, message);
    this.rpc = new NodeRpc({ later: ports.later, send });
    this.watches = new WatchRenewals(thread, ports.outbox, this.rpc, gateway.inbound);
    const { rpc } = this;
    const ownKey = (): string => this.ownKey();
    const departedSends = new DepartedSends({ ...ports, map, gateway, rpc, ownKey });
    this.departedSends = departedSends;
    this.barriers = moveBarriers({ ...ports, rpc, gateway, map, departedSends });
    const { clock } = thread.ports;
    this.awaitListeners = listenerWaits(this.rpc, ports.events.movedCalls, ports.later, clock);
    this.sendRaisedTiers = remoteTiers({ ...ports, view, rpc: this.rpc, gateway, map });
    this.operations = new RelayedOperations(thread, gathers, gateway, map, this.rpc, {
      journal: () => hooks.journal,
      isCommitted: () => !this.confirmsAnswers || this.isCopied(),
      committed: async () => {
        await this.flushed();
        if (this.confirmsAnswers) await gateway.copied();
      },
    });
    const { records } = this.operations.taken;
    this.rpc.handlers[OUTCOMES] = (messageId: string, outcomes: AgentOutcomes) =>
      records.learn(messageId, outcomes);
    this.#compareDiverged = divergences(thread, conflictReporter, ports.requests);
    this.migration = new SectorMigration({ ...ports, map, rows, gateway, departedSends });
    hooks.bind({ gateway });
  }

  /**
   * Whether the answers and events of fixed agents wait for the shared store. They continue while JetStream is down, and
   * on a node from which no other can take over.
   */
  get confirmsFixedAgents(): boolean {
    return this.confirmsAnswers && !this.operations.lease.isAlone;
  }

  /** Whether no message is in transit through this node. */
  get isSettled(): boolean {
    return this.#thread.view.lanes.empty && this.gateway.isSettled;
  }

  isHere(sector: number): boolean {
    return this.map.isHere(sector);
  }

  /** Number of agents that have left since the last call, and that their new node has not reported yet. */
  inTransit(): number {
    const before = this.#leaving;
    this.#leaving = new Set(this.rows.vacated);
    const fresh = [...this.#leaving].filter((sector) => !before.has(sector));
    return fresh.length * this.topology.agentsPerSector;
  }

  /** Whether every sector has a known host. */
  get isFullyHosted(): boolean {
    for (let sector = 0; sector < this.topology.sectors; sector++)
      if (!this.map.isHere(sector) && this.map.hostOf(sector).node === undefined) return false;
    return true;
  }

  /** The sector that an address or a child's path is in; −1 for none. */
  sectorOf(address: string): number {
    const isName = this.topology.named > 0 && address.includes(":");
    const index = isName
      ? coordinatorOfName(this.topology, address)
      : Math.max(indexOfAddress(this.topology, address), homeOfChildPath(this.topology, address));
    return index < 0 ? -1 : sectorOf(this.topology, index);
  }

  /** Starts a sector's agents on this node, and sends them their parts of running operations. */
  async takeOver(...args: Parameters<SectorMigration["takeOver"]>): Promise<void> {
    const [sector, , states] = args;
    this.#now();
    this.operations.taken.onArrival(states === "own");
    await this.migration.takeOver(...args);
    this.operations.moved(sector);
  }

  /** Like `DeliveryWaits.wait`, for the sector of a row. */
  whenDelivered(target: number, deadlineMs = 0): Promise<boolean> | undefined {
    return this.gateway.deliveries.wait(sectorOf(this.topology, target), deadlineMs);
  }

  /** Ends all waits for other nodes. Call it when this node has left. */
  close(): void {
    this.departedSends.close();
    this.rpc.close();
    this.gateway.deliveries.close();
  }

  /** Resolves when all journal writes so far are on disk; at once without a journal. */
  async flushed(): Promise<void> {
    await this.#journal?.flushed();
  }

  /** Loads the progress of operations from the journal of a lost node, or of this node's last run. */
  learnOperations(orphan: OrphanedJournal): void {
    for (const { opened, outcomes } of orphan.operations) {
      const { messageId } = new PayloadCodec().decodeBytes(opened) as JournaledOperation;
      this.operations.taken.records.learn(messageId, outcomes);
    }
  }

  /**
   * Takes over the open durable messages of a lost node, whose clock was `offsetMs` ahead. Resolves when they are in
   * this node's journal, or with false on failure.
   */
  async inherit(messages: readonly UnfinishedMessage[], offsetMs: number): Promise<boolean> {
    const { durable } = this.gateway;
    if (durable === undefined || durable.isFailing) return false;
    this.#now();
    // The lost node may not have heard that a message is a dead letter here, and journaling it again would end that letter.
    // While the journal's copy is behind, a takeover may still delete the letter, so the message is kept.
    const open = this.isCopied() ? this.withoutLetters(messages) : messages;
    for (const message of open) durable.adopt(message, offsetMs);
    return durable.written();
  }

  /** The events with which a sector starts from the cut. The first sector also takes those of no sector. */
  eventsOfCut(sector: number): MovedEvent[] {
    return this.#cutEvents
      .filter((event) => Math.max(0, event.sector) % this.topology.sectors === sector)
      .map((event) => movedEvent(event, this.#thread.codec));
  }

  /** Takes over the dead letters of a lost node. Resolves like {@link inherit}. */
  async inheritLetters(letters: readonly CutDeadLetter[]): Promise<boolean> {
    if (letters.length === 0) return true;
    this.#now();
    // A takeover that was interrupted, here or on another node, may have brought some of them already.
    this.addLetters(this.withoutLetters(letters));
    return (await this.gateway.durable?.lettersWritten()) ?? false;
  }

  /** Sends this node's split-brain states of a sector to its current host. Returns false while no host is known. */
  reconcile(sector: number, states: readonly SavedState[]): boolean {
    const { node } = this.map.hostOf(sector);
    const isHere = this.map.isHere(sector);
    if (node === undefined && !isHere) return false;
    this.#now();
    const codec = PayloadCodec.forwarding();
    for (const [agent, state] of states) {
      const report: NodeMessage = [NodeKind.DIVERGED, agent, codec.encodeBytes(state)];
      if (isHere) this.receive("", [report], 0);
      else this.gateway.send(node as string, report);
    }
    this.#thread.nudge();
    return true;
  }

  /** Gives up these durable messages: this node's journal copy was taken over, and another node finishes them. */
  disown(messages: readonly UnfinishedMessage[]): void {
    this.#now();
    this.gateway.disown(messages);
    this.#thread.nudge();
  }

  /** Holds back this node's durable messages until its journal is replicated again, because it was declared dead. */
  withhold(): void {
    this.#now();
    this.gateway.withhold();
    this.#thread.nudge();
  }

  /** Drops these durable messages without delivering them. */
  discard(messages: readonly CutMessage[]): void {
    this.#now();
    this.gateway.discard(messages);
    this.#thread.nudge();
  }

  /** Records that a sector has moved to another node or has no host, and reroutes its messages and operations. */
  moved(sector: number, host: SectorHost): void {
    this.#now();
    this.migration.moved(sector, host);
    this.operations.moved(sector);
    this.#thread.nudge();
  }

  /** The next messages for a node: at most `max`, of about `bytes` in total. */
  next(node: string, max: number, bytes: number): NodeMessage[] {
    this.#now();
    const messages = this.gateway.next(node, max, bytes);
    this.#thread.nudge();
    return messages;
  }

  /** Sends status gossip to these nodes. */
  sendGossip(nodes: Iterable<string>): void {
    for (const [node, gossip] of this.gossip?.write(nodes) ?? [])
      this.gateway.send(node, [NodeKind.GOSSIP, gossip]);
  }

  /** Drops all state for a node that is gone or has a new incarnation. */
  onNodeGone(node: string): void {
    this.gateway.onNodeGone(node);
    this.gossip?.onNodeGone(node);
    this.rpc.onNodeGone(node);
    this.#offsets.delete(node);
    this.operations.onNodeGone(node);
    const { sectors } = this.topology;
    for (let sector = 0; sector < sectors; sector++) {
      const host = this.map.hostOf(sector);
      if (host.node === node) this.map.setHost(sector, { node: undefined, epoch: host.epoch });
    }
  }

  /** Another node's clock minus ours, as of that node's last message, ms. */
  offsetOf(node: string): number {
    return this.#offsets.get(node) ?? 0;
  }

  /** Handles a node's messages in order. `offsetMs` is its clock minus ours. */
  receive(node: string, messages: readonly NodeMessage[], offsetMs: number): void {
    this.#now();
    this.#offsets.set(node, offsetMs);
    for (const message of messages) {
      if (this.operations.receive(node, message, offsetMs)) continue;
      switch (message[0]) {
        case NodeKind.MESSAGES:
          this.gateway.inbound.take(node, message[1], offsetMs);
          break;
        case NodeKind.DONE:
          this.gateway.reports.done(node, message[1]);
          break;
        case NodeKind.BACK:
          this.gateway.reports.onReturned(node, message[1]);
          break;
        case NodeKind.DIVERGED:
          this.#compareDiverged(message[1], message[2]);
          break;
        case NodeKind.ANSWER:
          this.gateway.reports.onAnswer(node, message[1], message[2], message[3], message[4]);
          break;
        case NodeKind.GOSSIP:
          this.#readGossip(node, message[1], offsetMs);
          break;
        case NodeKind.REQUEST:
          this.rpc.onRequest(node, message[1], message[2], message[3]);
          break;
        case NodeKind.RESPONSE:
          this.rpc.onResponse(message[1], message[2], message[3], message[4]);
          break;
        default:
          this.#thread.ports.log.warn(
            { node, kind: message[0] },
            "received a message of unknown kind",
          );
      }
    }
    this.#thread.nudge();
  }

  /** Unreadable gossip, for example from another version, must not block the messages after it. */
  #readGossip(node: string, gossip: Uint8Array, offsetMs: number): void {
    try {
      this.gossip?.read(node, gossip, offsetMs);
    } catch (error) {
      this.#thread.ports.log.warn({ node, error: String(error) }, "received unreadable gossip");
    }
  }

  /** The rows to gossip for a local sector. */
  rowsOf(sector: number): SectorRows {
    return readRows(this.#thread.view, sector);
  }

  /** Applies the gossiped rows of a sector whose host is `latencyMs` away. See {@link RemoteRows.adopt}. */
  adoptRows(sector: number, rows: SectorRows, latencyMs: number): boolean {
    return this.rows.adopt(sector, rows, latencyMs, this.#now());
  }

  /** Dead-letters the asks for other nodes whose deadline has passed. Called about twice a second. */
  sweep(): void {
    this.gateway.sweep(this.#now());
  }

  #now(): number {
    this.#thread.refreshClock();
    return this.#thread.nowMs;
  }
}
