/** Transfers among more accounts than a mesh keeps in memory, after the benchmark that SpacetimeDB publishes. */
import assert from "node:assert/strict";
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Pool } from "undici";
import { connectMesh } from "../../features/client/index.ts";
import { OWNER_PASSWORD, PostgresServer } from "../../test/support/postgres-server.ts";
import { withDirectory } from "../capacity/directory.ts";
import { argument, type Bench, type Measured, parameter } from "../harness/harness.ts";
import { usageOf } from "../harness/process-usage.ts";
import { moduleUrl } from "../harness/threads.ts";
import type * as kinds from "./kinds.ts";
import type { TransfersQuestion, TransfersReport } from "./transfers-process.ts";

const ACCOUNTS = parameter("load.transfers accounts", {
  smoke: 200,
  full: Number(argument("--accounts") ?? 100_000),
});
const MAX_ACTIVE = argument("--max-active");
const TIMED_MS = parameter("load.transfers timed ms", { smoke: 1_000, full: 15_000 });
const OUTSTANDING = 128;
/** The exponent of Zipf's law by which hot accounts are drawn. */
const HOT_EXPONENT = 1.5;
/** For the last one-way credits to arrive, ms. */
const SETTLE_MS = 2_000;

interface Client {
  transfer(payer: number, payee: number): Promise<unknown>;
  close(): unknown;
}

/** Makes a function that draws account n with a probability proportional to (n + 1)^−exponent. */
function accountDrawer(exponent: number): () => number {
  let total = 0;
  const upTo = Float64Array.from({ length: ACCOUNTS }, (_, account) => {
    total += (account + 1) ** -exponent;
    return total;
  });
  return () => {
    const mark = Math.random() * total;
    let [low, high] = [0, ACCOUNTS - 1];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (upTo[middle] < mark) low = middle + 1;
      else high = middle;
    }
    return low;
  };
}

/** Makes transfers for `durationMs`, and returns their number. */
async function transferFor(
  client: Client,
  draw: () => number,
  durationMs: number,
): Promise<number> {
  const endMs = performance.now() + durationMs;
  let transfers = 0;
  const lane = async (): Promise<void> => {
    while (performance.now() < endMs) {
      const [payer, payee] = [draw(), draw()];
      if (payer === payee) continue;
      await client.transfer(payer, payee);
      transfers++;
    }
  };
  await Promise.all(Array.from({ length: OUTSTANDING }, lane));
  return transfers;
}

/** The rate, and the server's cost of one transfer. */
interface Cost {
  readonly perSecond: number;
  readonly coreMs: number;
  readonly writtenBytes: number;
}

/** Measures after a warm-up of a third of the timed period. */
async function costOf(client: Client, server: ChildProcess, draw: () => number): Promise<Cost> {
  await transferFor(client, draw, TIMED_MS / 3);
  const [fromMs, before] = [performance.now(), usageOf(server.pid)];
  const transfers = await transferFor(client, draw, TIMED_MS);
  const after = usageOf(server.pid);
  return {
    perSecond: (1000 * transfers) / (performance.now() - fromMs),
    coreMs: (after.coreMs - before.coreMs) / transfers,
    writtenBytes: (after.writtenBytes - before.writtenBytes) / transfers,
  };
}

async function nextMessage<T>(child: ChildProcess, exited: Promise<unknown>): Promise<T> {
  const failed = exited.then(() => assert.fail("the server has exited"));
  return (await Promise.race([once(child, "message"), failed]))[0];
}

function measure(
  measured: Measured,
  database: Pick<TransfersQuestion, "postgresUrl">,
  connect: (port: number) => Promise<Client>,
): Promise<void> {
  return withDirectory(async (dataDir) => {
    const asked: TransfersQuestion = {
      accounts: ACCOUNTS,
      dataDir,
      ...(MAX_ACTIVE !== undefined && { maxActive: Number(MAX_ACTIVE) }),
      ...database,
    };
    const child = fork(moduleUrl("load/transfers-process"), [JSON.stringify(asked)]);
    const exited = once(child, "exit");
    try {
      const client = await connect(await nextMessage<number>(child, exited));
      const even = await costOf(client, child, accountDrawer(0));
      measured("even", even.perSecond);
      measured("hot", (await costOf(client, child, accountDrawer(HOT_EXPONENT))).perSecond);
      await client.close();
      await sleep(SETTLE_MS);
      child.send("report");
      const { total, peakBytes } = await nextMessage<TransfersReport>(child, exited);
      assert.equal(total, ACCOUNTS);
      // PostgreSQL's own processes would be missing from the peer's figures.
      if (database.postgresUrl !== undefined) return;
      measured("peak", peakBytes / 2 ** 20);
      measured("cpu", 1000 * even.coreMs);
      measured("written", even.writtenBytes);
    } finally {
      child.kill("SIGKILL");
      await exited;
    }
  });
}

async function meshClient(port: number): Promise<Client> {
  const client = await connectMesh<typeof kinds>({ url: `ws://127.0.0.1:${port}/mesh` });
  return {
    transfer: (payer, payee) => client.get("account", String(payer)).transfer(String(payee)),
    close: () => client.close(),
  };
}

async function httpClient(port: number): Promise<Client> {
  const pool = new Pool(`http://127.0.0.1:${port}`, { connections: OUTSTANDING });
  return {
    async transfer(payer, payee) {
      const { body } = await pool.request({ method: "POST", path: `/${payer}/${payee}` });
      await body.dump();
    },
    close: () => pool.close(),
  };
}

async function onPostgres(measured: Measured): Promise<void> {
  const postgres = await PostgresServer.start({ durable: true });
  try {
    const url = Object.assign(new URL(postgres.url()), { password: OWNER_PASSWORD });
    await measure(measured, { postgresUrl: url.href }, httpClient);
  } finally {
    await postgres.stop();
  }
}

/**
 * It needs Linux and PostgreSQL. Another process keeps 128 calls outstanding: over WebSocket to the mesh, or over HTTP
 * to Node with PostgreSQL. Both sync before they answer. Accounts are drawn evenly, or by Zipf's law. `cpu` and
 * `written` are the server's for one even transfer.
 */
export const transfers: Bench = {
  name: "load.transfers",
  question:
    "How many durable transfers a second does a client get among more than maxActive accounts?",
  metrics: {
    even: { unit: "1/s", better: "more" },
    hot: { unit: "1/s", better: "more" },
    peak: { unit: "MiB", better: "less", goal: 500 },
    cpu: { unit: "µs", better: "less" },
    written: { unit: "B", better: "less" },
  },
  ours: (measured) => measure(measured, {}, meshClient),
  peers: { "Node with PostgreSQL": onPostgres },
};
