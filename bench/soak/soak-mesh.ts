// The mesh that the soak benchmarks wear in, and its gauges.
import assert from "node:assert/strict";
import { lstatSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { createMesh, type Mesh, type MeshOptions, type MeshWithKinds } from "../../index.ts";
import { collectAsAfterPause } from "../agents/agent-plant.ts";
import { moduleUrl } from "../harness/threads.ts";
import { type Heap, heapOfThread } from "./agents.ts";

/** Long enough for a busy machine. */
export const PATIENT: { readonly timeoutMs: number } = { timeoutMs: 60_000 };

/** Starts clusters of 29 meters and a gauge, and named agents. `directory` gets their data and their log. */
export function startSoakMesh(
  directory: string,
  clusters: number,
  options: Pick<MeshOptions, "breakers" | "supervision"> = {},
): Promise<MeshWithKinds> {
  return createMesh({
    agent: moduleUrl("soak/agents"),
    tree: { line: { clusters, agents: { gauge: 1, meter: 29 } } },
    kinds: moduleUrl("soak/kinds"),
    dataDir: join(directory, "data"),
    log: "info",
    logFile: join(directory, "mesh.log"),
    ...options,
  });
}

/** Finds a gauge on each worker, and returns a function that measures the heaps of main and of the workers. */
export async function heapGauge(mesh: Mesh): Promise<(collect: boolean) => Promise<Heap[]>> {
  const byWorker = new Map<string, number>();
  for (const gauge of mesh.select("gauge")) byWorker.set((await mesh.inspect(gauge)).worker, gauge);
  return async (collect) => {
    const ofWorkers: Heap[] = [];
    for (const [worker, gauge] of byWorker) {
      const answer = await mesh.ask<object, Heap>(gauge, { collect }, PATIENT);
      assert.ok(answer.state === 1, `${worker} did not report its heap`);
      ofWorkers.push(answer.value);
    }
    if (collect) await collectAsAfterPause();
    return [heapOfThread(), ...ofWorkers];
  };
}

/** The number of this process's open file descriptors. Throws on Windows. */
export function openDescriptors(): number {
  return readdirSync("/dev/fd").length;
}

/** The disk space that the files below a directory take, bytes. */
export function diskBytes(directory: string): number {
  let bytes = 0;
  for (const name of readdirSync(directory)) {
    const path = join(directory, name);
    // The journal may have deleted it meanwhile.
    const stats = lstatSync(path, { throwIfNoEntry: false });
    if (stats !== undefined) bytes += stats.isDirectory() ? diskBytes(path) : 512 * stats.blocks;
  }
  return bytes;
}
