import { type Behavior, defineAgent } from "../../base/api/actor/behavior.ts";
import { ready } from "../../base/api/actor/result.ts";
import type { JoinedNode } from "../../base/api/mesh/node-api.ts";
import { createTopology, sectorOf } from "../../base/coordination/topology/topology.ts";
import type { MainServices } from "../../runtime/main/main-services.ts";
import { JournalDisk } from "../../testing/simulator/journal-disk.ts";
import type { Oracle, Violation } from "../../testing/simulator/oracle.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";
import type { VirtualTime } from "../../testing/simulator/virtual-time.ts";
import { bookkeeper, DurableBooks, type Entry, type Send } from "./durable-books.ts";
import { NodeServer } from "./node-network.ts";
import { type MeshWorld, meshWorld, passUntil } from "./simulated-mesh.ts";
import { SimulatedNode } from "./simulated-node.ts";

const TOPOLOGY = { sectors: 5, clustersPerSector: 1, agentsPerCluster: 3, spawnCapacity: 8 };
const WORKERS = 2;
const LEASE_MS = 400;
const EXPECTED = 3;
/** Mean time between messages, and between faults, ms. */
const TELL_MS = 15;
const FAULT_MS = 900;
/** Maximum time for which a node is down, partitioned or paused, ms. */
const AWAY_MS = 2_500;
/** A node that is killed right after joining is killed within this time, ms. */
const YOUNG_MS = 200;
/** Maximum duration of a slow turn, ms: longer than a sector gets to drain. */
const TURN_MS = 150;
/** Limits on a durable message's chain: hops, and sends per turn. */
const HOPS = 3;
const SENDS = 3;
/** Time that the nodes get to settle, ms. */
const REST_MS = 20_000;

/**
 * The faults, in order: a node dies, is partitioned or pauses; one of its workers dies; the server loses its data; a
 * node stops gracefully; the server restarts without its last writes.
 */
export type NodeFault = "kills" | "cuts" | "pauses" | "workers" | "resets" | "stops" | "rewinds";

const NODE_FAULTS: readonly NodeFault[] = ["kills", "cuts", "pauses", "workers", "resets"];
const DURABLE_FAULTS: readonly NodeFault[] = [...NODE_FAULTS, "stops", "rewinds"];

export interface NodeStormOptions {
  readonly seed: number;
  /** Virtual time during which faults are injected, ms. */
  readonly forMs: number;
  /** Nodes have journals, all messages are durable, and some disks die with their nodes. */
  readonly isDurable?: boolean;
  /** By default all; without journals, all but `stops` and `rewinds`. */
  readonly faults?: readonly NodeFault[];
  /** Injects a bug into each starting node, for tests of the invariants. */
  readonly sabotage?: (node: { mainServices: MainServices; mesh: JoinedNode }) => void;
}

/** The result of a run, with counts of its events. */
export interface NodeStormOutcome {
  readonly violation: Violation | undefined;
  readonly told: number;
  /** Of `told`, the durable messages that a node acknowledged. */
  readonly promised: number;
  readonly takeovers: number;
  readonly kills: number;
  /** Of `kills`, those that also lost the node's disk. */
  readonly disks: number;
  readonly stops: number;
  readonly cuts: number;
  readonly pauses: number;
  readonly workers: number;
  readonly resets: number;
  readonly rewinds: number;
  readonly digest: string;
}

interface Note {
  readonly id: number;
}

/**
 * Runs one mesh on several nodes in virtual time, from one seed, with the real leases, links and gateways. The server
 * loses data, connections are cut, nodes die, pause and return, and their workers die.
 */
export function nodeStorm(options: NodeStormOptions): Promise<NodeStormOutcome> {
  return new NodeStorm(options).run();
}

class NodeStorm {
  readonly #options: NodeStormOptions;
  readonly #topology = createTopology(TOPOLOGY);
  readonly #world: MeshWorld;
  readonly #time: VirtualTime;
  readonly #oracle: Oracle;
  readonly #server: NodeServer;
  readonly #chance: SeededRandom;
  readonly #faults: SeededRandom;
  readonly #nodes: SimulatedNode[] = [];
  /** By sector and epoch: the only node that may run its agents. */
  readonly #holders = new Map<string, number>();
  /** By sector: the node that last ran one of its agents. */
  readonly #hosts = new Map<number, number>();
  /** Ids of the messages that agents have handled. */
  readonly #handled = new Set<number>();
  /** By message id: the node that accepted it. */
  readonly #accepted = new Map<number, SimulatedNode>();
  readonly #counts = {
    told: 0,
    takeovers: 0,
    kills: 0,
    disks: 0,
    stops: 0,
    cuts: 0,
    pauses: 0,
    workers: 0,
    resets: 0,
    rewinds: 0,
  };
  readonly #books = new DurableBooks();
  /** By node name; only when the nodes have journals. */
  readonly #disks = new Map<string, JournalDisk>();
  #starts = 0;
  #lastSend = 0;
  /** No other faults until this time, while the nodes restore the data that the server lost. */
  #calmMs = 0;
  #isOver = false;

  constructor(options: NodeStormOptions) {
    this.#options = options;
    const { seed } = options;
    this.#world = meshWorld(seed, this.#topology.agents);
    this.#time = this.#world.time;
    this.#oracle = this.#world.oracle;
    this.#server = new NodeServer(this.#time, new SeededRandom(seed, "network"));
    this.#chance = new SeededRandom(seed, "load");
    this.#faults = new SeededRandom(seed, "faults");
  }

  async run(): Promise<NodeStormOutcome> {
    const { forMs } = this.#options;
    for (let i = 0; i < EXPECTED; i++) this.#begin(`n${i}`);
    await this.#passUntil(this.#time.currentMs + REST_MS, () => this.#areReady);
    if (!this.#areReady) this.#oracle.accuse("settles", "the nodes do not find each other");
    this.#tell();
    this.#fail();
    await this.#passUntil(this.#time.currentMs + forMs, () => false);
    this.#isOver = true;
    await this.#passUntil(this.#time.currentMs + REST_MS, () => this.#isAtRest);
    if (this.#options.isDurable) {
      // Messages that are still only in journals do not count as in flight yet, so wait longer.
      await this.#passUntil(this.#time.currentMs + AWAY_MS, () => false);
      await this.#passUntil(this.#time.currentMs + REST_MS, () => this.#isAtRest);
    }
    this.#audit();
    const { violation } = this.#oracle;
    return {
      violation,
      ...this.#counts,
      promised: this.#books.count,
      digest: this.#world.trace.digest(),
    };
  }

  #begin(name: string): void {
    const { sabotage, isDurable } = this.#options;
    const start = ++this.#starts;
    const turn = (agent: number, id: number): void => this.#turn(node, start, agent, id);
    const wait = (agent: number, ms: number): Promise<void> => node.mesh.wait(agent, ms);
    const agent = isDurable ? bookkeeper(turn, wait) : listener(turn);
    if (isDurable && !this.#disks.has(name))
      this.#disks.set(name, new JournalDisk(() => this.#faults.next()));
    const node = new SimulatedNode(this.#world, this.#server, {
      topology: TOPOLOGY,
      workers: WORKERS,
      behavior: agent,
      number: start,
      name,
      leaseMs: LEASE_MS,
      expected: EXPECTED,
      disk: this.#disks.get(name),
    });
    const { mainServices } = node.mesh;
    mainServices.listeners.on("deadLetter", (letter) => {
      const { id } = (letter.message ?? {}) as Partial<Note>;
      if (id !== undefined) this.#handled.add(id);
    });
    this.#nodes.push(node);
    sabotage?.({ mainServices, mesh: node.member });
    node.join().then(
      () => this.#joined(node),
      (error) => {
        if (node.isAlive) this.#oracle.accuse("sound", `${name}: ${(error as Error).stack}`);
      },
    );
  }

  /**
   * Sometimes kills a node that has just joined, while sectors are moving to it and it has barely acknowledged
   * anything.
   */
  #joined(node: SimulatedNode): void {
    if (!this.#options.isDurable || this.#starts <= EXPECTED || !this.#faults.happens(0.4)) return;
    this.#time.later(this.#faults.between(0, YOUNG_MS), () => {
      if (node.isAlive && !this.#isOver) this.#kill(node, this.#faults.between(50, AWAY_MS));
    });
  }

  /** Records a turn, and checks that only one node ever runs a sector in a given epoch. */
  #turn({ mesh }: SimulatedNode, start: number, agent: number, id: number): void {
    this.#handled.add(id);
    const sector = sectorOf(this.#topology, agent);
    const { epoch } = mesh.mainServices.nodes?.map.hostOf(sector) ?? { epoch: 0 };
    const key = `sector ${sector + 1} under epoch ${epoch}`;
    const holder = this.#holders.get(key);
    if (holder === undefined) {
      this.#holders.set(key, start);
      const host = this.#hosts.get(sector) ?? start;
      if (host !== start) this.#counts.takeovers++;
      this.#hosts.set(sector, start);
    } else if (holder !== start)
      this.#oracle.accuse("once", `${key} is run by two nodes: ${holder} and ${start}`);
  }

  get #alive(): SimulatedNode[] {
    return this.#nodes.filter(({ isAlive }) => isAlive);
  }

  get #areReady(): boolean {
    return this.#alive.every(({ isReady }) => isReady);
  }

  #tell(): void {
    if (this.#isOver) return;
    const able = this.#alive.filter(({ isReady }) => isReady);
    if (able.length > 0) {
      const node = this.#chance.pick(able);
      const id = ++this.#counts.told;
      const agent = this.#chance.below(this.#topology.agents);
      if (this.#options.isDurable) this.#promise(node, agent, id);
      else
        node.mesh.inside(() => {
          const receipt = node.mesh.mainServices.tell(agent, { id });
          receipt.then((status) => {
            if (status === "accepted") this.#accepted.set(id, node);
          });
        });
    }
    this.#time.later(this.#chance.wait(TELL_MS), () => this.#tell());
  }

  #promise({ mesh, name }: SimulatedNode, agent: number, id: number): void {
    const entry = this.#entry(id, HOPS);
    mesh.inside(() => {
      mesh.mainServices.tell(agent, entry, { durable: true }).then((status) => {
        if (status === "accepted" && mesh.isAlive) this.#books.promised(agent, entry, name);
      });
    });
  }

  /** A message with up to `hops` generations of further sends, which get negative ids. */
  #entry(id: number, hops: number): Entry {
    const chance = this.#chance;
    const count = hops > 0 && chance.happens(0.35) ? 1 + chance.below(SENDS) : 0;
    const sends = Array.from({ length: count }, (): Send => {
      return [chance.below(this.#topology.agents), this.#entry(--this.#lastSend, hops - 1)];
    });
    return {
      id,
      ...(count > 0 && { sends }),
      ...(chance.happens(0.2) && { takesMs: chance.between(0, TURN_MS) }),
    };
  }

  #fail(): void {
    if (this.#isOver) return;
    if (this.#time.currentMs < this.#calmMs)
      return void this.#time.at(this.#calmMs, () => this.#fail());
    if (this.#alive.length === 0) return void this.#time.later(FAULT_MS, () => this.#fail());
    const node = this.#faults.pick(this.#alive);
    const { line, mesh } = node;
    const awayMs = this.#faults.between(50, AWAY_MS);
    const { isDurable, faults = isDurable ? DURABLE_FAULTS : NODE_FAULTS } = this.#options;
    switch (this.#faults.pick(faults)) {
      case "kills":
        this.#kill(node, awayMs);
        break;
      case "stops":
        if (!node.isReady || this.#alive.length === 1) break;
        this.#counts.stops++;
        mesh.inside(() => void node.stop().then(() => this.#return(node.name, awayMs)));
        break;
      case "cuts":
        this.#counts.cuts++;
        line.cut();
        this.#time.later(awayMs, () => node.isAlive && line.reconnect());
        break;
      case "pauses":
        this.#counts.pauses++;
        for (let thread = 0; thread <= WORKERS; thread++) mesh.threads.stall(thread, awayMs);
        break;
      case "workers":
        this.#counts.workers++;
        mesh.threads.die(1 + this.#faults.below(WORKERS), "crashed");
        break;
      case "rewinds":
        this.#rewindLater(awayMs);
        break;
      case "resets":
        if (isDurable ? !this.#isOnDisks : !this.#faults.happens(0.3)) break;
        if (isDurable) this.#calmMs = this.#time.currentMs + LEASE_MS;
        this.#counts.resets++;
        this.#server.forget();
    }
    this.#time.later(this.#faults.wait(FAULT_MS), () => this.#fail());
  }

  /** Later rolls the server back to its current data, unless that would lose something that no node can restore. */
  #rewindLater(afterMs: number): void {
    const rewind = this.#server.sync();
    const { rewinds } = this.#counts;
    this.#time.later(afterMs, () => {
      const isCalm = this.#time.currentMs < this.#calmMs;
      if (this.#isOver || isCalm || rewinds !== this.#counts.rewinds || !this.#isOnDisks) return;
      this.#calmMs = this.#time.currentMs + LEASE_MS;
      this.#counts.rewinds++;
      rewind();
    });
  }

  /** Whether everything on the server is also on nodes that can restore it immediately. */
  get #isOnDisks(): boolean {
    const able = this.#alive.filter(
      ({ line, mesh }) => line.connected && !mesh.threads.isStalled(0),
    );
    const keepers = Object.values(able[0]?.member.config.journals ?? {});
    const isAble = (key: string): boolean =>
      able.some(({ member }) => member.key.endsWith(` ${key}`));
    if (!keepers.every(({ incarnation, isHeir }) => !isHeir && isAble(incarnation))) return false;
    for (let sector = 0; sector < TOPOLOGY.sectors; sector++)
      if (!able.some((node) => node.runs(sector))) return false;
    return true;
  }

  #kill(node: SimulatedNode, awayMs: number): void {
    if (this.#alive.length === 1 || this.#time.currentMs < this.#calmMs) return;
    this.#counts.kills++;
    // Lose the disk only if its journal is replicated: writes acknowledged while the server was down are not.
    if (node.member.status().copied === true && this.#faults.happens(0.5)) {
      this.#counts.disks++;
      this.#disks.delete(node.name);
    }
    this.#disks.get(node.name)?.crash();
    node.die();
    this.#return(node.name, awayMs);
  }

  #return(name: string, awayMs: number): void {
    this.#time.later(awayMs, () => {
      if (!this.#alive.some((node) => node.name === name)) this.#begin(name);
    });
  }

  /** True when all nodes are up, agree on sector ownership, and owe each other no messages. */
  get #isAtRest(): boolean {
    const alive = this.#alive;
    if (alive.length < EXPECTED || !this.#areReady) return false;
    if (!alive.every(({ line }) => line.connected)) return false;
    // Two nodes run a sector until the one that was declared dead reconnects and releases it.
    for (let sector = 0; sector < TOPOLOGY.sectors; sector++)
      if (alive.filter((node) => node.runs(sector)).length !== 1) return false;
    return alive.every(({ mesh, member }) => {
      // Messages waiting for a dead worker count as sent but not yet accepted.
      const { sent, accepted, inFlight } = mesh.mainServices.status().messages;
      if (inFlight > 0 || sent > accepted) return false;
      const { unhosted, held, nodes } = member.status();
      return unhosted === 0 && held === 0 && nodes.length === EXPECTED;
    });
  }

  #audit(): void {
    if (this.#oracle.violation !== undefined) return;
    if (!this.#isAtRest) {
      const standing = this.#alive.map((node) => {
        const { name, connected, unhosted, held, copied, nodes } = node.member.status();
        const { sent, accepted, inFlight } = node.mesh.mainServices.status().messages;
        const runs = Array.from({ length: TOPOLOGY.sectors }, (_, sector) => node.runs(sector));
        const sees = nodes.map((other) => other.name);
        return { name, connected, sees, runs, unhosted, held, copied, sent, accepted, inFlight };
      });
      this.#oracle.accuse("settles", `no rest: ${JSON.stringify(standing)}`);
    }
    for (let sector = 0; sector < TOPOLOGY.sectors; sector++) {
      const hosts = this.#alive.filter((node) => node.runs(sector));
      if (hosts.length !== 1)
        this.#oracle.accuse("healing", `sector ${sector + 1} is run by ${hosts.length} nodes`);
    }
    for (const [id, node] of this.#accepted)
      if (node.isAlive && !this.#handled.has(id))
        this.#oracle.accuse("lost", `message ${id}, which ${node.name} had accepted`);
    if (this.#oracle.violation !== undefined) return;
    const runs = (agent: number) => (node: SimulatedNode) =>
      node.runs(sectorOf(this.#topology, agent));
    this.#books.audit(
      (agent) => (this.#alive.find(runs(agent)) as SimulatedNode).mesh,
      this.#oracle,
    );
  }

  #passUntil(untilMs: number, isDone: () => boolean): Promise<void> {
    return passUntil(this.#world, () => this.#alive.map(({ mesh }) => mesh), untilMs, isDone);
  }
}

/** A stateless agent. */
function listener(turn: (agent: number, id: number) => void): Behavior {
  return defineAgent({
    init: () => null,
    receive: (_: null, { id }: Note, { self }) => {
      turn(Number(self), id);
      return ready();
    },
  }) as unknown as Behavior;
}
