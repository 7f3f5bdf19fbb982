import { beforeEach, expect, test } from "vitest";
import { ACTIVE, QUARANTINED, STARTING } from "../../base/coordination/registry/agent-state.ts";
import {
  createRegistry,
  FLAG_DEGRADED,
  type Registry,
  registryBytes,
} from "../../base/coordination/registry/registry.ts";
import { classPeers } from "./class-peers.ts";
import { StabilityCheck } from "./stability-check.ts";

let registry: Registry;
let nowMs: number;
beforeEach(() => {
  registry = createRegistry(new ArrayBuffer(registryBytes(4)), 4);
  nowMs = 0;
});

/** A heartbeat of agent 0 with this score. */
function beat(score: number, flags = 0): void {
  registry.state[0] = ACTIVE;
  registry.lastHeartbeatMs[0] = ++nowMs;
  registry.score[0] = score;
  registry.flags[0] = flags;
}

/** The number of heartbeats, sent in order, until the agent is stable; −1 if it never is. */
function steadyAfter(
  scores: readonly (readonly [score: number, flags?: number])[],
  peers: readonly number[] = [],
): number {
  const steadiness = new StabilityCheck(registry, classPeers(registry, peers), [0], 3);
  for (const [i, [score, flags]] of scores.entries()) {
    beat(score, flags);
    steadiness.check();
    // A heartbeat is not counted twice.
    steadiness.check();
    if (steadiness.steady.includes(0)) return i + 1;
  }
  return -1;
}

test("an agent is steady after enough consecutive heartbeats with about the same score", () => {
  expect(steadyAfter([[100], [104], [98]])).toBe(3);
  expect(steadyAfter([[2], [5], [7]])).toBe(3);
});

test("the count restarts when the score moves or the agent is slow or down", () => {
  expect(steadyAfter([[100], [100], [150], [150], [150]])).toBe(5);
  expect(steadyAfter([[100], [100], [100, FLAG_DEGRADED], [100], [100], [100]])).toBe(6);
  expect(steadyAfter([[100], [200], [400], [800]])).toBe(-1);

  const steadiness = new StabilityCheck(registry, classPeers(registry, []), [0], 2);
  beat(10);
  steadiness.check();
  registry.state[0] = STARTING;
  steadiness.check();
  beat(10);
  steadiness.check();
  expect(steadiness.steady).toEqual([]);
  beat(10);
  steadiness.check();
  expect(steadiness.steady).toEqual([0]);
});

test("an agent that never stabilizes is accepted, unless it is clearly worse than its class", () => {
  const restless = Array.from({ length: 9 }, (_, i) => [i % 2 === 0 ? 100 : 300] as const);
  expect(steadyAfter(restless)).toBe(9);
  const slow = Array.from({ length: 9 }, () => [900, FLAG_DEGRADED] as const);
  expect(steadyAfter(slow)).toBe(-1);
  // Others in its class are as slow, and agents of other classes do not count.
  registry.score[1] = 850;
  expect(steadyAfter(slow, [1])).toBe(3);
  registry.class[1] = 5;
  expect(steadyAfter(slow, [1])).toBe(-1);
});

test("an agent that is clearly worse than its class is held back, with the reason", () => {
  const steadiness = new StabilityCheck(registry, classPeers(registry, []), [0], 1);
  for (let i = 0; i < 3; i++) {
    beat(900, FLAG_DEGRADED);
    steadiness.check();
  }
  expect([...steadiness.over]).toEqual([[0, "is slow for its class"]]);
});

test("an earlier heartbeat does not count, and the check does not wait for an agent that is down", () => {
  beat(10);
  const steadiness = new StabilityCheck(registry, classPeers(registry, []), [0, 1], 1);
  registry.state[1] = QUARANTINED;
  steadiness.check();
  expect([...steadiness.over.keys()]).toEqual([1]);
  expect([...steadiness.undecided]).toEqual([[0, "was stable for 0 of 1 heartbeats"]]);
});
