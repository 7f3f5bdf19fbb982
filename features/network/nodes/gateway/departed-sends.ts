/**
 * A sector's fixed agents start on their next node only when what they sent from this one has reached its receivers' nodes.
 * Their next messages would overtake it otherwise. The stages follow the path of the messages:
 *
 *   the worker's outgoing queues ─▶ lanes ─▶ overflow ─▶ custody ─▶ the receiver's node
 *
 * No stage waits for a receiver's turns, so a slow receiver does not delay the move.
 */
import { type ControlSender, REQUEST_MS } from "../../../../actors/messaging/control-sender.ts";
import type { QueuedSends } from "../../../../actors/sending/outgoing-queues.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { MeshStoppedError } from "../../../../base/api/actor/errors.ts";
import { fixedSectorOf, leadOf } from "../../../../base/coordination/topology/topology.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import type { NodeRpc } from "../transport/node-rpc.ts";
import type { Held } from "./held-message.ts";
import { whenLanesRead } from "./lane-waits.ts";
import type { NodeGateway } from "./node-gateway.ts";
import { CHECK_MS } from "./sector-backlog.ts";
import type { SectorMap } from "./sector-map.ts";

const CONFIRM_MESSAGES = "node.confirmMessages";
/** The share of main's custody that the queued messages may fill. Beyond it, their receivers' nodes take charge of tells. */
const CUSTODY_SHARE = 1 / 2;

/** Dependencies of {@link DepartedSends}. */
export interface DepartedSendsPorts {
  readonly thread: ThreadContext;
  readonly requests: ControlSender;
  readonly later: Scheduler;
  readonly map: SectorMap;
  readonly gateway: NodeGateway;
  readonly rpc: NodeRpc;
  /** This node's current key. */
  readonly ownKey: () => string;
}

/** One departure of a sector, until its agents' messages have arrived. */
interface Flush {
  readonly sector: number;
  /** The receivers whose queued messages main lets pass their limits. */
  rows: readonly number[];
  /** The nodes that had to take charge of tells. */
  readonly adopters: Set<string>;
}

/** Delivers the messages that the fixed agents of departed sectors have sent. */
export class DepartedSends {
  readonly #ports: DepartedSendsPorts;
  /** By sector. */
  readonly #open = new Map<number, Flush>();
  #isClosed = false;

  constructor(ports: DepartedSendsPorts) {
    this.#ports = ports;
    // The answer shows that the messages before the request have arrived, because a link keeps its order.
    ports.rpc.handlers[CONFIRM_MESSAGES] = (adoptFrom: string | null): void => {
      if (adoptFrom !== null) ports.gateway.inbound.adoptPlacedTells(adoptFrom);
    };
  }

  /** Whether no sector's messages are still on their way. */
  get isIdle(): boolean {
    return this.#open.size === 0;
  }

  /** Whether messages of the sector's agents are still on their way. */
  has(sector: number): boolean {
    return this.#open.has(sector);
  }

  /** Call when the sector's agents have stopped here. */
  begin(sector: number): void {
    const flush: Flush = { sector, rows: [], adopters: new Set() };
    this.#open.set(sector, flush);
    this.#deliver(flush)
      .catch((error) => {
        if (error instanceof MeshStoppedError) return;
        const fields = { sector: sector + 1, error: String(error) };
        this.#ports.thread.ports.log.error(
          fields,
          "a moved sector's tells may arrive out of order",
        );
      })
      .finally(() => {
        if (this.#open.get(sector) === flush) this.#open.delete(sector);
        this.#exemptRows();
      });
  }

  /** The sectors' next nodes have stopped waiting for this one, because its lease has ended. */
  onDeclaredDead(): void {
    const { lostSenders } = this.#ports.gateway;
    for (const flush of this.#open.values())
      if (this.#isWanted(flush) && !lostSenders.isUndecided(flush.sector))
        lostSenders.overtake(flush.sector);
  }

  /** Ends all waits, because this node has left. */
  close(): void {
    this.#isClosed = true;
  }

  /** A sector that has come back sends along the same path as before, which keeps the order. */
  #isWanted(flush: Flush): boolean {
    const { sector } = flush;
    return !this.#isClosed && this.#open.get(sector) === flush && !this.#ports.map.isHere(sector);
  }

  async #deliver(flush: Flush): Promise<void> {
    const { thread, later, map } = this.#ports;
    await this.#until(flush, () => this.#takeQueued(flush));
    await whenLanesRead(thread, later, map.homeOf(flush.sector), () => this.#isWanted(flush));
    await this.#until(flush, () => this.#hasLeftOverflow(flush));
    await this.#until(flush, () => this.#hasArrived(flush));
  }

  async #until(flush: Flush, isDone: () => boolean | Promise<boolean>): Promise<void> {
    while (this.#isWanted(flush) && !(await isDone())) await pauseOn(this.#ports.later, CHECK_MS);
  }

  /** Has the worker send a part of the sector's queued messages. True if it had none left. */
  async #takeQueued(flush: Flush): Promise<boolean> {
    const { thread, requests, map, gateway } = this.#ports;
    const { sector } = flush;
    const { topology, custody } = thread.view;
    const hasRoom = gateway.departures.length === 0 && custody.hasShareLeft(CUSTODY_SHARE, 0);
    if (!hasRoom && flush.rows.length > 0) await this.#makeRoom(flush);
    const request = { verb: "send-queued", sector, rows: hasRoom ? flush.rows : [] } as const;
    const lead = leadOf(topology, sector * topology.clustersPerSector);
    const answer = await requests.askWorker(map.homeOf(sector), lead, request, REQUEST_MS);
    // The worker is busy, or is being replaced.
    if (answer === undefined) return false;
    const { rows } = answer as QueuedSends;
    if (rows.length === 0) return true;
    flush.rows = rows;
    this.#exemptRows();
    return false;
  }

  #exemptRows(): void {
    this.#ports.gateway.exemptRows(new Set([...this.#open.values()].flatMap(({ rows }) => rows)));
  }

  async #hasLeftOverflow(flush: Flush): Promise<boolean> {
    if (!this.#ports.gateway.departures.hasFrom(flush.sector)) return true;
    await this.#makeRoom(flush);
    return false;
  }

  /** Frees custody without waiting for turns. The price is that this node cannot resend those tells if their node is lost. */
  async #makeRoom(flush: Flush): Promise<void> {
    const { nodes } = this.#ports.map;
    for (const node of nodes) flush.adopters.add(node);
    await Promise.all(nodes.values().map((node) => this.#confirm(flush, node)));
  }

  /** Whether each of the sector's held messages has reached its node. That of a sector without a node collects them itself. */
  async #hasArrived(flush: Flush): Promise<boolean> {
    const before = this.#destinationsOf(flush.sector);
    if (before === undefined) return false;
    const nodes = new Set(before.values());
    const answers = await Promise.all(nodes.values().map((node) => this.#confirm(flush, node)));
    // A node may have returned a message meanwhile, or its receiver may have moved.
    const after = this.#destinationsOf(flush.sector);
    if (after === undefined || answers.includes(false)) return false;
    return after.entries().every(([id, node]) => before.get(id) === node);
  }

  /** By id: the nodes to which the sector's held messages have been sent. Undefined while one is still to be sent. */
  #destinationsOf(sector: number): Map<number, string> | undefined {
    const { thread, gateway } = this.#ports;
    if (gateway.lostSenders.isUndecided(sector)) return undefined;
    const { topology, custody } = thread.view;
    const isOfSector = ({ slot }: Held): boolean =>
      fixedSectorOf(topology, custody.sourceOf(slot)) === sector;
    const destinations = new Map<number, string>();
    for (const { id, node, unsentTo, isUnwritten, isReturned } of gateway.heldWhere(isOfSector)) {
      if (isUnwritten) return undefined;
      if (node === undefined) continue;
      if (unsentTo !== undefined || isReturned) return undefined;
      destinations.set(id, node);
    }
    return destinations;
  }

  /**
   * Whether the node has answered. One that has taken charge of some tells takes the rest too: if their receiver moves, they
   * must follow it along one path.
   */
  #confirm({ adopters }: Flush, node: string): Promise<boolean> {
    const { rpc, ownKey } = this.#ports;
    return rpc.ask(node, CONFIRM_MESSAGES, [adopters.has(node) ? ownKey() : null]).then(
      () => true,
      () => false,
    );
  }
}
