import type { Lanes } from "../../../mailbox/lanes.ts";
import type { Clock } from "../../api/actor/ports.ts";
import { type PlacedChild, placeIndices } from "../../coordination/topology/placement.ts";
import type { Topology } from "../../coordination/topology/topology.ts";
import { type GuardedReader, LaneGuard } from "./lane-guard.ts";
import { LaneSigner } from "./lane-signer.ts";
import { TokenChecks } from "./token-checks.ts";
import { type Session, TrustMemory, type TrustPlan } from "./trust-plan.ts";

/** What {@link ThreadTrust} needs to know about its thread. */
export interface TrustedThread {
  readonly thread: number;
  readonly threads: number;
  readonly topology: Topology;
  readonly lanes: Lanes;
  /** Gives the date for certificates. Without it, the mesh clock counts as the date. */
  readonly clock?: Clock;
  /** As in the mesh's plan. */
  readonly children?: readonly PlacedChild[] | undefined;
}

/** One thread's side of trust: signs and verifies the lanes that the trust level names, and checks tokens. */
export class ThreadTrust {
  /** Whether every batch that this thread publishes is signed. */
  readonly signs: boolean;
  readonly #signer: LaneSigner;
  /** By incoming lane; undefined where nothing is verified. */
  readonly guards: readonly (LaneGuard | undefined)[];
  readonly tokens: TokenChecks;
  readonly #memory: TrustMemory;
  readonly #thread: number;

  constructor(plan: TrustPlan, session: Session, at: TrustedThread) {
    const { thread, threads, topology, lanes, children } = at;
    const memory = new TrustMemory(plan.memory, threads, topology.rows);
    this.#memory = memory;
    this.#thread = thread;
    this.tokens = new TokenChecks(plan, memory);
    const isSigned = (source: number): boolean =>
      plan.level === "all" || (plan.level === "boundary" && source === 0);
    this.signs = isSigned(thread);
    this.#signer = new LaneSigner(plan, memory, thread, session);
    if (this.signs) lanes.signer = this.#signer;
    else lanes.observe(this.#signer);
    // Computed locally, because the placement in shared memory lists only the agents now on this node and any thread
    // could write it. A sector that arrives from another node always runs on the same thread.
    let placement: Uint8Array | undefined;
    this.guards = lanes.incoming.map((lane) => {
      if (!isSigned(lane.id >>> 1)) return undefined;
      placement ??= placeIndices(topology, threads - 1, children);
      return new LaneGuard(plan, memory, lane, thread, placement, at.clock);
    });
  }

  /** Creates a thread's trust; undefined if trust is off. Throws RangeError if trust is on but there is no session. */
  static of(
    plan: TrustPlan | undefined,
    session: Session | undefined,
    at: TrustedThread,
  ): ThreadTrust | undefined {
    if (plan === undefined) return undefined;
    if (session !== undefined) return new ThreadTrust(plan, session, at);
    throw new RangeError("session: required when trust is enabled, got none");
  }

  /** Switches to a new session key. */
  renew(session: Session): void {
    this.#signer.renew(session);
  }

  /** Whether a message that an agent sent at `sentMs` (since 1970) is void: the agent is revoked, or was later. */
  isVoid(row: number, sentMs: number): boolean {
    return this.#memory.isVoid(row, sentMs);
  }

  /** Counts a rejected message from or to a revoked agent on this thread. */
  refusedRevoked(): void {
    this.#memory.count(this.#thread, "revoked");
  }

  /** Resumes a lane that a predecessor read up to `accepted`. */
  resume(lane: number, accepted: number, nowMs: number, reader: GuardedReader): void {
    this.guards[lane]?.resume(accepted, nowMs, reader);
  }
}
