// ctx.progress, in virtual time.
import { expect, test } from "vitest";
import { testMesh } from "../../dist/testing/index.js";
import { reads, report } from "../agents/progress-kinds.mjs";

const YEAR_MS = 365 * 86_400_000;

async function start(read = "view") {
  const mesh = await testMesh({ kinds: { report }, log: "silent" });
  const client = await mesh.connect({ latencyMs: 5 });
  const watch = await client.watch("report", "a")[read]();
  const seen: string[] = [];
  watch.subscribe(({ text, draft }) => seen.push(`${text}|${draft}`));
  const [direct, oneWay] = [mesh.get("report", "a"), mesh.get("report", "a", { oneWay: true })];
  return { mesh, client, watch, seen, direct, oneWay };
}

test.each(["view", "rows"])(
  "the read %s gets the draft, and loses it with the commit",
  async (read) => {
    const { mesh, seen, direct } = await start(read);
    await direct.write(["a", "b"], 100);
    await mesh.advance(100);
    expect(seen).toEqual(["|undefined", "|a", "|ab", "ab|undefined"]);
  },
);

test("a rollback and a cancellation end it", async () => {
  const { mesh, seen, direct, oneWay } = await start();
  await expect(direct.write(["a"], 100, true)).rejects.toThrow("out of ink");
  await mesh.advance(100);
  await oneWay.write(["b"], 60_000);
  await mesh.advance(100);
  expect(await direct.view()).toEqual({ text: "", draft: "b" });
  await direct.stop();
  await mesh.advance(100);
  expect(seen).toEqual(["|undefined", "|a", "|undefined", "|b", "|undefined"]);
});

test("a read that does not use it does not run again for it", async () => {
  const { mesh, client, watch, oneWay } = await start();
  const count = await client.watch("report", "a").count();
  await oneWay.write([..."abcdefghij"], 100);
  await mesh.advance(150);
  const before = reads.count;
  await mesh.advance(700);
  expect([reads.count, watch.value.draft]).toEqual([before, "abcdefghi"]);
  await mesh.advance(1000);
  expect(count.value).toBe(10);
});

test.each(["crash", "crashWorker"])("a replay after %s sets it again", async (crash) => {
  const { mesh, watch, oneWay } = await start();
  await oneWay.write(["a", "b", "c"], 20_000);
  await mesh.advance(21_000);
  await mesh[crash]();
  await mesh.advance(15_000);
  expect(watch.value).toEqual({ text: "", draft: "ab" });
  await mesh.advance(60_000);
  expect(watch.value).toEqual({ text: "abc", draft: undefined });
});

test("a sleeping run keeps it while its agent is unloaded", async () => {
  const { mesh, client, watch, direct, oneWay } = await start();
  await oneWay.write(["a", "b"], YEAR_MS);
  await mesh.advance(300_000);
  expect([mesh.named.rowOf("report:a"), watch.value.draft]).toEqual([-1, "a"]);
  const [{ id }] = await mesh.named.runs.list();
  expect((await mesh.named.runs.show("report:a", id)).progress).toBe("a");
  expect((await mesh.inspect("report:a")).named.progress).toBe("a");
  expect((await direct.view()).draft).toBe("a");
  await client.close();
  await mesh.advance(YEAR_MS);
  expect((await direct.view()).draft).toBe("ab");
  await mesh.advance(YEAR_MS);
  expect(await direct.view()).toEqual({ text: "ab", draft: undefined });
});

test("it is a copy, holds only data, and no read can assign it", async () => {
  const { mesh, watch, direct, oneWay } = await start();
  await oneWay.changeLater();
  await mesh.advance(50);
  expect(watch.value.draft).toEqual({ done: [1] });
  await expect(direct.showFunction()).rejects.toMatchObject({ code: "MESH_UNSUPPORTED_VALUE" });
  await expect(direct.showInRead()).rejects.toMatchObject({ code: "MESH_READ_ONLY" });
});
