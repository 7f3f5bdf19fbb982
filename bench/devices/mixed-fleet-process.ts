// The outside agents of a mixed fleet: HTTP functions with wrong clocks, or devices. They note when they act by the host's monotonic clock.
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { hashOf } from "../../actors/thread/names.ts";
import { joinMesh } from "../../features/client/node.ts";
import { question } from "../harness/processes.ts";

/** One device, and the port of its link. */
export interface FleetDevice {
  readonly kind: string;
  readonly key: string;
  readonly port: number;
  readonly workMs: number;
}

/**
 * With `devices`, the process answers once they have joined. Without, it serves `/WORK_MS/ADDRESS` and answers its port.
 * It then answers a round's number with the times of that round's acts.
 */
export interface FleetQuestion {
  readonly joinToken?: string;
  readonly devices?: readonly FleetDevice[];
}

/** The payload of a cascade. */
export interface Round {
  readonly round: number;
  /** Functions with this much work answer only after T, without `readyMs`. */
  readonly answersAfterTFromMs: number | null;
}

const MAX_CLOCK_ERROR_MS = 200;
const JOINS_AT_ONCE = 20;

const hostMs = (): number => Number(process.hrtime.bigint()) / 1e6;
const actsByRound: number[][] = [];

function noteAct({ round }: Round): void {
  actsByRound[round] ??= [];
  actsByRound[round].push(hostMs());
}

async function serveFunctions(): Promise<number> {
  const acts = new Map<string, Promise<number>>();
  const server = createServer(async (request, response) => {
    const path = request.url ?? "";
    const errorMs = (Math.abs(hashOf(path)) % (2 * MAX_CLOCK_ERROR_MS)) - MAX_CLOCK_ERROR_MS;
    const now = (): number => performance.timeOrigin + performance.now() + errorMs;
    const receivedMs = now();
    const { id, actOf, message, operation } = JSON.parse((await text(request)) || "{}");
    let report = {};
    if (actOf !== undefined) report = { actedMs: await acts.get(actOf) };
    else if (operation !== undefined) {
      const workMs = Number(path.split("/")[1]);
      await sleep(workMs);
      const act = async (): Promise<number> => {
        await sleep(Math.max(0, operation.arrivalMs - now()));
        noteAct(message);
        return now();
      };
      if (!acts.has(id)) acts.set(id, act());
      const answersAfterT = workMs >= (message.answersAfterTFromMs ?? Number.POSITIVE_INFINITY);
      report = answersAfterT ? { actedMs: await acts.get(id) } : { reportsAct: true };
    }
    response.end(JSON.stringify({ state: 1, ...report, receivedMs, answeredMs: now() }));
  });
  server.keepAliveTimeout = 0;
  await once(server.listen(0, "127.0.0.1", 4096), "listening");
  return (server.address() as AddressInfo).port;
}

async function joinAll(devices: readonly FleetDevice[], joinToken?: string): Promise<number> {
  const keyStore = new Map();
  const joins: Promise<unknown>[] = [];
  for (const { kind, key, port, workMs } of devices) {
    const handlers = {
      receive: () => sleep(workMs),
      act: (round: unknown) => noteAct(round as Round),
    };
    const link = { url: `ws://127.0.0.1:${port}/join`, connectTimeoutMs: 60_000, onStatus() {} };
    joins.push(joinMesh({ ...link, kind, key, joinToken, keyStore, ...handlers }));
    if (joins.length % JOINS_AT_ONCE === 0) await sleep(40);
  }
  return (await Promise.all(joins)).length;
}

const { devices, joinToken } = question<FleetQuestion>();
process.once("disconnect", () => process.exit());
process.on("message", (round: number) => process.send?.(actsByRound[round] ?? []));
process.send?.(await (devices === undefined ? serveFunctions() : joinAll(devices, joinToken)));
