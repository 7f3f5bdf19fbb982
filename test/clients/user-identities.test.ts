// Users that are not objects with a text as their id: each still has separate keys, limits and connections.
import { afterAll, beforeAll, expect, test } from "vitest";
import { createMesh, defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { CLIENT_KINDS, serve } from "../support/served-clients.ts";

const shop = defineKind({
  state: () => ({ orders: 0 }),
  allow: () => true,
  actions: { order: (ctx) => ++ctx.state.orders },
});

const PAIRS = [
  ["ada", "bob"],
  [0, 1],
  [0n, 1n],
  [{ id: 0 }, { id: 1 }],
  [{ sub: "ada" }, "bob"],
];

test.each(PAIRS)("%o and %o have separate keys, on the server and as clients", async (...users) => {
  await using mesh = await testMesh({ kinds: { shop }, log: "silent" });
  const once = { idempotencyKey: "order-1" };
  const order = (user) => mesh.get("shop", "main", { ...once, user }).order();
  expect([await order(users[0]), await order(users[1])]).toEqual([1, 2]);
  await mesh.crash();
  for (const [i, user] of users.entries()) {
    const client = await mesh.connect({ user });
    expect(await client.get("shop", "main", once).order()).toBe(i + 1);
  }
});

test("a number and its text are one user", async () => {
  await using mesh = await testMesh({ kinds: { shop }, log: "silent" });
  for (const user of [7, "7", 7n, { id: 7 }, { sub: "7" }])
    expect(await mesh.get("shop", "main", { user, idempotencyKey: "k" }).order()).toBe(1);
});

test.each([[true], [{ role: "guest" }], [{ id: "" }]])(
  "the user %o may call, but not with a key",
  async (user) => {
    await using mesh = await testMesh({ kinds: { shop }, log: "silent" });
    const refusal = expect.objectContaining({ code: "MESH_INVALID_OPTION" });
    expect(() => mesh.get("shop", "main", { user, idempotencyKey: "k" })).toThrow(refusal);
    const client = await mesh.connect({ user });
    await expect(client.get("shop", "main", { idempotencyKey: "k" }).order()).rejects.toEqual(
      refusal,
    );
    expect(await client.get("shop", "main").order()).toBe(1);
  },
);

let served: Awaited<ReturnType<typeof createMesh>>;
beforeAll(async () => {
  served = await createMesh({ kinds: CLIENT_KINDS, workers: 1, maxActive: 256, log: "silent" });
});
afterAll(() => served.stop({ deadlineMs: 0 }));

test.each(PAIRS)("disconnect of %o leaves %o connected", async (...users) => {
  const { clients, connect } = await serve(served, {
    authenticate: ({ token }) => users[Number(token)],
    allow: () => true,
  });
  const [first, second] = [await connect({ token: "0" }), await connect({ token: "1" })];
  expect(clients.disconnect(users[0])).toBe(1);
  await expect(first.get("room", "a").who()).rejects.toMatchObject({ code: "MESH_DISCONNECTED" });
  await second.get("room", "a").who();
});

test("disconnect takes a string user or the identity that identify gives it, and refuses undefined", async () => {
  const { clients, connect } = await serve(served, {
    authenticate: ({ token }) => token,
    identify: (name) => name.toLowerCase(),
  });
  for (const token of ["Ada", "Bob"]) await connect({ token });
  expect(() => clients.disconnect(undefined)).toThrow(/a user, its identity, or a function/);
  expect([clients.disconnect("Ada"), clients.disconnect("bob")]).toEqual([1, 1]);
});

test("each string user has a separate rate of POSTs", async () => {
  const { url } = await serve(served, {
    authenticate: ({ token }) => token,
    allow: () => true,
    limits: { requestsPerSecond: 1 },
  });
  const post = async (user) => {
    const headers = { authorization: `Bearer ${user}` };
    const response = await fetch(`${url}/room/a/who`, { method: "POST", headers });
    await response.text();
    return response.status;
  };
  const users = Array.from({ length: 20 }, (_, i) => `user-${i}`);
  expect(new Set(await Promise.all(users.map(post)))).toEqual(new Set([200]));
});
