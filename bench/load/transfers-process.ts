// A server of accounts, in a process of its own: a mesh with WebSocket clients, or HTTP in front of PostgreSQL. It sends
// its port to its parent, and answers each later message with a TransfersReport.
import { once } from "node:events";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";
import { peakRssBytes } from "../harness/peak-memory.ts";
import { question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";
import type * as kinds from "./kinds.ts";
import { inLanes } from "./lanes.ts";

/** With `postgresUrl` the accounts are rows of that database, and otherwise agents in `dataDir`. */
export interface TransfersQuestion {
  readonly accounts: number;
  readonly dataDir: string;
  readonly maxActive?: number;
  readonly postgresUrl?: string;
}

/** The sum of all balances, which began at 1 each, and the peak memory before they were summed. */
export interface TransfersReport {
  readonly total: number;
  readonly peakBytes: number;
}

const { accounts, dataDir, maxActive, postgresUrl } = question<TransfersQuestion>();
const server = createServer();

/** Each of these resolves to a function that sums the balances. */
async function serveMesh(): Promise<() => Promise<number>> {
  const { attachMesh, createMesh } = await import("../../index.ts");
  const mesh = await createMesh<typeof kinds>({
    kinds: moduleUrl("load/kinds"),
    dataDir,
    ...(maxActive !== undefined && { maxActive }),
    log: "silent",
  });
  async function creditAll(amount: number): Promise<number> {
    let total = 0;
    await inLanes(accounts, 500, async (key) => {
      const balance = await mesh.get("account", String(key)).credit(amount);
      total += balance;
    });
    return total;
  }
  await creditAll(1);
  await attachMesh(mesh, server, {});
  return () => creditAll(0);
}

async function servePostgres(connectionString: string): Promise<() => Promise<number>> {
  const pg = createRequire(import.meta.url)("pg");
  const pool = new pg.Pool({ connectionString, max: 16 });
  // Rows are locked in the order of their keys, so that transfers cannot deadlock.
  await pool.query(`
    CREATE TABLE accounts (id int PRIMARY KEY, balance bigint);
    INSERT INTO accounts SELECT generate_series(0, ${accounts - 1}), 1;
    ANALYZE accounts;
    CREATE FUNCTION transfer(payer int, payee int) RETURNS void LANGUAGE plpgsql AS $$ BEGIN
      UPDATE accounts SET balance = balance + sign(payer - payee) WHERE id = least(payer, payee);
      UPDATE accounts SET balance = balance - sign(payer - payee) WHERE id = greatest(payer, payee);
    END $$`);
  server.on("request", async ({ url = "" }, response) => {
    const values = url.split("/").slice(1);
    await pool.query({ name: "transfer", text: "SELECT transfer($1, $2)", values });
    response.end();
  });
  return async () => Number((await pool.query("SELECT sum(balance) FROM accounts")).rows[0].sum);
}

const sum = await (postgresUrl === undefined ? serveMesh() : servePostgres(postgresUrl));
process.on("disconnect", () => process.exit());
process.on("message", async () => {
  const peakBytes = peakRssBytes();
  process.send?.({ total: await sum(), peakBytes } satisfies TransfersReport);
});
await once(server.listen(0, "127.0.0.1"), "listening");
process.send?.((server.address() as AddressInfo).port);
