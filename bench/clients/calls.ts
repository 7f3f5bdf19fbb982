import assert from "node:assert/strict";
import type { CallOptions, NamedAccess } from "../../index.ts";

const OUTSTANDING = 128;

/** Calls a second that each change a state, over the second half of `2 * calls`. */
export async function callRate(
  mesh: Pick<NamedAccess, "get">,
  calls: number,
  kind = "room",
  options: CallOptions = {},
): Promise<number> {
  const each = Math.ceil(calls / OUTSTANDING);
  const run = (from: number): Promise<unknown> =>
    Promise.all(
      Array.from({ length: OUTSTANDING }, async (_, key) => {
        const room = mesh.get(kind, String(key), options);
        for (let i = 1; i <= each; i++) assert.equal(await room.add(), from + i);
      }),
    );
  await run(0);
  const startMs = performance.now();
  await run(each);
  return (each * OUTSTANDING * 1000) / (performance.now() - startMs);
}
