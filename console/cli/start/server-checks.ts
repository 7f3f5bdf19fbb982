/** Asks the servers of a mesh whether they keep what they acknowledge, for `doctor`. */

import type { NodeOptions } from "../../../base/api/mesh/node-api.ts";
import { errorText } from "../../../base/coordination/primitives/values.ts";
import { PgClient } from "../../../base/platform/databases/postgres.ts";
import { connectionConfig, storeError } from "../../../base/platform/databases/store-connection.ts";
import type { StorePlan } from "../../../base/platform/databases/store-plan.ts";
import { connectNats } from "../../../base/platform/nats-transport.ts";
import { type CheckLine, checkLine } from "../../terminal/check-line.ts";

const TIMEOUT_MS = 5_000;

/** What a server is, and unless it is safe, what to do about it. */
type Check = CheckLine<"ok" | "warn" | "fail">;

/** Never rejects. */
export async function checkPostgres(plan: StorePlan): Promise<Check> {
  let client: PgClient | undefined;
  try {
    client = await PgClient.open(connectionConfig(plan, "doctor", TIMEOUT_MS));
    const { rows } = await client.query(
      "SELECT name FROM pg_settings WHERE name IN ('fsync', 'full_page_writes') AND setting = 'off' ORDER BY name",
    );
    if (rows.length === 0) return checkLine("postgres", "ok", "it syncs its commits");
    const names = rows.map(({ name }) => name).join(" and ");
    const grade = rows[0].name === "fsync" ? "fail" : "warn";
    const found = `${names} off: a power cut can lose commits`;
    return checkLine("postgres", grade, found, `turn ${names} on`);
  } catch (error) {
    const { message } = storeError(plan, error);
    return checkLine("postgres", "fail", message, "check --store or MESH_STORE");
  } finally {
    await client?.end();
  }
}

/** `monitor` is the URL of the server's monitoring port, which alone shows how it syncs. Never rejects. */
export async function checkNats(
  options: NodeOptions,
  hasStore: boolean,
  monitor?: string,
): Promise<Check> {
  try {
    const servers = String(options.join).split(",");
    const nats = await connectNats("join", "@nats-io/transport-node", servers, options, {
      timeout: TIMEOUT_MS,
    });
    const { version = "", jetstream, cluster } = nats.info ?? {};
    const replicas = await nats.request(`$JS.API.STREAM.INFO.KV_${options.mesh ?? "mesh"}`).then(
      (reply) => reply.json<{ config?: { num_replicas: number } }>().config?.num_replicas,
      () => undefined,
    );
    await nats.close();
    if (hasStore && replicas === undefined)
      return checkLine("nats", "ok", `${version}, which only carries messages`);
    const fix = "give the mesh a PostgreSQL store, or run nats-server -js";
    if (jetstream !== true) return natsFails(`${version} without JetStream`, fix);
    const single = "the mesh's streams have one replica in a cluster";
    if (cluster && replicas === 1) return natsFails(single, "nats stream edit --replicas 3");
    return await checkSync(version, monitor);
  } catch (error) {
    return natsFails(errorText(error), "check --join, its login, and --nats-monitor");
  }
}

function natsFails(found: string, fix: string): Check {
  return checkLine("nats", "fail", found, fix);
}

async function checkSync(version: string, monitor: string | undefined): Promise<Check> {
  const fix =
    "move the mesh to PostgreSQL, or run nats-server 2.10 or later with sync_interval: always";
  const unsafe = natsFails(`JetStream ${version} acknowledges writes before it syncs them`, fix);
  if (version.localeCompare("2.10", "en", { numeric: true }) < 0) return unsafe;
  if (monitor === undefined) {
    const found = `JetStream ${version} is safe only with sync_interval: always`;
    return checkLine("nats", "warn", found, "check it with --nats-monitor URL");
  }
  const response = await fetch(new URL("/jsz", monitor), {
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  const { config } = (await response.json()) as { config?: { sync_always?: boolean } };
  return config?.sync_always === true
    ? checkLine("nats", "ok", `JetStream ${version} syncs every write`)
    : unsafe;
}
