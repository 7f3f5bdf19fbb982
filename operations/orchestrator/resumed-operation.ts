import type { OperationFacts } from "../../actors/sending/shared-payloads.ts";
import type { CutGather } from "../../base/api/mesh/cut.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { aheadMsOf, OperationFlag } from "../../mailbox/operation-frame.ts";
import type { PayloadCodec } from "../../mailbox/values/payload.ts";
import type { Gather, GatherPlan, SectorShare } from "./gather.ts";
import type { GatherAbout } from "./gather-ports.ts";
import type { Attempt } from "./operation-attempt.ts";
import { planGather } from "./operation-plan.ts";

/** Serializes a running operation for a cut. `payload` is the encoded bytes that its sectors read. */
export function carriedGather(
  gather: Gather,
  about: GatherAbout,
  isOpen: boolean,
  payload: Uint8Array,
): CutGather {
  const { plan, operation } = gather;
  const { createdMs, arrivalMs, closeMs, deadlineMs, readyBy, priority, root } = plan;
  return {
    ...about,
    operation,
    ...(root !== undefined && { root }),
    createdMs,
    arrivalMs,
    closeMs,
    deadlineMs,
    readyBy,
    priority,
    // The process that resumes it has a different journal, or none.
    flags: plan.flags & ~OperationFlag.JOURNALED,
    threshold: isOpen ? 0 : plan.threshold,
    payload,
    shares: [...gather.shares.values()].map(({ sector, map, maps, final, sent }) => ({
      sector,
      map: [...map],
      maps: [...maps],
      final,
      sent,
    })),
  };
}

/** Rebuilds the plan and the attempt of an operation that another process started, with all times later by `shiftMs`. */
export function readCarried(
  carried: CutGather,
  shares: ReadonlyMap<number, SectorShare>,
  codec: PayloadCodec,
  capabilityBits: (names: readonly string[]) => readonly [low: number, high: number],
  shiftMs: number,
): { readonly attempt: Attempt; readonly plan: GatherPlan } {
  const { root, readyBy, priority, flags, threshold, leftOut } = carried;
  const { kind, windowMs, thresholds, next } = carried;
  const [payload, facts] = codec.decodeBytes(carried.payload) as [unknown, OperationFacts];
  const [requiresLow, requiresHigh] = capabilityBits(facts.requiresCapabilities);
  const later = (ms: number): number => (ms === 0 ? 0 : ms + shiftMs);
  const plan: GatherPlan = {
    payload,
    facts,
    root,
    createdMs: later(carried.createdMs),
    arrivalMs: later(carried.arrivalMs),
    closeMs: later(carried.closeMs),
    deadlineMs: later(carried.deadlineMs),
    readyBy,
    priority,
    flags,
    threshold,
    requiresLow,
    requiresHigh,
    ...defined({ leftOut }),
  };
  const agents: number[] = [];
  for (const share of shares.values())
    for (const bit of share.bits()) agents.push(share.sector * share.agents + bit);
  const timeoutMs = Math.max(0, plan.deadlineMs - plan.createdMs);
  const answers = (flags & OperationFlag.ANSWERS) !== 0;
  // It has the settings that judge the result, and what `resume` retries.
  const attempt: Attempt = {
    plan: {
      payload,
      verb: facts.verb,
      at: plan.arrivalMs === 0 ? { kind: "now" } : { kind: "time", atMs: plan.arrivalMs },
      readyBy,
      hold: (flags & OperationFlag.HOLD) !== 0,
      ...(aheadMsOf(flags) > 0 && { aheadMs: aheadMsOf(flags) }),
      idempotent: (flags & OperationFlag.HEDGE) !== 0,
      priority: priority as 0 | 1 | 2 | 3,
      ttlMs: facts.ttlMs,
      weight: facts.payloadWeight,
      requiresCapabilities: facts.requiresCapabilities,
      correlationId: facts.correlationId,
      causationId: facts.causationId,
      trinaryExpectation: facts.trinaryExpectation,
      ...defined({ request: facts.request }),
    },
    settings: { ...planGather({ windowMs, answers }, 1, timeoutMs), thresholds },
    agents: Int32Array.from(agents),
    shut: new Int32Array(0),
    kind,
    isWave: threshold > 0,
    ...(next !== undefined && { next }),
    ...(root !== undefined && { root: { operation: root, messageId: facts.messageId } }),
  };
  return { attempt, plan };
}
