import { assert, test } from "vitest";
import type { ActorContext } from "../../base/api/actor/context.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { readRow } from "../../base/coordination/registry/agent-impedance.ts";
import { ACTIVE } from "../../base/coordination/registry/agent-state.ts";
import { createCapabilityTable } from "../../base/coordination/registry/capability.ts";
import { heartbeat } from "../../base/coordination/registry/heartbeat.ts";
import {
  observeProcessing,
  reportLatency,
  seedProfile,
} from "../../base/coordination/registry/profile.ts";
import { createRegistry, registryBytes } from "../../base/coordination/registry/registry.ts";
import { LastingScores } from "../../base/coordination/safeguards/lasting-scores.ts";
import { impedanceClassName } from "../../base/coordination/topology/impedance-class.ts";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import traceAgent, {
  configure,
  type TraceSample,
  type TraceState,
} from "../../testing/demo/trace-agent.ts";
import { type ImpedanceSurvey, surveyImpedance } from "./impedance-survey.ts";

const probeOf = traceAgent.probe as (state: TraceState, ctx: ActorContext) => TraceSample;
const HEARTBEAT_MS = 5_000;
const LOOKS_A_MINUTE = 12;

/** The figures of an idle mesh of trace agents, as `start` boots it. Every heartbeat is a sample. */
async function idleMesh() {
  await configure();
  const topology = createTopology({ sectors: 10, clustersPerSector: 10, agentsPerCluster: 30 });
  const { agents, agentsPerSector } = topology;
  const registry = createRegistry(new ArrayBuffer(registryBytes(agents)), agents);
  const capabilities = createCapabilityTable([]);
  const lasting = new LastingScores(agents, 5 * LOOKS_A_MINUTE);
  const cells = Array.from({ length: agents }, (_, self) => {
    seedProfile(registry, self, topology.classOf[self]);
    registry.state[self] = ACTIVE;
    const ctx = { self, impedanceClass: impedanceClassName(topology.classOf[self]) };
    return { ctx: ctx as ActorContext, state: traceAgent.init(ctx as ActorContext) as TraceState };
  });
  let nowMs = 0;
  /** Runs heartbeats for this long, with one agent slower than its trace by the given amount. */
  function run(minutes: number, late?: { readonly agent: number; readonly ms: number }): void {
    for (let beat = 0; beat < minutes * LOOKS_A_MINUTE; beat++) {
      nowMs += HEARTBEAT_MS;
      for (const [agent, { ctx, state }] of cells.entries()) {
        const { rttMs, processingMs } = probeOf(state, ctx);
        reportLatency(registry, agent, rttMs / 2);
        observeProcessing(registry, agent, processingMs + (late?.agent === agent ? late.ms : 0));
        heartbeat(registry, agent, nowMs);
      }
      lasting.sample(registry.score);
    }
  }
  const mesh = {
    topology,
    agents: ({ within }: { within: string }) => {
      const first = (Number(within.slice("sector-".length)) - 1) * agentsPerSector;
      return Array.from({ length: agentsPerSector }, (_, i) =>
        readRow(registry, topology, capabilities, first + i, lasting.of(first + i)),
      );
    },
  };
  return { run, look: (): ImpedanceSurvey => surveyImpedance(mesh as unknown as Mesh) };
}

test("an idle mesh of trace agents never reports a slow agent until one stays slow", async () => {
  const { run, look } = await idleMesh();
  for (let minute = 1; minute <= 25; minute++) {
    run(1);
    const { slow, clusters } = look();
    assert.deepEqual({ slow, clusters }, { slow: [], clusters: [] }, `after ${minute} min`);
  }
  const late = { agent: 0, ms: 400 };
  run(2, late);
  assert.isEmpty(look().slow);
  run(12, late);
  assert.deepEqual(
    look().slow.map(({ agent }) => agent),
    ["sector-1/cluster-1/agent-1"],
  );
  run(12);
  assert.isEmpty(look().slow);
});
