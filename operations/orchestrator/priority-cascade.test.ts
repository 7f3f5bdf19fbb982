import { describe, expect, test } from "vitest";
import { MeshError } from "../../base/api/actor/errors.ts";
import { createRegistry, registryBytes } from "../../base/coordination/registry/registry.ts";
import { impedanceClassIndex } from "../../base/coordination/topology/impedance-class.ts";
import { conclude, type Ended } from "./ended.ts";
import { type Attempt, attemptOf, journaledOf } from "./operation-attempt.ts";
import { planGather, planOperation } from "./operation-plan.ts";
import { cascadeByClass, wholeAfter } from "./priority-cascade.ts";

const registry = createRegistry(new ArrayBuffer(registryBytes(2)), 2);
registry.class.set((["CLASS_D_GPU", "CLASS_A_EDGE"] as const).map(impedanceClassIndex));
const agents = Int32Array.of(0, 1);
const score = (): void => {};
const gather = { plan: { arrivalMs: 1_000 } };
const selector = { withCapabilities: () => agents };

test("a class that has not started when its process ends keeps its timeout and quorum", async () => {
  const attempts: Attempt[] = [];
  const run = async (attempt: Attempt): Promise<Ended> => {
    attempts.push(attempt);
    return { outcome: { status: "SUCCESS" }, gather, score } as unknown as Ended;
  };
  const operation = { payload: 1, at: "earliest-quorum", ttlMs: 9_000 } as const;
  const whole: Attempt = {
    plan: planOperation(operation, 0),
    settings: planGather({ timeoutMs: 8_000, quorum: 0.5 }, 0.95),
    agents,
    shut: new Int32Array(0),
    kind: "cascade",
    isWave: false,
    turn: { expiresMs: 9_000 },
  };
  await cascadeByClass(whole, registry, run);
  const [first, second] = attempts.splice(0);
  // As stored in the journal, read 10 ms before the first class finishes.
  const plan = { facts: { messageId: "1" }, arrivalMs: 1_000, deadlineMs: 1_500 };
  const journaled = journaledOf(first, 7, plan as Parameters<typeof journaledOf>[2]);
  const again = attemptOf(journaled, 1_490);
  expect(again.settings.timeoutMs).toBe(10);
  if (again.next === undefined) throw new Error("expected classes to come");
  const rest = wholeAfter(again, again.next, selector);
  await cascadeByClass(rest, registry, run, again.next.from);
  const { plan: planned, agents: targets, turn } = second;
  const { ttlMs: _, ...replanned } = planned;
  const { timeoutMs, thresholds } = second.settings;
  expect(thresholds.requiredReadyRate).toBe(0.5);
  expect(attempts).toMatchObject([
    { plan: replanned, settings: { timeoutMs, thresholds }, agents: targets, turn },
  ]);
});

describe("a class that cannot be READY in time", () => {
  const nobody = new MeshError("MESH_NOBODY_IN_TIME", "at: none");
  const whole: Attempt = {
    plan: planOperation({ payload: 1, at: 1_000 }, 0),
    settings: planGather({}, 0.95),
    agents,
    shut: new Int32Array(0),
    kind: "cascade",
    isWave: false,
  };
  const outcome = { status: "PARTIAL" };

  test("is degraded, and the next class runs with the same T", async () => {
    const times: unknown[] = [];
    const run = async ({ plan }: Attempt): Promise<Ended> => {
      times.push(plan.at);
      const why = times.length === 1 ? nobody : undefined;
      return { outcome, gather, nobody: why, score } as unknown as Ended;
    };
    const { phases } = await cascadeByClass(whole, registry, run);
    expect(phases.map(({ degraded }) => degraded)).toEqual([true, true]);
    expect(times).toEqual([whole.plan.at, whole.plan.at]);
  });

  test("rejects the cascade when no other class can be either", async () => {
    const run = async (): Promise<Ended> => ({ outcome, gather, nobody }) as Ended;
    const { ended } = await cascadeByClass(whole, registry, run);
    expect(() => conclude(ended)).toThrow(nobody);
    // Human agents are asked alongside the classes, and their answers must still be collected.
    expect(conclude(ended, true)).toBe(ended);
  });
});
