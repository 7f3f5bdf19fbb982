import assert from "node:assert/strict";
import { LoadAgents, loadTask } from "../../test/support/load-agents.ts";
import { meshWorld, passUntil, SimulatedMesh } from "../../test/support/simulated-mesh.ts";
import { shapeOf } from "../../testing/simulator/shape.ts";
import { answer, question } from "../harness/processes.ts";
import { liveBytes, usedBy } from "../harness/used.ts";
import { MainShare } from "./main-share.ts";

/** The size of the mesh, and its load during the measurement. */
export interface MeshScaleQuestion {
  readonly agents: number;
  readonly idleMs: number;
  readonly messages: number;
  /** Turns of agents in operations. */
  readonly turns: number;
}

/** The costs of one process with this many agents. Times are CPU time. */
export interface MeshScale {
  readonly agents: number;
  /** Resident memory of the mesh, bytes. */
  readonly residentBytes: number;
  /** An agent that has nothing to do, µs a second. */
  readonly idleUs: number;
  /** A message of 256 bytes from one agent to any other, µs. */
  readonly messageUs: number;
  /** An agent's part of a cascade, µs; and what of it is the main thread's. */
  readonly operationUs: number;
  readonly operationMainUs: number;
  /** Heap per agent that awaits in an operation, bytes; measured for at most 100,000 at once. */
  readonly awaitingBytes?: number;
}

const SETTLE_MS = 10_000;
const HEARTBEAT_MS = 5_000;
const LONGEST_MS = 600_000;
/** Messages in flight at once. */
const ERRANDS = 1_000;
const WARM = 3;
const MAX_AWAITING = 100_000;
const AWAITED_MS = 400;

const asked = question<MeshScaleQuestion>();
answer(await measure(asked));

async function measure({ agents, idleMs, messages, turns }: MeshScaleQuestion): Promise<MeshScale> {
  const before = liveBytes();
  const world = meshWorld(1, agents);
  const errands = new LoadAgents(agents);
  const own = { behavior: errands.behavior, number: 1, hasNodes: false };
  const mesh = new SimulatedMesh(world, { ...shapeOf(agents), ...own });
  const { mainServices } = mesh;
  const pass = async (ms: number, isDone = () => false): Promise<void> => {
    await passUntil(world, () => [mesh], world.time.currentMs + ms, isDone);
    assert.equal(world.oracle.violation, undefined);
  };
  await mesh.start();
  mesh.runHousekeeping();
  await pass(SETTLE_MS);
  const residentBytes = liveBytes().resident - before.resident;

  const beats = mainServices.status().heartbeats;
  const idle = await usedBy(() => pass(idleMs));
  const beaten = (mainServices.status().heartbeats - beats) / agents;
  assert.ok(Math.abs(beaten - idleMs / HEARTBEAT_MS) <= 1, `${beaten} heartbeats an agent`);

  const run = async (hands: number): Promise<void> => {
    const handled = errands.handled + ERRANDS * hands;
    mesh.inside(() => {
      for (let i = 0; i < ERRANDS; i++)
        mainServices.tell(Math.floor((i * agents) / ERRANDS), loadTask(hands - 1));
    });
    await pass(LONGEST_MS, () => errands.handled >= handled);
    assert.equal(errands.handled, handled);
  };
  const hands = Math.ceil(messages / ERRANDS);
  await run(hands);
  const told = await usedBy(() => run(hands));

  const cascade = async (takesMs?: number, meanwhile = async () => {}): Promise<void> => {
    const payload = takesMs === undefined ? loadTask(0) : { ...loadTask(0), takesMs };
    let ready: number | undefined;
    mesh.inside(() => {
      mainServices.orchestrator
        .cascade({ payload, at: "now" }, { strategy: "wave" })
        .then((result) => (ready = result.ready));
    });
    await meanwhile();
    await pass(LONGEST_MS, () => ready !== undefined);
    assert.equal(ready, agents);
  };
  for (let i = 0; i < WARM; i++) await cascade();
  const rounds = Math.ceil(turns / agents);
  const operations = await new MainShare([mesh]).usedBy(async () => {
    for (let i = 0; i < rounds; i++) await cascade();
  });

  let awaitingBytes: number | undefined;
  if (agents <= MAX_AWAITING) {
    const rest = liveBytes().heap;
    await cascade(AWAITED_MS, async () => {
      await pass(AWAITED_MS / 2);
      awaitingBytes = (liveBytes().heap - rest) / agents;
    });
  }
  return {
    agents,
    residentBytes,
    idleUs: (idle.coreMs * 1_000) / agents / (idleMs / 1_000),
    messageUs: (told.coreMs * 1_000) / (hands * ERRANDS),
    operationUs: (operations.coreMs * 1_000) / (rounds * agents),
    operationMainUs: (operations.mainMs * 1_000) / (rounds * agents),
    ...(awaitingBytes !== undefined && { awaitingBytes }),
  };
}
