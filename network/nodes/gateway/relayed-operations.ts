import type { ThreadContext } from "../../../actors/thread/context.ts";
import { GateState } from "../../../actors/thread/wave-gate.ts";
import { evictOldest, getOrCreate } from "../../../coordination/primitives/bounded-map.ts";
import * as Frame from "../../../mailbox/frame-fields.ts";
import { entryMemory, entryRoom } from "../../../mailbox/journal-entry.ts";
import {
  aheadMsOf,
  OperationFlag,
  REPORT_PLANNED_F64,
  REPORT_TAKEN_F64,
} from "../../../mailbox/operation-frame.ts";
import type { FrameMemory } from "../../../mailbox/ring.ts";
import { PayloadCodec } from "../../../mailbox/values/payload.ts";
import {
  type Gather,
  type GatherEnd,
  type GatherPlan,
  SectorShare,
} from "../../../operations/orchestrator/gather.ts";
import type {
  GatherAbout,
  GatherRelay,
  UnconfirmedEnd,
} from "../../../operations/orchestrator/gather-ports.ts";
import type { ScatterGather } from "../../../operations/orchestrator/scatter-gather.ts";
import { ProgressMap } from "../../../operations/sector/sector-progress.ts";
import {
  MAX_MESSAGE_BYTES,
  NodeKind,
  type NodeMessage,
  type SentAbout,
  type SentPlan,
  type ShareTuple,
  type TargetTuple,
} from "../transport/node-message.ts";
import type { NodeRpc } from "../transport/node-rpc.ts";
import { ActLease } from "./act-lease.ts";
import { frameAt, InboundOperations, type PartCommits } from "./inbound-operations.ts";
import type { NodeGateway } from "./node-gateway.ts";
import { bytesOf, outcomesOf, wordsOf } from "./operation-records.ts";
import { type FaultEvidence, faultOf, type PeerState } from "./part-faults.ts";
import { RemoteOutcomes } from "./remote-outcomes.ts";
import type { SectorMap } from "./sector-map.ts";

/** Interval for polling an operation's gate, which opens when enough sectors have confirmed, ms. */
const POLL_MS = 2;
/** Size limit for the bitmaps in one message, bytes. */
const MAX_SHARE_BYTES = 256 * 1024;
/** Delay before resending a part that a node could not accept yet, ms. */
const AGAIN_MS = 50;
/** Time that the shared store gets to commit acts before their reports, ms. */
const COMMIT_MS = 2_000;
/** How long a handover waits until the other nodes have its outcomes, ms. */
const HANDOVER_MS = 2_000;
/** Maximum lost nodes whose operations may still be resumed. */
const MAX_LOST = 64;
/** The longest delay that a timer accepts, ms. */
const MAX_TIMER_MS = 2 ** 31 - 1;
/** Flags that apply only on the originating node. */
const LOCAL_FLAGS = OperationFlag.JOURNALED | OperationFlag.CARRIED;
/** The request that passes on the outcomes of a sector that moves. */
export const OUTCOMES = "operations.outcomes";
/** The node key that stands for this node, used when it resumes an operation in which it has parts itself. */
export const HERE = "";

/** A local operation with parts on other nodes. */
interface Sent {
  readonly gather: Gather;
  readonly about: GatherAbout | undefined;
  /** The operation's message, encoded when it is first sent to another node. */
  payload: Uint8Array | undefined;
  /** By sector: the node that runs that sector's part of the operation. */
  readonly nodeOf: Map<number, string>;
  /** Parts to send together at the end of the cycle. */
  readonly waiting: Map<string, SectorShare[]>;
  /** Nodes that have received a record of the operation, and could resume it if this node were lost. */
  readonly keepers: Set<string>;
  /** The keepers that have been lost since. */
  readonly lostKeepers: Set<string>;
  /** See {@link FaultEvidence.departures}. */
  readonly departures: Map<number, { readonly node: string; readonly atMs: number }>;
  /** The number of local reports that wait for the shared store. */
  deferred: number;
  /** The last state of the operation's confirmation gate that was sent to the other nodes. */
  reportedGate: number;
  /** The operation's previous owner, until the takeover is announced. */
  adopted: AdoptedOperation | undefined;
  /** Whether it was taken over from a lost node, so that this node may have a record of it too. */
  isAdopted: boolean;
  /** This node was declared dead, so another may have resumed the operation. */
  isSuperseded: boolean;
}

/** A lost node's operation that this node resumes. */
export interface AdoptedOperation {
  /** The originating node, and its number for the operation. */
  readonly from: string;
  readonly operation: number;
  /** The hosts of the parts still running. */
  readonly hosts: ReadonlyMap<number, string>;
  /** Other nodes that have a record of the operation. */
  readonly keepers: readonly string[];
  /** Enough sectors had confirmed the operation for it to be delivered to the agents. */
  readonly isOpen: boolean;
}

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
  readonly #gateway: NodeGateway;
  readonly #map: SectorMap;
  readonly #rpc: Pick<NodeRpc, "ask">;
  /** By the number of the operation's first attempt. */
  readonly #unconfirmedEnds = new Map<number, UnconfirmedEnd>();
  readonly #wire = new PayloadCodec();
  readonly #sent = new Map<number, Sent>();
  /** Operations with something to send at the end of the cycle. */
  readonly #due = new Set<Sent>();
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
  /** Messages from this node to itself. */
  readonly #loopback: NodeMessage[] = [];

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
    this.#gateway = gateway;
    this.#map = map;
    const send = (node: string, message: NodeMessage): void => this.#send(node, message);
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
    const sent: Sent = {
      gather,
      about,
      payload: undefined,
      nodeOf: new Map(),
      waiting: new Map(),
      keepers: new Set(),
      lostKeepers: new Set(),
      departures: new Map(),
      deferred: 0,
      reportedGate: GateState.WAITING,
      adopted: undefined,
      isAdopted: false,
      isSuperseded: false,
    };
    this.#sent.set(gather.operation, sent);
    if (gather.plan.threshold > 0) this.#watchGate(sent);
    this.#flushSoon(sent);
    return sent;
  }

  send(gather: Gather, share: SectorShare): boolean {
    const { node } = this.#map.hostOf(share.sector);
    if (node === undefined || !this.#maySend(gather)) return false;
    const sent = this.#sent.get(gather.operation) ?? this.#begin(gather, undefined);
    sent.nodeOf.set(share.sector, node);
    getOrCreate(sent.waiting, node, () => []).push(share);
    share.sent = true;
    this.#flushSoon(sent);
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

  #flushSoon(sent: Sent): void {
    if (this.#due.size === 0) this.#soon(() => this.#flush());
    this.#due.add(sent);
  }

  #soon(act: () => void): void {
    const { wheel, nowMs } = this.#thread;
    wheel.schedule(nowMs, { onTimer: act }, 0);
  }

  #flush(): void {
    const due = [...this.#due];
    this.#due.clear();
    for (const sent of due) {
      this.#announceSuccessor(sent);
      for (const [node, shares] of sent.waiting) this.#sendParts(sent, node, shares);
      sent.waiting.clear();
      if (sent.about === undefined || sent.keepers.size > sent.lostKeepers.size) continue;
      const keeper = this.#map.anyNode;
      if (keeper !== undefined) this.#sendParts(sent, keeper, []);
    }
  }

  #announceSuccessor(sent: Sent): void {
    if (sent.adopted === undefined) return;
    const { from, operation, keepers, isOpen } = sent.adopted;
    sent.adopted = undefined;
    // The lost node may not have told every node about its gate.
    const gate = isOpen ? GateState.OPEN : GateState.FAILED;
    for (const node of [HERE, ...keepers]) {
      this.#send(node, [NodeKind.SUCCESSOR, from, operation, sent.gather.operation]);
      this.#send(node, [NodeKind.GATE, sent.gather.operation, gate]);
    }
  }

  /** A message to this node itself arrives in the next cycle, as if from another node. */
  #send(node: string, message: NodeMessage): void {
    if (node !== HERE) {
      this.#gateway.send(node, message);
      return;
    }
    if (this.#loopback.length === 0)
      this.#soon(() => {
        for (const each of this.#loopback.splice(0)) this.receive(HERE, each, 0);
      });
    this.#loopback.push(message);
  }

  #payloadOf(sent: Sent): Uint8Array {
    if (sent.payload !== undefined) return sent.payload;
    const { payload, facts } = sent.gather.plan;
    const { codec } = this.#thread;
    const length = codec.encodeKeyed([payload, facts]);
    sent.payload = codec.bytes.slice(0, length);
    return sent.payload;
  }

  #sendParts(sent: Sent, node: string, shares: readonly SectorShare[]): void {
    const { gather } = sent;
    const { plan, operation } = gather;
    if (!this.#maySend(gather)) return;
    const gate = plan.threshold > 0 ? this.#gateOf(gather) : GateState.OPEN;
    const payload = this.#payloadOf(sent);
    if (payload.length > MAX_MESSAGE_BYTES) {
      const { log } = this.#thread.ports;
      log.error(
        { operation, bytes: payload.length, maxBytes: MAX_MESSAGE_BYTES },
        "an operation is too large to send to other nodes, so their agents do not get it; send a smaller payload",
      );
      return;
    }
    const words: SentPlan = {
      root: plan.root ?? null,
      createdMs: plan.createdMs,
      arrivalMs: plan.arrivalMs,
      closeMs: plan.closeMs,
      deadlineMs: plan.deadlineMs,
      readyBy: plan.readyBy,
      priority: plan.priority,
      flags: plan.flags & ~LOCAL_FLAGS,
      gated: gate !== GateState.OPEN,
      requiresLow: plan.requiresLow,
      requiresHigh: plan.requiresHigh,
      ...(isJournaled(plan) && { isCall: true }),
    };
    let bytes = 0;
    let some: ShareTuple[] = [];
    const send = (): void => {
      this.#gateway.send(node, [NodeKind.OPERATION, operation, words, payload, some]);
      some = [];
      bytes = 0;
    };
    for (const { sector, map, maps, carried } of shares) {
      const { epoch } = this.#map.hostOf(sector);
      some.push([sector, epoch, bytesOf(map), carried ? bytesOf(maps) : null]);
      bytes += map.byteLength + (carried ? maps.byteLength : 0);
      if (bytes > MAX_SHARE_BYTES) send();
    }
    if (some.length > 0 || shares.length === 0) send();
    this.#sendRecord(sent, node);
    if (gate === GateState.FAILED) this.#gateway.send(node, [NodeKind.GATE, operation, gate]);
  }

  /** Sends a node, once, the remaining data that it would need to resume the operation. */
  #sendRecord({ gather, about, keepers, lostKeepers }: Sent, node: string): void {
    if (about === undefined || (keepers.has(node) && !lostKeepers.delete(node))) return;
    keepers.add(node);
    const { operation, plan, shares } = gather;
    const fullAbout: SentAbout = {
      ...about,
      messageId: plan.facts.messageId,
      isJournaled: isJournaled(plan),
    };
    let bytes = 0;
    let targets: TargetTuple[] = [];
    const send = (): void => {
      this.#gateway.send(node, [NodeKind.RECORD, operation, fullAbout, targets]);
      targets = [];
      bytes = 0;
    };
    for (const { sector, map, selected, agents } of shares.values()) {
      const isAll = selected === agents;
      targets.push([sector, isAll ? null : bytesOf(map)]);
      if (!isAll) bytes += map.byteLength;
      if (bytes > MAX_SHARE_BYTES) send();
    }
    if (targets.length > 0) send();
  }

  #gateOf({ gate, operation }: Gather): number {
    return this.#thread.view.gates.state(gate, operation);
  }

  /** Tells the other nodes as soon as the operation's confirmation gate has opened, failed or been cancelled. */
  #watchGate(sent: Sent): void {
    const { wheel, nowMs } = this.#thread;
    const { operation } = sent.gather;
    if (this.#sent.get(operation) !== sent || sent.reportedGate !== GateState.WAITING) return;
    const state = this.#gateOf(sent.gather);
    if (state === GateState.WAITING) {
      wheel.schedule(nowMs + POLL_MS, { onTimer: () => this.#watchGate(sent) }, 0);
      return;
    }
    // The end of the operation follows.
    if (state === GateState.WITHDRAWN) return;
    sent.reportedGate = state;
    this.#tellAll(sent, [NodeKind.GATE, operation, state]);
  }

  /** Sends to the nodes that have a part or a record of the operation. */
  #tellAll({ nodeOf, keepers, isAdopted }: Sent, message: NodeMessage): void {
    const nodes = new Set([...nodeOf.values(), ...keepers]);
    if (isAdopted) nodes.add(HERE);
    for (const node of nodes) this.#send(node, message);
  }

  timesMoved({ operation, plan: { arrivalMs, closeMs, deadlineMs } }: Gather): void {
    const sent = this.#sent.get(operation);
    if (sent) this.#tellAll(sent, [NodeKind.TIMES, operation, { arrivalMs, closeMs, deadlineMs }]);
  }

  withdrawn({ operation }: Gather): void {
    const sent = this.#sent.get(operation);
    if (sent) this.#tellAll(sent, [NodeKind.WITHDRAWN, operation]);
  }

  ended(gather: Gather, end: GatherEnd): void {
    const { operation } = gather;
    const sent = this.#sent.get(operation);
    if (sent === undefined) return;
    this.#sent.delete(operation);
    this.#due.delete(sent);
    // The operation continues without this node, as if the node were lost.
    if (end === "mesh-stopped") return;
    this.#announceSuccessor(sent);
    if (gather.counts.acted < gather.selected) this.#noteFaults(sent);
    const isAborted = this.#thread.view.gates.wasAborted(gather);
    this.#tellAll(sent, [NodeKind.OVER, operation, isAborted]);
    this.taken.records.noteEnd(gather.plan.facts.messageId, operation, { isAborted });
    if (isJournaled(gather.plan)) this.#confirmEnd(sent);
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

  /** Finds out when the keepers have received the end. After the deadline, no resumed part reaches an agent anyway. */
  #confirmEnd({ gather: { operation, plan }, keepers, lostKeepers }: Sent): void {
    const nodes = [...keepers].filter((node) => !lostKeepers.has(node));
    const leftMs = Math.min(plan.deadlineMs - this.#thread.nowMs, MAX_TIMER_MS);
    if (nodes.length === 0 || leftMs <= 0) return;
    const { messageId } = plan.facts;
    const root = plan.root ?? operation;
    // Any answer will do, because the request follows the end on the same link.
    const answers = nodes.map((node) => this.#rpc.ask(node, "operations.had", [messageId], leftMs));
    const confirmed: Promise<void> = Promise.allSettled(answers).then(() => {
      if (this.#unconfirmedEnds.get(root)?.confirmed === confirmed)
        this.#unconfirmedEnds.delete(root);
    });
    this.#unconfirmedEnds.set(root, { messageId, confirmed });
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
    for (const sent of this.#sent.values()) this.#flushSoon(sent);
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
    switch (message[0]) {
      case NodeKind.REPORT:
        this.#report(node, message[1], message[2], message[3], offsetMs);
        return true;
      case NodeKind.VALUE:
        this.#gathers.onResponse(
          message[2],
          message[1],
          message[3],
          this.#wire.decodeBytes(message[4]),
        );
        return true;
      case NodeKind.CONFIRMED:
        this.#confirmed(node, message[1], message[2]);
        return true;
      case NodeKind.PROGRESS:
        if (this.#expects(node, message[1], message[2]))
          this.#gathers.onRemoteProgress(message[1], message[2], wordsOf(message[3]), message[4]);
        return true;
      case NodeKind.UNTAKEN:
        this.#untaken(node, message[1], message[2]);
        return true;
      default:
        return this.taken.receive(node, message, offsetMs);
    }
  }

  #untaken(node: string, operation: number, sectors: readonly number[]): void {
    const { wheel, nowMs } = this.#thread;
    const again = (): void => {
      const sent = this.#sent.get(operation);
      for (const sector of sectors) {
        const share = sent?.gather.shares.get(sector);
        if (share === undefined || share.final || sent?.nodeOf.get(sector) !== node) continue;
        sent.nodeOf.delete(sector);
        this.#gathers.resend(sent.gather, share);
      }
    };
    wheel.schedule(nowMs + AGAIN_MS, { onTimer: again }, 0);
  }

  #confirmed(node: string, operation: number, sectors: readonly number[]): void {
    const sent = this.#sent.get(operation);
    if (sent === undefined) return;
    const { view, nowMs } = this.#thread;
    for (const sector of sectors) {
      if (sent.nodeOf.get(sector) !== node) continue;
      if (view.gates.confirm(sent.gather.gate, operation, sector, nowMs)) view.lanes.wakeAll();
    }
  }

  /** Notes that a node reports on a sector. False if that node no longer has the sector, so that its report is ignored. */
  #expects(node: string, operation: number, sector: number): boolean {
    const sent = this.#sent.get(operation);
    if (sent?.nodeOf.get(sector) !== node) return false;
    this.#outcomes.note(sent.gather, sector);
    return true;
  }

  #report(
    node: string,
    operation: number,
    sector: number,
    frame: Uint8Array,
    offsetMs: number,
  ): void {
    if (!this.#expects(node, operation, sector)) return;
    const memory = memoryOf(frame);
    const { doubles } = memory;
    Frame.setOperation(doubles, 0, operation);
    const createdMs = Frame.createdMs(doubles, 0);
    if (createdMs !== 0) Frame.setCreatedMs(doubles, 0, createdMs - offsetMs);
    for (const field of [REPORT_PLANNED_F64, REPORT_TAKEN_F64])
      if (doubles[field] !== 0) doubles[field] -= offsetMs;
    this.#gathers.countReport(memory, 0);
  }
}

function isJournaled({ flags }: GatherPlan): boolean {
  return (flags & OperationFlag.JOURNALED) !== 0;
}

/** A frame's bytes in memory of their own, from word 0. */
function memoryOf(frame: Uint8Array): FrameMemory {
  const memory = entryMemory(new ArrayBuffer(entryRoom(frame.length)));
  memory.bytes.set(frame);
  return memory;
}
