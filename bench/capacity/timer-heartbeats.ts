import { type Bench, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import { erlang, NO_SPINNING } from "../peers/peer-erlang.ts";
import type { BeatsAnswer, BeatsQuestion } from "./timer-heartbeats-process.ts";

/*
 *   each member's own timer, every 5 s ──▶ its figures ──▶ the lead of its cluster, which scores them
 */
const QUESTION: BeatsQuestion = {
  sectors: parameter("timer-heartbeats sectors", { smoke: 2, full: 100 }),
  clusters: 10,
  members: 30,
  periodMs: parameter("timer-heartbeats period ms", { smoke: 250, full: 5_000 }),
  periods: 4,
};
const { sectors, clusters, members, periodMs, periods } = QUESTION;

/**
 * The steady load of a fleet that reports by itself. The timers' phases are spread evenly. `cpu` is the whole
 * process's processor time for one heartbeat, over 20 s after as long to settle.
 */
export const timerHeartbeats: Bench = {
  name: "timer-heartbeats",
  question:
    "How much processor time does a heartbeat take if 30,000 agents each send one every 5 s?",
  metrics: { cpu: { unit: "µs", better: "less" }, share: { unit: "%", better: "less" } },
  async ours(measured) {
    const { cpu, share } = await askProcess<BeatsAnswer>(
      "capacity/timer-heartbeats-process",
      QUESTION,
    );
    measured("cpu", cpu);
    measured("share", share);
  },
  peers: {
    Erlang: erlang("heartbeats", [sectors * clusters, members, periodMs, periods], {
      module: "peers/erlang_timers",
      flags: NO_SPINNING,
    }),
  },
};
