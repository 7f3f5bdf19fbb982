import assert from "node:assert/strict";
import type { CallOptions, NamedAccess } from "../../index.ts";

const OUTSTANDING = 128;
const [WARM_PAIRS, PAIRS] = [10, 41];

type Mesh = Pick<NamedAccess, "get">;

/** Returns a function that makes `calls` calls, each of which changes a state, and resolves with their rate in 1/s. */
function caller(
  mesh: Mesh,
  calls: number,
  kind: string,
  options: CallOptions,
): () => Promise<number> {
  const each = Math.ceil(calls / OUTSTANDING);
  let made = 0;
  return async () => {
    const startMs = performance.now();
    await Promise.all(
      Array.from({ length: OUTSTANDING }, async (_, key) => {
        const room = mesh.get(kind, String(key), options);
        for (let i = 1; i <= each; i++) assert.equal(await room.add(), made + i);
      }),
    );
    made += each;
    return (each * OUTSTANDING * 1000) / (performance.now() - startMs);
  };
}

/**
 * A user's rate of calls under a rule, as a share of that without one: the median of pairs of short rounds in one mesh.
 * Two processes differ by more than the rule costs.
 */
export async function shareUnderRule(mesh: Mesh, calls: number): Promise<number> {
  const user = { id: "user-1", team: "blue" };
  const [guarded, open] = ["guarded", "open"].map((kind) => caller(mesh, calls, kind, { user }));
  const shares: number[] = [];
  for (let pair = -WARM_PAIRS; pair < PAIRS; pair++) {
    const share =
      pair % 2 === 0
        ? (await guarded()) / (await open())
        : 1 / ((await open()) / (await guarded()));
    if (pair >= 0) shares.push(share);
  }
  return shares.sort((a, b) => a - b)[PAIRS >> 1];
}
