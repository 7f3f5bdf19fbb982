import type { JournalHooks } from "../../../../actors/hooks.ts";
import type { OperationFacts } from "../../../../actors/sending/shared-payloads.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { GateState, type OperationTimes } from "../../../../actors/thread/wave-gate.ts";
import { setNewest } from "../../../../base/coordination/primitives/bounded-map.ts";
import { sectorOf } from "../../../../base/coordination/topology/topology.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { OperationFlag } from "../../../../mailbox/operation-frame.ts";
import type { FrameMemory } from "../../../../mailbox/ring.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import {
  type Gather,
  type GatherPlan,
  SectorShare,
} from "../../../../operations/orchestrator/gather.ts";
import { recordOfPart } from "../../../../operations/orchestrator/operation-record.ts";
import { laterClasses } from "../../../../operations/orchestrator/operation-times.ts";
import type { ScatterGather } from "../../../../operations/orchestrator/scatter-gather.ts";
import {
  MAX_MESSAGE_BYTES,
  NodeKind,
  type NodeMessage,
  type SentAbout,
  type SentPlan,
  type ShareTuple,
} from "../transport/node-message.ts";
import { bytesOf, type OperationRecord, OperationRecords, wordsOf } from "./operation-records.ts";
import type { SectorMap } from "./sector-map.ts";

/** Interval for polling an operation's gate, which opens when enough sectors have confirmed, ms. */
const POLL_MS = 2;
/** Maximum remembered mappings from a remote operation's first attempt to its local operation number. */
const MAX_ROOTS = 256;

/** How a node commits the outcomes of named agents in other nodes' operations. */
export interface PartCommits {
  readonly journal: () => JournalHooks | undefined;
  /** Resolves when no takeover can undo the turns that have run so far. Rejects if the journal fails. */
  readonly committed: () => Promise<void>;
  /** Whether that holds now for the turns that are on disk. */
  readonly isCommitted: () => boolean;
}

interface TakenPorts {
  readonly commits: PartCommits;
  readonly thread: ThreadContext;
  readonly gathers: ScatterGather;
  readonly map: SectorMap;
  readonly send: (node: string, message: NodeMessage) => void;
}

/** Runs the local parts of operations started by other nodes. */
export class InboundOperations {
  readonly records: OperationRecords = new OperationRecords();
  /** Resolves when all progress reports that are queued so far have been sent to the coordinating nodes. */
  reported: Promise<void> = Promise.resolve();
  readonly #uncommitted: (() => void)[] = [];
  readonly #ports: TakenPorts;
  readonly #wire = PayloadCodec.forwarding();
  /** By sector: how often another node has taken it from this one. */
  readonly #losses = new Map<number, number>();
  /** The records from before this node was declared dead, until a sector starts here again. */
  #beforeDeath: readonly OperationRecord[] = [];
  readonly #roots = new Map<string, number>();

  constructor(ports: TakenPorts) {
    this.#ports = ports;
  }

  /** Handles a node's message about its operations. Returns false for any other message. */
  receive(node: string, message: NodeMessage, offsetMs: number): boolean {
    switch (message[0]) {
      case NodeKind.OPERATION:
        this.#take(node, message[1], moved(message[2], -offsetMs), message[3], message[4]);
        return true;
      case NodeKind.RECORD:
        this.records.describe(node, message[1], movedAbout(message[2], -offsetMs), message[3]);
        return true;
      case NodeKind.GATE:
        this.#onGate(this.records.find(node, message[1]), message[2]);
        return true;
      case NodeKind.TIMES:
        this.#onTimes(this.records.find(node, message[1]), movedTimes(message[2], -offsetMs));
        return true;
      case NodeKind.WITHDRAWN:
        this.#onWithdrawn(this.records.find(node, message[1]));
        return true;
      case NodeKind.OVER:
        this.#onOver(this.records.find(node, message[1]), message[2] === true);
        return true;
      case NodeKind.SUCCESSOR:
        this.#onSuccessor(node, message[1], message[2], message[3]);
        return true;
      default:
        return false;
    }
  }

  /**
   * Called when this node was declared dead. The other nodes have stopped telling it which operations end, and agents
   * would act twice if an ended one were resumed from its record here.
   */
  onDeclaredDead(): void {
    const { wheel, nowMs } = this.#ports.thread;
    this.#beforeDeath = this.records.invalidateAll();
    for (const record of this.#beforeDeath) {
      const onTimer = (): void => {
        const isKept = this.records.find(record.node, record.operation) === record;
        if (isKept && record.about === undefined) this.#onOver(record, false);
      };
      // The journal keeps the outcomes until then, because this node may get its sectors back, and their parts too.
      wheel.schedule(Math.max(nowMs, record.plan.deadlineMs), { onTimer }, 0);
    }
  }

  /**
   * A sector starts here. Unless it `keepsStates`, the acts from before this node was declared dead may have been undone, so
   * their outcomes must not keep an agent from acting again.
   */
  onArrival(keepsStates: boolean): void {
    const records = this.#beforeDeath;
    this.#beforeDeath = [];
    if (keepsStates || records.length === 0) return;
    this.#roots.clear();
    for (const record of records) {
      for (const gather of record.gathers.splice(0)) this.#ports.gathers.end(gather, "aborted");
      if (record.journaledAs !== undefined)
        this.#ports.commits.journal()?.closed(record.journaledAs);
      delete record.journaledAs;
    }
  }

  /** Starts the parts of a remote operation in this node's sectors. */
  #take(
    node: string,
    operation: number,
    plan: SentPlan,
    payload: Uint8Array,
    tuples: readonly ShareTuple[],
  ): void {
    const { view, ports, nowMs } = this.#ports.thread;
    if (plan.deadlineMs <= nowMs) return;
    const record = this.records.keep(node, operation, plan, payload);
    const shares = new Map<number, SectorShare>();
    const untaken: number[] = [];
    for (const [sector, epoch, map, maps] of tuples) {
      // The sector may still be moving here. If it has gone elsewhere, the sender will know soon.
      if (!this.#ports.map.isHere(sector) || epoch > this.#ports.map.hostOf(sector).epoch) {
        untaken.push(sector);
        continue;
      }
      const share = new SectorShare(sector, view.topology.agentsPerSector);
      share.adopt([...wordsOf(map)], maps === null ? [] : [...wordsOf(maps)]);
      share.carried = maps !== null;
      shares.set(sector, share);
    }
    if (untaken.length > 0) this.#ports.send(node, [NodeKind.UNTAKEN, operation, untaken]);
    if (shares.size === 0) return;
    const localId = this.#ports.gathers.nextOperation();
    const root = record.journaledAs ?? this.#rootOf(node, plan.root ?? operation, localId);
    const [body, facts] = this.#wire.decodeBytes(payload) as [unknown, OperationFacts];
    const { gated, isCall, root: _root, ...numbers } = plan;
    const { journal } = this.#ports.commits;
    if (isCall && journal()?.opened(root, recordOfPart(facts.messageId))) record.journaledAs = root;
    const losses = new Map(this.#losses);
    // Reads `record` each time, so that reports go to the current coordinating node.
    const report = (sector: number, message: () => NodeMessage): void => {
      const send = (): void => this.#ports.send(record.node, message());
      if (isCall) this.afterCommit(sector, send, losses);
      else send();
    };
    const localPlan: GatherPlan = {
      ...numbers,
      flags:
        plan.flags |
        OperationFlag.RELAYED |
        (record.journaledAs === undefined ? 0 : OperationFlag.JOURNALED),
      payload: body,
      facts,
      root: root === localId ? undefined : root,
      // A threshold that cannot be reached here: the originating node counts the confirmations and opens the gate.
      threshold: gated ? shares.size + 1 : 0,
      isPart: true,
    };
    try {
      const gather = this.#ports.gathers.scatter(localId, localPlan, shares, {
        onFrame: (sector, ring, word) => {
          const frame = frameAt(ring, word);
          report(sector, () => [NodeKind.REPORT, record.operation, sector, frame]);
        },
        onValue: (agent, trinary, value) => {
          const length = this.#wire.encode(value);
          // Drop an oversized value. The sector's report still carries the outcome.
          if (length > MAX_MESSAGE_BYTES) return;
          const bytes = this.#wire.bytes.slice(0, length);
          const sector = sectorOf(view.topology, agent);
          report(sector, () => [NodeKind.VALUE, record.operation, agent, trinary, bytes]);
        },
        onEnd: () => {},
      });
      record.gathers.push(gather);
      if (gated) this.#watchConfirmations(record, gather, new Set());
    } catch (error) {
      ports.log.warn(
        { node, operation, error: String(error) },
        "could not accept an operation from another node",
      );
    }
  }

  /** Another node has taken a sector, and continues without the turns that were not committed. */
  onSectorLost(sector: number): void {
    this.#losses.set(sector, (this.#losses.get(sector) ?? 0) + 1);
  }

  /**
   * Calls `send` once the turns so far are committed, in order, unless the sector was lost since `losses` were counted.
   * Sends that are queued together share one wait.
   */
  afterCommit(
    sector: number,
    send: () => void,
    losses: ReadonlyMap<number, number> = this.#losses,
  ): void {
    const before = losses.get(sector);
    if (this.#uncommitted.push(() => this.#losses.get(sector) === before && send()) > 1) return;
    this.reported = this.reported
      .then(async () => {
        const sends = this.#uncommitted.splice(0);
        await this.#ports.commits.committed();
        for (const each of sends) each();
      })
      // If the commit fails, nothing is reported, and the operation counts these agents as TRANSIT.
      .catch(() => {});
  }

  #onWithdrawn(record: OperationRecord | undefined): void {
    if (record === undefined) return;
    // If the coordinating node is lost before the end, no successor resumes the rest.
    if (record.about)
      this.records.noteEnd(record.about.messageId, record.operation, { isAborted: true });
    for (const gather of record.gathers) this.#ports.gathers.withdraw(gather, "cancelled");
  }

  #onOver(record: OperationRecord | undefined, isAborted: boolean): void {
    if (record === undefined) return;
    const { gathers } = this.#ports;
    for (const gather of record.gathers) {
      if (isAborted) gathers.abort(gather);
      else gathers.end(gather, "aborted");
    }
    if (record.journaledAs !== undefined) this.#ports.commits.journal()?.closed(record.journaledAs);
    if (record.about) this.records.noteEnd(record.about.messageId, record.operation, { isAborted });
    this.records.over(record.node, record.operation);
  }

  #rootOf(node: string, root: number, localId: number): number {
    const key = `${node} ${root}`;
    const known = this.#roots.get(key);
    if (known !== undefined) return known;
    setNewest(this.#roots, key, localId, MAX_ROOTS);
    return localId;
  }

  #watchConfirmations(record: OperationRecord, gather: Gather, confirmed: Set<number>): void {
    const { wheel, nowMs, view } = this.#ports.thread;
    if (this.#ports.gathers.gatherOf(gather.operation) !== gather) return;
    const sectors: number[] = [];
    for (const sector of gather.shares.keys()) {
      if (confirmed.has(sector) || !view.gates.hasConfirmed(gather.gate, sector)) continue;
      confirmed.add(sector);
      sectors.push(sector);
    }
    if (sectors.length > 0)
      this.#ports.send(record.node, [NodeKind.CONFIRMED, record.operation, sectors]);
    const state = view.gates.state(gather.gate, gather.operation);
    if (confirmed.size === gather.shares.size || state !== GateState.WAITING) return;
    const again = (): void => this.#watchConfirmations(record, gather, confirmed);
    wheel.schedule(nowMs + POLL_MS, { onTimer: again }, 0);
  }

  #onTimes(record: OperationRecord | undefined, times: OperationTimes): void {
    if (record === undefined) return;
    record.plan = { ...record.plan, ...times };
    for (const gather of record.gathers) this.#ports.gathers.move(gather, times);
  }

  #onGate(record: OperationRecord | undefined, state: number): void {
    if (record === undefined) return;
    record.isOpen = state === GateState.OPEN;
    const { gathers } = this.#ports;
    for (const gather of record.gathers) {
      if (state === GateState.CANCELLED) gathers.end(gather, "aborted");
      else if (state === GateState.FAILED) gathers.failGate(gather);
      else gathers.openGate(gather);
    }
  }

  /**
   * Node `node` has taken over an operation of the lost node `from`, under the new `number`. Sends it the progress of
   * the local parts; later reports go to it too.
   */
  #onSuccessor(node: string, from: string, operation: number, number: number): void {
    const record = this.records.pass(from, operation, node, number);
    for (const { shares } of record?.gathers ?? [])
      for (const { sector, maps, final } of shares.values()) {
        const progress: NodeMessage = [NodeKind.PROGRESS, number, sector, bytesOf(maps), final];
        const send = (): void => this.#ports.send(node, progress);
        if (record?.plan.isCall) this.afterCommit(sector, send);
        else send();
      }
  }
}

/** Converts a plan's times to a clock that is `byMs` ahead. */
function moved(plan: SentPlan, byMs: number): SentPlan {
  return { ...plan, createdMs: plan.createdMs + byMs, ...movedTimes(plan, byMs) };
}

function movedTimes(times: OperationTimes, byMs: number): OperationTimes {
  // A time long in the past can precede the start of the other clock. Keep it positive, because 0 means "none".
  const move = (ms: number): number => Math.max(1, ms + byMs);
  return {
    arrivalMs: times.arrivalMs === 0 ? 0 : move(times.arrivalMs),
    closeMs: move(times.closeMs),
    deadlineMs: move(times.deadlineMs),
  };
}

/** Converts the times in an operation's metadata in the same way. */
function movedAbout(about: SentAbout, byMs: number): SentAbout {
  const { next } = about;
  return next === undefined ? about : { ...about, next: laterClasses(next, byMs) };
}

/** A copy of the frame at `word`. */
export function frameAt({ words, bytes }: FrameMemory, word: number): Uint8Array {
  return bytes.slice(word * 4, word * 4 + Frame.length(words, word));
}
