import assert from "node:assert/strict";
import { createMesh, type MeshWithKinds } from "../../index.ts";
import { withDirectory } from "../capacity/directory.ts";
import { type Bench, type Contestant, median, parameter } from "../harness/harness.ts";
import { moduleUrl } from "../harness/threads.ts";

const LISTS = parameter("named.list-calls lists", { smoke: 20, full: 1_000 });
const ROUNDS = parameter("named.step rounds, also of list-calls", {
  smoke: 1,
  full: 10,
});
/** Steps or calls in one round. */
const ROUND = 100;

type Round = (round: number) => Promise<void>;

/** Times the rounds that `prepare` returns, after as many for warming up, on a mesh with a `dataDir`. */
function timed(prepare: (mesh: MeshWithKinds) => Promise<Round>): Contestant {
  return (measured) =>
    withMesh(async (mesh) => {
      const run = await prepare(mesh);
      for (let round = 0; round < ROUNDS; round++) await run(round);
      const beganMs = performance.now();
      for (let round = ROUNDS; round < 2 * ROUNDS; round++) await run(round);
      measured("mean", (performance.now() - beganMs) / (ROUNDS * ROUND));
    });
}

function withMesh(use: (mesh: MeshWithKinds) => Promise<void>): Promise<void> {
  return withDirectory(async (dataDir) => {
    const kinds = moduleUrl("named/list-and-step-kinds");
    const mesh = await createMesh({ kinds, dataDir, log: "silent" });
    await use(mesh).finally(() => mesh.stop());
  });
}

/** Both kinds take turns in one mesh, so that they meet the same machine load. */
const callsBesideLists: Contestant = (measured) =>
  withMesh(async (mesh) => {
    const lists = [];
    for (let i = 0; i < LISTS; i++)
      lists.push(await mesh.watchFind("listed", { owner: `user ${i}` }, { orderBy: "updates" }));
    const time = async (kind: string): Promise<number> => {
      const beganMs = performance.now();
      const touch = async (_: unknown, i: number): Promise<void> => {
        for (let call = 0; call < 8; call++) await mesh.get(kind, `${i}`).touch();
      };
      await Promise.all(Array.from({ length: 128 }, touch));
      return performance.now() - beganMs;
    };
    const ratios = [];
    for (let round = 0; round < 10 * ROUNDS; round++) {
      const kinds = round % 2 ? ["listed", "unlisted"] : ["unlisted", "listed"];
      const ratio = (await time(kinds[0])) / (await time(kinds[1]));
      ratios.push(round % 2 ? ratio : 1 / ratio);
    }
    assert.ok(lists.every(({ value, status }) => value.length === 0 && status === "live"));
    measured("slowdown", 100 * (median(ratios.slice(2 * ROUNDS)) - 1));
  });

/** Each of `callers` awaits one call of its own agent after the other. A round has `ROUND` calls of each. */
function callsOf(kind: string, callers: number): Contestant {
  return timed(async (mesh) => async (round) => {
    const call = async (_: unknown, key: number): Promise<void> => {
      for (let i = 1; i <= ROUND; i++)
        assert.equal(await mesh.get(kind, `${key}`).add(), round * ROUND + i);
    };
    await Promise.all(Array.from({ length: callers }, call));
  });
}

const metrics = { mean: { unit: "ms", better: "less" } } as const;

/** The benchmarks of watched lists, steps and awaited calls, with a `dataDir`. */
export const LISTS_AND_STEPS: readonly Bench[] = [
  // Changes an indexed field of 128 agents in two equal kinds, one of which has open lists that match none. It
  // alternates short rounds of both, and reports the median of their ratios.
  {
    name: "named.list-calls",
    question: "How much do open lists slow the calls that match none of them?",
    metrics: { slowdown: { unit: "%", better: "less", goal: 5 } },
    ours: callsBesideLists,
    peers: {},
  },
  // The mean of 1,000 sequential steps, after as many for warming up.
  {
    name: "named.step",
    question: "How long does a durable step take, compared with a durable call?",
    metrics,
    ours: timed(async (mesh) => async (round) => {
      assert.equal(await mesh.get("history", "a").steps(ROUND), (round + 1) * ROUND);
    }),
    peers: {
      "a durable call": timed(async (mesh) => async (round) => {
        for (let i = 1; i <= ROUND; i++)
          assert.equal(await mesh.get("history", "a").add(), round * ROUND + i);
      }),
    },
  },
  // The mean time that a caller waits, in 1,000 calls of each after as many for warming up.
  ...[1, 64].map((callers) => ({
    name: `named.awaited-call-${callers}`,
    question: `How long does an action take that awaits a changing call, with ${callers} at a time?`,
    metrics,
    ours: callsOf("relay", callers),
    peers: { "a durable call": callsOf("history", callers) },
  })),
];
