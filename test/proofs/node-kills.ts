// Takes down and restarts the nodes of a mesh one at a time under load, then checks that no accepted message was lost.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { FrameTransport } from "../../index.ts";
import { type Kept, LoadedFleet } from "../support/loaded-fleet.ts";
import { pause } from "../support/mesh.ts";
import { NatsServer } from "../support/nats-server.ts";

export interface NodeKills extends Kept {
  readonly kills: number;
  /** The number of kills that also lost the node's disk. */
  readonly disks: number;
  /** Time from a kill until agents in all of that node's sectors answered on another node, ms. */
  readonly awayMs: readonly number[];
  /** Time until those agents had also processed their backlog, ms. */
  readonly behindMs: readonly number[];
}

interface Options {
  readonly kills: number;
  /**
   * How a node goes down. `lost` (default): until other nodes have taken over its sectors. `missed`: it is back before
   * the others notice. `stopped`: it hands over its sectors. `young`: the newest node is lost while sectors migrate to
   * it.
   */
  readonly ending?: "lost" | "missed" | "stopped" | "young";
  readonly nodes: number;
  readonly leaseMs: number;
  /** 30,000 agents, not 40. */
  readonly isFullSize?: boolean;
  readonly frames?: FrameTransport;
  readonly random: () => number;
  readonly tell?: (line: string) => void;
}

export async function killNodes(options: Options): Promise<NodeKills> {
  const {
    kills,
    nodes,
    leaseMs,
    random,
    tell,
    frames,
    ending = "lost",
    isFullSize = false,
  } = options;
  const folder = mkdtempSync(join(tmpdir(), "mesh-node-kills-"));
  const server = await NatsServer.start();
  const fleet = new LoadedFleet({ join: server.url, folder, nodes, leaseMs, isFullSize, frames });
  const awayMs: number[] = [];
  const behindMs: number[] = [];
  let disks = 0;
  try {
    const names = Array.from({ length: nodes }, (_, i) => `n${i}`);
    await Promise.all(names.map((name) => fleet.start(name)));
    const isYoung = ending === "young";
    const isLost = isYoung || ending === "lost";
    for (let kill = 0; kill < kills; kill++) {
      await fleet.whole();
      await pause(isYoung ? random() * 900 : 500 + random() * 500);
      const hosts = await fleet.hosts(fleet.witnesses);
      // Sectors may still be moving to the newest node: those must answer in time too.
      const known = hosts.filter((host) => host !== null);
      const name = isYoung ? names[0] : (known[Math.floor(random() * known.length)] ?? names[0]);
      const away = fleet.witnesses.filter((_, i) => hosts[i] === name || hosts[i] === null);
      const withDisk = isYoung ? kill % 2 === 1 : isLost && random() < 0.5;
      if (withDisk) disks++;
      const killedMs = performance.now();
      await (ending === "stopped" ? fleet.stop(name) : fleet.kill(name, withDisk));
      if (ending !== "missed") await fleet.answered(away);
      awayMs.push(performance.now() - killedMs);
      if (isLost) await fleet.answered(away);
      behindMs.push(performance.now() - killedMs);
      tell?.(`${name}${withDisk ? " and its disk" : ""}: ${Math.round(awayMs[kill])} ms`);
      await fleet.start(name);
    }
    return { kills, disks, awayMs, behindMs, ...(await fleet.account()) };
  } finally {
    await fleet.end();
    await server.stop();
    rmSync(folder, { recursive: true, force: true });
  }
}
