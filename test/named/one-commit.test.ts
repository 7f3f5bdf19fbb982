// What reads, watches and subscribers see while their agent changes, in virtual time.
import { expect, test } from "vitest";
import { defineKind, event, table } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const ada = { id: "ada" };
const start = (kinds) => testMesh({ kinds, log: "silent" });
const codeOf = (promise) => promise.then(String, ({ code }) => code);

test("a read that awaits sees the rows and state of its first commit, although the store has later ones", async () => {
  const gates = [];
  const pass = () => new Promise((resolve) => gates.push(resolve));
  const book = defineKind({
    state: () => ({ edition: 0 }),
    tables: { pages: table() },
    actions: {
      print(ctx, from, to) {
        for (let page = 0; page < 8; page++) ctx.tables.pages.delete(page);
        for (let page = from; page < to; page++) ctx.tables.pages.set(page, ctx.state.edition + 1);
        ctx.state.edition++;
      },
      burn: (ctx) => ctx.destroy(),
      wait: (ctx) => ctx.sleep(10),
      look: {
        async read(ctx, isSlow) {
          if (isSlow && gates.length === 0) await pass();
          const { pages } = ctx.tables;
          return [
            ctx.state.edition,
            await pages.get(0),
            await pages.get(5),
            await pages.list({ limit: 2 }),
          ];
        },
      },
    },
  });
  const mesh = await testMesh({ kinds: { book }, log: "silent", realWaitMs: 1 });
  const own = mesh.get("book", "a");
  /** The results of a read before `change`, and of one that began before it and ends after it. */
  async function seenDuring(change) {
    await own.print(4, 8);
    await mesh.named.flush();
    const before = await own.look(false);
    gates.length = 0;
    const seen = Promise.all([own.wait(), own.look(true)]);
    await mesh.advance(20);
    await change();
    await mesh.named.flush();
    gates[0]();
    return [before, (await seen)[1]];
  }
  const [before, seen] = await seenDuring(() => own.print(0, 5));
  expect(seen).toEqual(before);
  // The rows of a destroyed agent are gone, so the read starts again.
  expect((await seenDuring(() => own.burn()))[1]).toEqual([0, undefined, undefined, []]);
});

test("a watch follows ctx.local, also of an action that fails or is still running, and the clock", async () => {
  const room = defineKind({
    state: () => ({}),
    actions: {
      typing: { read: (ctx) => ctx.local.typing },
      minute: { read: (ctx) => Math.floor(ctx.clock.nowMs() / 60_000) },
      async type(ctx) {
        const { local } = ctx;
        local.typing = "ada";
        await ctx.sleep(1000);
        local.typing = "nobody";
        throw new Error("no commit");
      },
    },
  });
  const mesh = await start({ room });
  const [typing, minute] = [
    await mesh.watch("room", "a").typing(),
    await mesh.watch("room", "a").minute(),
  ];
  const [seen, first] = [[], minute.value];
  typing.subscribe((value) => seen.push(value));
  void codeOf(mesh.get("room", "a").type());
  await mesh.advance(1100);
  expect(seen).toEqual([undefined, "ada", "nobody"]);
  await mesh.advance(75_000);
  expect(minute.value).toBe(first + 1);
});

test.each([
  ["a watch", async (mesh) => (await mesh.watch("card", "a").id()).value],
  [
    "an error",
    (mesh) =>
      mesh
        .get("card", "a")
        .fail()
        .catch(({ message }) => Number(message)),
  ],
])("a migrated state that %s has shown outlasts a crash", async (_, show) => {
  let made = 0;
  const actions = {
    id: { read: (ctx) => ctx.state.id },
    create() {},
    fail(ctx) {
      throw new Error(ctx.state.id);
    },
  };
  const first = await start({ card: defineKind({ state: () => ({}), actions }) });
  await first.get("card", "a").create();
  const card = defineKind({
    state: () => ({}),
    version: 2,
    migrate: () => ({ id: ++made }),
    actions,
  });
  const mesh = await first.redeploy({ kinds: { card } });
  const shown = await show(mesh);
  await mesh.crash();
  expect([shown, await mesh.get("card", "a").id()]).toEqual([1, 1]);
});

const room = defineKind({
  state: () => ({
    acl: { untilMs: { ada: Number.POSITIVE_INFINITY } },
    columns: new Map([["todo", ["b", "a"]]]),
  }),
  events: { line: event() },
  allow: (ctx) => ctx.state.acl.untilMs[ctx.caller.user.id] > ctx.clock.nowMs(),
  actions: {
    columns: { read: (ctx) => ctx.state.columns },
    invite(ctx, id, ms) {
      const untilMs = Object.freeze({ ...ctx.state.acl.untilMs, [id]: ctx.clock.nowMs() + ms });
      ctx.state.acl = Object.freeze({ untilMs, history: Object.freeze([untilMs]) });
    },
    say: (ctx, line, volatile) => ctx.emit("line", line, { volatile }),
    touch() {},
  },
});

test.each([false, true])(
  "a guest gets no event after her time, and a frozen state ends no subscription (volatile: %s)",
  async (volatile) => {
    const mesh = await start({ room });
    const [own, seen] = [mesh.get("room", "a"), []];
    await own.invite("guest", 3000);
    for (const id of ["guest", "ada"]) {
      const onError = ({ code }) => seen.push(`${id} ${code}`);
      await mesh.subscribe(
        "room",
        "a",
        { line: (line) => seen.push(`${id} ${line}`) },
        { user: { id }, onError },
      );
    }
    await own.invite("bob", 1);
    await own.say("welcome", volatile);
    await mesh.advance(4000);
    await own.say("secret", volatile);
    expect(seen).toEqual(["guest welcome", "ada welcome", "guest MESH_FORBIDDEN", "ada secret"]);
  },
);

test("a guest's watch ends after her time without a commit", async () => {
  const mesh = await start({ room });
  await mesh.get("room", "a").invite("guest", 3000);
  const watch = await mesh.watch("room", "a", { user: { id: "guest" } }).columns();
  await mesh.advance(14_000);
  expect(watch.error?.code).toBe("MESH_FORBIDDEN");
});

test("volatile events keep their place among results", async () => {
  const mesh = await start({ room });
  const client = await mesh.connect({ user: ada, latencyMs: 3 });
  const seen = [];
  await client.subscribe("room", "a", { line: (line) => seen.push(`event ${line}`) });
  const lines = [0, 1, 2, 3, 4, 5];
  const say = (line) =>
    client
      .get("room", "a")
      .say(line, line !== 2)
      .then(() => seen.push(`result ${line}`));
  await Promise.all(lines.map(say));
  expect(seen).toEqual(lines.flatMap((line) => [`event ${line}`, `result ${line}`]));
});

test("a watched Map and the lists in it are frozen", async () => {
  const mesh = await start({ room });
  const { value } = await (await mesh.connect({ user: ada })).watch("room", "a").columns();
  expect(() => value.get("todo").sort()).toThrow(TypeError);
  expect(() => value.delete("todo")).toThrow(TypeError);
  expect(structuredClone(value)).toEqual(new Map([["todo", ["b", "a"]]]));
});

test("subscriptions leave no agent unless a call has created it, and one that expired resumes with a gap", async () => {
  const mesh = await start({ room });
  const stored = async () => {
    await mesh.named.flush();
    return mesh.named.stored("room");
  };
  const client = await mesh.connect({ user: ada });
  const seen = [];
  const options = { onGap: () => seen.push("gap"), onError: ({ code }) => seen.push(code) };
  const subscribe = (key) =>
    client.subscribe("room", key, { line: (line) => seen.push(line) }, options);
  const all = await Promise.all(["bare", "bare", "called"].map(subscribe));
  await mesh.get("room", "called").touch();
  await mesh.crashWorker();
  await mesh.advance(100_000);
  for (const each of all) await each.close();
  expect(await stored()).toEqual(["room:called"]);
  await subscribe("away");
  client.cut();
  await mesh.advance(60_000);
  expect(await stored()).toEqual(["room:called"]);
  client.restore();
  await mesh.advance(15_000);
  await mesh.get("room", "away").say("back", false);
  await mesh.advance(10);
  expect(seen).toEqual(["gap", "back"]);
});
