// Nodes under durable load while they and their servers fail. Afterwards, checks that no accepted message was lost.
import { rmSync } from "node:fs";
import { join } from "node:path";
import type { Answer, FrameTransport, MeshStatus } from "../../index.ts";
import { pause, until } from "./mesh.ts";
import { NodeProcess } from "./mesh-node.ts";

/** Sector counts of the mesh in `node-process.mjs` and of the full-size mesh. */
const SECTORS = 4;
const FULL_SIZE = { topology: { sectors: 100 }, heartbeatMs: 5_000 };
/** The number of target agents. */
const TARGETS = 8;
const ANSWER_MS = 2_000;
/** How long to wait for an agent that is moving to another node, ms. */
const PATIENCE_MS = 15_000;
/** Interval between asks to an agent that may not be available yet, ms. */
const AGAIN_MS = 50;

/** The outcome for all acknowledged messages. */
export interface Kept {
  /** Messages that a node had accepted. */
  readonly promised: number;
  readonly lost: number;
  readonly twice: number;
  /** Descriptions of any faults. */
  readonly faults: readonly string[];
}

interface Books {
  readonly streams: Readonly<Record<string, readonly (readonly [from: number, to: number])[]>>;
  readonly twice: readonly string[];
}

interface FleetOptions {
  /** NATS servers, separated by commas. */
  readonly join: string;
  /** Contains each node's data directory. */
  readonly folder: string;
  readonly nodes: number;
  readonly leaseMs: number;
  /** Delay between an accepted message and the next in its stream, ms. Default 0. */
  readonly restMs?: number;
  readonly frames?: FrameTransport | undefined;
  /** 30,000 agents, not 40. */
  readonly isFullSize?: boolean;
}

/** Nodes of one mesh, each of which sends durable messages to all `targets`, one at a time. */
export class LoadedFleet {
  readonly #options: FleetOptions;
  readonly nodes: Map<string, NodeProcess> = new Map();
  /** Agents that messages go to, spread evenly over the sectors. */
  readonly targets: readonly string[];
  /** The targets, plus one agent from each remaining sector. */
  readonly witnesses: readonly string[];
  /** By stream: the acknowledged message numbers. */
  readonly #promised = new Map<string, number[]>();
  readonly #faults: string[] = [];
  #lives = 0;

  constructor(options: FleetOptions) {
    this.#options = options;
    const sectors = options.isFullSize ? FULL_SIZE.topology.sectors : SECTORS;
    const first = (sector: number, cluster: number): string =>
      `sector-${sector + 1}/cluster-${cluster + 1}/agent-1`;
    this.targets = Array.from({ length: TARGETS }, (_, i) =>
      first(Math.floor((i * sectors) / TARGETS), i % 2),
    );
    const ofEach = Array.from({ length: sectors }, (_, sector) => first(sector, 0));
    this.witnesses = [...new Set([...this.targets, ...ofEach])];
  }

  async start(name: string): Promise<void> {
    const { join: servers, folder, nodes: expected, leaseMs, restMs, frames } = this.#options;
    const node = new NodeProcess(name, servers, {
      agent: new URL("../agents/node-books-agent.mjs", import.meta.url).href,
      dataDir: join(folder, name),
      nodes: { join: servers, name, expected, leaseMs, frames },
      ...(this.#options.isFullSize && FULL_SIZE),
    });
    this.nodes.set(name, node);
    await node.ready;
    node.onSaid = ({ stream, id, status }) => {
      if (status !== "accepted") {
        if (this.nodes.get(name) === node) this.#faults.push(`${stream} ${id} was ${status}`);
        return;
      }
      const promised = this.#promised.get(stream) ?? [];
      this.#promised.set(stream, promised);
      promised.push(id);
    };
    await node.do("load", `${name}${++this.#lives}`, this.targets, restMs);
  }

  async stop(name: string): Promise<void> {
    const node = this.nodes.get(name);
    this.nodes.delete(name);
    await node?.do("stop");
    await node?.exited;
  }

  async kill(name: string, withDisk: boolean): Promise<void> {
    await this.nodes.get(name)?.kill();
    this.nodes.delete(name);
    if (withDisk) rmSync(join(this.#options.folder, name), { recursive: true, force: true });
  }

  get any(): NodeProcess {
    return [...this.nodes.values()][0];
  }

  /** Resolves when all nodes have joined and all sectors are running. */
  async whole(): Promise<void> {
    await until("all nodes are there, and all sectors run", async () => {
      const { nodes: seen } = await this.any.do<MeshStatus>("status");
      return seen?.nodes.length === this.#options.nodes && seen.unhosted === 0;
    });
  }

  /** The names of the nodes that run these agents; null while a sector is moving between nodes. */
  hosts(agents: readonly string[]): Promise<(string | null)[]> {
    return Promise.all(agents.map((address) => this.any.do<string | null>("hostOf", address)));
  }

  /** An agent's records, read through a node; undefined when the agent does not answer. */
  async answers(
    address: string,
    node: NodeProcess = this.any,
    timeoutMs: number = ANSWER_MS,
  ): Promise<Books | undefined> {
    const options = { timeoutMs };
    const answer = await node.do<Answer<Books>>("ask", address, {}, options).catch(() => undefined);
    return answer?.state === 1 ? answer.value : undefined;
  }

  /** Resolves when these agents have answered a new ask, which queues behind all their earlier messages. */
  async answered(agents: readonly string[]): Promise<void> {
    const answers = async (address: string): Promise<unknown> =>
      (await this.answers(address, this.any, PATIENCE_MS)) ?? pause(AGAIN_MS);
    await Promise.all(agents.map((address) => until(`${address} answers`, () => answers(address))));
  }

  async end(): Promise<void> {
    await Promise.all([...this.nodes.values()].map((node) => node.kill()));
  }

  /** Stops the load, and audits its messages. */
  async account(): Promise<Kept> {
    await Promise.all([...this.nodes.values()].map((node) => node.do("rest")));
    let found = await this.#audit();
    // Wait for messages in transit; lost ones will never arrive.
    for (let looks = 0; looks < 20 && found.lost.length > 0; looks++) {
      await pause(250);
      found = await this.#audit();
    }
    const promised = [...this.#promised.values()].reduce((sum, { length }) => sum + length, 0);
    const faults = [...this.#faults, ...found.lost.slice(0, 3).map((each) => `${each} is lost`)];
    faults.push(...found.twice.slice(0, 3).map((each) => `${each} came twice`));
    return { promised, lost: found.lost.length, twice: found.twice.length, faults };
  }

  /** Acknowledged messages that are missing from the agents' records, or recorded twice. */
  async #audit(): Promise<{ lost: string[]; twice: string[] }> {
    const lost: string[] = [];
    const twice: string[] = [];
    for (const [i, address] of this.targets.entries()) {
      const books = (await until(`${address} answers`, () => this.answers(address))) as Books;
      twice.push(...books.twice);
      for (const [stream, promised] of this.#promised) {
        if (!stream.endsWith(`-${i}`)) continue;
        const ranges = books.streams[stream] ?? [];
        for (const id of promised)
          if (!ranges.some(([from, to]) => from <= id && id < to)) lost.push(`${stream} ${id}`);
      }
    }
    return { lost, twice };
  }
}
