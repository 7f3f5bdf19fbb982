import { HELD } from "../../mailbox/journal-entry.ts";
import { ProgressMap } from "../../supervisors/sector-coordinator.ts";
import type { CutGather } from "../api/cut.ts";
import type { Gather, SectorShare } from "../operations/gather.ts";
import type { SentAbout, SentPlan, WhomTuple } from "./node-message.ts";

/** Operations of others that are remembered by their ids, and those of lost nodes with how their agents ended. */
const MAX_IDS = 4_096;

/** An operation that another node has begun, as this one knows it: enough for any node to go on with it. */
export interface OperationRecord {
  /** Who looks after it, and its number there: another node when that one is lost. */
  node: string;
  operation: number;
  readonly plan: SentPlan;
  /** What its agents get, encoded. */
  readonly payload: Uint8Array;
  /** Both come right behind the plan. */
  about?: SentAbout;
  readonly whom: WhomTuple[];
  /** Its parts at sectors of this node. */
  readonly gathers: Gather[];
  /** Enough sectors have confirmed. */
  isOpen: boolean;
}

/** What one node knows of an operation whose beginner is lost. Times are ms of its own clock. */
export interface KnownOperation {
  readonly nowMs: number;
  readonly gather: Omit<CutGather, "operation" | "shares">;
  readonly about: SentAbout;
  /** All sectors that it is for. */
  readonly whom: readonly WhomTuple[];
  /** How the parts stand that this node has, or had. */
  readonly parts: readonly (readonly [sector: number, maps: Uint8Array, final: boolean])[];
}

/** The operations that other nodes have begun, until those say that they are over. */
export class OperationRecords {
  readonly #records = new Map<string, OperationRecord>();
  readonly #ids = new Set<string>();
  /** Of lost nodes' agents, by the id of the operation: what their journal says of each. */
  readonly #outcomes = new Map<string, ReadonlyMap<number, number>>();

  keep(node: string, operation: number, plan: SentPlan, payload: Uint8Array): OperationRecord {
    const known = this.#records.get(keyOf(node, operation));
    if (known !== undefined) return known;
    const isOpen = !plan.gated;
    const record = { node, operation, plan, payload, whom: [], gathers: [], isOpen };
    this.#records.set(keyOf(node, operation), record);
    return record;
  }

  describe(node: string, operation: number, about: SentAbout, whom: readonly WhomTuple[]): void {
    const record = this.find(node, operation);
    if (record === undefined) return;
    record.about = about;
    record.whom.push(...whom);
    this.#ids.add(about.messageId);
    forgetOldest(this.#ids);
  }

  find(node: string, operation: number): OperationRecord | undefined {
    return this.#records.get(keyOf(node, operation));
  }

  /** Whether another node has told of an operation of this id. */
  had(messageId: string): boolean {
    return this.#ids.has(messageId);
  }

  over(node: string, operation: number): void {
    this.#records.delete(keyOf(node, operation));
  }

  /** Another node looks after it from now on, under a number of its own. */
  pass(from: string, operation: number, node: string, number: number): OperationRecord | undefined {
    const record = this.find(from, operation);
    if (record === undefined) return undefined;
    this.over(from, operation);
    record.node = node;
    record.operation = number;
    this.#records.set(keyOf(node, number), record);
    return record;
  }

  /** Numbers of the operations that a node has begun and not ended. */
  of(node: string): readonly number[] {
    return [...this.#records.values()]
      .filter((record) => record.node === node && record.about !== undefined)
      .map(({ operation }) => operation);
  }

  known(node: string, operation: number, nowMs: number): KnownOperation | undefined {
    const record = this.find(node, operation);
    if (record?.about === undefined) return undefined;
    const { plan, payload, about, whom, gathers, isOpen } = record;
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
      whom,
      parts: gathers.flatMap(({ shares }) =>
        [...shares.values()].map(({ sector, maps, final }) => {
          return [sector, bytesOf(maps), final] as const;
        }),
      ),
    };
  }

  /** Learns from the journal of a lost node how its agents ended an operation. */
  learn(messageId: string, outcomes: ReadonlyMap<number, number>): void {
    this.#outcomes.set(messageId, outcomes);
    forgetOldest(this.#outcomes);
  }

  /** Notes in a share who had ended by the journal of the node that had the sector before. */
  recall(messageId: string, share: SectorShare, holds: boolean): void {
    const { agents } = share;
    const from = share.sector * agents;
    for (const [agent, outcome] of this.#outcomes.get(messageId) ?? []) {
      const bit = agent - from;
      if (bit < 0 || bit >= agents || !share.addresses(bit)) continue;
      share.note(ProgressMap.DONE, bit);
      if (outcome === -1) share.note(ProgressMap.CONFLICT, bit);
      else if (outcome === 0) share.note(ProgressMap.FAILED, bit);
      else if (outcome !== HELD && holds) share.note(ProgressMap.ACTED, bit);
    }
  }
}

function keyOf(node: string, operation: number): string {
  return `${node} ${operation}`;
}

function forgetOldest(known: Set<string> | Map<string, unknown>): void {
  if (known.size <= MAX_IDS) return;
  const [oldest] = known.keys();
  known.delete(oldest);
}

export function bytesOf(words: Int32Array): Uint8Array {
  return new Uint8Array(words.buffer, words.byteOffset, words.byteLength).slice();
}

export function wordsOf(bytes: Uint8Array): Int32Array {
  return new Int32Array(bytes.slice().buffer, 0, bytes.length >>> 2);
}
