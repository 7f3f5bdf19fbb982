import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { GateState } from "../../../../actors/thread/wave-gate.ts";
import { evictOldest, getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { aheadMsOf, OperationFlag } from "../../../../mailbox/operation-frame.ts";
import type { FrameMemory } from "../../../../mailbox/ring.ts";
import {
  type Gather,
  type GatherEnd,
  SectorShare,
} from "../../../../operations/orchestrator/gather.ts";
import type {
  GatherAbout,
  GatherRelay,
  UnconfirmedEnd,
} from "../../../../operations/orchestrator/gather-ports.ts";
import type { ScatterGather } from "../../../../operations/orchestrator/scatter-gather.ts";
import { ProgressMap } from "../../../../operations/sector/sector-progress.ts";
import { NodeKind, type NodeMessage } from "../transport/node-message.ts";
import type { NodeRpc } from "../transport/node-rpc.ts";
import { ActLease } from "./act-lease.ts";
import { frameAt, InboundOperations, type PartCommits } from "./inbound-operations.ts";
import type { NodeGateway } from "./node-gateway.ts";
import { outcomesOf } from "./operation-records.ts";
import { OperationSender } from "./operation-sender.ts";
import { type FaultEvidence, faultOf, type PeerState } from "./part-faults.ts";
import { memoryOf, PartReports } from "./part-reports.ts";
import { RemoteOutcomes } from "./remote-outcomes.ts";
import type { SectorMap } from "./sector-map.ts";
import { type AdoptedOperation, HERE, isJournaled, type Sent, sentOf } from "./sent-operation.ts";
import { UnconfirmedEnds } from "./unconfirmed-ends.ts";

/** Interval for polling an operation's gate, which opens when enough sectors have confirmed, ms. */
const POLL_MS = 2;
/** Time that the shared store gets to commit acts before their reports, ms. */
const COMMIT_MS = 2_000;
/** How long a handover waits until the other nodes have its outcomes, ms. */
const HANDOVER_MS = 2_000;
/** Maximum lost nodes whose operations may still be resumed. */
const MAX_LOST = 64;
/** The request that passes on the outcomes of a sector that moves. */
export const OUTCOMES = "operations.outcomes";

/**
 * Runs operations across nodes. Each node gets the parts for its sectors, schedules them by its own estimates, and
 * forwards its sectors' reports, which are counted here like local ones. At least one other node has everything needed
 * to resume the operation.
 *
 * When a sector moves, its part follows with its progress: finished agents are not asked again, interrupted ones are,
 * and READY ones act on the new node. If a node dies instead, the copy of its journal has the outcomes together with the
 * states. Acts are reported only once that copy has them, and the others are repeated.
 */
export class RelayedOperations implements GatherRelay {
  readonly #thread: ThreadContext;
  readonly #gathers: ScatterGather;
  readonly #map: SectorMap;
  readonly #rpc: Pick<NodeRpc, "ask">;
  readonly #sender: OperationSender;
  readonly #reports: PartReports;
  readonly #unconfirmedEnds: UnconfirmedEnds;
  readonly #sent = new Map<number, Sent>();
  readonly #adopted = new Map<number, AdoptedOperation>();
  /** The operations started by other nodes. */
  readonly taken: InboundOperations;
  /** Lost nodes whose operations have not been taken over yet. */
  readonly lost: Set<string> = new Set();
  readonly lease: ActLease;
  /** The other live nodes, by key. Set by the lease layer. */
  peers: () => ReadonlyMap<string, PeerState> = () => new Map();
  readonly #commits: PartCommits;
  readonly #outcomes: RemoteOutcomes;
  /** Operations with a lower number began before this node was last declared dead. */
  #firstOfIncarnation = 0;

  constructor(
    thread: ThreadContext,
    gathers: ScatterGather,
    gateway: NodeGateway,
    map: SectorMap,
    rpc: Pick<NodeRpc, "ask">,
    commits: PartCommits,
  ) {
    this.#rpc = rpc;
    this.#commits = commits;
    this.#outcomes = new RemoteOutcomes(thread, gathers, commits.journal);
    this.lease = new ActLease(thread);
    this.#thread = thread;
    this.#gathers = gathers;
    this.#map = map;
    this.#sender = new OperationSender({
      thread,
      gateway,
      map,
      maySend: (gather) => this.#maySend(gather),
      receiveOwn: (message) => this.receive(HERE, message, 0),
    });
    this.#reports = new PartReports(thread, gathers, this.#sent, this.#outcomes);
    this.#unconfirmedEnds = new UnconfirmedEnds(thread, rpc);
    const send = (node: string, message: NodeMessage): void => this.#sender.send(node, message);
    this.taken = new InboundOperations({ thread, gathers, map, send, commits });
  }

  began(gather: Gather, about: GatherAbout | undefined): void {
    if (about === undefined || gather.plan.isPart === true) return;
    const sent = this.#begin(gather, about);
    const adopted = this.#adopted.get(gather.operation);
    if (adopted === undefined) return;
    this.#adopted.delete(gather.operation);
    sent.adopted = adopted;
    sent.isAdopted = true;
    for (const sector of gather.shares.keys()) this.#outcomes.note(gather, sector);
    this.#outcomes.store();
    for (const [sector, node] of adopted.hosts) sent.nodeOf.set(sector, node);
    for (const node of adopted.keepers) sent.keepers.add(node);
    // The node that counted the confirmations is gone. No agent has received the operation, and none will.
    if (!adopted.isOpen) this.#gathers.failGate(gather);
  }

  /** Marks the operation that starts next under this number as taken over from a lost node. */
  adopt(operation: number, adopted: AdoptedOperation): void {
    this.#adopted.set(operation, adopted);
  }

  #begin(gather: Gather, about: GatherAbout | undefined): Sent {
    const sent = sentOf(gather, about);
    this.#sent.set(gather.operation, sent);
    if (gather.plan.threshold > 0) this.#watchGate(sent);
    this.#sender.flushSoon(sent);
    return sent;
  }

  send(gather: Gather, share: SectorShare): boolean {
    const { node } = this.#map.hostOf(share.sector);
    if (node === undefined || !this.#maySend(gather)) return false;
    const sent = this.#sent.get(gather.operation) ?? this.#begin(gather, undefined);
    sent.nodeOf.set(share.sector, node);
    getOrCreate(sent.waiting, node, () => []).push(share);
    share.sent = true;
    this.#sender.flushSoon(sent);
    return true;
  }

  admit(gather: Gather, share: SectorShare): boolean {
    const { sector, agents, map, carried } = share;
    const { nowMs } = this.#thread;
    if (this.#map.isStarting(sector, nowMs) || !this.#maySend(gather)) return false;
    const { facts, flags, arrivalMs } = gather.plan;
    share.mayRepeat ||= carried && nowMs >= arrivalMs - aheadMsOf(flags);
    const past = new SectorShare(sector, agents);
    past.map.set(map);
    this.taken.records.recall(facts.messageId, past, (flags & OperationFlag.HOLD) !== 0, !carried);
    if (past.maps.every((word) => word === 0)) return true;
    gather.mergeProgress(sector, past.maps, false);
    this.#outcomes.note(gather, sector);
    share.carried = true;
    return true;
  }

  #maySend(gather: Gather): boolean {
    return gather.cancelled === undefined && !this.isSuperseded(gather);
  }

  deferReport(gather: Gather, sector: number, ring: FrameMemory, word: number): boolean {
    const sent = this.#sent.get(gather.operation);
    if (sent === undefined || !this.#awaitsCommit(gather) || gather.plan.isPart) return false;
    sent.deferred++;
    const report = memoryOf(frameAt(ring, word));
    this.taken.afterCommit(sector, () => {
      if (sent.isSuperseded) return;
      sent.deferred--;
      this.#gathers.countReport(report, 0);
      this.#thread.nudge();
    });
    return true;
  }

  /** The caller of `all` confirms its own node's turns: see `confirmed-calls.ts`. */
  #awaitsCommit({ plan }: Gather): boolean {
    return isJournaled(plan) && plan.call === undefined && !this.lease.isAlone;
  }

  isCommitted(gather: Gather): boolean {
    if (!this.#awaitsCommit(gather)) return true;
    const isWaiting = (this.#sent.get(gather.operation)?.deferred ?? 0) > 0;
    return !isWaiting && this.#commits.isCommitted() && !this.isSuperseded(gather);
  }

  reportDelayMs(gather: Gather): number {
    return this.roundTripMs + (this.#awaitsCommit(gather) ? COMMIT_MS : 0);
  }

  get roundTripMs(): number {
    return Math.max(0, ...Array.from(this.peers().values(), ({ roundTripMs }) => roundTripMs));
  }

  get lacksLease(): boolean {
    return !this.lease.isValid;
  }

  /**
   * Tells all nodes which agents of a sector that has stopped here have finished their operations. The reports alone would
   * not do, because the coordinating node may be lost, or be this one and leave too.
   */
  async handOver(sector: number): Promise<void> {
    await this.taken.reported;
    const parts = this.taken.records.all.flatMap(({ gathers }) => gathers);
    const outcomes = [...new Set([...parts, ...this.#gathers.all])].flatMap((gather) => {
      const share = gather.shares.get(sector);
      if (share === undefined || share.count(ProgressMap.DONE) === 0) return [];
      const { facts, flags } = gather.plan;
      return [[facts.messageId, outcomesOf(share, (flags & OperationFlag.HOLD) !== 0)] as const];
    });
    const tell = (node: string): Promise<unknown>[] =>
      outcomes.map((args) => this.#rpc.ask(node, OUTCOMES, args, HANDOVER_MS));
    for (const [messageId, list] of outcomes) this.taken.records.learn(messageId, list);
    await Promise.allSettled([...this.peers().keys()].flatMap(tell));
  }

  /**
   * Called when this node was declared dead. Its successor now sends the unfinished parts of its operations, so this
   * node stops sending them. Otherwise agents would act twice.
   */
  onDeclaredDead(): void {
    for (const sent of this.#sent.values()) sent.isSuperseded = sent.keepers.size > 0;
    this.#firstOfIncarnation = this.#gathers.nextOperation();
    this.taken.onDeclaredDead();
  }

  isSuperseded({ operation }: Gather): boolean {
    return this.#sent.get(operation)?.isSuperseded ?? operation < this.#firstOfIncarnation;
  }

  /** Tells the other nodes as soon as the operation's confirmation gate has opened, failed or been cancelled. */
  #watchGate(sent: Sent): void {
    const { wheel, nowMs } = this.#thread;
    const { operation } = sent.gather;
    if (this.#sent.get(operation) !== sent || sent.reportedGate !== GateState.WAITING) return;
    const state = this.#sender.gateOf(sent.gather);
    if (state === GateState.WAITING) {
      wheel.schedule(nowMs + POLL_MS, { onTimer: () => this.#watchGate(sent) }, 0);
      return;
    }
    // The end of the operation follows.
    if (state === GateState.WITHDRAWN) return;
    sent.reportedGate = state;
    this.#sender.tellAll(sent, [NodeKind.GATE, operation, state]);
  }

  timesMoved({ operation, plan: { arrivalMs, closeMs, deadlineMs } }: Gather): void {
    const sent = this.#sent.get(operation);
    if (sent)
      this.#sender.tellAll(sent, [NodeKind.TIMES, operation, { arrivalMs, closeMs, deadlineMs }]);
  }

  withdrawn({ operation }: Gather): void {
    const sent = this.#sent.get(operation);
    if (sent) this.#sender.tellAll(sent, [NodeKind.WITHDRAWN, operation]);
  }

  ended(gather: Gather, end: GatherEnd): void {
    const { operation } = gather;
    const sent = this.#sent.get(operation);
    if (sent === undefined) return;
    this.#sent.delete(operation);
    this.#sender.forget(sent);
    // The operation continues without this node, as if the node were lost.
    if (end === "mesh-stopped") return;
    this.#sender.announceSuccessor(sent);
    if (gather.counts.acted < gather.selected) this.#noteFaults(sent);
    const isAborted = this.#thread.view.gates.wasAborted(gather);
    this.#sender.tellAll(sent, [NodeKind.OVER, operation, isAborted]);
    this.taken.records.noteEnd(gather.plan.facts.messageId, operation, { isAborted });
    if (isJournaled(gather.plan)) this.#unconfirmedEnds.add(sent);
  }

  #noteFaults({ gather, departures, deferred, isSuperseded }: Sent): void {
    const evidence: FaultEvidence = {
      lease: this.lease,
      map: this.#map,
      peers: this.peers(),
      departures,
      awaitsCommit: deferred > 0,
      nowMs: this.#thread.nowMs,
    };
    for (const share of gather.shares.values()) {
      share.fault = isSuperseded ? "lease" : faultOf(gather, share, evidence);
      share.mayRepeat ||= !share.final;
    }
  }

  unconfirmedEndOf(root: number): UnconfirmedEnd | undefined {
    return this.#unconfirmedEnds.get(root);
  }

  /** Records that a node, or only the link to it, is lost. The node with the orchestrator role finds out which. */
  onNodeGone(node: string): void {
    for (const { keepers, lostKeepers } of this.#sent.values())
      if (keepers.has(node)) lostKeepers.add(node);
    this.lost.add(node);
    evictOldest(this.lost, MAX_LOST);
  }

  /** Resends the unfinished parts of a moved sector to its new host, with their reported progress. */
  moved(sector: number): void {
    const host = this.#map.isHere(sector) ? HERE : this.#map.hostOf(sector).node;
    this.#outcomes.store();
    // An operation whose last keeper has gone needs another.
    for (const sent of this.#sent.values()) this.#sender.flushSoon(sent);
    for (const gather of this.#gathers.all) {
      const share = gather.shares.get(sector);
      // For another node's operation, that node resends the part.
      if (gather.plan.isPart === true || share === undefined || share.final || !share.sent)
        continue;
      const sent = this.#sent.get(gather.operation);
      const node = sent?.nodeOf.get(sector) ?? HERE;
      if (node === host) continue;
      if (node !== HERE) sent?.departures.set(sector, { node, atMs: this.#thread.nowMs });
      sent?.nodeOf.delete(sector);
      this.#gathers.resend(gather, share);
    }
  }

  /** Handles a message about operations, or returns false for any other. `offsetMs` is the node's clock minus ours. */
  receive(node: string, message: NodeMessage, offsetMs: number): boolean {
    return (
      this.#reports.receive(node, message, offsetMs) || this.taken.receive(node, message, offsetMs)
    );
  }
}
