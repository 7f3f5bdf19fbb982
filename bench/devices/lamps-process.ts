// Clients with wrong clocks, each on its own connection. They note when they act by the host's monotonic clock.
import { joinMesh } from "../../client/node.ts";
import { question } from "../processes.ts";

/** One client. */
export interface Lamp {
  readonly key: string;
  readonly port: number;
  readonly offsetMs: number;
  readonly driftPpm: number;
}

/** The clients to join. The process answers once they have joined, and then answers any message with its acts. */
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

const { joinToken, lamps } = question<LampsQuestion>();
const hostMs = (): number => Number(process.hrtime.bigint()) / 1e6;
const acts: Act[] = [];
const keyStore = new Map<string, string>();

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
          prepare: (_, round: number) => ({ key, round, receivedMs: hostMs() }),
          act(_, received: Omit<Act, "actedMs">) {
            acts.push({ actedMs: hostMs(), ...received });
          },
        },
      },
    }),
  ),
);
process.on("message", () => process.send?.(acts));
process.once("disconnect", () => process.exit());
process.send?.("joined");
