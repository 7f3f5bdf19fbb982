// Shared helpers for tests of a running mesh. They start it from the built package, because the test runner does not
// transform what a worker loads.
import type { Answer, Mesh, MeshOptions } from "../../index.ts";
import { pause, until } from "./waiting.ts";

export { pause, until };

const built: typeof import("../../index.ts") = await import(
  new URL("../../dist/index.js", import.meta.url).href
);

/** Polling interval for a mesh's counters, ms. */
const LOOK_MS = 50;

/** The package's `createMesh`, but `stop` rejects if any sample showed accepted messages unaccounted for. */
export const createMesh = async (options: MeshOptions): Promise<Mesh> =>
  accountedFor(await built.createMesh(options));

function accountedFor(mesh: Mesh): Mesh {
  let missing: string | undefined;
  const look = (): void => {
    const { lost, messages } = mesh.status();
    // A read that races with a thread's commits may mix two cycles, so read again.
    if (lost === 0 || mesh.status().lost === 0) return;
    missing ??= `${lost} messages are unaccounted for: ${JSON.stringify(messages)}`;
  };
  const looks = setInterval(look, LOOK_MS).unref();
  const stop = mesh.stop.bind(mesh);
  let stopped: Promise<void> | undefined;
  const end = async (options: Parameters<Mesh["stop"]>[0]): Promise<void> => {
    look();
    clearInterval(looks);
    await stop(options);
    look();
    if (missing !== undefined) throw new Error(missing);
  };
  mesh.stop = (options) => {
    stopped ??= end(options);
    return stopped;
  };
  return mesh;
}

/** Forty agents in four sectors on two workers: sectors 1 and 2 on `worker-1`, 3 and 4 on `worker-2`. */
export const SMALL: Pick<MeshOptions, "topology" | "workers" | "log"> = {
  topology: { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5, spawnCapacity: 64 },
  workers: 2,
  log: "silent",
};

/** URL of the test agent module with this name. */
export function agentModule(name: string): URL {
  return new URL(`../agents/${name}-agent.mjs`, import.meta.url);
}

/** Starts a small mesh of these agents; `options` override {@link SMALL}. */
export function startMesh(agent: string, options: Partial<MeshOptions> = {}): Promise<Mesh> {
  return createMesh({ ...SMALL, agent: agentModule(agent), ...options });
}

/** The value of a READY answer; throws on any other. */
export function readyValue<Value>(answer: Answer<Value>): Value {
  if (answer.state === 1) return answer.value;
  throw new Error(`expected READY, got ${JSON.stringify(answer)}`);
}

/** Asks and returns the READY value: the usual way to call a puppet agent. */
export async function call(
  mesh: Mesh,
  target: string | number,
  message: unknown,
  timeoutMs = 20_000,
): Promise<unknown> {
  return readyValue(await mesh.ask(target, message, { timeoutMs }));
}

/** Waits until no message is in transit or in custody. Checks twice in a row, because the counts span threads. */
export async function settled(mesh: Mesh, withinMs = 20_000): Promise<void> {
  let still = 0;
  await pause(2);
  await until(
    "all messages accounted for",
    () => {
      const { sent, accepted, inFlight } = mesh.status().messages;
      still = inFlight === 0 && sent <= accepted ? still + 1 : 0;
      return still >= 2;
    },
    withinMs,
  );
}

/** The seed of a randomized test, printed. It is 1 unless `SEED=…` names another. */
export function printedSeed(): number {
  const seed = Number(process.env.SEED ?? 1);
  process.stdout.write(`seed ${seed}\n`);
  return seed;
}

/** mulberry32, in [0, 1). */
export function randomOf(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let word = Math.imul(state ^ (state >>> 15), state | 1);
    word ^= word + Math.imul(word ^ (word >>> 7), word | 61);
    return ((word ^ (word >>> 14)) >>> 0) / 2 ** 32;
  };
}
