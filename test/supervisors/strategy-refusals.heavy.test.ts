// What strategies may not do, and what they leave behind: rejected tells, held sources, questions to people.
import { createHash } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import type { Mesh, MeshOptions, RecordedConflict } from "../../index.ts";
import { isolatingCut, THREAT } from "../support/isolated-cluster.ts";
import { call, startMesh, until } from "../support/mesh.ts";

const A = "sector-1/cluster-1/agent-1";
const B = "sector-3/cluster-1/agent-1";
const PAYLOAD = "as it was";
const HASH = createHash("sha256").update(PAYLOAD).digest("hex");

let mesh: Mesh;
afterEach(() => mesh.stop({ deadlineMs: 0 }));

async function start(options: Partial<MeshOptions> = {}): Promise<void> {
  mesh = await startMesh("conflict-reporting", options);
}

/** B sends a damaged payload, and can resend the original; with a different hash it cannot. */
function sendTorn(hash = HASH, to = A): void {
  mesh.tell(B, { do: "sendTorn", to, payload: PAYLOAD, hash }, { priority: 3 });
}

/** All conflicts, oldest first, once there are `count` of them and each one's strategy has run. */
async function spoken(count = 1): Promise<readonly RecordedConflict[]> {
  const all = await until(`${count} resolutions`, async () => {
    const listed = await mesh.conflicts.list();
    const isDone = listed.length === count && listed.every(({ resolution }) => resolution);
    return isDone ? listed.toReversed() : undefined;
  });
  return all ?? [];
}

const avoided = (): string[] => mesh.route.list().map(({ target }) => target);

async function tasksOf(agent: string): Promise<readonly unknown[]> {
  return ((await call(mesh, agent, { do: "state" })) as { tasks: readonly unknown[] }).tasks;
}

describe("a resent payload that was rejected", () => {
  test("by an isolated cluster is escalated to people, and its source stays held until it arrives", async () => {
    await start({ from: await isolatingCut("conflict-reporting", "sector-3/cluster-1") });
    // Agents inside the cluster can still talk to each other; the mesh is outside it.
    const neighbour = "sector-3/cluster-1/agent-2";
    sendTorn(HASH, neighbour);
    const [{ state, resolution, record }] = await spoken();
    expect(state).toBe("review");
    expect(resolution?.outcome).toMatch(/could not be delivered to \S+: dropped/);
    expect(avoided()).toEqual([B]);
    await mesh.threats.lift(THREAT, { by: "anna" });
    const again = await mesh.conflicts.resolve(record.conflictId, { by: "anna" });
    expect(again).toMatchObject({ state: "resolved", method: "HOLD_AND_REREQUEST" });
    expect(avoided()).toEqual([]);
    expect(await mesh.inbox.list()).toEqual([]);
    await until("A has it", async () => (await tasksOf(neighbour)).includes(PAYLOAD));
  });

  test("by a full mailbox is escalated to people", async () => {
    const overflow = ["reject", "reject", "reject", "reject"] as const;
    await start({ mailbox: { maxMessages: 2, overflow } });
    await mesh.mode.set("EMERGENCY");
    sendTorn();
    await until("the conflict waits", () => mesh.conflicts.counts().queued === 1);
    for (let i = 0; i < 4; i++) mesh.tell(A, { do: "hang" }, { priority: 3 });
    await mesh.mode.set("FULL");
    const [{ state, resolution }] = await spoken();
    expect(state).toBe("review");
    expect(resolution?.outcome).toMatch(/could not be delivered to \S+: rejected/);
  });
});

test("EMERGENCY does not block a delivery to an agent that a person has ordered", async () => {
  await start();
  await mesh.mode.set("EMERGENCY");
  sendTorn();
  await until("the conflict waits", () => mesh.conflicts.counts().queued === 1);
  const [{ record }] = await mesh.conflicts.list();
  const ordered = await mesh.conflicts.resolve(record.conflictId, { by: "anna" });
  expect(ordered).toMatchObject({ state: "resolved", method: "HOLD_AND_REREQUEST" });
  const released = await mesh.quarantine.release(record.conflictId, { by: "anna" });
  expect(released.delivery).toBe("accepted");
});

test("a task that no agent may be given is escalated to people", async () => {
  await start();
  await mesh.circuits.trip("orchestrator");
  mesh.tell(A, { do: "task", id: 7, not: A }, { priority: 3 });
  const [{ state, resolution }] = await spoken();
  expect(state).toBe("review");
  expect(resolution?.outcome).toMatch(/^the strategy failed: /);
});

describe("the source of a damaged payload", () => {
  test("is held separately by each of its conflicts", async () => {
    await start();
    sendTorn("00");
    await spoken();
    sendTorn();
    const [first, second] = await spoken(2);
    expect([first.state, second.state]).toEqual(["review", "resolved"]);
    expect(mesh.route.list()).toMatchObject([
      { target: B, conflictId: first.record.conflictId, reason: /HASH_MISMATCH/ },
    ]);
  });

  test("stays avoided as long as people choose, whatever the outcome of its conflicts", async () => {
    await start();
    mesh.route.avoid(B, { reason: "broken disk" });
    sendTorn();
    expect((await spoken())[0].state).toBe("resolved");
    expect(mesh.route.list()).toMatchObject([{ target: B, reason: "broken disk" }]);
    sendTorn("00");
    await spoken(2);
    expect(mesh.route.allow(B)).toBe(true);
    expect(avoided()).toEqual([B]);
    expect(mesh.route.allow(B)).toBe(false);
  });

  test.each(["a word", "approve", "deny"] as const)("is released after %s", async (how) => {
    await start();
    sendTorn("00");
    const [{ record }] = await spoken();
    expect(avoided()).toEqual([B]);
    const [{ itemId }] = await mesh.inbox.list();
    if (how === "a word") await mesh.conflicts.resolve(record.conflictId, { outcome: "new cable" });
    else await mesh.inbox[how](itemId);
    await until("it is released", () => avoided().length === 0);
  });

  test("is held again by a mesh that starts on the same data directory", async () => {
    const dataDir = mkdtempSync(join(tmpdir(), "mesh-holds-"));
    try {
      await start({ dataDir });
      sendTorn("00");
      const [{ record }] = await spoken();
      await mesh.stop();
      await start({ dataDir });
      expect(avoided()).toEqual([B]);
      await mesh.conflicts.resolve(record.conflictId, { outcome: "new cable" });
      expect(avoided()).toEqual([]);
      await mesh.stop();
    } finally {
      rmSync(dataDir, { recursive: true });
    }
  });
});

describe("the operating mode", () => {
  test("EMERGENCY starts no strategy; waiting ones resume in a better mode", async () => {
    await start();
    await mesh.mode.set("EMERGENCY");
    mesh.tell(A, { do: "task", id: 7, not: A }, { priority: 3 });
    await until("the conflict waits", () => mesh.conflicts.counts().queued === 1);
    // Longer than the mesh takes to check again.
    await new Promise((resolve) => setTimeout(resolve, 1_500));
    expect((await mesh.conflicts.list())[0].state).toBe("open");
    await mesh.mode.set("FULL");
    const [{ resolution }] = await spoken();
    expect(resolution?.outcome).toMatch(/^done by sector-/);
  });

  test("DEGRADED_SEVERE starts strategies for urgent conflicts only, and delegates nothing", async () => {
    await start();
    await mesh.mode.set("DEGRADED_SEVERE");
    mesh.tell(A, { do: "task", id: 7, not: A });
    await until("the conflict waits", () => mesh.conflicts.counts().queued === 1);
    sendTorn();
    await until("the urgent one", async () => {
      const [urgent] = await mesh.conflicts.list({ type: "HASH_MISMATCH" });
      return urgent?.state === "resolved";
    });
    expect(mesh.conflicts.counts().queued).toBe(1);
  });
});

test("a task that a person completed while its conflict waited is not reassigned", async () => {
  await start();
  await mesh.mode.set("EMERGENCY");
  mesh.tell(A, { do: "task", id: 7, not: A }, { priority: 3 });
  await until("the conflict waits", () => mesh.conflicts.counts().queued === 1);
  const [{ record }] = await mesh.conflicts.list();
  await mesh.conflicts.resolve(record.conflictId, { outcome: "done by hand", by: "anna" });
  await mesh.mode.set("FULL");
  // A later conflict whose strategy is done was processed after the first.
  mesh.tell(A, { do: "task", id: 8, not: A });
  const [first] = await spoken(2);
  expect(first.resolution).toMatchObject({ by: "anna", outcome: "done by hand" });
  expect((await mesh.conflicts.get(record.conflictId))?.resolutions).toHaveLength(1);
});

test.each([{}, { expected: 1 }, { received: 1 }])(
  "a contradiction of which only %j is known is escalated to people, with no agent as witness",
  async (values) => {
    await start();
    const detail = { type: "DATA_CONTRADICTION", ...values };
    for (const agent of [A, B]) mesh.tell(agent, { do: "conflict", detail });
    for (const { state, resolution } of await spoken(2)) {
      expect(state).toBe("review");
      expect(resolution?.outcome).toMatch(/^a value is missing/);
    }
  },
);

describe("a review", () => {
  const contradict = (type: string): void =>
    void mesh.tell(A, { do: "conflict", detail: { type, expected: 1, received: 2 } });

  test("is requested automatically for a conflict that has no strategy", async () => {
    await start();
    contradict("SOMETHING_ELSE");
    const [{ state, record }] = await spoken();
    expect([state, record.strategy.method]).toEqual(["review", "HUMAN_REVIEW"]);
    expect(await mesh.inbox.list()).toMatchObject([{ about: { conflictId: record.conflictId } }]);
  });

  test("is closed with the conflict, and a later decision is refused with that reason", async () => {
    await start();
    contradict("SOMETHING_ELSE");
    const [{ record }] = await spoken();
    const [{ itemId }] = await mesh.inbox.list();
    await mesh.conflicts.resolve(record.conflictId, { outcome: "it was the cable", by: "anna" });
    expect(await mesh.inbox.list()).toEqual([]);
    expect(await mesh.inbox.show(itemId)).toMatchObject({ state: "closed", decidedBy: "anna" });
    await expect(mesh.inbox.deny(itemId)).rejects.toMatchObject({ code: "MESH_DECIDED" });
    expect((await mesh.conflicts.get(record.conflictId))?.resolution?.by).toBe("anna");
  });

  test("requested again is a new question; while one is open there is no second", async () => {
    await start();
    contradict("SOMETHING_ELSE");
    const [{ record }] = await spoken();
    const { conflictId } = record;
    await mesh.conflicts.resolve(conflictId, { method: "HUMAN_REVIEW" });
    const [first, ...others] = await mesh.inbox.list();
    expect(others).toEqual([]);
    await mesh.inbox.approve(first.itemId);
    await until("it counts", async () => (await mesh.conflicts.list())[0].state === "resolved");
    const again = await mesh.conflicts.resolve(conflictId, { method: "HUMAN_REVIEW" });
    const [second] = await mesh.inbox.list();
    expect(second.itemId).not.toBe(first.itemId);
    expect(again.steps.at(-1)?.found).toBe(`put into the inbox as ${second.itemId}`);
  });
});
