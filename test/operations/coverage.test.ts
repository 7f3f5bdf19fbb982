// A result says what share of the selected agents acted, and a quorum can be a share of those.
import { describe, expect, test } from "vitest";
import { renderOperation } from "../../dist/console/reports/operation-page.js";
import { OperationTally } from "../../dist/console/reports/operation-report.js";
import { defineAgent, defineKind, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const EVERYONE = { quorum: 1, quorumOf: "selected" } as const;
const SOON = { payload: "go", at: "in 300ms" };

/** Ten measured agents, of which agent 0 takes a second and agent 1 throws at T if the message is "throw". */
async function fixed() {
  const agent = defineAgent({
    init: () => 0,
    async receive(_state, message, ctx) {
      if (message === "stop") ctx.stop();
      await ctx.timers.sleep(ctx.self === 0 ? 1000 : 10);
      return ready();
    },
    act(_state, message, ctx) {
      if (message === "throw" && ctx.self === 1) throw new Error("jammed");
    },
  });
  const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 10 };
  const mesh = await testMesh({ agent, topology, log: "silent" });
  for (let i = 0; i < 4; i++) await mesh.scatterGather({ payload: "go", at: "in 2s" });
  return mesh;
}

describe("fixed agents", () => {
  test("a skipped agent lowers the coverage, and by default not the quorum", async () => {
    await using mesh = await fixed();
    const result = await mesh.scatterGather(SOON);
    expect(result).toMatchObject({ status: "SUCCESS", skipped: 1, coverage: 0.9 });
    const tally = new OperationTally({ command: "scatter", verb: "sync" });
    tally.add(result);
    const plain = new Proxy({}, { get: () => (text: string) => text });
    const [, first] = renderOperation(tally.document(), plain).split("\n");
    expect(first).toMatch(/^coverage +90\.0% \(9 of 10 selected acted\)/);
  });

  test("the page of an operation without a T does not say that agents acted", async () => {
    await using mesh = await fixed();
    const tally = new OperationTally({ command: "scatter", verb: "sync" });
    tally.add(await mesh.scatterGather({ ...SOON, at: "now" }));
    const plain = new Proxy({}, { get: () => (text: string) => text });
    expect(renderOperation(tally.document(), plain)).toMatch(/of 10 selected were READY\)/);
  });

  test("an agent that was READY and failed at T has not acted", async () => {
    await using mesh = await fixed();
    expect((await mesh.scatterGather({ payload: "throw", at: "in 2s" })).coverage).toBe(0.9);
  });

  test("without hold, READY counts as acting", async () => {
    await using mesh = await fixed();
    expect((await mesh.scatterGather({ payload: "go", at: "now" })).coverage).toBe(1);
  });

  test.each(["wave", "parallel", "priority-first"])(
    "a %s cascade misses a quorum of the selected because of a skip",
    async (strategy) => {
      await using mesh = await fixed();
      await mesh.ask(2, "stop");
      const result = await mesh.cascade({ payload: "go" }, { ...EVERYONE, strategy });
      expect(result.skippedBy).toMatchObject({ stopped: 1 });
      expect(result).toMatchObject({ status: "PARTIAL", quorumMs: undefined });
      expect(result.coverage).toBe(result.ready / 10);
      expect(result.quorum.reason).toMatch(/of the selected agents are ready.*1 skipped/);
    },
  );

  test("the forecast and the earliest T allow for a quorum of the selected", async () => {
    await using mesh = await fixed();
    expect((await mesh.forecast(SOON, EVERYONE)).quorumProbability).toBe(0);
    expect((await mesh.forecast(SOON)).quorumProbability).toBeGreaterThan(0.5);
    const options = { quorum: 0.9, quorumOf: "selected" };
    expect((await mesh.scatterGather({ payload: "go" }, options)).coverage).toBe(1);
  });
});

describe("named agents", () => {
  const unit = defineKind({
    state: () => ({}),
    actions: {
      upload: (ctx, ms) => ctx.sleep(ms),
      tick(ctx, failing) {
        if (ctx.key === failing) throw new Error("jammed");
      },
    },
  });

  test("skipped and failed agents lower the coverage", async () => {
    await using mesh = await testMesh({ kinds: { unit }, log: "silent" });
    expect((await mesh.all("unit").tick()).coverage).toBe(1);
    for (const key of "aaabcd") await mesh.get("unit", key).upload(key === "a" ? 1000 : 0);
    expect((await mesh.all("unit").tick("b")).coverage).toBe(0.75);
    const backlog = Promise.all([1, 2, 3].map(() => mesh.get("unit", "a").upload(1000)));
    await mesh.advance(100);
    const lenient = await mesh.all("unit", { at: "in 300ms" }).tick();
    const strict = await mesh.all("unit", { at: "in 300ms", quorumOf: "selected" }).tick();
    expect(lenient).toMatchObject({ status: "SUCCESS", skipped: 1, coverage: 0.75 });
    expect(strict).toMatchObject({ status: "PARTIAL", skipped: 1, coverage: 0.75 });
    await backlog;
    expect((await mesh.all("unit", { at: "in 300ms", ...EVERYONE }).tick()).status).toBe("SUCCESS");
  });

  test("a wrong quorumOf is named", async () => {
    await using mesh = await testMesh({ kinds: { unit }, log: "silent" });
    await expect(mesh.all("unit", { quorumOf: "all" }).tick()).rejects.toThrow(
      /quorumOf.*"expected", "addressed" or "selected"/,
    );
  });
});
