// Stops and deploys of three real nodes, checked from outside.
import { randomOf } from "../support/mesh.ts";
import { PHASES, rollOut, stopNodes } from "../support/shop-deploys.ts";
import { count, type Proof, type Row, type Trial } from "./proof.ts";

/** A run fails if this many stops have not met every phase. */
const MAX_STOPS = 120;

function countsOf(shops): string {
  const sum = (of) => shops.reduce((total, shop) => total + of(shop), 0);
  return [
    count(
      sum(({ answered }) => answered.length),
      "calls",
    ),
    count(
      sum(({ orders }) => orders.length),
      "workflows",
    ),
    count(
      sum(({ events }) => events),
      "events",
    ),
  ].join(", ");
}

export const gracefulStops: Proof = {
  name: "graceful-stops",
  question: "Does a node's stop lose nothing, wherever its deadline falls?",
  run: async (trial) => [await stopsRow(trial, true), await stopsRow(trial, false)],
};

async function stopsRow({ full, seed, tell }: Trial, hasNats: boolean): Promise<Row> {
  const isEnough = (stops, phases) =>
    stops === MAX_STOPS || (stops >= (full ? 60 : 12) && phases.size === PHASES.length);
  const meshOptions = hasNats ? {} : { nodes: { join: undefined } };
  const found = await stopNodes(randomOf(seed), { isEnough, meshOptions, tell });
  const { shop, violation, stops, abandoned, phases } = found;
  return {
    fault: `${stops} stops of one of three nodes ${hasNats ? "with" : "without"} NATS, with a database up to 300 ms away; the deadline ended ${abandoned} handovers, in ${phases.size} of their ${PHASES.length} phases`,
    count: countsOf([shop]),
    outcome: violation ?? "0 lost, 0 twice, 0 failed",
    holds: violation === undefined && phases.size === PHASES.length,
  };
}

export const rollingDeploys: Proof = {
  name: "rolling-deploys",
  question: "Does a deploy that migrates stored states fail no call?",
  run: async ({ full, seed, tell }) => {
    const random = randomOf(seed);
    const runs = [];
    for (let i = 0; i < (full ? 10 : 2); i++)
      runs.push(await rollOut(random, { losesFirst: i % 2 === 1, tell }));
    const violation = runs.find((run) => run.violation !== undefined)?.violation;
    return [
      {
        fault: `${runs.length} deploys of a new version to three nodes, half of them with the only upgraded node stopped in between`,
        count: countsOf(runs.map(({ shop }) => shop)),
        outcome: violation ?? "0 failed calls, subscriptions or watches; 0 lost, 0 twice",
        holds: violation === undefined,
      },
    ];
  },
};
