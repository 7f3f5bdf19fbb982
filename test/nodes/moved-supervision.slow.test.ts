// Stopped and quarantined agents, and their watches, while sectors move between nodes in virtual time.
import { expect, test } from "vitest";
import { defineAgent } from "../../base/api/actor/behavior.ts";
import { ready } from "../../base/api/actor/result.ts";
import { AGENT_STATES, STOPPED } from "../../base/coordination/registry/agent-state.ts";
import { JournalDisk } from "../../testing/simulator/journal-disk.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";
import { NodeServer } from "../support/node-network.ts";
import { meshWorld, passUntil } from "../support/simulated-mesh.ts";
import { SimulatedNode } from "../support/simulated-node.ts";

const [SECTORS, PER_SECTOR] = [6, 3];
const topology = {
  sectors: SECTORS,
  clustersPerSector: 1,
  agentsPerCluster: PER_SECTOR,
  spawnCapacity: 64,
};
const ROWS = Array.from({ length: SECTORS * PER_SECTOR }, (_, row) => row);
/** The first agent of each sector watches all pumps, and so does its child. */
const PUMPS = ROWS.filter((row) => row % PER_SECTOR !== 0);
const sectorOf = (row) => Math.floor(row / PER_SECTOR);
const SEED = Number(process.env.SEED ?? 1);
const SEEDS = Number(process.env.SEEDS ?? 4);

class Plant {
  nodes: SimulatedNode[] = [];
  /** By watcher: the pumps whose `terminated` each of its incarnations has got, the latest last. */
  readonly heard = new Map<string, number[][]>();
  /** The pumps that have started, in order. */
  readonly starts: number[] = [];
  readonly #world;
  readonly #server;
  #count = 0;

  constructor(seed = SEED) {
    this.#world = meshWorld(seed, ROWS.length);
    this.#server = new NodeServer(this.#world.time, new SeededRandom(seed, "network"));
  }

  #behavior() {
    const watchPumps = (name, ctx) => {
      const heard = [];
      this.heard.set(name, [...(this.heard.get(name) ?? []), heard]);
      for (const pump of PUMPS) ctx.watch(pump);
      return { heard };
    };
    const signal = (state, { type, actor }) =>
      void (type === "terminated" && state.heard.push(actor));
    return defineAgent({
      init: (ctx) => {
        if (PUMPS.includes(ctx.self)) return this.starts.push(ctx.self);
        const name = `child of ${ctx.self}`;
        ctx.spawn(
          defineAgent({ init: (own) => watchPumps(name, own), receive: () => ready(), signal }),
        );
        return watchPumps(`${ctx.self}`, ctx);
      },
      receive(_, message, ctx) {
        if (message === "jam") throw new Error("jammed");
        if (message === "retire") ctx.stop();
        return ready();
      },
      signal,
    });
  }

  start({ name = `n${this.#count}` } = {}) {
    const number = ++this.#count;
    const disk = new JournalDisk(() => this.#server.chance.next());
    const options = { topology, workers: 2, name, number, leaseMs: 400, expected: 1, disk };
    const node = new SimulatedNode(this.#world, this.#server, {
      ...options,
      behavior: this.#behavior(),
    });
    this.nodes.push(node);
    void node.join();
    return node;
  }

  get alive() {
    return this.nodes.filter(({ isAlive }) => isAlive);
  }

  async pass(ms) {
    const meshes = () => this.alive.map(({ mesh }) => mesh);
    await passUntil(this.#world, meshes, this.#world.time.currentMs + ms, () => false);
    expect(this.#world.oracle.violation).toBeUndefined();
  }

  async join(options?) {
    const node = this.start(options);
    await this.pass(3_000);
    return node;
  }

  hostOf(row) {
    return this.alive.find((node) => node.runs(sectorOf(row)));
  }

  pumpsOn(node) {
    return PUMPS.filter((row) => node.runs(sectorOf(row)));
  }

  stateOf(row) {
    return AGENT_STATES[this.hostOf(row).mesh.mainServices.dispatcher.view.registry.state[row]];
  }

  tell(row, message, { mesh } = this.hostOf(row)) {
    mesh.inside(() => mesh.mainServices.tell(row, message));
  }

  request(row, request) {
    const { mesh } = this.hostOf(row);
    mesh.inside(() => void mesh.mainServices.requests.ask(row, request, 1_000));
  }

  quarantine(row) {
    this.request(row, { verb: "quarantine", reason: "a test", failure: "AGENT_CRASH" });
  }

  restart(row) {
    this.request(row, { verb: "restart-keeping-state", from: row, to: row + 1, resetId: "" });
  }

  /** Exactly these pumps are down, and each running watcher has heard of each once. */
  expectEnded(ended: Record<number, string>) {
    expect(PUMPS.map((row) => this.stateOf(row))).toEqual(
      PUMPS.map((row) => ended[row] ?? "active"),
    );
    expect(this.heard.size).toBe(2 * SECTORS);
    for (const [name, incarnations] of this.heard) {
      const heard = incarnations.at(-1).toSorted((a, b) => a - b);
      expect(heard, name).toEqual(Object.keys(ended).map(Number));
    }
  }
}

test("a crash loop's quarantine outlasts a join, a stop and a kill, until a restart lifts it", async () => {
  const plant = new Plant();
  const first = await plant.join();
  const jammed = PUMPS.filter((row) => row % PER_SECTOR === 1);
  for (const row of jammed) for (let i = 0; i < 6; i++) plant.tell(row, "jam");
  await plant.pass(10_000);
  const ended = Object.fromEntries(jammed.map((row) => [row, "quarantined"]));
  plant.starts.length = 0;
  const second = await plant.join();
  plant.expectEnded(ended);
  await plant.join();
  void first.stop();
  await plant.pass(3_000);
  plant.expectEnded(ended);
  second.die();
  await plant.pass(3_000);
  plant.expectEnded(ended);
  expect(plant.starts.filter((row) => row in ended)).toEqual([]);

  for (const row of jammed) plant.restart(row);
  await plant.pass(100);
  await plant.join();
  expect(new Set(PUMPS.map((row) => plant.stateOf(row)))).toEqual(new Set(["active"]));
});

test("a node that is killed and replaced at once learns of its ended agents from the others", async () => {
  const plant = new Plant();
  await plant.join();
  const node = await plant.join({ name: "twice" });
  const [row] = plant.pumpsOn(node);
  plant.tell(row, "retire");
  await plant.pass(100);
  node.die();
  const replacement = await plant.join({ name: "twice" });
  expect(plant.hostOf(row)).toBe(replacement);
  plant.expectEnded({ [row]: "stopped" });
});

test("ended agents run again when the whole mesh starts", async () => {
  const plant = new Plant();
  const nodes = [await plant.join(), await plant.join()];
  for (const row of PUMPS) plant.quarantine(row);
  await plant.pass(1_000);
  for (const node of nodes) node.die();
  await plant.join();
  plant.expectEnded({});
});

test("an end on a node that has lost the sector does not count", async () => {
  const plant = new Plant();
  await plant.join();
  const node = await plant.join();
  const [row] = plant.pumpsOn(node);
  node.line.cut();
  plant.tell(row, "retire");
  await plant.pass(3_000);
  node.line.reconnect();
  await plant.pass(5_000);
  plant.expectEnded({});
  plant.tell(row, "retire");
  await plant.pass(1_000);
  plant.expectEnded({ [row]: "stopped" });
});

test("a restart that was delayed does not start the agent on the node that it has left", async () => {
  const plant = new Plant();
  await plant.join();
  const node = await plant.join();
  const [row] = plant.pumpsOn(node);
  for (let i = 0; i < 5; i++) plant.tell(row, "jam");
  const { restarts } = node.mesh.mainServices.dispatcher.view.registry;
  while (restarts[row] < 4) await plant.pass(10);
  void node.member.leave(600);
  await plant.pass(5_000);
  expect(restarts[row]).toBe(4);
  plant.expectEnded({});
});

test("the agents that a node stops at its own shutdown continue elsewhere", async () => {
  const plant = new Plant();
  const staying = await plant.join();
  const leaving = await plant.join();
  const pumps = plant.pumpsOn(leaving);
  const statesOn = ({ mesh }) => mesh.mainServices.dispatcher.view.registry.state;
  leaving.member.abandonMoves();
  // A simulated node never stops its workers, so this writes what they would.
  for (const row of ROWS) if (leaving.runs(sectorOf(row))) statesOn(leaving)[row] = STOPPED;
  await plant.pass(1_000);
  expect(statesOn(staying)[pumps[0]]).not.toBe(STOPPED);
  leaving.die();
  await plant.pass(3_000);
  expect(pumps.map((row) => plant.stateOf(row))).toEqual(pumps.map(() => "active"));
});

test.each(Array.from({ length: SEEDS }, (_, i) => SEED * 1_000 + i))(
  "agents that end amid random faults stay down, and each watch gets one terminated (seed %i)",
  async (seed) => {
    const plant = new Plant(seed);
    const random = new SeededRandom(seed, "faults");
    const pick = (list) => list[random.below(list.length)];
    await plant.join();
    await plant.join();
    const ended = {};
    for (let round = 0; round < 6; round++) {
      const fault = pick(
        plant.alive.length < 2 ? ["join"] : ["join", "stop", "kill", "cut", "pause", "worker"],
      );
      const node = pick(plant.alive);
      const row = pick(PUMPS.filter((each) => !(each in ended)));
      ended[row] = pick(["stopped", "quarantined"]);
      if (fault === "join") plant.start();
      if (fault === "stop") void node.stop();
      // A graceful move loses no end, whenever it comes. A crash may lose the latest.
      const isGraceful = fault === "join" || fault === "stop";
      const sender = plant.alive.find((each) => each !== node && each.isReady) ?? node;
      if (ended[row] === "quarantined") plant.quarantine(row);
      else {
        await plant.pass(random.below(150));
        plant.tell(row, "retire", sender);
      }
      if (!isGraceful) await plant.pass(100);
      if (fault === "kill") node.die();
      if (fault === "cut") node.line.cut();
      if (fault === "pause") for (const thread of [0, 1, 2]) node.mesh.threads.stall(thread, 1_500);
      if (fault === "worker") node.mesh.threads.die(1 + random.below(2), "crashed");
      await plant.pass(1_500);
      if (fault === "cut") node.line.reconnect();
      await plant.pass(3_500);
      plant.expectEnded(ended);
    }
    for (const heard of [...plant.heard.values()].flat())
      expect(new Set(heard).size).toBe(heard.length);
  },
);
