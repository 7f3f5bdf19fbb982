// `conflict(…)` as the answer of a named agent or a device. Time is virtual.
import { expect, onTestFinished, test } from "vitest";
import { conflict, defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const DETAIL = { type: "DATA_CONTRADICTION", about: "ada's pin", expected: 4711, received: 8150 };
const REJECTION = { code: "MESH_CONFLICT", data: DETAIL };

const voter = defineKind({
  state: () => ({ votes: 0 }),
  index: () => ({ isOpen: true }),
  actions: {
    vote(ctx) {
      ctx.state.votes++;
      return ctx.key === "no" && !ctx.state.isPersuaded ? conflict(DETAIL) : "yes";
    },
    timed: { prepare: () => conflict(DETAIL), act: (ctx) => ctx.state.votes++ },
    check: { read: () => conflict(DETAIL) },
    persuade(ctx) {
      ctx.state.isPersuaded = true;
    },
    votes: (ctx) => ctx.state.votes,
    nap: (ctx) => ctx.sleep(1000),
    imitate: () => ({ state: -1, conflict: DETAIL }),
    lack: () => conflict({ type: "CAPABILITY_MISMATCH", expected: "voting" }),
    huge: () => conflict({ ...DETAIL, received: "x".repeat(20_000) }),
    async inRun(ctx) {
      await ctx.step("think", () => 1);
      return await ctx
        .get(voter, "no")
        .vote()
        .catch(({ code, data }) => ({ code, data }));
    },
  },
});

async function start() {
  const mesh = await testMesh({ kinds: { voter }, remoteKinds: { till: {} }, log: "silent" });
  onTestFinished(() => mesh.stop());
  for (const key of ["yes", "no"]) await mesh.get("voter", key).votes();
  const logged = async () => {
    await mesh.advance(1000);
    return (await mesh.conflicts.list()).map(({ record }) => record);
  };
  return { mesh, no: mesh.get("voter", "no"), logged };
}

test("the call rejects with the detail and is rolled back, and only the quarantine has the values", async () => {
  const { mesh, no, logged } = await start();
  await expect(no.vote("secret")).rejects.toMatchObject(REJECTION);
  const [record, ...others] = await logged();
  expect(others).toEqual([]);
  expect(record).toMatchObject({ agent: "voter:no", type: "DATA_CONTRADICTION", via: "ask" });
  const history = JSON.stringify(await mesh.conflicts.get(record.conflictId));
  expect(history).not.toMatch(/"expected"|"received"|ada's|secret/);
  expect(await mesh.quarantine.show(record.conflictId)).toMatchObject({
    value: ["voter:no", "vote", "secret"],
    detail: DETAIL,
  });
  expect(mesh.status().messages.conflicts).toBe(1);
  expect(await no.votes()).toBe(0);
});

test("no strategy resends the call, but an operator can", async () => {
  const { mesh, no, logged } = await start();
  await expect(no.vote()).rejects.toMatchObject(REJECTION);
  await expect(no.lack()).rejects.toMatchObject({ code: "MESH_CONFLICT" });
  await no.persuade();
  const records = await logged();
  expect(records.map(({ strategy }) => strategy.method)).toEqual(["HUMAN_REVIEW", "HUMAN_REVIEW"]);
  expect(await no.votes()).toBe(0);
  await mesh.quarantine.release(records[1].conflictId);
  await mesh.advance(100);
  expect(await no.votes()).toBe(1);
});

test("every way to call an action gets the conflict, and logs it once", async () => {
  const { mesh, no, logged } = await start();
  const keyed = mesh.get("voter", "no", { idempotencyKey: "k" });
  await expect(keyed.vote()).rejects.toMatchObject(REJECTION);
  await expect(keyed.vote()).rejects.toMatchObject(REJECTION);
  await expect(no.timed()).rejects.toMatchObject(REJECTION);
  await expect(no.check()).rejects.toMatchObject(REJECTION);
  const napping = no.nap();
  await expect(no.check()).rejects.toMatchObject(REJECTION);
  await napping;
  expect(await mesh.get("voter", "yes").inRun()).toEqual(REJECTION);
  const client = await mesh.connect({ user: { id: "ada" } });
  await expect(client.get("voter", "no").vote()).rejects.toMatchObject(REJECTION);
  await mesh.get("voter", "no", { oneWay: true }).vote();
  expect(await logged()).toHaveLength(8);
  expect(await no.votes()).toBe(0);
});

test.each([[{}], [{ at: "in 1s" }], [{ where: { isOpen: true } }]])(
  "all with %j counts it as failed and as a conflict",
  async (options) => {
    const { mesh, logged } = await start();
    const result = await mesh.all("voter", options).vote();
    expect(result).toMatchObject({ selected: 2, ready: 1, failed: 1, conflict: 1, transit: 0 });
    expect(result).toMatchObject({ status: "PARTIAL", decision: "RESOLVE_CONFLICTS" });
    expect(result.outcomes.get("no")).toMatchObject({ status: "failed", error: REJECTION });
    expect(await logged()).toMatchObject([{ agent: "voter:no" }]);
    expect(await mesh.all("voter", options).timed()).toMatchObject({ failed: 2, conflict: 2 });
  },
);

test("a broadcast counts it as CONFLICT", async () => {
  const { mesh } = await start();
  const result = await mesh.broadcast(["voter", "vote"], { select: "voter:*" });
  expect(result).toMatchObject({ ready: 1, conflict: 1 });
});

test("an object with the shape of a conflict is a value, and a large detail keeps its type", async () => {
  const { mesh, no, logged } = await start();
  expect(await no.imitate()).toEqual({ state: -1, conflict: DETAIL });
  expect(await logged()).toEqual([]);
  expect((await no.huge().catch((error) => error)).data).toEqual({ type: DETAIL.type });
  const [{ conflictId }] = await logged();
  expect((await mesh.quarantine.show(conflictId)).detail.received).toHaveLength(20_000);
});

test("a device's conflict is treated the same", async () => {
  const { mesh, logged } = await start();
  const actions = {
    vote: () => conflict(DETAIL),
    timed: { prepare: () => conflict(DETAIL), act: () => "acted" },
    imitate: () => ({ state: -1, conflict: DETAIL }),
  };
  await mesh.join({ kind: "till", key: "t", actions });
  const till = mesh.get("till", "t");
  await expect(till.vote(7)).rejects.toMatchObject(REJECTION);
  const [record] = await logged();
  expect(record).toMatchObject({ agent: "till:t", type: DETAIL.type });
  expect(record).not.toHaveProperty("expected");
  expect((await mesh.quarantine.show(record.conflictId)).value).toEqual(["till:t", "vote", 7]);
  expect(await till.imitate()).toEqual({ state: -1, conflict: DETAIL });
  const counts = { ready: 0, failed: 1, conflict: 1, decision: "RESOLVE_CONFLICTS" };
  expect(await mesh.all("till").vote()).toMatchObject(counts);
  expect(await mesh.all("till", { at: "in 1s" }).vote()).toMatchObject(counts);
  expect(await mesh.all("till", { at: "in 1s" }).timed()).toMatchObject(counts);
  expect(await logged()).toHaveLength(4);
});
