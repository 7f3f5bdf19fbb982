// A crash interrupts steps that share values with a failed one. The run must end as it does without the crash.
import { expect, test } from "vitest";
import { table } from "../../dist/index.js";
import { down, start } from "../support/runs.ts";

const DATE = Date.UTC(2027, 0);
const sorted = (items) => [...items].map((item) => JSON.stringify(item)).sort();

/** `change` gets the value and the step's number, and returns the new value. `view` leaves out the order of the steps. */
const PATTERNS = {
  sum: { first: 100, change: (sum, i) => sum - 10 ** i },
  "new sum": { change: (sum, i) => (sum ?? 0) + 10 ** i },
  bigint: { first: 5n, change: (sum, i) => sum + 10n ** BigInt(i) },
  stock: { first: 4, change: (left) => (left > 0 ? left - 1 : "sold out") },
  maximum: { first: 0, change: (most, i) => Math.max(most, [7, 50, 60, 99][i]) },
  minimum: { first: 100, change: (least, i) => Math.min(least, [80, 70, 75, 69][i]) },
  date: { first: 0, change: (_, i) => DATE + i, view: (date) => Math.abs(date - DATE) < 4 },
  text: { first: ">", change: (text, i) => text + i, view: sorted },
  list: { change: (list, i) => [...(list ?? []), { i }], view: sorted },
  queue: { first: [0, 1, 2, 3, 4].map((id) => ({ id })), change: (queue) => queue.slice(1) },
  set: { change: (set, i) => (set ?? new Set()).add(i), view: sorted },
  map: { change: (map, i) => (map ?? new Map()).set(i % 2, (map?.get(i % 2) ?? 0) + 1) },
  histogram: { first: [0, 0], change: (counts, i) => counts.with(i % 2, counts[i % 2] + 1) },
  record: { change: (all, i) => ({ ...all, [i]: true, count: (all?.count ?? 0) + 1 }) },
};
const cases = Object.keys(PATTERNS).flatMap((name) => [`${name}/state`, `${name}/row`]);

async function play(failure, crashes) {
  const work = async (ctx) => {
    const [name, place] = cases[ctx.key].split("/");
    const { first, change, view = (value) => value } = PATTERNS[name];
    const read = () => (place === "row" ? ctx.tables.log.get("value") : ctx.state.value);
    const write = (value) =>
      place === "row" ? ctx.tables.log.set("value", value) : Object.assign(ctx.state, { value });
    // One at a time, because a read and a write of a row are not atomic.
    let latest = Promise.resolve();
    const update = async (i) => {
      await ctx.sleep(100 * i);
      latest = latest.then(async () => void write(change(await read(), i)));
      await latest;
    };
    const fail = () => update(1).then(down);
    const linger = () => ctx.sleep(8000);
    const failing = {
      step: () => ctx.step("1", fail),
      attempt: () =>
        ctx.step("1", ({ attempt }) => (attempt === 1 ? fail() : linger()), { attempts: 2 }),
      "inner step": () => ctx.step("1", () => ctx.step("inner", fail).catch(linger)),
    };
    if (first !== undefined) write(structuredClone(first));
    await Promise.allSettled([
      ctx.step("0", () => update(0).then(linger)),
      failing[failure](),
      ctx.step("2", () => update(2).then(() => ctx.sleep(3000))),
      ctx.step("3", () => update(3)),
    ]);
    await ctx.sleep(10_000);
    return view(await read());
  };
  const { mesh } = await start(work, { definition: { tables: { log: table() } } });
  for (const key of cases.keys()) await mesh.get("job", `${key}`, { oneWay: true }).work();
  for (const delayMs of crashes) {
    await mesh.advance(delayMs);
    await mesh.crash();
  }
  await mesh.advance(40_000);
  const results = cases.map(async (name, key) => [name, await mesh.get("job", `${key}`).result()]);
  return Object.fromEntries(await Promise.all(results));
}

test.each(["step", "attempt", "inner step"])("values shared with a failed %s", async (failure) => {
  const undisturbed = await play(failure, []);
  expect(undisturbed).toMatchObject({ "sum/row": -1011, "maximum/state": 99, "stock/state": 0 });
  for (const crashes of [[1500], [1500, 3500, 8000]])
    expect.soft(await play(failure, crashes), `${crashes}`).toEqual(undisturbed);
});
