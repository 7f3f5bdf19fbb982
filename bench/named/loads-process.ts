// Stores counters, restarts, and then loads each by one call, in a fresh process.
import assert from "node:assert/strict";
import { answer, question } from "../harness/processes.ts";
import type * as kinds from "./kinds.ts";

/** `dist` is the URL of the directory with the build to measure. */
export interface LoadsQuestion {
  readonly dataDir: string;
  readonly agents: number;
  readonly dist: string;
}

/** Calls per second: those that load their agent, and sequential ones that each wait for the disk. */
export interface LoadsAnswer {
  readonly loads: number;
  readonly durable: number;
}

const OUTSTANDING = 256;

const { dataDir, agents, dist } = question<LoadsQuestion>();
const { createMesh }: typeof import("../../index.ts") = await import(`${dist}/index.js`);
const options = { kinds: new URL(`${dist}/bench/named/kinds.js`), dataDir, log: "silent" } as const;
let mesh = await createMesh<typeof kinds>(options);

/** Adds to the first `count` counters, and resolves to the calls per second. */
async function add(
  amount: number,
  expected: number,
  count: number,
  lanes: number,
): Promise<number> {
  const beganMs = performance.now();
  await Promise.all(
    Array.from({ length: lanes }, async (_, lane) => {
      for (let i = lane; i < count; i += lanes)
        assert.equal(await mesh.get("counter", String(i)).add(amount), expected);
    }),
  );
  return (1000 * count) / (performance.now() - beganMs);
}

await add(1, 1, agents, OUTSTANDING);
await mesh.stop();
mesh = await createMesh<typeof kinds>(options);
const loads = await add(0, 1, agents, OUTSTANDING);
const durable = await add(1, 2, agents / 10, 1);
await mesh.stop();
answer({ loads, durable } satisfies LoadsAnswer);
