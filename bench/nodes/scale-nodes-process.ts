import assert from "node:assert/strict";
import { type Carried, type Traffic, WORDS } from "../../test/support/line-traffic.ts";
import { LoadAgents, loadTask } from "../../test/support/load-agents.ts";
import { NodeFleet } from "../../test/support/node-fleet.ts";
import { shapeOf } from "../../testing/simulator/shape.ts";
import { MainShare } from "../capacity/main-share.ts";
import { answer, question } from "../harness/processes.ts";
import { liveBytes } from "../harness/used.ts";

/** The number of nodes, agents per node, and length of the measurement. */
export interface NodesScaleQuestion {
  readonly nodes: number;
  readonly agentsEach: number;
  readonly idleMs: number;
  readonly workMs: number;
  /** Messages per second that each node's agents receive, from any node. */
  readonly told: number;
}

/** What one node does in a second, on average over all. */
export interface NodeSecond {
  /** Processor time, ms of one core; and that of its main thread in it. */
  readonly coreMs: number;
  readonly mainMs: number;
  /** To the server. */
  readonly said: Carried;
  /** From there. */
  readonly heard: Carried;
}

/** What one of several nodes costs, on average. */
export interface DistributedScale {
  readonly nodes: number;
  readonly agentsEach: number;
  readonly residentBytes: number;
  readonly idle: NodeSecond;
  readonly working: NodeSecond;
  /** One cascade to all agents: what each node sent, and its CPU time, ms. */
  readonly cascade: { readonly said: Carried; readonly coreMs: number };
}

const SETTLE_MS = 20_000;
const LONGEST_MS = 60_000;
/** Interval between bursts of messages, ms. */
const BEAT_MS = 50;
const WARM = 2;

const asked = question<NodesScaleQuestion>();
answer(await measure(asked));

async function measure(options: NodesScaleQuestion): Promise<DistributedScale> {
  const { nodes, agentsEach, idleMs, workMs, told } = options;
  const agents = nodes * agentsEach;
  const before = liveBytes().resident;
  const errands = new LoadAgents(agents);
  const fleet = new NodeFleet({
    seed: 1,
    nodes,
    shape: shapeOf(agents),
    behavior: errands.behavior,
  });
  await fleet.join();
  await fleet.pass(SETTLE_MS);
  const residentBytes = (liveBytes().resident - before) / nodes;

  const main = new MainShare(fleet.nodes.map(({ mesh }) => mesh));
  const second = async (ms: number, act: () => Promise<void>): Promise<NodeSecond> => {
    fleet.traffic();
    const used = await main.usedBy(act);
    const { said, heard } = fleet.traffic();
    const share = 1_000 / ms / nodes;
    return {
      coreMs: used.coreMs * share,
      mainMs: used.mainMs * share,
      said: sum(said, share),
      heard: sum(heard, share),
    };
  };

  const idle = await second(idleMs, () => fleet.pass(idleMs));

  const beats = Math.ceil(workMs / BEAT_MS);
  const each = Math.round((told * BEAT_MS) / 1_000);
  const working = await second(beats * BEAT_MS, async () => {
    for (let beat = 0; beat < beats; beat++) {
      for (const { mesh } of fleet.nodes)
        mesh.inside(() => {
          for (let i = 0; i < each; i++) mesh.mainServices.tell(errands.next(), loadTask(0));
        });
      await fleet.pass(BEAT_MS);
    }
  });
  const all = beats * each * nodes;
  await fleet.pass(LONGEST_MS, () => errands.handled === all);
  assert.equal(errands.handled, all);

  const cascade = async (): Promise<void> => {
    const [{ mesh }] = fleet.nodes;
    let ready: number | undefined;
    mesh.inside(() => {
      mesh.mainServices.orchestrator
        .cascade({ payload: loadTask(0), at: "now" }, { strategy: "wave" })
        .then((result) => (ready = result.ready));
    });
    await fleet.pass(LONGEST_MS, () => ready !== undefined);
    assert.equal(ready, agents);
  };
  for (let i = 0; i < WARM; i++) await cascade();
  fleet.traffic();
  const { coreMs } = await main.usedBy(cascade);
  const { link } = fleet.traffic().said;
  return {
    nodes,
    agentsEach,
    residentBytes,
    idle,
    working,
    cascade: { said: times(link, 1 / nodes), coreMs: coreMs / nodes },
  };
}

function sum(traffic: Traffic, share: number): Carried {
  const all = { messages: 0, bytes: 0 };
  for (const words of WORDS) {
    all.messages += traffic[words].messages;
    all.bytes += traffic[words].bytes;
  }
  return times(all, share);
}

function times({ messages, bytes }: Carried, factor: number): Carried {
  return { messages: messages * factor, bytes: bytes * factor };
}
