// Which stored agents keep a release from removing their kind, in virtual time.
import { expect, test } from "vitest";
import { defineKind, signal, table } from "../../index.ts";
import { testMesh } from "../../testing/index.ts";

const other = defineKind({ actions: { ping: () => "pong" } });
const job = defineKind({
  state: () => ({ count: 0 }),
  tables: { lines: table() },
  signals: { go: signal() },
  actions: {
    finish: (ctx) => ctx.step("pay", () => "paid"),
    async close(ctx) {
      await ctx.step("pay", () => {});
      ctx.destroy();
    },
    async fail(ctx) {
      await ctx.step("pay", () => {});
      throw new Error("declined");
    },
    wait: (ctx) => ctx.receive("go"),
    read: (ctx) => ctx.state.count,
    count: (ctx) => ++ctx.state.count,
    write: (ctx) => ctx.tables.lines.set(1, "row"),
    erase: (ctx) => ctx.tables.lines.delete(1),
    plan: (ctx, action: string, delayMs: number) => ctx.schedule.after(delayMs, action),
  },
});

const start = () => testMesh({ kinds: { other, job }, log: "silent" });
type Mesh = Awaited<ReturnType<typeof start>>;
type Use = (mesh: Mesh) => Promise<unknown>;
const of = (mesh: Mesh, options = {}) => mesh.get("job", "j", options);
const ONE_WAY = { oneWay: true };
const KEYED = { idempotencyKey: "k" };

test.each<[string, Use]>([
  ["a finished workflow", (mesh) => of(mesh, ONE_WAY).finish()],
  ["the result of a keyed call", (mesh) => of(mesh, KEYED).finish()],
  ["a read", (mesh) => of(mesh).read()],
  [
    "a destroyed agent",
    (mesh) =>
      of(mesh)
        .count()
        .then(() => of(mesh, ONE_WAY).close()),
  ],
  [
    "a keyed call that destroys its agent",
    (mesh) =>
      of(mesh)
        .count()
        .then(() => of(mesh, KEYED).close()),
  ],
  [
    "a deleted row",
    (mesh) =>
      of(mesh)
        .write()
        .then(() => of(mesh).erase()),
  ],
  ["a scheduled call that has run", (mesh) => of(mesh).plan("finish", 0)],
])("a kind can be removed after %s", async (_, use) => {
  const mesh = await start();
  await use(mesh);
  await mesh.advance(100);
  await mesh.redeploy({ kinds: { other } });
  await mesh.advance(10 * 86_400_000);
  await mesh.crash();
  expect(await mesh.get("other", "a").ping()).toBe("pong");
});

test.each<[string, Use]>([
  ["a state", (mesh) => of(mesh).count()],
  ["rows in the table lines", (mesh) => of(mesh).write()],
  ["a scheduled call of count", (mesh) => of(mesh).plan("count", 86_400_000)],
  ["a run of wait that is open", (mesh) => of(mesh, ONE_WAY).wait()],
  ["a run of fail that is failed", (mesh) => of(mesh, ONE_WAY).fail()],
  ["a run of fail that is retrying", (mesh) => of(mesh).plan("fail", 0)],
])("an agent with %s keeps its kind, also behind many finished ones", async (what, use) => {
  const mesh = await start();
  await Promise.all(Array.from({ length: 300 }, (_, i) => mesh.get("job", `${i}`).finish()));
  await use(mesh);
  await mesh.advance(100);
  await expect(mesh.redeploy({ kinds: { other } })).rejects.toMatchObject({
    code: "MESH_KINDS_MODULE",
    message: expect.stringContaining(`job:j has ${what}`),
  });
});

test("a removal deletes nothing, and is judged again after the kind has returned", async () => {
  const mesh = await start();
  await of(mesh, KEYED).finish();
  await mesh.redeploy({ kinds: { other } });
  expect(await mesh.named.stored("job")).toEqual(["job:j"]);
  await mesh.redeploy({ kinds: { other, job } });
  await of(mesh).count();
  await expect(mesh.redeploy({ kinds: { other } })).rejects.toThrow("job:j has a state");
});
