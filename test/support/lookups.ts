// Repeats `resolveName`, `find` and `tap` while a mesh of `depot-agent.mjs` with this tree changes.
import { expect } from "vitest";
import { pause } from "./mesh.ts";

export const tree = { depot: { clusters: 4, agents: { site: 1, sensor: 1 } } };

/** By name: each lookup of a depot's agents, which expects the right answer. */
export function lookupsOf(mesh, depot: string): Record<string, () => Promise<unknown>> {
  const path = `${depot}/site/P1`;
  const find = (role: string) => Array.fromAsync(mesh.find(role, { handled: 0 }));
  const tap = async (name: string) => (await mesh.tap(name)).return();
  return {
    resolveName: async () => expect(await mesh.resolveName(path)).toMatch(/spawned-\d+\/P1$/),
    "find of a role": async () => expect(await find("sensor")).toHaveLength(4),
    "find of children": async () => expect(await find("probe")).toHaveLength(16),
    "tap of an agent": () => tap(`${depot}/sensor`),
    "tap of a child": () => tap(path),
  };
}

/** Repeats each lookup until `change` has ended. Each must give the right answer, or reject with one of `codes`. */
export async function expectRightDuring(
  change: Promise<unknown>,
  lookups: ReturnType<typeof lookupsOf>,
  codes: readonly string[],
): Promise<void> {
  let hasEnded = false;
  const wrong = new Set<string>();
  const repeat = async ([name, lookup]): Promise<void> => {
    while (!hasEnded) {
      await lookup().catch((error) => codes.includes(error.code) || wrong.add(`${name}: ${error}`));
      await pause(1);
    }
  };
  const repeating = Object.entries(lookups).map(repeat);
  await Promise.all([change.finally(() => (hasEnded = true)), ...repeating]);
  expect([...wrong]).toEqual([]);
}

/** Stops the mesh. Each lookup, and a tap that is open, must give a right answer or MESH_STOPPED. */
export async function expectRightAtStop(mesh, depot: string): Promise<void> {
  const stopped = { code: "MESH_STOPPED" };
  const child = await mesh.resolveName(`${depot}/site/P1`);
  const taps = [await mesh.tap(child), await mesh.tap(`${depot}/sensor`)];
  const lookups = lookupsOf(mesh, depot);
  await expectRightDuring(mesh.stop({ deadlineMs: 2_000 }), lookups, [stopped.code]);

  for (const [name, lookup] of Object.entries(lookups))
    await expect(lookup(), name).rejects.toMatchObject(stopped);
  await expect(mesh.tap(child)).rejects.toMatchObject(stopped);
  for (const tap of taps) await expect(tap.next()).rejects.toMatchObject(stopped);
  expect(await mesh.resolveName("sector-1/cluster-1/agent-2")).toBe("depot-1/sensor");
}
