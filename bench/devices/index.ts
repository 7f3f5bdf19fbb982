import { type Bench, type Contestant, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import type { CallAnswer, CallQuestion } from "./call-process.ts";
import type { ServerQuestion } from "./server-process.ts";

const PEAK_CONNECTIONS = parameter("devices.peak connections", { smoke: 10, full: 1_000 });
const PEAK_MS = parameter("devices.peak window ms", { smoke: 200, full: 1_000 });
const GATEWAYS = parameter("devices.batched gateways", { smoke: 2, full: 30 });
const PER_GATEWAY = parameter("devices.batched agents each", { smoke: 20, full: 1_000 });
const BATCHED_MS = parameter("devices.batched window ms", { smoke: 200, full: 1_000 });
const CALLED = parameter("devices.call connections", { smoke: 10, full: 15_000 });
const CALLED_GATEWAYS = parameter("devices.gateways of 100 agents", { smoke: 1, full: 300 });
const TIME = { unit: "ms", better: "less" } as const;
const CALL_METRICS = { untimed: TIME, timed: TIME, lead: { ...TIME, goal: 1000 }, lateP99: TIME };

function calling(question: CallQuestion): Contestant {
  return async (measured) => {
    const answer = await askProcess<CallAnswer>("devices/call-process", question);
    for (const [metric, value] of Object.entries(answer)) measured(metric, value);
  };
}

type Load = Omit<ServerQuestion, "server">;

function contestants(load: Load): Pick<Bench, "ours" | "peers"> {
  const on =
    (server: ServerQuestion["server"]): Contestant =>
    async (measured) =>
      measured(
        "perSecond",
        await askProcess<number>("devices/server-process", { ...load, server }),
      );
  return { ours: on("mesh"), peers: { "bare ws": on("ws") } };
}

/**
 * The benchmarks of joined agents. Their peer is a `ws` server that only counts the same frames. The fleet runs in a
 * second process, and speaks the protocol without the client. `devices.call` needs 20,000 open files.
 *
 * `untimed` ends at a call's last answer. `timed` is a call at the earliest T for all, to its last report, and `lead`
 * is the time to that T. Each is the median of three rounds after two.
 */
export const DEVICES: readonly Bench[] = [
  {
    name: "devices.call",
    question: "How long does a call to 30,000 devices take, two on each connection?",
    metrics: CALL_METRICS,
    ours: calling({ server: "mesh", connections: CALLED, agentsEach: 2 }),
    peers: { "bare ws": calling({ server: "ws", connections: CALLED, agentsEach: 2 }) },
  },
  {
    name: "devices.gateways",
    question: "How long does a call to 30,000 devices take, through gateways of 100?",
    metrics: CALL_METRICS,
    ours: calling({ server: "mesh", connections: CALLED_GATEWAYS, agentsEach: 100 }),
    peers: {
      "named agents": calling({ server: "named", connections: CALLED_GATEWAYS, agentsEach: 100 }),
    },
  },
  {
    name: "devices.peak",
    question: "How many heartbeats a second reach their rows, each in a frame of its own?",
    metrics: { perSecond: { unit: "1/s", better: "more" } },
    ...contestants({ connections: PEAK_CONNECTIONS, agentsEach: 1, windowMs: PEAK_MS, burst: 32 }),
  },
  {
    name: "devices.batched",
    question: "How many heartbeats a second reach their rows when gateways batch them?",
    metrics: { perSecond: { unit: "1/s", better: "more", goal: 1_000_000 } },
    ...contestants({
      connections: GATEWAYS,
      agentsEach: PER_GATEWAY,
      windowMs: BATCHED_MS,
      burst: 2,
    }),
  },
];
