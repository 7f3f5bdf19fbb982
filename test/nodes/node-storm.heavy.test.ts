// Several nodes run one mesh in virtual time, while they die, pause, are partitioned and lose their shared store.
import { expect, test } from "vitest";
import { printedSeed } from "../support/mesh.ts";
import { type NodeStormOptions, type NodeStormOutcome, nodeStorm } from "../support/node-storm.ts";

const SEEDS = Number(process.env.NODE_STORMS ?? 6);
const FOR_MS = 5_000;

function storm(seed: number, sabotage?: NodeStormOptions["sabotage"]): Promise<NodeStormOutcome> {
  return nodeStorm({ seed, forMs: FOR_MS, ...(sabotage !== undefined && { sabotage }) });
}

test(`${SEEDS} storms: one holder per sector and epoch, nothing accepted is lost, and the mesh settles`, async () => {
  // The default seeds; NODE_STORMS runs that many other seeds.
  const first = process.env.NODE_STORMS === undefined ? 1 : printedSeed();
  const sums = { told: 0, takeovers: 0, kills: 0, cuts: 0, pauses: 0, workers: 0, resets: 0 };
  for (let seed = first; seed < first + SEEDS; seed++) {
    const outcome = await storm(seed);
    expect({ seed, violation: outcome.violation }).toEqual({ seed, violation: undefined });
    for (const name of Object.keys(sums) as (keyof typeof sums)[]) sums[name] += outcome[name];
  }
  // Each kind of fault has really happened.
  for (const sum of Object.values(sums)) expect(sum).toBeGreaterThan(0);
  process.stdout.write(`${JSON.stringify(sums)}\n`);
}, 120_000);

test("storms in which nodes were permanently excluded, or ran another node's sector, keep the invariants", async () => {
  for (const seed of [3493935831, 1076284727, 542628658])
    expect({ seed, violation: (await storm(seed)).violation }).toEqual({ seed });
}, 60_000);

test("the same seed gives the same storm", async () => {
  expect(await storm(5)).toEqual(await storm(5));
}, 60_000);

test("detects a node that discards the messages it has sent", async () => {
  const forgetful: NodeStormOptions["sabotage"] = ({ mainServices }) => {
    const { nodes } = mainServices;
    if (nodes === undefined) return;
    const gone = nodes.onNodeGone.bind(nodes);
    nodes.onNodeGone = (node) => {
      gone(node);
      nodes.next = () => [];
    };
  };
  expect((await storm(2, forgetful)).violation?.invariant).toMatch(/lost|settles/);
}, 60_000);

test("detects nodes that ignore being declared dead", async () => {
  const stubborn: NodeStormOptions["sabotage"] = ({ mainServices }) => {
    const { nodes } = mainServices;
    if (nodes !== undefined) nodes.migration.evict = async () => [];
  };
  expect((await storm(2, stubborn)).violation?.invariant).toBe("once");
}, 60_000);
