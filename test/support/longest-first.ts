// Runs the longest test files first, so that no core sits idle waiting for one at the end.
import { BaseSequencer, type TestSpecification } from "vitest/node";

/** Files that take over twenty seconds, longest first within each suite. The rest keep the runner's order, by size. */
const LONGEST: readonly string[] = [
  "test/nodes/nodes-postgres.service.test.ts",
  "test/nodes/nodes-deploys.service.test.ts",
  "test/package/installed-starters.service.test.ts",
  "test/nodes/nodes-takeovers.service.test.ts",
  "test/named/nodes.service.test.ts",
  "test/nodes/hosting.service.test.ts",
  "test/clients/clients.service.test.ts",
  "test/package/package.service.test.ts",
  "test/package/docs.service.test.ts",
  "test/nodes/nodes-down.service.test.ts",
  "test/console/command-line.service.test.ts",
  "test/nodes/node-kills.service.test.ts",
  "test/console/dashboard.service.test.ts",
  "test/devices/devices-nodes.service.test.ts",
  "test/nodes/nodes.service.test.ts",
  "test/nodes/nodes-moves.service.test.ts",
  "test/nodes/overlapping-deploys.service.test.ts",
  "test/nodes/nats-cluster.service.test.ts",
  "test/package/benches.service.test.ts",
  "test/supervisors/worker-kills.heavy.test.ts",
  "testing/simulator/simulation.test.ts",
  "test/supervisors/workers.heavy.test.ts",
  "test/operations/cascades.heavy.test.ts",
  "test/console/faces.heavy.test.ts",
  "test/operations/operations.heavy.test.ts",
  "test/supervisors/supervision.heavy.test.ts",
  "test/storage/durability.heavy.test.ts",
  "test/storage/power-cut.heavy.test.ts",
  "test/mailbox/interleavings.heavy.test.ts",
  "test/supervisors/threats.heavy.test.ts",
  "test/runtime/reload.heavy.test.ts",
  "test/mailbox/mailbox-bounds.heavy.test.ts",
  "test/storage/durable-kills.heavy.test.ts",
  "test/operations/delegations.heavy.test.ts",
  "test/storage/freeze.heavy.test.ts",
  "test/package/examples.heavy.test.ts",
  "test/nodes/durable-storm.heavy.test.ts",
  "test/named/bank.heavy.test.ts",
  "test/supervisors/ordinary-day.heavy.test.ts",
  "test/nodes/node-storm.heavy.test.ts",
  "test/mailbox/backlog-invariants.slow.test.ts",
  "test/named/all.slow.test.ts",
  "test/storage/stored-state.slow.test.ts",
  "test/devices/joined-agents.slow.test.ts",
  "test/adapters/a2a-agents.slow.test.ts",
  "test/supervisors/heal.slow.test.ts",
  "test/supervisors/conflicts.slow.test.ts",
  "test/adapters/http-agents.slow.test.ts",
  "test/devices/join-endpoint.slow.test.ts",
  "test/ai/llm-agents.slow.test.ts",
  "test/mailbox/backlogs.slow.test.ts",
  "test/devices/device-link.slow.test.ts",
  "test/runtime/features.slow.test.ts",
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
