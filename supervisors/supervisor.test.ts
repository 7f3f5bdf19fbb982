import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type {
  RestartStrategy,
  RestartType,
  SupervisionOptions,
} from "../base/api/mesh/supervision.ts";
import { completeSupervision, type ExitReason } from "./restart.ts";
import { Supervisor } from "./supervisor.ts";

const noJitter = { next: () => 0 };

function supervisorOf(type: RestartType, options: SupervisionOptions = {}, count = 4): Supervisor {
  return new Supervisor(count, type, completeSupervision(options), noJitter);
}

describe("a supervisor", () => {
  test("restarts one for one at once the first time, then after a growing wait", () => {
    const supervisor = supervisorOf("permanent");
    const decisions = [0, 1, 2].map((nowMs) => supervisor.decide(1, "failed", nowMs));
    expect(decisions.map((decision) => decision.delayMs)).toEqual([0, 100, 200]);
    expect(decisions[0]).toEqual({ action: "restart", children: [1], stopFirst: [], delayMs: 0 });
  });

  test("restarts one for all: stops the others in reverse, starts all in order", () => {
    const decision = supervisorOf("permanent", { strategy: "one-for-all" }).decide(1, "failed", 0);
    expect(decision.stopFirst).toEqual([3, 2, 0]);
    expect(decision.children).toEqual([0, 1, 2, 3]);
  });

  test("restarts rest for one: the failed child and those started after it", () => {
    const decision = supervisorOf("permanent", { strategy: "rest-for-one" }).decide(1, "failed", 0);
    expect(decision.stopFirst).toEqual([3, 2]);
    expect(decision.children).toEqual([1, 2, 3]);
  });

  test("does not restart finished or quarantined children along with a sibling", () => {
    const supervisor = supervisorOf("transient", { strategy: "one-for-all" }, 5);
    supervisor.decide(1, "normal", 0);
    supervisor.quarantine(4);
    const decision = supervisor.decide(0, "failed", 1);
    expect(decision.stopFirst).toEqual([3, 2]);
    expect(decision.children).toEqual([0, 2, 3]);
  });

  test("does not restart a transient child that has finished, or any temporary child", () => {
    expect(supervisorOf("transient").decide(0, "normal", 0).action).toBe("stop");
    expect(supervisorOf("temporary").decide(1, "failed", 0).action).toBe("stop");
    expect(supervisorOf("permanent").decide(2, "normal", 0).action).toBe("restart");
  });

  test("quarantines a child that fails too often, and none of its siblings", () => {
    const supervisor = supervisorOf("permanent", {
      intensity: { maxRestarts: 2, withinMs: 1_000 },
    });
    for (const child of [0, 2, 3]) supervisor.decide(child, "failed", 0);
    supervisor.decide(1, "failed", 0);
    supervisor.decide(1, "failed", 1);
    expect(supervisor.decide(1, "failed", 2)).toEqual({
      action: "quarantine",
      children: [1],
      stopFirst: [],
      delayMs: 0,
    });
    expect(supervisor.decide(0, "failed", 3).action).toBe("restart");
  });

  test("never gives up on a child whose failures are far enough apart", () => {
    const supervisor = supervisorOf("permanent", {
      intensity: { maxRestarts: 1, withinMs: 1_000 },
    });
    for (let failure = 0; failure < 100; failure++) {
      const decision = supervisor.decide(1, "failed", failure * 1_000);
      expect([decision.action, decision.delayMs]).toEqual(["restart", 0]);
    }
  });

  test("counts each child's restarts within the window, like a plain list", async () => {
    const failure = fc.tuple(fc.integer({ min: 0, max: 1 }), fc.integer({ min: 0, max: 400 }));
    const failures = fc.array(failure, { maxLength: 60, size: "max" });
    await fc.assert(
      fc.property(failures, fc.integer({ min: 0, max: 6 }), (all, maxRestarts) => {
        const intensity = { maxRestarts, withinMs: 1_000 };
        const supervisor = supervisorOf("permanent", { intensity });
        const times: number[][] = [[], []];
        let nowMs = 0;
        for (const [child, gapMs] of all) {
          nowMs += gapMs;
          const inWindow = times[child].filter((time) => nowMs - time < 1_000).length;
          const { action, delayMs } = supervisor.decide(child, "failed", nowMs);
          if (inWindow < maxRestarts) {
            expect([action, delayMs]).toEqual(["restart", inWindow && 50 * 2 ** inWindow]);
            times[child].push(nowMs);
          } else {
            expect(action).toBe("quarantine");
            supervisor.release(child);
            times[child] = [];
          }
        }
      }),
    );
  });

  test("escalates instead of quarantining when configured to", () => {
    const supervisor = supervisorOf("permanent", {
      whenExceeded: "escalate",
      intensity: { maxRestarts: 0 },
    });
    expect(supervisor.decide(2, "failed", 0).action).toBe("escalate");
  });

  test("stops the children that depend on a quarantined child", () => {
    const supervisor = supervisorOf("permanent", {
      strategy: "rest-for-one",
      intensity: { maxRestarts: 0 },
    });
    const decision = supervisor.decide(1, "failed", 0);
    expect([decision.action, decision.stopFirst]).toEqual(["quarantine", [3, 2]]);
    expect(supervisor.decide(2, "failed", 0).children).toEqual([]);
  });

  test("releases a child from quarantine with an empty restart history", () => {
    const supervisor = supervisorOf("permanent", { intensity: { maxRestarts: 1 } });
    supervisor.decide(0, "failed", 0);
    expect(supervisor.decide(0, "failed", 0).action).toBe("quarantine");
    supervisor.release(0);
    expect(supervisor.decide(0, "failed", 0).action).toBe("restart");
  });

  test("ignores the exit of a child that is not running", () => {
    const supervisor = supervisorOf("permanent");
    supervisor.quarantine(1);
    expect(supervisor.decide(1, "shutdown", 0).children).toEqual([]);
  });

  test("keeps decisions in order and each child in exactly one state, for any sequence of events", async () => {
    const event = fc.record({
      child: fc.integer({ min: 0, max: 5 }),
      reason: fc.constantFrom<ExitReason>("normal", "shutdown", "failed"),
      afterMs: fc.integer({ min: 0, max: 20_000 }),
    });
    const strategy = fc.constantFrom<RestartStrategy>("one-for-one", "one-for-all", "rest-for-one");
    const type = fc.constantFrom<RestartType>("permanent", "transient", "temporary");
    await fc.assert(
      fc.property(type, strategy, fc.array(event), (kind, chosen, events) => {
        const supervisor = supervisorOf(kind, { strategy: chosen }, 6);
        const running = new Set([0, 1, 2, 3, 4, 5]);
        let nowMs = 0;
        for (const { child, reason, afterMs } of events) {
          nowMs += afterMs;
          const decision = supervisor.decide(child, reason, nowMs);
          if (!running.has(child)) {
            expect(decision.children).toEqual([]);
            continue;
          }
          expect(decision.children).toContain(child);
          running.delete(child);
          for (const sibling of decision.stopFirst) expect(running.delete(sibling)).toBe(true);
          expect(decision.stopFirst).toEqual([...decision.stopFirst].sort((a, b) => b - a));
          expect(decision.children).toEqual([...decision.children].sort((a, b) => a - b));
          if (decision.action !== "restart") continue;
          for (const started of decision.children) running.add(started);
        }
      }),
    );
  });
});
