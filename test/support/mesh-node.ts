// A node in a separate process, which a test can control and crash.
import { type ChildProcess, fork } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { Answer, MeshStatus } from "../../index.ts";

/** A reply from an agent of `node-agent.mjs`. */
export type Counted = Answer<Count>;

export interface Count {
  readonly total: number;
  readonly pid: number;
  readonly address: string;
  /** Set by a later version of the agent. */
  readonly version?: number;
}

/** The outcome of a message that a node sent as part of its load. */
export interface Said {
  readonly stream: string;
  readonly id: number;
  readonly status: string;
}

interface Reply {
  readonly said?: readonly Said[];
  readonly id?: number;
  readonly ready?: boolean;
  readonly value?: unknown;
  readonly error?: string;
}

export class NodeProcess {
  readonly #process: ChildProcess;
  readonly #waiting = new Map<number, (reply: Reply) => void>();
  readonly ready: Promise<void>;
  readonly exited: Promise<number | null>;
  /** Called for each message of a `load`. */
  onSaid: (said: Said) => void = () => {};
  #id = 0;
  readonly #dataDir: string;

  /** `more` overrides the mesh options in `node-process.mjs`; the node's clocks run `apartMs` ahead. */
  constructor(name: string, server: string, more: object = {}, apartMs = 0) {
    this.#dataDir = String((more as { dataDir?: string }).dataDir);
    const path = fileURLToPath(new URL("./node-process.mjs", import.meta.url));
    this.#process = fork(path, [name, server, JSON.stringify(more)], {
      serialization: "advanced",
      silent: true,
      ...(apartMs !== 0 && {
        env: {
          ...process.env,
          NODE_OPTIONS: `--import ${new URL("./clock-apart.mjs", import.meta.url)}`,
          CLOCK_APART_MS: String(apartMs),
        },
      }),
    });
    let said = "";
    this.#process.stderr?.on("data", (bytes) => {
      said = `${said}${bytes}`.slice(-2_000);
    });
    this.exited = new Promise((resolve) => this.#process.once("exit", resolve));
    this.ready = new Promise((resolve, reject) => {
      this.#process.on("message", (reply: Reply) => {
        if (reply.ready === true) resolve();
        else if (reply.said !== undefined) for (const each of reply.said) this.onSaid(each);
        else if (reply.id !== undefined) this.#waiting.get(reply.id)?.(reply);
      });
      this.exited.then((code) => reject(new Error(`node ${name} ended with ${code}: ${said}`)));
    });
    this.ready.catch(() => {});
  }

  /** The number of agents that it will expect when it restarts. */
  get agentsOnDisk(): number {
    const file = join(this.#dataDir, "journal", "population.json");
    const kept: { agents: { from: number; to: number }[] } = JSON.parse(readFileSync(file, "utf8"));
    return kept.agents.reduce((sum, { from, to }) => sum + to - from, 0);
  }

  do<T>(action: string, ...words: unknown[]): Promise<T> {
    const id = ++this.#id;
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, ({ value, error }) => {
        this.#waiting.delete(id);
        if (error === undefined) resolve(value as T);
        else reject(new Error(error));
      });
      this.#process.send({ id, action, words });
    });
  }

  signal(name: NodeJS.Signals): void {
    this.#process.kill(name);
  }

  async kill(): Promise<void> {
    this.#process.kill("SIGKILL");
    await this.exited;
  }
}

/** Increments an agent's count through a node; returns the count and where the agent runs. */
export async function count(node: NodeProcess, address: string, add = 0): Promise<Count> {
  const answer = await node.do<Counted>("ask", address, { add }, { timeoutMs: 8_000 });
  if (answer.state === 1) return answer.value;
  throw new Error(`${address}: expected READY, got ${JSON.stringify(answer)}`);
}

/** Each node's sectors, as seen by one node. */
export async function sectorsOf(node: NodeProcess): Promise<Record<string, number>> {
  const { nodes } = await node.do<MeshStatus>("status");
  return Object.fromEntries(nodes?.nodes.map(({ name, sectors }) => [name, sectors]) ?? []);
}
