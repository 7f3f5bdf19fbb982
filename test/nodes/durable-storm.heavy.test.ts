// Nodes with journals in virtual time: an acknowledged message is in its agent's state, whichever node dies.
import { expect, onTestFinished, test, vi } from "vitest";
import type { NodeEndpoint } from "../../features/network/nodes/gateway/node-endpoint.ts";
import { LocalJournal } from "../../features/network/nodes/replication/local-journal.ts";
import { printedSeed } from "../support/mesh.ts";
import { type NodeStormOptions, type NodeStormOutcome, nodeStorm } from "../support/node-storm.ts";
import { sizeOf } from "../support/release-check.ts";

const SEEDS = Number(process.env.NODE_STORMS ?? sizeOf({ usual: 6, release: 12 }));

function storm(seed: number, more: Partial<NodeStormOptions> = {}): Promise<NodeStormOutcome> {
  return nodeStorm({ seed, forMs: 5_000, isDurable: true, ...more });
}

test(`${SEEDS} storms: no durable message is lost, none takes effect twice`, async () => {
  // The default seeds; NODE_STORMS runs that many other seeds.
  const first = process.env.NODE_STORMS === undefined ? 1 : printedSeed();
  const sums = { promised: 0, kills: 0, disks: 0, stops: 0, cuts: 0, pauses: 0, resets: 0 };
  for (let seed = first; seed < first + SEEDS; seed++) {
    const outcome = await storm(seed);
    expect({ seed, violation: outcome.violation }).toEqual({ seed });
    for (const name of Object.keys(sums) as (keyof typeof sums)[]) sums[name] += outcome[name];
  }
  // Each kind of fault has really happened.
  for (const sum of Object.values(sums)) expect(sum).toBeGreaterThan(0);
}, 120_000);

test("a node that is paused across a takeover and a loss of writes copies its journal again", async () => {
  expect((await storm(771185)).violation).toBeUndefined();
});

test("a turn that a handover cuts off repeats no send when its sender's node dies", async () => {
  expect((await storm(3257362804)).violation).toBeUndefined();
}, 60_000);

test("nothing is lost when a stopping node cannot hand over the end of its journal", async () => {
  expect((await storm(3257362805)).violation).toBeUndefined();
}, 60_000);

test.each([771099, 771183])(
  "a second repair after a loss of data repeats nothing (seed %i)",
  async (seed) => {
    expect((await storm(seed)).violation).toBeUndefined();
  },
  60_000,
);

// Chains of up to three hops with up to three sends a turn, whose content depends on the sender's state.
test.each([
  ["paused", ["pauses"]],
  ["partitioned", ["cuts"]],
  ["paused and partitioned again while it recovers", ["cuts", "pauses"]],
])(
  "durable sends take effect once when a node is %s past its lease",
  async (_, faults) => {
    let takeovers = 0;
    for (let seed = 1; seed <= 3; seed++) {
      const outcome = await storm(seed, { faults });
      expect({ seed, violation: outcome.violation }).toEqual({ seed });
      takeovers += outcome.takeovers;
    }
    expect(takeovers).toBeGreaterThan(0);
  },
  120_000,
);

test("nodes recover when the server restarts without its last writes", async () => {
  const sums = { rewinds: 0, takeovers: 0 };
  for (let seed = 1; seed <= 3; seed++) {
    const outcome = await storm(seed, { faults: ["rewinds", "stops", "kills"] });
    expect({ seed, violation: outcome.violation }).toEqual({ seed });
    sums.rewinds += outcome.rewinds;
    sums.takeovers += outcome.takeovers;
  }
  for (const sum of Object.values(sums)) expect(sum).toBeGreaterThan(0);
}, 120_000);

// In each, a partitioned node is taken over, and the server loses the seal and the dead mark before the node returns.
test.each([771085, 771126])(
  "a node redelivers what it handled alone when the server has lost its seal (seed %i)",
  async (seed) => {
    expect((await storm(seed)).violation).toBeUndefined();
    // The storm still reaches that case.
    const unfenced = vi.spyOn(LocalJournal.prototype, "onLeaseLost").mockImplementation(() => {});
    onTestFinished(() => unfenced.mockRestore());
    expect((await storm(seed)).violation?.invariant).toBe("lost");
  },
  120_000,
);

test("the same seed gives the same storm", async () => {
  expect(await storm(5)).toEqual(await storm(5));
}, 60_000);

/** The first invariant that breaks when nodes have this injected bug. */
async function foundOf(
  spoil: (side: NodeEndpoint) => void,
  faults = ["kills"],
): Promise<string | undefined> {
  const sabotage: NodeStormOptions["sabotage"] = ({ mainServices }) =>
    spoil(mainServices.nodes as NodeEndpoint);
  for (let seed = 1; seed <= 40; seed++) {
    const { violation } = await storm(seed, { sabotage, faults });
    if (violation !== undefined) return violation.invariant;
  }
  return undefined;
}

test("detects successor nodes that finish nothing", async () => {
  const idle = (side: NodeEndpoint): void => {
    side.inherit = async () => true;
  };
  expect(await foundOf(idle)).toBe("lost");
}, 120_000);

test("detects sectors that forget their finished work when they move", async () => {
  const forgetful = (side: NodeEndpoint): void => {
    const takeOver = side.takeOver.bind(side);
    side.takeOver = (sector, epoch, states, tenure, past) =>
      takeOver(sector, epoch, states, tenure, past && { ...past, finished: [] });
  };
  expect(await foundOf(forgetful)).toBe("once");
}, 120_000);

test("detects nodes that keep messages sent by sectors they have lost", async () => {
  const keeping = (side: NodeEndpoint): void => {
    side.discard = () => {};
  };
  expect(await foundOf(keeping, ["cuts", "pauses"])).toBe("once");
}, 120_000);
