// Clients with wrong clocks, each on its own connection. They note when they act by the host's monotonic clock.
import { joinMesh } from "../../features/client/node.ts";
import { question } from "../harness/processes.ts";

/** One client. */
export interface Lamp {
  readonly key: string;
  readonly port: number;
  readonly offsetMs: number;
  readonly driftPpm: number;
}

/** The clients to join. The process answers once they have joined, and then answers any message with its report. */
export interface LampsQuestion {
  readonly joinToken: string;
  readonly lamps: readonly Lamp[];
}

/** Times are of `process.hrtime`, which all processes of a host share. */
export interface Act {
  readonly key: string;
  readonly round: number;
  readonly receivedMs: number;
  readonly actedMs: number;
}

/** What a process has seen. */
export interface LampsReport {
  readonly acts: readonly Act[];
  /** How late a plain timer for the exact T fired in each round, ms. It shows the stalls of the host. */
  readonly timersLateMs: readonly number[];
}

const { joinToken, lamps } = question<LampsQuestion>();
const hostMs = (): number => Number(process.hrtime.bigint()) / 1e6;
const acts: Act[] = [];
const timersLateMs: number[] = [];
const keyStore = new Map<string, string>();

function setPlainTimer(atMs: number): void {
  setTimeout(() => timersLateMs.push(hostMs() - atMs), Math.round(atMs - hostMs()));
}

await Promise.all(
  lamps.map(({ key, port, offsetMs, driftPpm }) =>
    joinMesh({
      url: `ws://127.0.0.1:${port}/join`,
      kind: "lamp",
      key,
      joinToken,
      keyStore,
      clock: {
        nowMs: () => performance.timeOrigin + offsetMs + performance.now() * (1 + driftPpm / 1e6),
      },
      actions: {
        flash: {
          prepare(_, round: number, hostT: number) {
            if (key === lamps[0].key) setPlainTimer(hostT);
            return { key, round, receivedMs: hostMs() };
          },
          act(_, received: Omit<Act, "actedMs">) {
            acts.push({ actedMs: hostMs(), ...received });
          },
        },
      },
    }),
  ),
);
process.on("message", () => process.send?.({ acts, timersLateMs } satisfies LampsReport));
process.once("disconnect", () => process.exit());
process.send?.("joined");
