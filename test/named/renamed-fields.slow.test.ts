// A release that renames a field or table without a new version, in virtual time.
import { describe, expect, test } from "vitest";
import { defineKind, table } from "../../index.ts";
import { testMesh } from "../../testing/index.ts";

type State = Record<string, unknown>;

function kindsOf(state: (key: string) => State, { tables = [], ...more }: KindOptions = {}) {
  const account = defineKind({
    state,
    tables: Object.fromEntries(tables.map((name) => [name, table()])),
    ...more,
    actions: {
      set: (ctx, values: State) => void Object.assign(ctx.state, values),
      drop: (ctx, name: string) => void delete ctx.state[name],
      write: (ctx, name: string) => ctx.tables[name].set(1, "row"),
      later: (ctx) => void ctx.schedule.after(1000, "spend"),
      spend(ctx) {
        for (const name of Object.keys(ctx.state)) (ctx.state[name] as number) -= 1;
      },
      get: (ctx) => ctx.state,
    },
  });
  return { account };
}

interface KindOptions {
  readonly tables?: readonly string[];
  readonly version?: number;
  readonly migrate?: (old: State) => State;
}

async function start(...given: Parameters<typeof kindsOf>) {
  const mesh = await testMesh({ kinds: kindsOf(...given), log: "silent" });
  const deploy = async (...next: Parameters<typeof kindsOf>) =>
    void (await mesh.redeploy({ kinds: kindsOf(...next) }));
  return { mesh, deploy, account: (key = "ada") => mesh.get("account", key) };
}

const refusal = (before: string, after: string) => ({
  code: "MESH_KINDS_MODULE",
  message: expect.stringMatching(
    `account no longer has the ${before}, and now has the ${after}, .* Set version: \\d, .* migrate`,
  ),
});
const RENAMED = refusal("field credits", "field balance");
const credits = () => ({ credits: 100 });
const balance = () => ({ balance: 100 });
const MOVED = { version: 2, migrate: (old: State) => ({ balance: old.credits }) };

describe("a start is refused", () => {
  test("until the version is raised, and the old code still starts", async () => {
    const { deploy, account } = await start(credits);
    await account().set({ credits: 0 });
    await expect(deploy(balance)).rejects.toMatchObject(RENAMED);
    await expect(deploy(balance)).rejects.toMatchObject(RENAMED);
    await deploy(credits);
    await deploy(balance, MOVED);
    expect(await account().get()).toEqual({ balance: 0 });
  });

  test("before a call that is due can run, or fail", async () => {
    const { mesh, deploy, account } = await start(credits);
    await account().set({ credits: 7 });
    await account().later();
    await mesh.advance(999);
    await account("bob").set({ credits: 1 });
    for (let i = 0; i < 8; i++) {
      await expect(deploy(balance)).rejects.toMatchObject(RENAMED);
      await mesh.advance(60_000);
    }
    await deploy(balance, MOVED);
    await mesh.advance(1000);
    expect(await account().get()).toEqual({ balance: 6 });
    expect(await mesh.deadLetters.list()).toEqual([]);
  });

  test.each([
    ["removes first", () => ({})],
    ["adds first", () => ({ credits: 100, balance: 100 })],
  ])("for a rename over two releases that %s", async (_, between) => {
    const { deploy, account } = await start(credits);
    await account().set({ credits: 0 });
    await deploy(between);
    await expect(deploy(balance)).rejects.toMatchObject(RENAMED);
  });

  test("for a nested field", async () => {
    const { deploy, account } = await start(() => ({ wallet: credits() }));
    await account().set({ wallet: { credits: 0 } });
    const nested = refusal("field wallet.credits", "field wallet.balance");
    await expect(deploy(() => ({ wallet: balance() }))).rejects.toMatchObject(nested);
  });

  test("for a field that an action has deleted", async () => {
    const { deploy, account } = await start(credits);
    await account().drop("credits");
    await expect(deploy(balance)).rejects.toMatchObject(RENAMED);
  });

  test("for a field that begins as undefined", async () => {
    const { deploy, account } = await start(() => ({ credits: undefined }));
    await account().set({ credits: 5 });
    await expect(deploy(() => ({ balance: undefined }))).rejects.toMatchObject(RENAMED);
  });

  test("for a field that only some keys have", async () => {
    const stateWith = (own: () => State) => (key: string) =>
      key.startsWith("pro") ? { key, ...own() } : { key };
    const { deploy, account } = await start(stateWith(credits));
    await account().set({ note: 1 });
    await account("pro-bob").set({ credits: 0 });
    await expect(deploy(stateWith(balance))).rejects.toMatchObject(RENAMED);
  });

  test("if the agents still have an earlier version", async () => {
    const { deploy, account } = await start(() => ({ coins: 100 }));
    await account().set({ coins: 0 });
    const second = { version: 2, migrate: (old: State) => ({ credits: old.coins }) };
    await deploy(credits, second);
    await expect(deploy(balance, second)).rejects.toMatchObject(RENAMED);
  });

  test("for a table with rows, and for a field that becomes a table", async () => {
    const { deploy, account } = await start(credits, { tables: ["lines"] });
    await account().write("lines");
    await expect(deploy(credits, { tables: ["posts"] })).rejects.toMatchObject(
      refusal("table lines", "table posts"),
    );
    await expect(deploy(() => ({}), { tables: ["lines", "coins"] })).rejects.toMatchObject(
      refusal("field credits", "table coins"),
    );
  });
});

test("an agent that the start's sample has missed rejects its calls, and keeps its state", async () => {
  const { deploy, account } = await start(credits);
  await account("zoe").set({ credits: 0 });
  await deploy(() => ({}));
  await Promise.all(Array.from({ length: 600 }, (_, i) => account(`a${i}`).set({ note: 1 })));
  await deploy(balance);
  await expect(account("zoe").get()).rejects.toMatchObject({
    ...RENAMED,
    code: "MESH_STATE_UNREADABLE",
  });
  await deploy(balance, MOVED);
  expect(await account("zoe").get()).toEqual({ balance: 0 });
});

describe("a start succeeds", () => {
  test("without stored agents, or without rows in a renamed table", async () => {
    const { deploy, account } = await start(credits, { tables: ["lines"] });
    await deploy(balance, { tables: ["lines"] });
    await account().set({ balance: 0 });
    await deploy(balance, { tables: ["posts"] });
    expect(await account().get()).toEqual({ balance: 0 });
  });

  test.each([
    ["the same for all keys", (fields: State) => () => ({ ...fields })],
    ["by key", (fields: State) => (key: string) => ({ [key]: 0, ...fields })],
    [
      "with a random name",
      (fields: State) => (_: string) => ({ [`r${Math.random()}`]: 0, ...fields }),
    ],
  ])("if fields are only added or removed, in a state %s", async (_, stateOf) => {
    const { deploy, account } = await start(stateOf({ a: 1, byId: {} }));
    await account().set({ optional: 1, byId: { x: 1 } });
    await deploy(stateOf({ a: 1, byId: {}, b: 2 }));
    expect(await account().get()).toMatchObject({ b: 2 });
    // A rollback, the release again, and one that removes another field.
    await deploy(stateOf({ a: 1, byId: {} }));
    await deploy(stateOf({ a: 1, byId: {}, b: 2 }));
    await deploy(stateOf({ byId: {}, b: 2 }));
    expect(await account().get()).toMatchObject({ b: 2, optional: 1 });
  });

  test("if a name is today's date", async () => {
    const { deploy, account } = await start(() => ({ days: { "2030-01-01": 0 } }));
    await account().set({ note: 1 });
    await deploy(() => ({ days: { "2030-01-02": 0 } }));
  });

  test("with a new version whose migrate changes nothing", async () => {
    const { deploy, account } = await start(credits);
    await account().set({ credits: 0 });
    await deploy(() => ({ theme: "dark" }), { version: 2, migrate: (old) => old });
    expect(await account().get()).toEqual({ credits: 0, theme: "dark" });
  });
});
