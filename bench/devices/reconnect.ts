import { type Bench, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import type { ReconnectAnswer, ReconnectQuestion } from "./reconnect-process.ts";

const CONNECTIONS = parameter("devices.reconnect connections", { smoke: 10, full: 15_000 });
/** Enrolling the fleet alone takes over a minute. */
const LIMIT_MS = 600_000;

/**
 * A whole fleet loses its connections at one moment. The real client runs in two processes, and needs 20,000 open
 * files. After the outage the devices have tickets. After the restart they sign again, on the same cores as the mesh.
 * It fails if a breaker opens, or if a call is lost or runs twice.
 */
export const reconnect: Bench = {
  name: "devices.reconnect",
  question:
    "How soon are 30,000 agents back, two on each connection, after an outage and after a restart of the mesh?",
  metrics: {
    afterOutage: { unit: "ms", better: "less", goal: 60_000 },
    afterRestart: { unit: "ms", better: "less", goal: 60_000 },
    pauseP99: { unit: "ms", better: "less" },
  },
  async ours(measured) {
    const question: ReconnectQuestion = { connections: CONNECTIONS };
    const answer = await askProcess<ReconnectAnswer>(
      "devices/reconnect-process",
      question,
      LIMIT_MS,
    );
    for (const [metric, value] of Object.entries(answer)) measured(metric, value);
  },
  peers: {},
};
