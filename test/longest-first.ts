// Puts the test files that take longest first: one of them left for the end would have one core wait for the other.
import { BaseSequencer, type TestSpecification } from "vitest/node";

/** Those of more than twenty seconds, the longest first; all others as the runner has them, by their size. */
const LONGEST: readonly string[] = [
  "test/worker-kills.test.ts",
  "test/nodes-takeovers.test.ts",
  "simulator/simulation.test.ts",
  "test/docs.test.ts",
  "test/workers.test.ts",
  "test/cascades.test.ts",
  "test/faces.test.ts",
  "test/command-line.test.ts",
  "test/package.test.ts",
  "test/operations.test.ts",
  "test/supervision.test.ts",
  "test/durability.test.ts",
  "test/power-cut.test.ts",
  "test/nodes.test.ts",
  "test/interleavings.test.ts",
  "test/threats.test.ts",
  "test/reload.test.ts",
  "test/mailbox-bounds.test.ts",
  "test/durable-kills.test.ts",
  "test/node-kills.test.ts",
  "test/nodes-down.test.ts",
  "bench/smoke.test.ts",
  "test/dashboard.test.ts",
  "test/delegations.test.ts",
  "test/freeze.test.ts",
  "test/nats-cluster.test.ts",
  "test/examples.test.ts",
  "simulator/durable-storm.test.ts",
];

function rankOf({ moduleId }: TestSpecification): number {
  const at = LONGEST.findIndex((file) => moduleId.endsWith(file));
  return at < 0 ? LONGEST.length : at;
}

export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return (await super.sort(files)).sort((one, other) => rankOf(one) - rankOf(other));
  }
}
