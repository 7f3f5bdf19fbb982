// Nothing that the mesh keeps for an agent or a cluster passes to the next owner of its place.
import { describe, expect, test } from "vitest";
import { clusterOf, member, placeOf, SCALED, site } from "../support/next-owner.ts";

const MINUTE = 60_000;
const LATE = { catchUp: true, windowMs: 60 * MINUTE };
const codeOf = (promise) => promise.catch(({ code }) => code);

const MEMBERS = {
  "a member with the same key": member("a"),
  "a member with another key": member("b"),
  "a site with the same key": site("a"),
  "a site with another key": site("b"),
};

describe.each(Object.entries({ "a slot of scaling": SCALED, ...MEMBERS }))("%s", (_, way) => {
  const { first, next, other, twin } = way;

  async function crashAgent(mesh, address: string, times: number): Promise<void> {
    for (let n = 0; n < times; n++) await codeOf(mesh.ask(address, "crash"));
  }

  test.each([false, true])("a route ends with its agent; crash: %s", async (crashes) => {
    const { mesh, replace } = await placeOf(way);
    mesh.route.avoid(first);
    mesh.route.avoid(other);
    await replace();
    if (crashes) await mesh.crash();
    expect(mesh.route.list().map(({ target }) => target)).toEqual([other]);
    expect(await mesh.broadcast("hello", { select: next })).toMatchObject({ ready: 1 });
  });

  test("the route, freeze and breaker of a cluster end only with that cluster", async () => {
    const { mesh } = await placeOf(way);
    const cluster = clusterOf(first);
    mesh.route.avoid(cluster);
    await mesh.circuits.trip(cluster);
    await mesh.freeze(cluster);
    await way.remove(mesh);
    const kept = [mesh.route.list(), mesh.circuits.list(), mesh.status().frozen ?? []];
    expect(kept.map(({ length }) => length)).toEqual(way.isWhole ? [0, 0, 0] : [1, 1, 1]);
    if (!way.isWhole) return;
    await way.add(mesh);
    expect(mesh.circuits.state(next)).toMatchObject({ state: "CLOSED", openings: 0 });
    expect(await mesh.broadcast("hello", { select: next })).toMatchObject({ ready: 1 });
  });

  test("a freeze ends with its agent", async () => {
    const { mesh, replace } = await placeOf(way);
    await mesh.freeze(first);
    await replace();
    expect(mesh.status().frozen).toBeUndefined();
    expect(await mesh.ask(next, "hello")).toMatchObject({ state: 1 });
  });

  test.each([false, true])("catching up ends with its agent; crash: %s", async (crashes) => {
    const { mesh, replace, events } = await placeOf(way);
    mesh.route.avoid(first);
    await mesh.cascade({ id: "dim", payload: "dim", at: "in 1m" }, LATE);
    expect(mesh.operations.list()).toMatchObject([{ missing: 1 }]);
    await replace();
    if (crashes) await mesh.crash();
    await mesh.advance(MINUTE);
    expect(mesh.operations.list()).toEqual([]);
    expect(new Set(events())).toEqual(new Set(["init"]));
  });

  test("a retry leaves out the next owner", async () => {
    const { mesh, replace, events } = await placeOf(way);
    mesh.route.avoid(first);
    const result = await mesh.scatterGather({ payload: "dim", at: "now" });
    await replace();
    await expect(result.resume()).rejects.toMatchObject({
      code: "MESH_NOTHING_LEFT",
      message: expect.stringContaining("removed"),
    });
    expect(events()).toEqual(["init"]);
    const skipped = [...result.outcomes()].filter((each) => each.skipped);
    expect(skipped.map(({ address }) => address)).toEqual([first]);
  });

  test("failures, counters and back-off start again", async () => {
    const { mesh, replace } = await placeOf(way);
    await crashAgent(mesh, first, 4);
    await mesh.advance(1000);
    expect(mesh.circuits.state(first).failures).toBe(2);
    await replace();
    expect(mesh.circuits.state(next).failures).toBe(0);
    expect(mesh.circuits.state((await mesh.inspect(next)).coordinator.sector).failures).toBe(0);
    const { handled, ...counts } = await mesh.inspect(next);
    expect(counts).toMatchObject({ failed: 0, restarts: 0, incidents: [] });
    // Scaling probes a new agent once.
    expect(handled).toBeLessThanOrEqual(1);
    await crashAgent(mesh, next, 1);
    await mesh.advance(1000);
    expect(mesh.incidents()[0]).toMatchObject({ subject: next, delayMs: 0 });
    expect(mesh.incidents()[0].escalated).toBeUndefined();
    expect(await mesh.inspect(next)).toMatchObject({ restarts: 1, incidents: [{ subject: next }] });
  });

  test.each(["quarantine", "escalate"])(
    "a delayed restart does not reach the next owner; whenExceeded: %s",
    async (whenExceeded) => {
      const backoff = { firstMs: 10 * MINUTE, maxMs: 10 * MINUTE, jitter: 0 };
      const intensity = { maxRestarts: 2, withinMs: 60 * MINUTE };
      const options = { supervision: { backoff, intensity, whenExceeded }, heartbeatMs: MINUTE };
      const { mesh, replace } = await placeOf(way, options);
      // The second failure of an agent waits, and so does the second of its cluster.
      const escalates = whenExceeded === "escalate";
      for (let round = 0; round < (escalates ? 2 : 1); round++) {
        await crashAgent(mesh, first, 2);
        if (!escalates) break;
        await mesh.advance(11 * MINUTE);
        await crashAgent(mesh, first, 1);
      }
      await mesh.advance(1000);
      const subject = escalates ? clusterOf(first) : first;
      expect(mesh.incidents()[0]).toMatchObject({ subject, delayMs: 10 * MINUTE });
      await replace();
      await mesh.advance(5 * MINUTE);
      // Its own back-off ends five minutes after the last owner's.
      await crashAgent(mesh, next, 2);
      await mesh.advance(7 * MINUTE);
      // A cluster that has stayed is restarted, with whichever of its agents are down.
      const restarts = escalates && !way.isWhole ? 2 : 1;
      expect(await mesh.inspect(next)).toMatchObject({ restarts });
      await mesh.advance(4 * MINUTE);
      expect(await mesh.inspect(next)).toMatchObject({ restarts: 2 });
    },
  );

  test.each([false, true])("a threat and its quarantine end; crash: %s", async (crashes) => {
    const { mesh, replace } = await placeOf(way);
    await mesh.ask(first, "lie");
    await mesh.scatterGather({ payload: "question", at: "now" }, { oneTruth: true });
    await mesh.advance(2000);
    const open = () => mesh.threats.list().filter(({ state }) => state === "open");
    expect(open().map(({ subject }) => subject)).toContain(first);
    await replace();
    if (crashes) await mesh.crash();
    expect(open()).toEqual([]);
    expect(await mesh.ask(next, "question")).toMatchObject({ state: 1, value: false });
  });

  test.each(["arrival", "ewma"])("the predictor %s starts again", async (predictor) => {
    const { mesh, delays, replace } = await placeOf(way, { predictor });
    const leadMs = async (select: string) => {
      const forecast = await mesh.forecast({ payload: "dim", at: "in 20s" }, { select });
      return Math.round(forecast.earliestQuorumMs - mesh.wallMs);
    };
    delays.set(first, 5000);
    for (let n = 0; n < 10; n++)
      await mesh.cascade({ payload: "dim", at: "in 20s" }, { select: first });
    expect(await leadMs(first)).not.toBe(await leadMs(twin));
    await replace();
    expect(await leadMs(next)).toBe(await leadMs(twin));
  });

  test("a task for one agent fails when that is removed", async () => {
    const { mesh, delays, replace, events } = await placeOf(way);
    delays.set(first, 100);
    const tasks = Array.from({ length: 100 }, () => codeOf(mesh.delegate("task", { to: first })));
    await replace();
    const endedMs = mesh.nowMs;
    expect(await Promise.all(tasks)).toContain("MESH_UNDELIVERABLE");
    expect(mesh.nowMs - endedMs).toBeLessThan(2000);
    expect(events()).toEqual(["init"]);
    expect(await mesh.delegate("task", { to: next })).toMatchObject({ agent: next });
  });

  test.each([false, true])(
    "a conflict does not hold the next owner; crash: %s",
    async (crashes) => {
      const { mesh, replace } = await placeOf(way);
      await mesh.ask(first, { to: other, message: "damaged" });
      await mesh.advance(5000);
      expect(mesh.route.list()).toMatchObject([{ target: first }]);
      await replace();
      if (crashes) await mesh.crash();
      await mesh.advance(5000);
      expect(mesh.route.list()).toEqual([]);
    },
  );

  test("a conflict's message is not released to the next owner", async () => {
    const { mesh, replace } = await placeOf(way);
    await mesh.ask(first, "damaged");
    await mesh.advance(5000);
    const [{ conflictId }] = await mesh.quarantine.list();
    await replace();
    await expect(mesh.quarantine.release(conflictId)).rejects.toThrow("was removed");
  });

  test("an undone restart does not bring back the last owner's state", async () => {
    const { mesh, replace } = await placeOf(way);
    await mesh.ask(first, "lie");
    const { resetId } = await mesh.restart(first, { keepState: false });
    await replace();
    expect(await mesh.restart(next, { restore: resetId })).toMatchObject({ statesRestored: 0 });
    expect(await mesh.ask(next, "question")).toMatchObject({ value: false });
  });

  test("traces keep the name of the last owner", async () => {
    const { mesh, replace } = await placeOf(way);
    const { operationId } = await mesh.scatterGather({ payload: 1, at: "now" }, { select: first });
    await mesh.ask(first, { to: other, message: "hello" });
    await mesh.advance(1);
    await replace();
    expect((await mesh.traces.of(other)).hops.at(-1)).toMatchObject({ from: first, to: other });
    expect((await mesh.traces.operation(operationId)).paths).toMatchObject([{ address: first }]);
  });
});

describe.each(Object.entries(MEMBERS))("%s", (_, way) => {
  test.each([false, true])("waits while an operation has its place; crash: %s", async (crashes) => {
    const { mesh, delays, events } = await placeOf(way);
    for (const address of [way.first, way.other]) delays.set(address, 20_000);
    const at = mesh.wallMs + 5000;
    const result = codeOf(mesh.cascade({ id: "dim", payload: "dim", at }, LATE));
    await mesh.advance(6000);
    await way.remove(mesh);
    if (crashes) await mesh.crash();
    const before = events().length;
    await way.add(mesh);
    // A resumed operation no longer has the agents whose outcome is stored.
    if (!crashes) expect(mesh.wallMs).toBeGreaterThan(at + 15_000);
    await mesh.advance(MINUTE);
    expect(events().slice(before)).toEqual(["init"]);
    expect(mesh.operations.list()).toEqual([]);
    if (crashes) return;
    const addresses = [...(await result).outcomes()].map(({ address }) => address);
    expect(addresses).toContain(way.first);
  });

  test("a conflict of the last owner reaches no member after a restart", async () => {
    const { mesh, replace, events } = await placeOf(way);
    for (const address of [way.first, way.other]) await mesh.ask(address, "damaged");
    await mesh.advance(5000);
    const idOf = async (agent) => (await mesh.conflicts.list({ agent }))[0].record.conflictId;
    const [gone, stayed] = [await idOf(way.first), await idOf(way.other)];
    await replace();
    await mesh.crash();
    await expect(mesh.quarantine.release(gone)).rejects.toThrow("was removed");
    expect(await mesh.conflicts.resolve(gone, { method: "HOLD_AND_REREQUEST" })).toMatchObject({
      outcome: `${way.first} was removed`,
    });
    expect(await mesh.conflicts.total({ agent: way.next })).toBe(way.next === way.first ? 1 : 0);
    expect(new Set(events())).toEqual(new Set(["init"]));
    expect(await mesh.quarantine.release(stayed)).toMatchObject({ delivery: "accepted" });

    await mesh.ask(way.next, "damaged");
    await mesh.advance(5000);
    await mesh.crash();
    const own = await idOf(way.next);
    expect(await mesh.quarantine.release(own)).toMatchObject({ delivery: "accepted" });
  });

  test("inherits nothing from a removal that a crash has interrupted", async () => {
    for (const isStored of [false, true]) {
      const { mesh, events } = await placeOf(way);
      await mesh.ask(way.first, "lie");
      await mesh.scatterGather({ payload: "question", at: "now" }, { oneTruth: true });
      mesh.route.avoid(way.first);
      await mesh.cascade({ id: "dim", payload: "dim", at: "in 5s" }, LATE);
      const kept = () => [
        mesh.route.list().length,
        mesh.operations.list().length,
        mesh.threats.list().filter(({ state }) => state === "open").length,
      ];
      const before = kept();
      expect(before).not.toContain(0);
      // The threat ends after the removal is stored, and before the end of the route and of catching up is.
      const crashed = Promise.withResolvers();
      const unlisten = mesh.on("threat", () => {
        unlisten();
        crashed.resolve(mesh.crash());
      });
      const removal = codeOf(way.remove(mesh));
      if (!isStored) {
        unlisten();
        crashed.resolve(mesh.crash());
      }
      await crashed.promise;
      expect(await removal).toBe("MESH_STOPPED");
      await mesh.advance(1000);
      const isGone = (await codeOf(mesh.inspect(way.first))) === "MESH_UNKNOWN_ACTOR";
      expect(isGone).toBe(isStored);
      expect(kept()).toEqual(isGone ? [0, 0, 0] : before);
      if (!isGone) continue;
      const earlier = events().length;
      await way.add(mesh);
      await mesh.crash();
      await mesh.advance(5000);
      expect(kept()).toEqual([0, 0, 0]);
      expect(
        events()
          .slice(earlier)
          .filter((event) => event !== "init"),
      ).toEqual([]);
      expect(await mesh.ask(way.next, "question")).toMatchObject({ state: 1, value: false });
    }
  });
});
