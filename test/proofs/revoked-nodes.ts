// Two nodes with the same keys: an agent that sends on one node is revoked on the other.
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { KeyStore } from "../../base/trust/keys/key-store.ts";
import type { Answer, MeshStatus } from "../../index.ts";
import { until } from "../support/mesh.ts";
import { NodeProcess } from "../support/mesh-node.ts";

/** Each of a node's sectors has a dedicated thread. */
const SHAPE = { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5 };

/** Messages received from an agent after it was revoked. */
export interface HeardAfter {
  readonly messages: number;
  /** Time until the last such message, ms. */
  readonly forMs: number;
}

export class RevokedNodes implements AsyncDisposable {
  /** The node on which keys are revoked. */
  readonly here: NodeProcess;
  /** The node that runs the revoked agent and, on another thread, its receiver. */
  readonly there: NodeProcess;
  speaker = "";
  hearer = "";
  readonly #store: KeyStore;
  readonly #folder: string;

  private constructor(url: string, folder: string, store: KeyStore) {
    this.#folder = folder;
    this.#store = store;
    [this.here, this.there] = ["here", "there"].map((name) => {
      const nodes = { join: url, name, mesh: "kept", expected: 2, leaseMs: 1_200 };
      return new NodeProcess(name, url, {
        nodes,
        dataDir: join(folder, name),
        topology: SHAPE,
        workers: 4,
      });
    });
  }

  static async open(url: string): Promise<RevokedNodes> {
    const folder = mkdtempSync(join(tmpdir(), "mesh-nodes-keys-"));
    const store = await KeyStore.init(join(folder, "here"), SHAPE, {});
    cpSync(join(folder, "here/keys"), join(folder, "there/keys"), { recursive: true });
    const nodes = new RevokedNodes(url, folder, store);
    await Promise.all([nodes.here.ready, nodes.there.ready]);
    const agents = [1, 2, 3, 4].map((sector) => `sector-${sector}/cluster-1/agent-1`);
    const hosts = await Promise.all(agents.map((agent) => nodes.here.do("hostOf", agent)));
    [nodes.speaker, nodes.hearer] = agents.filter((_, i) => hosts[i] === "there");
    return nodes;
  }

  async refused(): Promise<number> {
    const { trust } = await this.there.do<MeshStatus>("status");
    return trust?.refused.revoked ?? 0;
  }

  /** The times at which the receiver got messages, in wall-clock ms, which all local processes share. */
  async heard(): Promise<readonly number[]> {
    const answer = await this.there.do<Answer<number[]>>("ask", this.hearer, { times: true });
    return answer.state === 1 ? answer.value : [];
  }

  /** Revokes the sender while it is sending. */
  async revoke(): Promise<HeardAfter> {
    const before = await this.refused();
    const silent = (await this.heard()).length;
    await this.there.do("speak", this.speaker, this.hearer);
    await until("it is heard", async () => (await this.heard()).length > silent);
    const sector = Number(/\d+/.exec(this.speaker)) - 1;
    const row = sector * SHAPE.clustersPerSector * SHAPE.agentsPerCluster;
    this.#store.revoke({ from: row, to: row + 1 });
    const revokedMs = Date.now();
    await this.here.do("refreshTrust");
    await until("it is refused", async () => (await this.refused()) > before);
    await this.there.do("hush");
    const after = (await this.heard()).filter((atMs) => atMs > revokedMs);
    return { messages: after.length, forMs: Math.max(0, ...after.map((atMs) => atMs - revokedMs)) };
  }

  /** Gives the sender new keys, so that its messages are accepted again. */
  async renew(): Promise<void> {
    const sector = Number(/\d+/.exec(this.speaker)) - 1;
    const row = sector * SHAPE.clustersPerSector * SHAPE.agentsPerCluster;
    await this.#store.rotate({ from: row, to: row + 1 });
    await this.here.do("refreshTrust");
    const before = (await this.heard()).length;
    await this.there.do("speak", this.speaker, this.hearer);
    await until("it is heard again", async () => (await this.heard()).length > before);
    await this.there.do("hush");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.here.kill(), this.there.kill()]);
    rmSync(this.#folder, { recursive: true });
  }
}
