import { digestOf, hexOf } from "../../actors/sending/shared-payloads.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { Gather, GatherPlan, SectorShare } from "./gather.ts";
import type { ScatterGather } from "./scatter-gather.ts";

/** Maximum number of operations with a corrupted payload that are kept for resending. */
const MAX_REMEMBERED = 32;

/** An operation whose payload was corrupted, and the agents that it has been resent to. */
interface Damaged {
  readonly gather: Gather;
  readonly sent: Map<number, Promise<Resend>>;
}

/**
 * Resends operation payloads that arrived corrupted (HASH_MISMATCH). The payload is encoded again instead of being read
 * from main's custody. If its hash matches the original one, the affected agents get the operation once more, under the
 * same id and with the remaining time.
 *
 * The result that the caller already has still says CONFLICT. A person decides when it is too late, the payload has
 * changed since, or it is corrupted twice.
 */
export class Resends {
  readonly #thread: ThreadContext;
  readonly #gathers: ScatterGather;
  readonly #damaged = new Map<number, Damaged>();
  /** Operation numbers of resends: a payload that is corrupted twice is not sent a third time. */
  readonly #attempts = new Set<number>();

  constructor(thread: ThreadContext, gathers: ScatterGather) {
    this.#thread = thread;
    this.#gathers = gathers;
  }

  /** Keeps an ended operation if its payload may have to be resent. */
  ended(gather: Gather): void {
    if (gather.conflicts.some(({ detail }) => detail.type === "HASH_MISMATCH"))
      this.#remember(gather);
  }

  /** Resends an operation's payload to `agent`, and to all other agents that have reported it corrupted so far. */
  resend(operation: number, agent: number, promised: string): Promise<Resend> {
    if (this.#attempts.has(operation)) return Promise.resolve({ kind: "damaged-again" });
    const out = this.#gathers.gatherOf(operation);
    const damaged = this.#damaged.get(operation) ?? (out && this.#remember(out));
    if (damaged === undefined || this.#hasLeft(agent, damaged.gather))
      return Promise.resolve({ kind: "forgotten" });
    const known = damaged.sent.get(agent);
    if (known !== undefined) return known;
    const { nowMs } = this.#thread.ports.clock;
    const { payload, facts, deadlineMs } = damaged.gather.plan;
    if (deadlineMs <= nowMs()) return Promise.resolve({ kind: "over" });
    const hash = hexOf(digestOf(this.#thread.codec.encodeBytes([payload, facts])));
    if (hash !== promised.toLowerCase()) return Promise.resolve({ kind: "changed", hash });
    return this.#send(damaged, agent, nowMs());
  }

  #hasLeft(agent: number, { departures }: Gather): boolean {
    return this.#thread.departures.hasLeftSince(agent, departures);
  }

  #remember(gather: Gather): Damaged {
    const known = this.#damaged.get(gather.operation);
    if (known !== undefined) return known;
    const damaged: Damaged = { gather, sent: new Map() };
    setNewest(this.#damaged, gather.operation, damaged, MAX_REMEMBERED);
    return damaged;
  }

  #send({ gather, sent }: Damaged, agent: number, nowMs: number): Promise<Resend> {
    const agents = new Set([agent]);
    for (const { agent: other, detail } of gather.conflicts)
      if (detail.type === "HASH_MISMATCH" && !sent.has(other) && !this.#hasLeft(other, gather))
        agents.add(other);
    const shares = this.#gathers.sharesOf(Int32Array.from(agents));
    const operation = this.#gathers.nextOperation();
    if (this.#attempts.size >= MAX_REMEMBERED) this.#attempts.clear();
    this.#attempts.add(operation);
    const ended = new Promise<void>((resolve) => {
      this.#gathers.scatter(operation, replanned(gather, nowMs), shares, {
        onEnd: () => resolve(),
      });
    });
    const { agentsPerSector } = this.#thread.view.topology;
    for (const each of agents) {
      const sector = Math.floor(each / agentsPerSector);
      const share = shares.get(sector) as SectorShare;
      const bit = each - sector * agentsPerSector;
      sent.set(
        each,
        ended.then(() => ({ kind: "sent", state: share.stateOf(bit), agents: agents.size })),
      );
    }
    return sent.get(agent) as Promise<Resend>;
  }
}

/** The plan for a resend: the original T if it is still ahead, otherwise immediately. */
function replanned({ plan }: Gather, nowMs: number): GatherPlan {
  return {
    ...plan,
    // Not marked as a retry, or the agents' CONFLICT over the corrupted payload would count as their outcome.
    root: undefined,
    createdMs: nowMs,
    arrivalMs: plan.arrivalMs > nowMs ? plan.arrivalMs : 0,
    flags: plan.flags & ~(OperationFlag.WAVE | OperationFlag.JOURNALED),
    threshold: 0,
  };
}

/** The result of resending an operation's payload. */
export type Resend =
  /** It was sent. `state` is the agent's outcome: READY, CONFLICT, or unknown at the deadline. */
  | { readonly kind: "sent"; readonly state: -1 | 0 | 1; readonly agents: number }
  /** The payload now has a different hash. */
  | { readonly kind: "changed"; readonly hash: string }
  /** The operation has expired, is no longer known, or was already resent once. */
  | { readonly kind: "over" | "forgotten" | "damaged-again" };
