// Kills the NATS servers of one cluster, with their disks, and restarts them while the nodes keep sending.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Kvm } from "@nats-io/kv";
import { connect } from "@nats-io/transport-node";
import { DEFAULT_LEASE_MS } from "../../base/api/mesh/node-api.ts";
import type { FrameTransport, Incident, MeshStatus } from "../../index.ts";
import { type Kept, LoadedFleet } from "../support/loaded-fleet.ts";
import { pause, until } from "../support/mesh.ts";
import { sectorsOf } from "../support/mesh-node.ts";
import { NatsServer } from "../support/nats-server.ts";

const NODES = ["a", "b"];
/** Keeps an agent's backlog below its capacity for half a minute; otherwise `tell` would block too. */
const REST_MS = 120;
/** Interval between asks to an agent on its own node, ms. */
const ASK_MS = 50;

export interface ServerKills extends Kept {
  /** Asks to local agents that were answered during the server outage. Unanswered asks are listed as faults. */
  readonly answered: number;
  /** Time from the servers' restart until each node had its sectors and no message was waiting, ms. */
  readonly backMs: number;
}

/** The leader of the servers that store the leases. */
async function leaderOf(servers: readonly NatsServer[]): Promise<NatsServer> {
  const connection = await connect({ servers: servers.map(({ url }) => url) });
  try {
    const { streams } = await new Kvm(connection).js.jetstreamManager();
    const { cluster } = await streams.info("KV_mesh");
    return servers[Number(/\d+/.exec(cluster?.leader ?? ""))];
  } finally {
    await connection.close();
  }
}

/** Asks agents on their own nodes for the given time. Returns the number of answers, and the agents that gave none. */
async function askAtHome(
  fleet: LoadedFleet,
  forMs: number,
): Promise<{ answered: number; silent: string[] }> {
  const hosts = await fleet.hosts(fleet.targets);
  const silent: string[] = [];
  let answered = 0;
  const endMs = performance.now() + forMs;
  for (let i = 0; performance.now() < endMs; i = (i + 1) % fleet.targets.length) {
    const host = hosts[i];
    const node = host === null ? undefined : fleet.nodes.get(host);
    if ((await fleet.answers(fleet.targets[i], node)) === undefined) silent.push(fleet.targets[i]);
    else answered++;
    await pause(ASK_MS);
  }
  return { answered, silent };
}

async function isSettled(fleet: LoadedFleet): Promise<boolean> {
  for (const node of fleet.nodes.values()) {
    const { nodes } = await node.do<MeshStatus>("status");
    const shares = Object.values(await sectorsOf(node));
    const isShared = shares.length === NODES.length && shares.every((own) => own === shares[0]);
    if (nodes?.connected !== true || nodes.unhosted > 0 || !isShared) return false;
  }
  return true;
}

/** Kills the leader, or all three servers, for `outageMs`. */
export async function killServers(
  which: "one" | "all",
  outageMs: number,
  frames?: FrameTransport,
): Promise<ServerKills> {
  const folder = mkdtempSync(join(tmpdir(), "mesh-server-kills-"));
  const servers = await NatsServer.cluster(3);
  const urls = servers.map(({ url }) => url).join(",");
  // Use the default lease duration, because a NATS cluster is unresponsive for seconds during an election.
  const timing = { leaseMs: DEFAULT_LEASE_MS, restMs: REST_MS };
  const fleet = new LoadedFleet({ join: urls, folder, nodes: NODES.length, frames, ...timing });
  try {
    await Promise.all(NODES.map((name) => fleet.start(name)));
    await until("each has its sectors", () => isSettled(fleet));
    const killed = which === "all" ? servers : [await leaderOf(servers)];
    await Promise.all(killed.map((server) => server.kill(true)));
    const { answered, silent } = await askAtHome(fleet, outageMs);
    // Two of three servers are a quorum: one node reaches the other's agents before the third server is back.
    if (which === "one") await fleet.answered(fleet.targets);
    const startedMs = performance.now();
    await Promise.all(killed.map((server) => server.start()));
    await until("each has its sectors again", () => isSettled(fleet), 60_000);
    const kept = await fleet.account();
    const backMs = performance.now() - startedMs;
    const incidents = await Promise.all(
      [...fleet.nodes.values()].map((node) => node.do<Incident[]>("incidents")),
    );
    const alarms = incidents
      .flat()
      .flatMap(({ error }) => (/was refused/.test(error) ? [error] : []));
    const faults = [
      ...alarms.slice(0, 3),
      ...silent.slice(0, 3).map((each) => `${each} did not answer`),
      ...kept.faults,
    ];
    return { ...kept, answered, backMs, faults };
  } finally {
    await fleet.end();
    await Promise.all(servers.map((server) => server.stop()));
    rmSync(folder, { recursive: true, force: true });
  }
}
