import { BENCHES } from "./benches.ts";
import type { Bench } from "./harness/harness.ts";

/** Acting at T, heartbeats, mailboxes, calls, durable calls and a cascade. Each needs only Node. */
const NAMES = [
  "working-day.tells-ahead",
  "workload.heartbeats",
  "workload.ping-pong",
  "workload.ping-pong-cross",
  "workload.counter",
  "workload.ask",
  "named.call",
  "named.calls",
  "named.calls-disk",
  "workload.cascade",
];

/** What `npm run bench` runs without a name, in this order. The peers are left out, because they take most of the time. */
export const OVERVIEW: readonly Bench[] = NAMES.map((name) => {
  const bench = BENCHES.find((each) => each.name === name);
  if (bench === undefined)
    throw new Error(`the overview lists ${name}, which is not in benches.ts`);
  return { ...bench, peers: {} };
});
