// What the listeners of ctx.emit get when they fail, hang, come late or are removed, in virtual time.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, test } from "vitest";
import { defineAgent, ready, refuse } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const [ONE, TWO] = ["hall/lamp-1", "hall/lamp-2"];
const [MINUTE, HOUR] = [60_000, 3_600_000];
const DOWN = new Error("the dimmer is down");

/** Emits each level that it gets. A level in an array is no change of its state, so its worker does not journal the event. */
const lamp = defineAgent({
  init: () => ({ level: -1 }),
  receive(state, level, ctx) {
    if (level === "prepare" || level.levels) return ready();
    ctx.emit("level", level[0] ?? level);
    if (!Array.isArray(level)) state.level = level;
    return ready();
  },
  act(state, { levels }, ctx) {
    for (state.level of levels) ctx.emit("level", state.level);
  },
  snapshot: (state) => state,
  restore: (state) => state,
});

const meshOf = (count = 2, options = {}) =>
  testMesh({
    agent: { lamp },
    tree: { hall: { agents: { lamp: count } } },
    log: "silent",
    realWaitMs: 0,
    ...options,
  });

/** A listener that fails while `isDown`, and notes what it has taken. */
function dimmerOn(mesh, isDown = false) {
  const dimmer = { isDown, levels: [], calls: [] };
  dimmer.off = mesh.on("emit", async (event) => {
    dimmer.calls.push({ ...event, atMs: mesh.nowMs });
    if (dimmer.isDown) throw DOWN;
    dimmer.levels.push(event.value);
  });
  return dimmer;
}

async function setLevels(mesh, ...levels): Promise<void> {
  for (const level of levels) await mesh.ask(ONE, level);
}

describe("order and retries", () => {
  test("an agent's next event waits for the promise, and other agents and listeners do not", async () => {
    const mesh = await meshOf();
    const [slow, fast, finish] = [[], [], []];
    mesh.on("emit", ({ value }) => new Promise((end) => slow.push(value) && finish.push(end)));
    mesh.on("emit", ({ value }) => void fast.push(value));
    await setLevels(mesh, 1, 2);
    await mesh.ask(TWO, 3);
    await mesh.advance(10);
    expect([slow, fast]).toEqual([
      [1, 3],
      [1, 2, 3],
    ]);
    expect(mesh.status().events).toMatchObject({ waiting: 3, agents: 2, failing: 0 });
    finish[0]();
    await mesh.advance(10);
    expect(slow).toEqual([1, 3, 2]);
  });

  test("a thenable that is no promise is awaited too", async () => {
    const mesh = await meshOf();
    let calls = 0;
    // biome-ignore lint/suspicious/noThenProperty: as a query builder returns
    mesh.on("emit", () => ({ then: (ok, fail) => (++calls === 1 ? fail(DOWN) : ok()) }));
    await setLevels(mesh, 1);
    await mesh.advance(2000);
    expect(calls).toBe(2);
  });

  test("the pause doubles from 1 s to 30 s, and a retry is marked", async () => {
    const mesh = await meshOf();
    const { calls } = dimmerOn(mesh, true);
    await setLevels(mesh, 1);
    await mesh.advance(100_000);
    const pauses = calls.slice(1).map(({ atMs }, i) => Math.round((atMs - calls[i].atMs) / 1000));
    expect(pauses).toEqual([1, 2, 4, 8, 16, 30, 30]);
    expect(calls.slice(0, 2).map(({ redelivered }) => redelivered)).toEqual([undefined, true]);
    expect(mesh.status().events).toMatchObject({
      failing: 1,
      failures: 8,
      error: DOWN.message,
      oldest: { agent: ONE, name: "level", ageMs: expect.closeTo(100_000, -2) },
    });
  });

  test("a retry gets the value as it was emitted", async () => {
    const mesh = await meshOf();
    const seen = [];
    mesh.on("emit", ({ value }) => {
      if (seen.push(value.left.pop()) === 1) throw DOWN;
    });
    await mesh.ask(ONE, { left: [1, 2] });
    await mesh.advance(2000);
    expect(seen).toEqual([2, 2]);
  });

  test("a promise that stays open for 15 minutes has failed", async () => {
    const mesh = await meshOf();
    const calls = [];
    mesh.on("emit", ({ value }) => (calls.push(value) === 1 ? new Promise(() => {}) : undefined));
    await setLevels(mesh, 1, 2);
    await mesh.advance(14 * MINUTE);
    expect(calls).toEqual([1]);
    await mesh.advance(2 * MINUTE);
    expect(calls).toEqual([1, 1, 2]);
  });

  test("a listener that only fails gets 100 retries a second, and more once it works", async () => {
    const mesh = await meshOf(1000);
    const dimmer = dimmerOn(mesh, true);
    for (const agent of mesh.select("lamp")) mesh.tell(agent, 1);
    await mesh.advance(21_000);
    const retries = dimmer.calls.filter(({ redelivered }) => redelivered).map(({ atMs }) => atMs);
    expect(retries.length).toBeGreaterThan(1900);
    expect(Math.min(...retries.slice(100).map((atMs, i) => atMs - retries[i]))).toBeGreaterThan(
      999,
    );
    dimmer.isDown = false;
    await mesh.advance(4500);
    expect(dimmer.levels).toHaveLength(1000);
    expect(mesh.status().events).toBeUndefined();
  });
});

describe("dead letters", () => {
  test("a refused event is a letter, whose replay reaches only the listener that refused it", async () => {
    const mesh = await meshOf();
    const other = dimmerOn(mesh);
    const taken = [];
    let maxLevel = 100;
    mesh.on("emit", ({ value }) => {
      if (value > maxLevel) throw refuse("TOO_BRIGHT", `${value} is too bright`);
      taken.push(value);
    });
    await setLevels(mesh, 200, 50);
    await mesh.advance(10);
    const [letter] = mesh.deadLetters.list({ target: "lamp" });
    expect(letter).toMatchObject({
      reason: "listener-failed",
      target: ONE,
      sender: undefined,
      message: { agent: ONE, name: "level", value: 200 },
      error: "TOO_BRIGHT: 200 is too bright",
      durable: true,
    });
    maxLevel = 255;
    expect(await mesh.deadLetters.replay(letter.id)).toBe(true);
    expect(await mesh.deadLetters.replay(letter.id)).toBe(false);
    await mesh.stop();
    expect([taken, other.levels]).toEqual([
      [50, 200],
      [200, 50],
    ]);
  });

  test("a refusal may also be returned", async () => {
    const mesh = await meshOf();
    mesh.on("emit", () => refuse("AT_ONCE"));
    mesh.on("emit", async () => refuse("LATER"));
    await setLevels(mesh, 1);
    await mesh.advance(10);
    const errors = mesh.deadLetters.list().map(({ error }) => error);
    expect(errors.sort()).toEqual(["AT_ONCE", "LATER"]);
  });

  test("an event that fails for 24 hours is a letter, which outlasts a crash and two other trees", async () => {
    const mesh = await meshOf();
    const dimmer = dimmerOn(mesh, true);
    await setLevels(mesh, 1);
    await mesh.advance(23 * HOUR);
    expect(mesh.deadLetters.list()).toEqual([]);
    await mesh.advance(2 * HOUR);
    await mesh.crash();
    for (const count of [3, 4])
      await mesh.redeploy({ tree: { hall: { agents: { lamp: count } } } });
    expect(mesh.deadLetters.list()).toMatchObject([{ target: ONE, error: DOWN.message }]);
    dimmer.isDown = false;
    expect(await mesh.deadLetters.replayAll()).toEqual({ replayed: 1, remaining: 0 });
    await mesh.redeploy();
    expect([dimmer.levels, mesh.deadLetters.list()]).toEqual([[1], []]);
  });

  test("after two days of downtime, an event gets retries before it is given up", async () => {
    const mesh = await meshOf();
    const dimmer = dimmerOn(mesh, true);
    await setLevels(mesh, 1);
    await mesh.crash({ downMs: 48 * HOUR });
    await mesh.advance(MINUTE);
    dimmer.isDown = false;
    await mesh.advance(MINUTE);
    expect(dimmer.levels).toEqual([1]);
  });

  test("a removed listener's events are letters, and a replay needs a listener", async () => {
    const mesh = await meshOf();
    const dimmer = dimmerOn(mesh, true);
    await setLevels(mesh, 1, 2);
    dimmer.off();
    await mesh.advance(10);
    const letters = mesh.deadLetters.list().toReversed();
    expect(letters.map(({ message }) => message.value)).toEqual([1, 2]);
    expect(letters[0].error).toBe(`its listener was removed after: ${DOWN.message}`);
    expect(await mesh.deadLetters.replayAll()).toEqual({ replayed: 0, remaining: 2 });
    const next = dimmerOn(mesh);
    await mesh.deadLetters.replayAll();
    await mesh.stop();
    expect(next.levels).toEqual([1, 2]);
  });

  test("a listener that removes itself finishes the event that it has", async () => {
    const mesh = await meshOf();
    const off = mesh.on("emit", async () => off());
    await setLevels(mesh, 1);
    await mesh.advance(10);
    expect([mesh.deadLetters.list(), mesh.status().events]).toEqual([[], undefined]);
  });
});

describe("the events of acts", () => {
  const act = (mesh, ...levels) => mesh.cascade({ payload: { levels } }, { select: ONE });

  test("arrive once each if their calls finish in order", async () => {
    const mesh = await meshOf();
    const dimmer = dimmerOn(mesh);
    await act(mesh, 1, 2, 3);
    await mesh.stop();
    expect(dimmer.levels).toEqual([1, 2, 3]);
  });

  test("do not wait for an open call, and are repeated if that finishes after them", async () => {
    const mesh = await meshOf();
    const [calls, slow] = [[], Promise.withResolvers()];
    mesh.on("emit", async ({ value, redelivered }) => {
      calls.push([value, redelivered]);
      if (value === 100) await slow.promise;
    });
    await setLevels(mesh, 100);
    await act(mesh, 0);
    await mesh.advance(10);
    expect(calls.map(([value]) => value)).toEqual([100, 0]);
    slow.resolve();
    await mesh.advance(10);
    expect(calls.slice(2)).toEqual([[0, true]]);
  });

  test("are retried if they fail", async () => {
    const mesh = await meshOf();
    const dimmer = dimmerOn(mesh, true);
    await act(mesh, 1, 2);
    await mesh.advance(10);
    dimmer.isDown = false;
    await mesh.advance(5000);
    expect(dimmer.levels).toEqual([1, 2]);
  });
});

describe("restarts", () => {
  test.each(["crash", "redeploy"])("events that change nothing outlast a %s too", async (how) => {
    const mesh = await meshOf();
    const dimmer = dimmerOn(mesh, true);
    await setLevels(mesh, [1], 2, [3]);
    await mesh.ask(TWO, [4]);
    await mesh.advance(3000);
    await mesh[how]();
    await setLevels(mesh, [5]);
    dimmer.isDown = false;
    await mesh.advance(MINUTE);
    expect(dimmer.levels.filter((level) => level !== 4)).toEqual([1, 2, 3, 5]);
    expect(dimmer.levels).toContain(4);
  });

  test("an event whose call hangs is stored", async () => {
    const mesh = await meshOf();
    let calls = 0;
    mesh.on("emit", () => (++calls === 1 ? new Promise(() => {}) : undefined));
    await setLevels(mesh, [1]);
    await mesh.advance(3000);
    await mesh.crash();
    expect(calls).toBe(2);
  });

  test("a crash does not repeat a stored event after a later one that was not stored", async () => {
    const mesh = await meshOf();
    const levels = [];
    mesh.on("emit", ({ value }) => void levels.push(value));
    await setLevels(mesh, 100, [0]);
    await mesh.advance(1);
    expect(levels).toEqual([100, 0]);
    await mesh.crash();
    await mesh.advance(1000);
    expect(levels.at(-1)).toBe(0);
  });

  test("a listener gets the repeated events and the later ones if it is added within a minute", async () => {
    const mesh = await meshOf();
    const first = dimmerOn(mesh, true);
    await setLevels(mesh, 1);
    first.isDown = false;
    await mesh.crash();
    await setLevels(mesh, 2);
    await mesh.advance(50_000);
    expect([first.levels, mesh.status().events]).toEqual([[1, 2], undefined]);
    const late = dimmerOn(mesh);
    await mesh.advance(20_000);
    const tooLate = dimmerOn(mesh);
    await mesh.advance(3000);
    await mesh.crash();
    expect([first.levels, late.levels, tooLate.levels]).toEqual([[1, 2], [1, 2], []]);
  });

  test.each(["crash", "redeploy"])(
    "a %s soon after a start repeats no finished event",
    async (how) => {
      const mesh = await meshOf();
      const dimmer = dimmerOn(mesh, true);
      await setLevels(mesh, 1);
      dimmer.isDown = false;
      for (let start = 0; start < 3; start++) {
        await mesh[start === 0 ? "crash" : how]();
        await mesh.advance(3000);
      }
      expect(dimmer.levels).toEqual([1]);
    },
  );

  test("a stop soon after a start does not repeat a new event that a synchronous listener has had", async () => {
    const mesh = await meshOf();
    const levels = [];
    let isDown = true;
    mesh.on("emit", ({ value }) => {
      if (isDown) throw DOWN;
      levels.push(value);
    });
    await setLevels(mesh, 1);
    isDown = false;
    await mesh.crash();
    await mesh.advance(3000);
    await setLevels(mesh, 2);
    await mesh.redeploy();
    await mesh.advance(3000);
    expect(levels).toEqual([1, 2]);
  });

  test("a finished event is stored again for a further listener", async () => {
    const mesh = await meshOf();
    const first = dimmerOn(mesh, true);
    await setLevels(mesh, 1);
    first.isDown = false;
    await mesh.crash();
    await mesh.advance(3000);
    const further = dimmerOn(mesh, true);
    await mesh.advance(500);
    expect(further.calls).toHaveLength(1);
    expect((await mesh.liveCut()).cut.events).toMatchObject([{ listeners: 2 }]);
    further.isDown = false;
    await mesh.crash();
    await mesh.advance(3000);
    expect(further.levels).toEqual([1]);
  });

  test("an event outlasts stops and is in a snapshot until as many listeners have come as it had", async () => {
    const mesh = await meshOf();
    const log = dimmerOn(mesh);
    const first = dimmerOn(mesh, true);
    await setLevels(mesh, 1);
    await mesh.advance(3000);
    // A test mesh adds its listeners again at each start, so this one has to go while the mesh is down.
    const crash = mesh.crash({ downMs: 1000 });
    first.off();
    await crash;
    await mesh.advance(3000);
    expect(mesh.status().events).toMatchObject({ waiting: 1, failing: 0 });
    expect((await mesh.liveCut()).cut.events).toMatchObject([{ listeners: 2 }]);
    await mesh.redeploy();
    const late = dimmerOn(mesh);
    await mesh.advance(3000);
    await mesh.crash();
    expect([log.levels, late.levels, mesh.status().events]).toEqual([[1, 1, 1], [1], undefined]);
  });

  test("events and their letters follow a renamed role, and those of a removed agent arrive too", async () => {
    const mesh = await meshOf();
    const calls = [];
    let isDown = true;
    mesh.on("emit", ({ agent, value }) => {
      if (value === 0) return refuse("INVALID");
      if (isDown) throw DOWN;
      calls.push(`${agent} ${value}`);
    });
    await setLevels(mesh, 0, 1, 2);
    await mesh.ask(TWO, 9);
    await mesh.redeploy({
      agent: { light: lamp },
      tree: { hall: { agents: { light: ["1"] } } },
      treeChanges: { renamed: { lamp: "light" }, removed: [TWO] },
    });
    await mesh.ask("hall/light-1", 3);
    isDown = false;
    await mesh.advance(MINUTE);
    expect(calls.filter((call) => call !== `${TWO} 9`)).toEqual(
      [1, 2, 3].map((level) => `hall/light-1 ${level}`),
    );
    expect(calls).toContain(`${TWO} 9`);
    expect(mesh.deadLetters.list()).toMatchObject([{ target: "hall/light-1" }]);
  });

  test("a stop waits for a working listener, and not for one that fails", async () => {
    const mesh = await meshOf(2, { realWaitMs: 60_000 });
    const written = [];
    mesh.on("emit", async ({ agent, value }) => {
      if (agent === TWO) throw DOWN;
      written.push(await sleep(5, value));
    });
    await setLevels(mesh, 1, 2, 3);
    await mesh.ask(TWO, 4);
    const fromMs = mesh.nowMs;
    await expect(mesh.stop({ deadlineMs: HOUR })).rejects.toBe(DOWN);
    expect(written).toEqual([1, 2, 3]);
    expect(mesh.nowMs - fromMs).toBeLessThan(MINUTE);
  });

  test("a snapshot has the events that wait, and a change of the tree keeps them", async () => {
    const mesh = await meshOf();
    const dimmer = dimmerOn(mesh, true);
    await setLevels(mesh, 1, [2]);
    expect((await mesh.liveCut()).cut.events).toHaveLength(2);
    await mesh.redeploy({ tree: { hall: { agents: { lamp: 3 } } } });
    await mesh.crash();
    dimmer.isDown = false;
    await mesh.advance(MINUTE);
    expect(dimmer.levels).toEqual([1, 2]);
  });
});

describe("a test mesh", () => {
  test("reports a failed assertion, although the retry passes", async () => {
    const mesh = await meshOf();
    let calls = 0;
    mesh.on("emit", () => assert.ok(++calls > 1, "too early"));
    await setLevels(mesh, 1);
    await expect(mesh.advance(5000)).rejects.toThrow("too early");
    await mesh.stop();
  });

  test("reports any other error at the stop, unless the event has succeeded since", async () => {
    const [broken, repaired] = [await meshOf(), await meshOf()];
    const dimmers = [broken, repaired].map((mesh) => dimmerOn(mesh, true));
    for (const mesh of [broken, repaired]) await setLevels(mesh, 1);
    dimmers[1].isDown = false;
    for (const mesh of [broken, repaired]) await mesh.advance(48 * HOUR);
    await repaired.stop();
    await expect(broken.stop()).rejects.toBe(DOWN);
  });

  test("lets a listener finish its real work before the clock moves", async () => {
    const mesh = await meshOf(2, { realWaitMs: 60_000 });
    const calls = [];
    mesh.on("emit", ({ value }) => sleep(20, calls.push(value)));
    for (const level of [1, 2]) mesh.tell(ONE, level);
    await mesh.advance(HOUR);
    expect(calls).toEqual([1, 2]);
  });
});

test.each([true, false])(
  "after a rename, only an event that still fails (%s) fails the stop",
  async (fails) => {
    const mesh = await meshOf();
    let isDown = true;
    mesh.on("emit", ({ agent }) => {
      if (isDown || (fails && agent.endsWith("2"))) throw DOWN;
    });
    for (const agent of [ONE, TWO]) await mesh.ask(agent, 100);
    await mesh.advance(5000);
    await mesh.redeploy({
      tree: { lobby: { agents: { lamp: 2 } } },
      treeChanges: { renamed: { hall: "lobby" } },
    });
    isDown = false;
    await mesh.advance(MINUTE);
    expect(
      await mesh.stop().then(
        () => false,
        (error) => error === DOWN,
      ),
    ).toBe(fails);
  },
);
