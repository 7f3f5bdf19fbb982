// Proves that a mesh keeps running without its NATS and PostgreSQL servers.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { FRAME_TRANSPORTS, type FrameTransport } from "../../base/api/mesh/node-api.ts";
import { randomOf, startMesh } from "../support/mesh.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { count, type Proof, type Row } from "./proof.ts";
import { killServers } from "./server-kills.ts";
import { killStore } from "./store-kills.ts";

export const serverKills: Proof = {
  name: "server-kills",
  question:
    "Does a mesh survive an outage of NATS or PostgreSQL without loss, and catch up automatically?",
  run: async ({ full, seed, tell }) => {
    const outageMs = full ? 30_000 : 2_000;
    const rows: Row[] = [];
    for (const trial of [
      ...FRAME_TRANSPORTS.flatMap((frames) => [
        () => natsRow("one", outageMs, frames),
        () => natsRow("all", outageMs, frames),
      ]),
      () => storeRow(outageMs, seed),
    ]) {
      rows.push(await trial());
      tell(`${rows.at(-1)?.fault}: ${rows.at(-1)?.outcome}`);
    }
    return rows;
  },
};

async function natsRow(
  which: "one" | "all",
  outageMs: number,
  frames: FrameTransport,
): Promise<Row> {
  const { promised, lost, twice, answered, backMs, faults } = await killServers(
    which,
    outageMs,
    frames,
  );
  const back = `; no backlog ${seconds(backMs)} after their restart`;
  return {
    fault: `${which} of three NATS servers killed with its data for ${seconds(outageMs)}, frames over ${frames}`,
    count: `${count(promised, "messages acknowledged")}, ${count(answered, "answers")} meanwhile`,
    outcome: `${lost} lost, ${twice} twice${back}${words(faults)}`,
    holds: faults.length === 0 && promised > 0 && answered > 0,
  };
}

async function storeRow(outageMs: number, seed: number): Promise<Row> {
  const dataDir = mkdtempSync(join(tmpdir(), "mesh-store-kills-"));
  const server = await PostgresServer.start();
  try {
    const mesh = await startMesh("conflict-reporting", {
      dataDir,
      store: { url: server.url(), password: OWNER_PASSWORD, node: "one" },
    });
    const options = { kills: 1, outageMs, random: randomOf(seed) };
    const agent = "sector-1/cluster-1/agent-1";
    const { recorded, missing, backMs, faults } = await killStore(mesh, server, agent, options);
    await mesh.stop();
    return {
      fault: `PostgreSQL killed for ${seconds(outageMs)}`,
      count: count(recorded, "conflicts recorded"),
      outcome: `${missing} lost; recorded again ${seconds(backMs[0])} after its restart${words(faults)}`,
      holds: missing === 0 && faults.length === 0 && recorded > 0,
    };
  } finally {
    await server.stop();
    rmSync(dataDir, { recursive: true, force: true });
  }
}

function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`;
}

function words(faults: readonly string[]): string {
  return faults.length === 0 ? "" : `; ${faults.slice(0, 3).join("; ")}`;
}
