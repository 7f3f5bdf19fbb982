// Renews the keys of all agents in a mesh while they exchange messages.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { KeyStore } from "../../base/trust/keys/key-store.ts";
import { call, settled, startMesh, until } from "./mesh.ts";

/** The number of agents that send, each to an agent on another thread. */
const SPEAKERS = 50;

interface Shape {
  readonly sectors: number;
  readonly clustersPerSector: number;
  readonly agentsPerCluster: number;
}

export interface RenewedKeys {
  readonly agents: number;
  readonly renewedMs: number;
  /** Messages sent during the key renewal, and shortly before and after it. */
  readonly messages: number;
  /** The number of those messages that were lost, duplicated or rejected. */
  readonly lost: number;
  readonly twice: number;
  readonly refused: number;
}

interface Books {
  readonly next: Readonly<Record<number, number>>;
  readonly twice: number;
}

export async function renewUnderLoad(shape: Shape): Promise<RenewedKeys> {
  const dataDir = mkdtempSync(join(tmpdir(), "mesh-renewed-"));
  const agents = shape.sectors * shape.clustersPerSector * shape.agentsPerCluster;
  const speakers = Array.from({ length: Math.min(SPEAKERS, agents >> 2) }, (_, i) => 2 * i);
  const hearerOf = (speaker: number): number => agents - 1 - speaker;
  try {
    await KeyStore.init(dataDir, shape, process.env);
    await using mesh = await startMesh("ledger", { trust: "all", dataDir, topology: shape });
    for (const speaker of speakers)
      mesh.tell(speaker, { do: "drive", targets: [hearerOf(speaker)], each: 1, on: true });
    await until("some traffic", () => (mesh.trust?.status().verified ?? 0) > 50);
    const startMs = performance.now();
    await KeyStore.open(dataDir, process.env).rotate({ from: 0, to: agents });
    mesh.trust?.refresh();
    const renewedMs = performance.now() - startMs;
    const verified = mesh.trust?.status().verified ?? 0;
    await until(
      "traffic with new keys",
      () => (mesh.trust?.status().verified ?? 0) > verified + 50,
    );
    const found = { messages: 0, lost: 0, twice: 0 };
    const told = await Promise.all(
      speakers.map((speaker) => call(mesh, speaker, { do: "halt" }, 60_000)),
    );
    await settled(mesh);
    for (const [i, speaker] of speakers.entries()) {
      const sent = (told[i] as Record<number, number>)[hearerOf(speaker)];
      const books = (await call(mesh, hearerOf(speaker), { do: "books" })) as Books;
      found.messages += sent;
      found.lost += sent - (books.next[speaker] ?? 0);
      found.twice += books.twice;
    }
    const refusals = Object.values(mesh.trust?.status().refused ?? {});
    const refused = refusals.reduce((sum, count) => sum + count, 0);
    return { agents, renewedMs, ...found, refused };
  } finally {
    rmSync(dataDir, { recursive: true, force: true });
  }
}
