// What a user is told about common mistakes, in virtual time.
import { expect, onTestFinished, test, vi } from "vitest";
import { defineAgent, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { misspelledHooks } from "../../runtime/modules/misspelled-hooks.ts";

function warnings() {
  const texts = [];
  const spy = vi.spyOn(process, "emitWarning").mockImplementation((text) => void texts.push(text));
  onTestFinished(() => spy.mockRestore());
  return texts;
}

const start = (valve, more = {}) =>
  testMesh({
    agent: { valve: defineAgent({ init: () => ({}), receive: () => ready(), ...valve }) },
    tree: { office: { agents: { valve: 2 } } },
    log: "silent",
    ...more,
  });

test("ctx.log takes its arguments as pino does", async () => {
  const receive = (_, __, { log }) => {
    log.warn("paper is low");
    log.warn("%d sheets in %s", 3, "tray");
    log.error(new RangeError("jam"));
    log.error(new Error("jam"), "cannot print");
    log.warn({ sheets: 3 });
    log.warn({ sheets: 3 }, "100%");
    log.warn({ id: 7 }, "order", { card: "secret" });
    log.warn("%d%%s of", 50, "secret");
    log.error(new Error("jam"), "in %s", "tray", "secret");
    log.warn("%cin %s", "color: red", "tray");
  };
  const mesh = await start({ receive }, { log: "warn" });
  await mesh.ask("office/valve-1", "print");
  const actor = "office/valve-1";
  const err = { type: "RangeError", message: "jam", stack: expect.stringContaining("jam") };
  expect(mesh.logs().map(({ message, fields }) => [message, fields])).toEqual([
    ["paper is low", { actor }],
    ["3 sheets in tray", { actor }],
    ["jam", { actor, err }],
    ["cannot print", { actor, err: { ...err, type: "Error" } }],
    ["", { actor, sheets: 3 }],
    ["100%", { actor, sheets: 3 }],
    ["order", { actor, id: 7 }],
    ["50%s of", { actor }],
    ["in tray", { actor, err: { ...err, type: "Error" } }],
    ["in tray", { actor }],
  ]);
});

test.each([
  [{ action() {} }, "act"],
  [{ durabel: true }, "durable"],
  [{ cleanUp() {} }, "cleanup"],
  [{ stoped() {} }, "stopped"],
  [{ onSignal() {} }, "signal"],
])("a behavior with %o gets one warning, which names %s", async (members, meant) => {
  const warned = warnings();
  await start(members);
  const [name] = Object.keys(members);
  expect(warned).toEqual([
    `the behavior valve has "${name}", which the mesh ignores; did you mean "${meant}"?`,
  ]);
});

test("a behavior's helpers and constants get no warning", async () => {
  const warned = warnings();
  await start({
    receive() {
      return this.action();
    },
    action() {},
    restock() {},
    add() {},
    weight: 3,
    probe() {},
    probes() {},
  });
  expect(warned).toEqual([]);
});

test("the search for misspelled hooks runs no getter, and reads its code", () => {
  class Clerk {
    get limit() {
      throw new Error(`not configured: ${this.action()}`);
    }
    action() {}
    stoped() {}
  }
  expect(misspelledHooks([["clerk", new Clerk()]])).toEqual([expect.stringContaining('"stoped"')]);
});

test("a misspelled option or event gets one warning, also from an agent", async () => {
  const warned = warnings();
  const mesh = await start({
    receive(_, message, ctx) {
      if (message === "pass") ctx.tell("office/valve-2", "get", { ttl: 5 });
    },
  });
  for (let round = 0; round < 2; round++) {
    await mesh.ask("office/valve-1", "pass", { timeout: 100 });
    await mesh.delegate("get", { select: "valve" });
    mesh.on("incidents", () => {});
    mesh.on("incident", () => {});
  }
  expect(warned).toEqual([
    'ask ignores the option "timeout"; did you mean "timeoutMs"?',
    'tell ignores the option "ttl"; did you mean "ttlMs"?',
    'delegate ignores the option "select"; did you mean "to"?',
    'mesh.on has no event "incidents"; did you mean "incident"?',
  ]);
});

test("errors name the mistake", async () => {
  const mesh = await start({
    receive: (_, message, ctx) =>
      message === "find"
        ? ctx.find(defineAgent({ init() {}, receive() {} }))
        : message === "null"
          ? null
          : ready(),
    act: () => true,
  });
  await expect(mesh.cascade({ payload: 1, at: 2000 })).rejects.toThrow(
    /at: 2000 is a date in 1970.*"in 2000ms"/,
  );
  await expect(mesh.cascade({ payload: 1 }, "valve")).rejects.toThrow('{ select: "valve" }');
  await mesh.cascade({ payload: 1, at: "in 1s" }, { select: "office/valve-2" });
  expect(mesh.incidents()[0].error).toContain("act returned boolean");
  await expect(mesh.ask("office/valve-1", "null")).rejects.toThrow("receive returned null");
  await expect(mesh.ask("office/valve-1", "find")).rejects.toThrow("export its behavior");
});
