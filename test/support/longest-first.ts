// Runs the longest test files first, so that no core sits idle waiting for one at the end.
import { BaseSequencer, type TestSpecification } from "vitest/node";

/** Files that take over twenty seconds, longest first. The rest keep the runner's order, by size. */
const LONGEST: readonly string[] = [
  "test/integration/worker-kills.test.ts",
  "test/services/nodes-takeovers.test.ts",
  "testing/simulator/simulation.test.ts",
  "test/services/docs.test.ts",
  "test/integration/workers.test.ts",
  "test/integration/cascades.test.ts",
  "test/integration/faces.test.ts",
  "test/services/command-line.test.ts",
  "test/services/package.test.ts",
  "test/integration/operations.test.ts",
  "test/integration/supervision.test.ts",
  "test/integration/durability.test.ts",
  "test/integration/power-cut.test.ts",
  "test/services/nodes.test.ts",
  "test/integration/interleavings.test.ts",
  "test/integration/threats.test.ts",
  "test/integration/reload.test.ts",
  "test/integration/mailbox-bounds.test.ts",
  "test/integration/durable-kills.test.ts",
  "test/services/node-kills.test.ts",
  "test/services/nodes-down.test.ts",
  "test/services/benches.test.ts",
  "test/services/dashboard.test.ts",
  "test/integration/delegations.test.ts",
  "test/integration/freeze.test.ts",
  "test/services/nats-cluster.test.ts",
  "test/integration/examples.test.ts",
  "test/integration/durable-storm.test.ts",
  "test/scenarios/backlog-invariants.test.ts",
  "test/scenarios/named-all.test.ts",
  "test/scenarios/stored-state.test.ts",
  "test/scenarios/joined-agents.test.ts",
  "test/scenarios/a2a-agents.test.ts",
  "test/scenarios/heal.test.ts",
  "test/scenarios/conflicts.test.ts",
  "test/scenarios/http-agents.test.ts",
  "test/scenarios/join-endpoint.test.ts",
  "test/scenarios/llm-agents.test.ts",
  "test/scenarios/backlogs.test.ts",
  "test/scenarios/device-link.test.ts",
  "test/scenarios/features.test.ts",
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
