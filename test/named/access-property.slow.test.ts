// Users gain and lose membership by calls and by the clock, while they use every way in,
// through cut links, crashes and destroyed agents.
// `SEED=2` tries other plays, and `RUNS=100` more.
import { Readable } from "node:stream";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { testMesh } from "../../dist/testing/index.js";
import { Access } from "../../features/network/web/access.ts";
import { postRoute } from "../../features/network/web/post-route.ts";
import { board, ledger, plainBoard } from "../agents/access-kinds.mjs";

const USERS = ["ada", "bob", "eve"];
const KEYS = ["a", "b"];
/** Boards that no user is ever a member of: one exists, and one does not. */
const [SECRET, GHOST] = ["secret", "ghost"];

async function post(mesh, id, path, headers) {
  const ports = { named: mesh.named, clock: { nowMs: () => mesh.nowMs }, later: () => () => {} };
  const route = postRoute(new Access(ports, { authenticate: () => ({ id }) }), []);
  const request = Object.assign(Readable.from([]), { method: "POST", headers });
  let answer: unknown;
  const response = { setHeader() {}, writeHead() {}, end: (body) => (answer = JSON.parse(body)) };
  await route(request, response, path, "full");
  if (answer?.error) throw answer.error;
  return answer;
}

async function collect(values, got) {
  for await (const value of values) got(value);
}

function gotAll({ outcomes, selected }, got) {
  expect(selected).toBe(outcomes.size);
  for (const [key, { status, value }] of outcomes)
    if (status === "ready" || !KEYS.includes(key)) got(value ?? { members: [] });
}

/** Each way in passes what its user has received to `got`. */
const WAYS = {
  call: ({ client, key }, got) => client.get("board", key).add().then(got),
  read: ({ client, key }, got) => client.get("board", key).state().then(got),
  // Its effect shows in the ledger.
  oneWay: ({ client, key }) => client.get("board", key, { oneWay: true }).add(),
  keyed: ({ client, key, n }, got) =>
    client
      .get("board", key, { idempotencyKey: `k${n % 2}` })
      .add()
      .then(got),
  stream: ({ client, key, n }, got) => collect(client.get("board", key).follow(n), got),
  all: async ({ client }, got) => gotAll(await client.all("board", { stored: true }).add(), got),
  allAtT: async ({ client, n }, got) =>
    gotAll(await client.all("board", { at: `in ${50 + 10 * n}ms` }).add(), got),
  allWhere: async ({ client }, got) => gotAll(await client.all("board", { where: {} }).add(), got),
  find: ({ client }, got) =>
    collect(client.find("board", {}), ({ fields }) => got({ members: fields.members.split(",") })),
  list: async ({ client }, got) =>
    (await client.watchFind("board", {})).subscribe((matches) => {
      for (const { fields } of matches) got({ members: fields.members.split(",") });
    }),
  post: ({ mesh, id, key, n }, got) =>
    post(mesh, id, ["board", key, "add"], n % 2 ? { "idempotency-key": "k1" } : {}).then(got),
  asUser: ({ mesh, id, key }, got) => mesh.get("board", key, { user: { id } }).add().then(got),
  subscribe: ({ client, key }, got) =>
    client.subscribe("board", key, { changed: got }, { onError() {} }),
  subscribeAsUser: ({ mesh, id, key }, got) =>
    mesh.subscribe("board", key, { changed: got }, { user: { id } }),
  watch: async ({ client, key }, got) => (await client.watch("board", key).state()).subscribe(got),
  watchAsUser: async ({ mesh, id, key }, got) =>
    (await mesh.watch("board", key, { user: { id } }).state()).subscribe(got),
  setMembers: ({ client, key, members }, got) =>
    client.get("board", key).setMembers(members).then(got),
  remove: ({ client, key, n }, got) => n < 10 && client.get("board", key).remove().then(got),
};

/** What the server and the network do meanwhile. */
const EVENTS = {
  admit: ({ mesh, own, members }) => mesh.get("board", own).setMembers(members),
  ping: ({ mesh, own }) => mesh.get("board", own).ping(),
  expire: ({ mesh, own, id, n }) => mesh.get("board", own).expire(id, 5 * n),
  tease: ({ mesh, own, id, n }) => mesh.get("board", own).tease(id, 10 * n),
  // An agent that does not answer must not show its key in the result of `all` either.
  occupy: ({ mesh, id, n }) => n < 5 && mesh.get("board", SECRET).tease(id, 7000),
  cut: ({ client }) => client.cut(),
  restore: ({ client }) => client.restore(),
};

const step = fc.record({
  what: fc.oneof(
    { arbitrary: fc.constantFrom(...Object.keys(WAYS)), weight: 12 },
    {
      arbitrary: fc.constantFrom(...Object.keys(EVENTS), "admit", "admit", "ping", "restore"),
      weight: 12,
    },
    { arbitrary: fc.constantFrom("crash", "crashWorker", "wait"), weight: 1 },
  ),
  id: fc.constantFrom(...USERS),
  key: fc.constantFrom(...KEYS, ...KEYS, ...KEYS, SECRET, GHOST),
  own: fc.constantFrom(...KEYS),
  members: fc.subarray(USERS, { minLength: 1 }),
  n: fc.nat(30),
  pauseMs: fc.constantFrom(0, 0, 0, 1, 4, 15, 120),
});

test("no user receives a value or causes a change that the rule forbade at that commit", async () => {
  const received = new Set();
  const refused = new Set();
  const play = async (seed, steps) => {
    const kinds = { ledger, board: seed % 3 ? board : plainBoard };
    const faults = seed % 2 ? "crashes" : "none";
    const mesh = await testMesh({
      kinds,
      seed,
      faults,
      log: "silent",
      clients: { allow: undefined },
    });
    const clients = {};
    for (const [i, id] of USERS.entries())
      clients[id] = await mesh.connect({ user: { id }, latencyMs: 3 * i, readAhead: i });
    await mesh.get("board", SECRET).setMembers(["root"]);
    for (const key of KEYS) await mesh.get("board", key).setMembers(["ada", "bob"]);
    const leaks = [];
    for (const each of steps) {
      const { what, id, n, pauseMs } = each;
      const got = ({ members }) => {
        received.add(what);
        if (!members.includes(id)) leaks.push({ ...each, members });
      };
      const onError = (error) => {
        if (error.name === "AssertionError") leaks.push(error.message);
        if (error.code === "MESH_FORBIDDEN") refused.add(what);
      };
      if (what === "wait") await mesh.advance(700 * n);
      else if (what.startsWith("crash")) await mesh[what]();
      else
        (async () =>
          (WAYS[what] ?? EVENTS[what])({ ...each, mesh, client: clients[id] }, got))().catch(
          onError,
        );
      await mesh.advance(pauseMs);
    }
    for (const client of Object.values(clients)) client.restore();
    await mesh.advance(15_000);
    await mesh.endFaults();
    expect(leaks).toEqual([]);
    const changes = await mesh.get("ledger", "main").read();
    expect(changes.filter(({ user, members }) => !members.includes(user))).toEqual([]);
    await expect(mesh.get("board", GHOST, { create: false }).state()).rejects.toMatchObject({
      code: "MESH_NOT_FOUND",
    });
    // Five calls of `occupy` in a row keep that agent busy beyond a call's timeout.
    const isOverdue = ({ reason, target }) => reason === "expired" && target === `board:${SECRET}`;
    expect(mesh.deadLetters.list().filter((letter) => !isOverdue(letter))).toEqual([]);
    // With all users removed, every subscription has had its `onUnsubscribe`.
    for (const key of KEYS) await mesh.get("board", key).setMembers(["root"]);
    await mesh.advance(40_000);
    for (const key of KEYS) expect((await mesh.get("board", key).state()).online).toBe(0);
    await mesh.stop();
  };
  const steps = fc.array(step, { minLength: 150, maxLength: 250 });
  await fc.assert(fc.asyncProperty(fc.nat(), steps, play), {
    numRuns: Number(process.env.RUNS ?? 10),
    endOnFailure: true,
  });
  // The plays would prove nothing if a way in never worked, or was never refused.
  const { oneWay, ...answering } = WAYS;
  expect([...received].sort()).toEqual(Object.keys(answering).sort());
  expect([...refused]).toEqual(
    expect.arrayContaining([
      "call",
      "read",
      "keyed",
      "stream",
      "post",
      "asUser",
      "subscribe",
      "watch",
    ]),
  );
}, 600_000);
