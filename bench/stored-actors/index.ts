/**
 * The same stored objects on the mesh and on the systems that users would pick instead, called from this process: a
 * counter, and a board of 100 cards (8 kB) in which one number changes.
 *
 * - mesh-30k (`kinds.ts`) has a `dataDir`. It is called over one WebSocket, or with one POST for each call.
 * - workerd (`peers/workerd.js`) has a Durable Object with SQLite storage, which keeps its state in memory too. It is
 *   called by a POST to a Worker, and then RPC.
 * - Rivet (`peers/rivet.js`) runs on the local engine. Its client has a WebSocket for each busy actor, and uses HTTP for
 *   a new key. It answers before it saves by default, so its action awaits `saveState({ immediate: true })`.
 * - Restate (`peers/restate.js`) has a virtual object, served over HTTP/2. It is called by a POST to its ingress.
 *
 * POST requests use 128 connections that stay open. The peers' telemetry is turned off. Restate still looks for a newer
 * release, so `with-peers.sh` uses a network namespace that has only a loopback interface.
 */
import assert from "node:assert/strict";
import { withDirectory } from "../capacity/directory.ts";
import {
  argument,
  type Bench,
  type Contestant,
  type Measured,
  median,
  parameter,
} from "../harness/harness.ts";
import { type Client, OUTSTANDING, type System, whenStarted } from "./contestant.ts";
import { meshByPost, meshByWebSocket, meshInMemory } from "./on-mesh.ts";
import { peersIn } from "./on-peers.ts";
import { Servers } from "./servers.ts";
import type { UnitKind } from "./unit.ts";

const WARM_UP_MS = parameter("stored-actors.calls warm-up ms", { smoke: 20, full: 10_000 });
const LOAD_MS = parameter("stored-actors.calls load ms", { smoke: 50, full: 4000 });
const SINGLE_CALLS = parameter("stored-actors.calls single calls", { smoke: 5, full: 300 });
const SYNC_DELAY_MS = parameter("stored-actors.sync delay ms", { smoke: 20, full: 50 });
const SYNCED_CALLS = parameter("stored-actors.sync calls", { smoke: 5, full: 40 });
const RATE = { unit: "1/s", better: "more" } as const;
const TIME = { unit: "ms", better: "less" } as const;

/** A started system that has answered once. */
interface Running {
  readonly client: Client;
  readonly servers: Servers;
  readonly firstAnswerMs: number;
}

type Measure = (running: Running, measured: Measured) => Promise<void>;

function contestants(
  measure: Measure,
  syncDelayMs: number,
  controls: Record<string, System> = {},
): Pick<Bench, "ours" | "peers"> {
  const on =
    (system: System): Contestant =>
    (measured) =>
      withDirectory(async (directory) => {
        const start = await system();
        await using servers = new Servers(directory, syncDelayMs);
        const startMs = performance.now();
        await using client = await start(servers);
        await whenStarted(() => client.stepOnce("first"));
        await measure({ client, servers, firstAnswerMs: performance.now() - startMs }, measured);
      });
  const parent = argument("--peers");
  const others = {
    "mesh-30k by POST": meshByPost,
    ...controls,
    ...(parent !== undefined && peersIn(parent)),
  };
  const peers = Object.entries(others).map(([name, system]) => [name, on(system)]);
  return { ours: on(meshByWebSocket), peers: Object.fromEntries(peers) };
}

/** Keeps {@link OUTSTANDING} calls running for `ms`, and returns the calls a second. */
async function rateOf(call: (caller: number) => Promise<void>, ms: number): Promise<number> {
  const startMs = performance.now();
  let calls = 0;
  const callers = Array.from({ length: OUTSTANDING }, async (_, caller) => {
    for (; performance.now() < startMs + ms; calls++) await call(caller);
  });
  await Promise.all(callers);
  return (1000 * calls) / (performance.now() - startMs);
}

/** Each caller has its own object, and checks every answer. */
async function warmRateOf(client: Client, kind: UnitKind): Promise<number> {
  const counts = new Array<number>(OUTSTANDING).fill(0);
  const call = async (caller: number): Promise<void> =>
    assert.equal(await client.step(kind, `busy-${caller}`), ++counts[caller]);
  await rateOf(call, WARM_UP_MS);
  return rateOf(call, LOAD_MS);
}

/** The times of `calls` calls of one object, one after another, ms. */
async function singleCallTimes(client: Client, calls: number): Promise<number[]> {
  const times: number[] = [];
  for (let count = 1; count <= calls; count++) {
    const startMs = performance.now();
    assert.equal(await client.step("counter", "alone"), count);
    times.push(performance.now() - startMs);
  }
  return times;
}

const measureCalls: Measure = async ({ client, servers, firstAnswerMs }, measured) => {
  measured("firstAnswer", firstAnswerMs);
  measured("empty", servers.residentMiB);
  measured("counter", await warmRateOf(client, "counter"));
  measured("board", await warmRateOf(client, "board"));
  measured("oneCall", median(await singleCallTimes(client, SINGLE_CALLS)));
  let keys = 0;
  const create = async (): Promise<void> => assert.equal(await client.stepOnce(`new-${keys++}`), 1);
  measured("newKeys", await rateOf(create, LOAD_MS));
};

/** A call that is faster than the delay cannot have waited for a sync that covers its change. */
const measureSyncs: Measure = async ({ client }, measured) => {
  const times = await singleCallTimes(client, SYNCED_CALLS);
  measured("waited", (100 * times.filter((ms) => ms >= SYNC_DELAY_MS).length) / times.length);
  measured("oneCall", median(times));
};

/** `npm run bench:peers` adds the other systems. */
export const STORED_ACTORS: readonly Bench[] = [
  // `counter` and `board` have 128 objects, each with one call outstanding, for 4 s after 10 s of warm-up. `newKeys`
  // has 128 first calls outstanding for 4 s. `oneCall` is the median of 300 sequential calls of one object.
  // `firstAnswer` counts from starting the servers on an empty directory, and `empty` is the resident memory of all
  // the system's processes at that answer.
  {
    name: "stored-actors.calls",
    question: "How fast are durable calls over WebSocket, compared with other stored actors?",
    metrics: {
      counter: RATE,
      board: RATE,
      newKeys: RATE,
      oneCall: TIME,
      firstAnswer: TIME,
      empty: { unit: "MiB", better: "less" },
    },
    ...contestants(measureCalls, 0),
  },
  // `strace` delays each sync by 50 ms, and `waited` is the share of 40 calls that took at least that long. A mesh
  // without a `dataDir` is the control, and must not wait.
  {
    name: "stored-actors.sync",
    question: "When every sync of the disk is delayed, how many calls wait for one?",
    metrics: { waited: { unit: "%", better: "more", goal: 100 }, oneCall: TIME },
    ...contestants(measureSyncs, SYNC_DELAY_MS, { "mesh-30k without a dataDir": meshInMemory }),
  },
];
