// What an operator sees of kinds: their counters, `find`, and an agent's details.
import { expect, onTestFinished, test } from "vitest";
import { COMMANDS } from "../../console/cli/commands.ts";
import { localLine } from "../../console/command/line.ts";
import { readTyped } from "../../console/command/typed-line.ts";
import { createStyle } from "../../console/terminal/style.ts";
import { ActionCounters } from "../../features/named/action-counters.ts";
import { createMesh } from "../support/mesh.ts";

async function start() {
  const kinds = new URL("../agents/observed-kinds.mjs", import.meta.url);
  const mesh = await createMesh({ kinds, maxActive: 64, workers: 2, log: "silent" });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  const type = async (line) => {
    const { command, invocation } = readTyped(COMMANDS, line);
    const data = await localLine(mesh, COMMANDS).call(command.name, invocation.args);
    return { data, page: command.render(data, createStyle(false)) };
  };
  return { mesh, type };
}

test("a burst of calls reads the clock only for its sample", () => {
  let readings = 0;
  const thread = { nowMs: 0, ports: { clock: { nowMs: () => ++readings } } };
  const counters = new ActionCounters();
  for (let i = 0; i < 1000; i++) counters.begin(thread)?.();
  expect(readings).toBe(2);
  expect(counters.report("a", 0)).toMatchObject({ calls: 1000, timed: 1, totalMs: 1, maxMs: 1 });
});

test("every way to call an action counts once", async () => {
  const { mesh } = await start();
  for (let i = 0; i < 8; i++) await mesh.get("order", `${i}`).touch();
  const later = mesh.all("order", { at: "in 100ms" });
  const [touched, prepared] = [await later.touch(), await later.both()];
  const order = mesh.get("order", "0");
  for await (const _ of order.lines());
  await Promise.all([order.nap(50), order.total(), order.fail().catch(() => {})]);
  // A worker that answers late counts with its previous figures.
  let actions = [];
  const counts = async () => {
    [, { actions }] = await mesh.named.activity();
    return Object.fromEntries(actions.map(({ name, calls, errors }) => [name, [calls, errors]]));
  };
  await expect.poll(counts, { timeout: 10_000 }).toEqual({
    touch: [8 + touched.ready, 0],
    both: [prepared.ready, 0],
    lines: [1, 0],
    nap: [1, 0],
    total: [1, 0],
    fail: [1, 1],
  });
  expect(actions.find(({ name }) => name === "nap").meanMs).toBeGreaterThan(0);
  await mesh.freeze();
  expect((await mesh.named.activity())[1].actions).toEqual(actions);
  await mesh.stop({ deadlineMs: 0 });
  expect((await mesh.named.activity())[1].actions).toEqual(actions);
});

test("find reads conditions, and inspect shows the details; both escape users' text", async () => {
  const { mesh, type } = await start();
  await mesh.get("order", "a").place(5, "10115");
  await mesh.get("order", "b").place(50, "two words");
  await mesh.get("order", "c\u001b").place(Date.UTC(2026, 0, 2), "\u001b[31m");
  const keys = async (rest) =>
    (await type(`find order ${rest} --order-by total`)).data.matches
      .map(({ key }) => key[0])
      .join("");
  expect(await keys("--reverse")).toBe("cba");
  expect(await keys("total>5 total<=50")).toBe("b");
  expect(await keys("label=10115 'label=two words'")).toBe("ab");
  expect(await keys('label="two words"')).toBe("b");
  expect(await keys("total>2026-01-01")).toBe("c");
  expect(await keys("total>=1,000")).toBe("c");
  expect(await keys("label>=10000 label<2026-01-01")).toBe("a");
  expect(await keys(`'{"label": 10115}'`)).toBe("");
  expect((await type("find order --limit 2")).page).toContain("more agents match");
  expect((await type("find order")).page).not.toContain("\u001b");
  await expect(type("find order total!=5")).rejects.toThrow(/expected a condition.*total!=5/);
  await expect(type("find order totl=5")).rejects.toThrow(/totl/);
  await expect(type("find clerk")).rejects.toThrow(/has no index/);

  await mesh.get("order", "c\u001b", { oneWay: true }).approve();
  const page = async () => (await type("inspect $'order:c\\x1b'")).page;
  await expect
    .poll(page, { timeout: 10_000 })
    .toMatch(
      /current step +manager of approve, attempt 1\nprogress +asked <b>Ada<\/b>\nindex .*\nschedule .* touch .*\ntable notes +1: /s,
    );
  expect(await page()).not.toContain("\u001b");
});
