// Runs a program on three nodes with journals, whose shared store behaves as PostgreSQL does.

import { resolve } from "../../../actors/cell/resolve.ts";
import { sectorOf } from "../../../base/coordination/topology/topology.ts";
import { readOptions } from "../../../runtime/config/options.ts";
import { localServices } from "../../../runtime/main/local-services.ts";
import { JournalDisk } from "../../../testing/simulator/journal-disk.ts";
import { SeededRandom } from "../../../testing/simulator/random.ts";
import { type Observations, programAgents } from "../../agents/program-agents.ts";
import { NodeServer } from "../node-network.ts";
import { meshWorld, passUntil } from "../simulated-mesh.ts";
import { SimulatedNode } from "../simulated-node.ts";
import type { History } from "./history.ts";
import { killWorker, listen, moduleBehavior, reload, type Stage, settingsOf } from "./stage.ts";
import { TroubledListeners } from "./troubled-listeners.ts";

export const FAULTS_OF_NODES = [
  "kill",
  "pause",
  "partition",
  "stop",
  "worker",
  "restart",
  "reload",
];
const NAMES = ["a", "b", "c"];
const LEASE_MS = 800;
/** How long a node is down, paused or cut off: within its lease, or beyond it, ms. */
const AWAY_MS = [200, 2000, 2000];

export function severalNodes(history: History, seen: Observations): Stage {
  const { program } = history;
  const { seed, workers, checkpointMs } = program;
  const chance = new SeededRandom(seed, "stage");
  const world = meshWorld(seed, 0);
  const { time, oracle } = world;
  const server = new NodeServer(time, new SeededRandom(seed, "network"));
  server.sharedStore = "postgres";
  const disks = new Map(NAMES.map((name) => [name, new JournalDisk(() => chance.next())]));
  /** By name: the node's latest process. */
  const processes = new Map();
  /** The names of the nodes that are down, paused, cut off or stopping. */
  const away = new Set<string>();
  let starts = 0;
  history.nowMs = () => time.currentMs;

  const troubled = new TroubledListeners(history, (ms, act) => time.later(ms, act));

  const alive = () => [...processes.values()].filter(({ node }) => node.isAlive);
  const hostsOf = (sector) => alive().filter(({ node }) => node.runs(sector));

  function begin(name: string): void {
    const host = `${name}${++starts}`;
    const settings = settingsOf(
      program,
      programAgents(history, seen, () => host),
    );
    const { supervision, bounds, maxDeliveries } = readOptions(settings.mesh);
    const node = new SimulatedNode(world, server, {
      ...{ name, number: starts, leaseMs: LEASE_MS, expected: NAMES.length },
      ...{ topology: settings.mesh.topology, workers, checkpointMs, disk: disks.get(name) },
      behavior: moduleBehavior(settings),
      limits: { supervision, bounds, maxDeliveries },
    });
    const { actors, events, deadLetters } = localServices(node.mesh.mainServices);
    listen(events, history, () => node.isAlive);
    if (program.hasTroubledListeners) {
      const hostOf = () => (node.isAlive ? host : undefined);
      events.on("emit", troubled.listener("webhook", hostOf));
      troubled.addLate(() => events.on("emit", troubled.listener("late", hostOf)));
    }
    processes.set(name, { host, node, settings, actors, deadLetters });
    node.join().catch((error) => node.isAlive && oracle.accuse("sound", `${host}: ${error.stack}`));
  }

  function leaveFor(name: string, comeBack: () => void, awayMs = chance.pick(AWAY_MS)): void {
    away.add(name);
    time.later(awayMs, () => {
      away.delete(name);
      comeBack();
    });
  }

  const faults = {
    worker: ({ node }) => killWorker(node.mesh.threads, 1 + chance.below(workers), chance),
    restart: ({ actors }, agent) => void actors.restart(agent).catch(() => {}),
    reload: ({ node, settings }) => reload(node.mesh.threads, workers, moduleBehavior(settings)),
    kill({ node }) {
      disks.get(node.name).crash();
      node.die();
      node.mesh.threads.halt();
      leaveFor(node.name, () => begin(node.name));
    },
    pause({ node }) {
      const awayMs = chance.pick(AWAY_MS);
      for (let thread = 0; thread <= workers; thread++) node.mesh.threads.stall(thread, awayMs);
      leaveFor(node.name, () => {}, awayMs);
    },
    partition({ node }) {
      node.line.cut();
      leaveFor(node.name, () => node.line.reconnect());
    },
    stop({ node }) {
      away.add(node.name);
      void node.stop().then(() => {
        node.mesh.threads.halt();
        leaveFor(node.name, () => begin(node.name));
      });
    },
  };

  async function pass(ms: number, isDone = () => false): Promise<void> {
    const meshes = () => alive().map(({ node }) => node.mesh);
    await passUntil(world, meshes, time.currentMs + ms, isDone);
    if (oracle.violation) throw new Error(`seed ${seed}: ${oracle.violation.detail}`);
  }

  function isWhole(): boolean {
    const isUp = ({ node }) => node.isReady && node.mesh.threads.areUp;
    if (away.size > 0 || !alive().every(isUp)) return false;
    const { sectors } = alive()[0].node.mesh.mainServices.thread.view.topology;
    for (let sector = 0; sector < sectors; sector++) if (hostsOf(sector).length !== 1) return false;
    return alive().every(({ node }) => {
      const { unhosted, held, nodes } = node.member.status();
      return unhosted === 0 && held === 0 && nodes.length === NAMES.length;
    });
  }

  return {
    async start() {
      for (const name of NAMES) begin(name);
      await pass(20_000, isWhole);
    },
    app() {
      const able = alive().filter(({ node }) => node.isReady && !node.mesh.threads.isStalled(0));
      if (able.length === 0) return undefined;
      const { host, node, actors } = chance.pick(able);
      // The app of a dead process hears nothing.
      const whileAlive = (outcome) =>
        Promise.resolve(outcome).then((value) => (node.isAlive ? value : new Promise(() => {})));
      return {
        host,
        tell: (...args) => whileAlive(actors.tell(...args)),
        ask: (...args) => whileAlive(actors.ask(...args)),
      };
    },
    pass,
    async inject(kind, agent) {
      const { thread } = alive()[0].node.mesh.mainServices;
      const hosts = hostsOf(sectorOf(thread.view.topology, resolve(thread, agent)));
      const target = hosts.find(({ node }) => node.isReady && !away.has(node.name));
      if (target === undefined || away.size >= NAMES.length - 1) return;
      history.note("fault", { kind, agent, host: target.host });
      faults[kind](target, agent);
    },
    isWhole,
    hasWaitingEvents: () =>
      alive().some(({ node }) => node.mesh.mainServices.events.outbox.status() !== undefined),
    deadLetters: () => alive().flatMap(({ deadLetters }) => deadLetters.list({ limit: 10_000 })),
    async close() {},
  };
}
