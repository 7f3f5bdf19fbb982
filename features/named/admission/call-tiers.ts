import { takesCalls } from "../../../actors/sending/call-targets.ts";
import type { ThreadView } from "../../../actors/thread/memory.ts";
import { coordinatorOf, isNamedRow } from "../../../base/coordination/topology/topology.ts";
import { FrameFlag, FrameKind } from "../../../mailbox/frame.ts";
import * as Frame from "../../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../../mailbox/layout.ts";

/** Tells main that the tier of an agent which awaits another node has risen. */
export interface RaisedTiers {
  readonly type: "raised tiers";
}

/**
 * The tiers of agents: how far their calls may use a `RowReserve`. An agent inherits the tier of each agent that awaits
 * it, directly or through others, as in priority inheritance. Otherwise an agent in a reserved row could await a busy
 * one, whose own call waits for that very row.
 */
export class CallTiers {
  readonly #view: ThreadView;
  /** See `NameTable.tiers`. */
  readonly #tiers: Uint8Array;
  readonly #onRemote: () => void;

  /** `onRemote` is called when the tier of a call to another node has risen. */
  constructor(view: ThreadView, tiers: Uint8Array, onRemote: () => void) {
    this.#view = view;
    this.#tiers = tiers;
    this.#onRemote = onRemote;
  }

  of(row: number): number {
    return this.#tiers[row];
  }

  /** For an agent that nobody awaits. */
  set(row: number, tier: number): void {
    this.#tiers[row] = tier;
  }

  /** The tier of the agent, on any node, that awaits the call in `slot`; −1 if no agent does. */
  ofCaller(slot: number): number {
    const { words, doubles } = this.#view.custody;
    const at = slot + SLOT_FRAME;
    // Only a local agent's ask has an edge in the wait graph.
    if (Frame.hash(words, at) <= 0)
      return carriesTier(words, at) ? Frame.release(doubles, at) - 1 : -1;
    const source = Frame.source(words, at);
    return isNamedRow(this.#view.topology, source) ? Atomics.load(this.#tiers, source) : 0;
  }

  /** Raises the agent in `row`, and all that it awaits, to at least `tier`. */
  inherit(row: number, tier: number): void {
    if (tier <= 0 || !this.#raise(row, tier)) return;
    const { waits, topology, placement } = this.#view;
    let awaited: number[];
    // Search again after a raise: another thread may just have passed on the earlier tier.
    do awaited = [...waits.awaitedBy(row)];
    while (awaited.filter((it) => isNamedRow(topology, it) && this.#raise(it, tier)).length > 0);
    // A call without a row is still addressed to its sector's coordinator.
    const coordinators = awaited.filter((target) => takesCalls(topology, target));
    for (const target of coordinators) Atomics.store(this.#tiers, target, 1);
    if (coordinators.some((target) => placement[target] === 0)) this.#onRemote();
  }

  /** Whether the tier of a call that waits for one of the sector's rows may have risen since this was last asked. */
  takeRaised(sector: number): boolean {
    return Atomics.exchange(this.#tiers, coordinatorOf(this.#view.topology, sector), 0) === 1;
  }

  #raise(row: number, tier: number): boolean {
    for (let seen = this.#tiers[row]; seen < tier; seen = this.#tiers[row])
      if (Atomics.compareExchange(this.#tiers, row, seen, tier) === seen) return true;
    return false;
  }
}

/**
 * The tier of the local agent that awaits the call in `slot`, which leaves for another node; −1 for any other message.
 * The call carries that tier plus 1 in its `release` field.
 */
export function outboundTierOf({ custody, topology, names }: ThreadView, slot: number): number {
  const { words } = custody;
  const at = slot + SLOT_FRAME;
  const source = Frame.source(words, at);
  const isAgentsCall =
    isNamedRow(topology, source) && takesCalls(topology, Frame.target(words, at));
  return names !== undefined && isAgentsCall && carriesTier(words, at) ? names.tiers[source] : -1;
}

function carriesTier(words: Int32Array, at: number): boolean {
  return Frame.kind(words, at) === FrameKind.ASK && !Frame.has(words, at, FrameFlag.NUMBER);
}
