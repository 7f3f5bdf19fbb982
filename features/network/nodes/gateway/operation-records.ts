import { type OperationFacts, operationIdOf } from "../../../../actors/sending/shared-payloads.ts";
import type { CutGather } from "../../../../base/api/mesh/cut.ts";
import { evictOldest, setNewest } from "../../../../base/coordination/primitives/bounded-map.ts";
import { HELD, SKIPPED } from "../../../../mailbox/journal-entry.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import type { Gather, SectorShare } from "../../../../operations/orchestrator/gather.ts";
import { ProgressMap } from "../../../../operations/sector/sector-progress.ts";
import type { SentAbout, SentPlan, TargetTuple } from "../transport/node-message.ts";

/** Maximum remembered ids of remote operations, ends of operations, and outcome sets from lost nodes. */
const MAX_IDS = 4_096;

/** The local record of an operation started by another node. Has enough for any node to resume it. */
export interface OperationRecord {
  /** The coordinating node and its number for the operation. Both change if that node is lost. */
  node: string;
  operation: number;
  plan: SentPlan;
  /** The encoded payload for the agents. */
  readonly payload: Uint8Array;
  /** The operation's metadata and its `targets`. Both arrive in a separate message, right after the plan. */
  about?: SentAbout | undefined;
  readonly targets: TargetTuple[];
  /** The operation's parts in this node's sectors. */
  readonly gathers: Gather[];
  /** Enough sectors have confirmed the operation for it to be delivered to the agents, or it needs no confirmation. */
  isOpen: boolean;
  /** The number under which this node journals the outcomes of the operation; undefined if it does not journal them. */
  journaledAs?: number;
  /** Its `operationId`, once that was needed. */
  id?: string;
}

/** What one node knows about an operation whose coordinating node is lost. Times are in ms of its own clock. */
export interface KnownOperation {
  readonly nowMs: number;
  readonly gather: Omit<CutGather, "operation" | "shares">;
  readonly about: SentAbout;
  /** All sectors that the operation addresses. */
  readonly whom: readonly TargetTuple[];
  /** The progress of the parts that this node has or had. */
  readonly parts: readonly (readonly [sector: number, maps: Uint8Array, final: boolean])[];
}

/** Agents with their outcomes in an operation, as the journal has them. */
export type AgentOutcomes = Iterable<readonly [agent: number, outcome: number]>;

/** How an operation has ended. */
export interface OperationEnd {
  readonly isAborted: boolean;
}

/** The operations started by other nodes, kept until those nodes report their end. */
export class OperationRecords {
  readonly #records = new Map<string, OperationRecord>();
  readonly #wire = PayloadCodec.forwarding();
  readonly #ids = new Set<string>();
  /** By operation id and number, because an operation's attempts share its id. */
  readonly #ends = new Map<string, OperationEnd>();
  /** By operation id: the outcomes of a lost node's agents, from its journal. */
  readonly #outcomes = new Map<string, ReadonlyMap<number, number>>();

  keep(node: string, operation: number, plan: SentPlan, payload: Uint8Array): OperationRecord {
    const known = this.#records.get(keyOf(node, operation));
    if (known !== undefined) return known;
    const isOpen = !plan.gated;
    const record = { node, operation, plan, payload, targets: [], gathers: [], isOpen };
    this.#records.set(keyOf(node, operation), record);
    return record;
  }

  describe(
    node: string,
    operation: number,
    about: SentAbout,
    targets: readonly TargetTuple[],
  ): void {
    const record = this.find(node, operation);
    if (record === undefined) return;
    record.about = about;
    record.targets.push(...targets);
    this.#ids.add(about.messageId);
    evictOldest(this.#ids, MAX_IDS);
  }

  find(node: string, operation: number): OperationRecord | undefined {
    return this.#records.get(keyOf(node, operation));
  }

  /** All records, including those from which no operation is resumed. */
  get all(): readonly OperationRecord[] {
    return [...this.#records.values()];
  }

  /** Whether an operation with this `operationId` could be resumed from a record. */
  hasId(id: string): boolean {
    return this.all.some((record) => {
      if (record.about === undefined) return false;
      record.id ??= operationIdOf(
        (this.#wire.decodeBytes(record.payload) as [unknown, OperationFacts])[1],
      );
      return record.id === id;
    });
  }

  /** Whether another node has reported an operation with this id. */
  wasReported(messageId: string): boolean {
    return this.#ids.has(messageId);
  }

  over(node: string, operation: number): void {
    this.#records.delete(keyOf(node, operation));
  }

  /** Remembers that an operation of any node has ended. `operation` is that node's number for it. */
  noteEnd(messageId: string, operation: number, end: OperationEnd): void {
    setNewest(this.#ends, keyOf(messageId, operation), end, MAX_IDS);
  }

  /** See {@link noteEnd}; undefined if this node knows of no end. */
  endOf(messageId: string, operation: number): OperationEnd | undefined {
    return this.#ends.get(keyOf(messageId, operation));
  }

  /** Returns all records. No operation is resumed from one of them until its node has described it again. */
  invalidateAll(): readonly OperationRecord[] {
    for (const record of this.#records.values()) {
      record.about = undefined;
      record.targets.length = 0;
    }
    return this.all;
  }

  /** Transfers an operation to another coordinating node, under that node's number. */
  pass(from: string, operation: number, node: string, number: number): OperationRecord | undefined {
    const record = this.find(from, operation);
    if (record === undefined) return undefined;
    this.over(from, operation);
    record.node = node;
    record.operation = number;
    this.#records.set(keyOf(node, number), record);
    return record;
  }

  /** The numbers of a node's unfinished operations. */
  of(node: string): readonly number[] {
    return [...this.#records.values()]
      .filter((record) => record.node === node && record.about !== undefined)
      .map(({ operation }) => operation);
  }

  known(node: string, operation: number, nowMs: number): KnownOperation | undefined {
    const record = this.find(node, operation);
    if (record?.about === undefined) return undefined;
    const { plan, payload, about, targets, gathers, isOpen } = record;
    const { createdMs, arrivalMs, closeMs, deadlineMs, readyBy, priority, flags } = plan;
    const { kind, windowMs, thresholds, next, leftOut } = about;
    const numbers = { createdMs, arrivalMs, closeMs, deadlineMs, readyBy, priority, flags };
    return {
      nowMs,
      about,
      gather: {
        ...numbers,
        kind,
        windowMs,
        thresholds,
        threshold: isOpen ? 0 : 1,
        payload,
        ...(leftOut !== undefined && { leftOut }),
        ...(next !== undefined && { next }),
      },
      whom: targets,
      parts: gathers.flatMap(({ shares }) =>
        [...shares.values()].map(({ sector, maps, final }) => {
          return [sector, bytesOf(maps), final] as const;
        }),
      ),
    };
  }

  /** Records the outcomes of an operation from a lost node's journal, or from a sector that moves. */
  learn(messageId: string, outcomes: AgentOutcomes): void {
    const known = [...(this.#outcomes.get(messageId) ?? [])];
    // A journal that is read later may be the older one, and must not undo an act.
    const acted = known.filter(([, outcome]) => outcome === 1);
    this.#outcomes.set(messageId, new Map([...known, ...outcomes, ...acted]));
    evictOldest(this.#outcomes, MAX_IDS);
  }

  /**
   * Marks in `share`, one sector's part of an operation, the agents that had finished according to the previous host's
   * journal. `holds` says whether READY agents wait until T before they act. A retry asks failed and skipped agents again.
   */
  recall(messageId: string, share: SectorShare, holds: boolean, isRetry = false): void {
    const { agents } = share;
    const from = share.sector * agents;
    for (const [agent, outcome] of this.#outcomes.get(messageId) ?? []) {
      const bit = agent - from;
      if (bit < 0 || bit >= agents || !share.addresses(bit)) continue;
      if (isRetry && (outcome === 0 || outcome === SKIPPED)) continue;
      share.note(outcome === SKIPPED ? ProgressMap.SKIPPED : ProgressMap.DONE, bit);
      if (outcome === -1) share.note(ProgressMap.CONFLICT, bit);
      else if (outcome === 0) share.note(ProgressMap.FAILED, bit);
      else if (outcome === 1 && holds) share.note(ProgressMap.ACTED, bit);
    }
  }
}

/** The outcomes of the agents that are done in a sector's part: the inverse of {@link OperationRecords.recall}. */
export function outcomesOf(share: SectorShare, holds: boolean): [number, number][] {
  return [...share.bits()]
    .filter((bit) => share.has(ProgressMap.DONE, bit))
    .map((bit) => {
      const state = share.stateOf(bit);
      const isHeld = state === 1 && holds && !share.has(ProgressMap.ACTED, bit);
      return [share.sector * share.agents + bit, isHeld ? HELD : state];
    });
}

function keyOf(scope: string, operation: number): string {
  return `${scope} ${operation}`;
}

export function bytesOf(words: Int32Array): Uint8Array {
  return new Uint8Array(words.buffer, words.byteOffset, words.byteLength).slice();
}

export function wordsOf(bytes: Uint8Array): Int32Array {
  return new Int32Array(bytes.slice().buffer, 0, bytes.length >>> 2);
}
