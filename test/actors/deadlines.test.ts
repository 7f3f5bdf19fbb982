// What the end of an ask's timeout or time to live does to a turn that has begun. In virtual time.
import { once } from "node:events";
import { describe, expect, test } from "vitest";
import { defineAgent, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

describe("a running turn", () => {
  const AGENT = "office/clerk";
  const meshOf = (receive) =>
    testMesh({
      agent: { clerk: defineAgent({ init: () => ({}), receive }) },
      tree: { office: { agents: { clerk: 1 } } },
      log: "silent",
    });

  test("answers an ask whose time to live has ended meanwhile", async () => {
    let finish: () => void;
    await using mesh = await meshOf(async () => {
      await new Promise<void>((resolve) => (finish = resolve));
      return ready("done");
    });
    const answer = mesh.ask(AGENT, "work", { ttlMs: 40, timeoutMs: 3_600_000 });
    await mesh.advance(80);
    finish();
    expect(await answer).toEqual(ready("done"));
  });

  test("that gives up at the end of the time to live ends the ask before its timeout", async () => {
    await using mesh = await meshOf((_state, _message, ctx) => ctx.timers.sleep(3000));
    const answer = await mesh.ask(AGENT, "work", { ttlMs: 40, timeoutMs: 4000 });
    expect(answer.state).toBe(0);
    expect(answer.waitedMs).toBeLessThan(3000);
  });

  test("that gives up at the deadline has not failed", async () => {
    const reasons = [];
    await using mesh = await meshOf(async (_state, message, ctx) => {
      if (message === "sleep") return ctx.timers.sleep(20_000);
      await once(ctx.signal, "abort");
      reasons.push(ctx.signal.reason.code);
      throw ctx.signal.reason;
    });
    for (const message of ["wait", "sleep"])
      expect((await mesh.ask(AGENT, message, { timeoutMs: 50 })).state).toBe(0);
    await mesh.advance(30_000);
    expect(reasons).toEqual(["MESH_DEADLINE"]);
    expect((await mesh.inspect(AGENT)).restarts).toBe(0);
  });
});
