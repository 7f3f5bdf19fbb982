import { join } from "node:path";
import { expect, test } from "vitest";
import { projectWith, ROOT } from "../support/project.ts";

const PROGRAM = join(ROOT, "runtime/index.js");

/** `pay` notes its payment in `ctx.local`, which a crash of its worker loses. */
const FILES = {
  "my kinds.js": `
    import { defineKind } from "mesh-30k";
    export const account = defineKind({
      state: () => ({ balance: 0 }),
      actions: {
        add: (ctx, amount) => (ctx.state.balance += amount),
        async pay(ctx, to) {
          if (ctx.local.hasPaid) return;
          await ctx.get(account, to).add(1);
          ctx.local.hasPaid = true;
          ctx.state.balance--;
        },
      },
    });`,
  "pay.js": `
    import assert from "node:assert/strict";
    export default async function (mesh) {
      for (let i = 0; i < 20; i++) await mesh.get("account", "a" + (i % 10)).pay("bank");
      await mesh.endFaults();
      assert.ok((await mesh.get("account", "bank").add(0)) <= 10, "money was made");
    }`,
  "endless.js": `export default async function (mesh) { for (;;) await mesh.advance(100); }`,
};
const KINDS = ["--kinds", "my kinds.js"];

test("finds the seed with which a user's agents fail, and replays it", async () => {
  const project = projectWith(FILES);
  const simulate = (...words) =>
    project.node(PROGRAM, "simulate", ...KINDS, "--scenario", "pay.js", ...words);
  const swept = await simulate("--seeds", "1..40", "--json");
  expect(swept.code).toBe(1);
  const { seed, digest, replay, violation } = JSON.parse(swept.stdout).smallest;
  expect(violation).toMatchObject({
    invariant: "scenario",
    detail: expect.stringMatching(/money was made/),
  });
  expect(replay).toBe(
    `mesh-30k simulate --kinds 'my kinds.js' --scenario pay.js --faults crashes --seed ${seed}`,
  );
  const again = await simulate("--seed", `${seed}`);
  expect(again).toMatchObject({ code: 1, stdout: expect.stringContaining(digest) });
  expect(again.stdout).toMatch(/pay\.js:\d+/);
  expect(await simulate("--faults", "none")).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/all held/),
  });
});

test.each([
  [[...KINDS, "--scenario", "endless.js", "--for", "1s"], 1, /not ended after 1000 ms/],
  [KINDS, 2, /--kinds needs --scenario/],
  [["--scenario", "pay.js"], 2, /--scenario needs --kinds/],
  [[...KINDS, "--scenario", "my kinds.js"], 2, /needs `export default async/],
  [[...KINDS, "--scenario", "pay.js", "--faults", "floods"], 2, /none, crashes, storm/],
  [[...KINDS, "--scenario", "missing.js"], 1, /scenario: cannot import/],
])("simulate %j exits with %i", async (words, code, message) => {
  const ended = await projectWith(FILES).node(PROGRAM, "simulate", ...words);
  expect(ended.stdout + ended.stderr).toMatch(message);
  expect(ended.code).toBe(code);
});

test.each(["rooms", "planner", "orders", "swarm"])(
  "the test of examples/%s passes in node:test",
  async (name) => {
    const file = join(ROOT, `examples/${name}/kinds.test.js`);
    const { code, stdout } = await projectWith({}).node("--test", "--test-reporter=tap", file);
    expect(stdout).toMatch(/^# pass [23]$/m);
    expect(code).toBe(0);
  },
);
