import { type Bench, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";

/** In the order in which they are added to the loop. The last two are those of named agents. */
export const GUARANTEES = [
  "bare",
  "anyValue",
  "priorities",
  "limits",
  "recovery",
  "counters",
  "traces",
  "timing",
  "learning",
  "transaction",
  "snapshot",
] as const;

/** What one process runs: the ring with all guarantees up to `last`. */
export interface GuaranteesQuestion {
  readonly last: (typeof GUARANTEES)[number];
  readonly hops: number;
}

const HOPS = parameter("guarantees hops", { smoke: 1_000, full: 200_000 });

/** The cost of each guarantee, as the difference from the metric before it. */
export const guarantees: Bench = {
  name: "guarantees",
  question: "How long does a hop take in a bare loop, as the runtime's parts are added one by one?",
  metrics: Object.fromEntries(GUARANTEES.map((name) => [name, { unit: "ns", better: "less" }])),
  async ours(measured) {
    for (const last of GUARANTEES)
      measured(
        last,
        await askProcess<number>("workloads/guarantees-process", { last, hops: HOPS }),
      );
  },
  peers: {},
};
