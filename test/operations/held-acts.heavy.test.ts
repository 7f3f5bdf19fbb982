// Agents that are READY and have yet to act: exactly those that count as READY in a result act.
import { expect, test } from "vitest";
import type { Mesh } from "../../index.ts";
import { settled, until } from "../support/mesh.ts";
import { onlyFast, type Seen, seenBy, start } from "../support/punctual.ts";

const PLACE = "sector-2";
const ACT = { payload: { do: "work", ms: 0 }, verb: "act", at: "in 1s" } as const;

/** A mesh that overestimates its agents' latency, so they are READY long before T. */
async function startEarly(): Promise<Mesh> {
  const mesh = await start({ topology: onlyFast(), watchdogMs: 10_000 });
  const slow = { payload: { do: "work", ms: 400 }, at: "in 1s", hold: false };
  await mesh.scatterGather(slow, { select: PLACE, windowMs: 5_000 });
  return mesh;
}

async function seenAt(mesh: Mesh, place: string): Promise<readonly Seen[]> {
  await settled(mesh);
  return [...(await seenBy(mesh))].flatMap(([address, seen]) =>
    address.startsWith(place) ? [seen] : [],
  );
}

test("a READY agent that cannot act before the end is in TRANSIT, and acts on resume", async () => {
  await using mesh = await startEarly();
  const gathering = mesh.scatterGather(ACT, { select: PLACE });
  await until("all are READY", () => mesh.live.operations()[0]?.agents.ready === 10);
  mesh.tell(`${PLACE}/cluster-1/agent-1`, { do: "block", ms: 2_500 });
  const result = await gathering;
  expect(result).toMatchObject({ status: "PARTIAL", ready: 0, transit: 10 });
  const id = result.operationId;
  for (const { acted } of await seenAt(mesh, PLACE)) expect(acted).toEqual([]);
  expect(await result.resume()).toMatchObject({ status: "SUCCESS", ready: 10 });
  for (const { received, acted } of await seenAt(mesh, PLACE)) {
    expect(received.filter((each) => each === id)).toHaveLength(1);
    expect(acted.map((each) => each.id)).toEqual([id]);
  }
});

test("an agent that is READY by T acts even if the window has closed by then", async () => {
  await using mesh = await startEarly();
  const result = await mesh.scatterGather(ACT, { select: PLACE, windowMs: 0 });
  expect(result.ready).toBeGreaterThan(0);
  const acted = (await seenAt(mesh, PLACE)).filter((seen) => seen.acted.length > 0);
  expect(acted).toHaveLength(result.ready);
});

test("acts count whose worker is still recording them when the result is due", async () => {
  await using mesh = await start({
    agent: new URL("../agents/slow-snapshot-agent.mjs", import.meta.url),
    topology: onlyFast(),
    watchdogMs: 10_000,
  });
  const result = await mesh.scatterGather(
    { ...ACT, at: "in 2s", readyBy: 0.999 },
    { select: PLACE, windowMs: 100 },
  );
  expect(result).toMatchObject({ ready: 10, transit: 0 });
});

test.each([0, 500])(
  "an act that the end of a window of %i ms aborts is in TRANSIT",
  async (windowMs) => {
    await using mesh = await startEarly();
    const payload = { ...ACT.payload, acts: { do: "work", ms: 60_000 } };
    const result = await mesh.scatterGather({ ...ACT, payload }, { select: PLACE, windowMs });
    expect(result).toMatchObject({ status: "PARTIAL", ready: 0, transit: 10, coverage: 0 });
    expect(result.quorum.cause).toBe("acts");
  },
);

test("a resume gives an act at least the operation's window", async () => {
  await using mesh = await startEarly();
  const payload = { ...ACT.payload, acts: { do: "work", ms: 60_000 } };
  const result = await mesh.scatterGather({ ...ACT, payload }, { select: PLACE, windowMs: 6_000 });
  const again = await result.resume();
  expect(again.transit).toBe(10);
  expect(again.elapsedMs).toBeGreaterThan(5_900);
});
