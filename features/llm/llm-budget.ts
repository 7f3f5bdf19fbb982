/**
 * LLM budgets in memory shared by all threads: one for the mesh, one per sector and one per cluster. A call reserves
 * its maximum cost from all three before it is sent, and refunds the unused part afterwards. Budgets start empty. Main
 * funds them with the full limit, or with this node's share of it (`budget-shares.ts`).
 *
 * Layout, in 64-bit words:
 * - Purses (balances), one for money and one for tokens, for the mesh, each sector, then each cluster. Each has the
 *   words free, spent, elsewhere and wanted.
 * - `CALLS` slots per thread. Each has the cluster + 1 (0 if unused), the money reserved and the tokens reserved.
 *
 * Money is in billionths of a dollar, because a token can cost less than a millionth. The reservations of a dead thread
 * count as spent, because they may have been billed.
 */
import { clusterAddress, sectorAddress } from "../../base/coordination/topology/address.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";

/** By tier, the spending limit of each of its members. An absent field is unlimited. */
export type Limits = { readonly [Tier in "mesh" | "sector" | "cluster"]?: Limit | undefined };
type Limit = { readonly [Kind in keyof Amount]?: number | undefined };

/** Money and tokens. */
export interface Amount {
  readonly nanoUsd: number;
  readonly tokens: number;
}

/** Maximum concurrent calls per thread. */
export const CALLS = 4096;

/** Money and tokens. */
const KINDS = 2;
const PURSE_WORDS = 4;
const CALL_WORDS = 3;
/** Word offsets in a purse. The free amount is a single word, so that it can be updated atomically. */
const FREE = 0;
const SPENT = 1;
const ELSEWHERE = 2;
const WANTED = 3;
/** Word offsets in a call slot. The reserved money is followed by the reserved tokens. */
const CALL_CLUSTER = 0;
const CALL_HELD = 1;

/** Why a call has to wait, or cannot be made. */
export interface Refusal {
  /** The budget's address (`mesh`, `sector-3`, `sector-3/cluster-2`), or `calls` if the thread has no free slot. */
  readonly node: string;
  /** Waiting cannot help, because too much has already been spent. */
  readonly final: boolean;
  readonly left: Amount;
}

/** Bytes of shared memory for the budgets of a mesh. */
export function budgetBytes(topology: Topology, threads: number): number {
  return (pursesOf(topology) * PURSE_WORDS + threads * CALLS * CALL_WORDS) * 8;
}

function pursesOf({ sectors, clustersPerSector }: Topology): number {
  return (1 + sectors + sectors * clustersPerSector) * KINDS;
}

/** One thread's view of the budgets. */
export class BudgetTree {
  readonly #words: BigInt64Array;
  readonly #topology: Topology;
  /** The money and token limits of each tier. */
  readonly #limits: readonly (number | undefined)[];
  readonly #firstCall: number;
  /** Number of purses. Order: mesh, sectors, clusters; for each, money then tokens. */
  readonly purses: number;
  /** Where the search for a free call slot begins. */
  #nextCall = 0;

  /** Attaches to the shared memory. Reservations of an earlier incarnation of `thread` become spent. */
  constructor(
    memory: SharedArrayBuffer,
    offset: number,
    topology: Topology,
    limits: Limits,
    thread: number,
  ) {
    this.#words = new BigInt64Array(memory, offset);
    this.#topology = topology;
    this.#limits = [limits.mesh, limits.sector, limits.cluster].flatMap((limit) => {
      return [limit?.nanoUsd, limit?.tokens];
    });
    this.purses = pursesOf(topology);
    this.#firstCall = this.purses * PURSE_WORDS + thread * CALLS * CALL_WORDS;
    for (let call = 0; call < CALLS; call++) {
      const held = this.#heldBy(call);
      if (held !== undefined) this.settle(call, held);
    }
  }

  /** Reserves a call's maximum cost from the budgets of the agent's cluster, its sector and the mesh; all or none. */
  reserve(agent: number, most: Amount): { readonly call: number } | { readonly refusal: Refusal } {
    const call = this.#freeCall();
    if (call < 0) {
      const none = { nanoUsd: 0, tokens: 0 };
      return { refusal: { node: "calls", final: false, left: none } };
    }
    const cluster = Math.floor(agent / this.#topology.agentsPerCluster);
    const amounts = [toUnits(most.nanoUsd), toUnits(most.tokens)];
    const purses = this.#pursesOf(cluster);
    for (let i = 0; i < purses.length; i++) {
      if (this.#take(purses[i], amounts[i % KINDS])) continue;
      for (let taken = i - 1; taken >= 0; taken--) this.#add(purses[taken], amounts[taken % KINDS]);
      for (let j = 0; j < purses.length; j++) this.#want(purses[j], amounts[j % KINDS]);
      return { refusal: this.#refusal(Math.floor(i / KINDS), cluster, most) };
    }
    const at = this.#firstCall + call * CALL_WORDS;
    this.#words[at + CALL_HELD] = amounts[0];
    this.#words[at + CALL_HELD + 1] = amounts[1];
    // Written last, because the cluster word marks the slot as in use.
    Atomics.store(this.#words, at + CALL_CLUSTER, BigInt(cluster + 1));
    return { call };
  }

  /** Ends a call that cost `actual`, and frees the rest of its reservation. */
  settle(call: number, actual: Amount): void {
    const at = this.#firstCall + call * CALL_WORDS;
    const cluster = Number(this.#words[at + CALL_CLUSTER]) - 1;
    const actuals = [toUnits(actual.nanoUsd), toUnits(actual.tokens)];
    this.#pursesOf(cluster).forEach((purse, i) => {
      const kind = i % KINDS;
      Atomics.add(this.#words, purse * PURSE_WORDS + SPENT, actuals[kind]);
      this.#add(purse, this.#words[at + CALL_HELD + kind] - actuals[kind]);
    });
    Atomics.store(this.#words, at + CALL_CLUSTER, 0n);
  }

  /** A purse's limit across all nodes; undefined if unlimited. */
  limitOf(purse: number): number | undefined {
    const { sectors } = this.#topology;
    const place = Math.floor(purse / KINDS);
    const tier = place === 0 ? 0 : place <= sectors ? 1 : 2;
    return this.#limits[tier * KINDS + (purse % KINDS)];
  }

  /** The amount available to calls. Negative only after a call exceeded its reservation. */
  freeIn(purse: number): number {
    return this.#read(purse, FREE);
  }

  /** The amount spent by this process. */
  spentFrom(purse: number): number {
    return this.#read(purse, SPENT);
  }

  /** Adds funds to a purse. */
  put(purse: number, amount: number): void {
    this.#add(purse, BigInt(Math.floor(amount)));
  }

  /** Withdraws the whole free amount if it still equals `free`. Returns whether it did. */
  takeBack(purse: number, free: number): boolean {
    const was = BigInt(free);
    return Atomics.compareExchange(this.#words, purse * PURSE_WORDS + FREE, was, 0n) === was;
  }

  /** Returns and clears the largest amount that a call failed to reserve. */
  takeWanted(purse: number): number {
    return Number(Atomics.exchange(this.#words, purse * PURSE_WORDS + WANTED, 0n));
  }

  /** Records how much the other nodes have spent from a purse. */
  setElsewhere(purse: number, amount: number): void {
    Atomics.store(this.#words, purse * PURSE_WORDS + ELSEWHERE, toUnits(amount));
  }

  #read(purse: number, word: number): number {
    return Number(Atomics.load(this.#words, purse * PURSE_WORDS + word));
  }

  #take(purse: number, amount: bigint): boolean {
    if (this.limitOf(purse) === undefined) return true;
    const word = purse * PURSE_WORDS + FREE;
    for (;;) {
      const free = Atomics.load(this.#words, word);
      if (free < amount) return false;
      if (Atomics.compareExchange(this.#words, word, free, free - amount) === free) return true;
    }
  }

  #add(purse: number, amount: bigint): void {
    if (this.limitOf(purse) !== undefined)
      Atomics.add(this.#words, purse * PURSE_WORDS + FREE, amount);
  }

  #want(purse: number, amount: bigint): void {
    const word = purse * PURSE_WORDS + WANTED;
    // A race may lose one of two concurrent requests. That call retries.
    if (Atomics.load(this.#words, word) < amount) Atomics.store(this.#words, word, amount);
  }

  /** The purses of the mesh, the sector and the cluster. */
  #pursesOf(cluster: number): readonly number[] {
    return [0, 1, 2].flatMap((tier) => {
      const first = this.#placeOf(tier, cluster) * KINDS;
      return [first, first + 1];
    });
  }

  #placeOf(tier: number, cluster: number): number {
    const { sectors, clustersPerSector } = this.#topology;
    if (tier === 0) return 0;
    return 1 + (tier === 1 ? Math.floor(cluster / clustersPerSector) : sectors + cluster);
  }

  #refusal(tier: number, cluster: number, most: Amount): Refusal {
    const sector = Math.floor(cluster / this.#topology.clustersPerSector);
    const names = ["mesh", sectorAddress(sector), clusterAddress(this.#topology, cluster)];
    const first = this.#placeOf(tier, cluster) * KINDS;
    const [nanoUsd, tokens] = [first, first + 1].map(
      (purse) => this.limitOf(purse) ?? Number.POSITIVE_INFINITY,
    );
    const used = (purse: number): number => this.spentFrom(purse) + this.#read(purse, ELSEWHERE);
    const left = { nanoUsd: nanoUsd - used(first), tokens: tokens - used(first + 1) };
    const final = most.nanoUsd > left.nanoUsd || most.tokens > left.tokens;
    return { node: names[tier], final, left };
  }

  #freeCall(): number {
    for (let tried = 0; tried < CALLS; tried++) {
      const call = this.#nextCall;
      if (this.#words[this.#firstCall + call * CALL_WORDS + CALL_CLUSTER] === 0n) return call;
      this.#nextCall = (call + 1) % CALLS;
    }
    return -1;
  }

  #heldBy(call: number): Amount | undefined {
    const at = this.#firstCall + call * CALL_WORDS;
    if (this.#words[at + CALL_CLUSTER] === 0n) return undefined;
    return {
      nanoUsd: Number(this.#words[at + CALL_HELD]),
      tokens: Number(this.#words[at + CALL_HELD + 1]),
    };
  }
}

/** Rounds up to whole units. */
function toUnits(amount: number): bigint {
  return BigInt(Math.ceil(amount));
}
