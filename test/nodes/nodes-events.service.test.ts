// A subscription that resumes on a node whose sector has left it and returned.
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { connectMesh } from "../../dist/features/client/node.js";
import { attachMesh, createMesh } from "../../dist/index.js";
import { Cable } from "../support/cable.ts";
import { until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const KINDS = `import { defineKind, event } from "${new URL("../../dist/index.js", import.meta.url)}";
export const ledger = defineKind({
  state: () => ({}),
  events: { booked: event() },
  actions: { book: (ctx, entry) => ctx.emit("booked", entry) },
});`;
const KEYS = Array.from({ length: 12 }, (_, i) => `k${i}`);

testWith("postgresql")(
  "a resumed subscriber gets a gap, and no event that a takeover has undone",
  async () => {
    const postgres = await PostgresServer.start({ durable: false });
    onTestFinished(() => postgres.stop());
    const kinds = join(temporaryDirectory(), "kinds.mjs");
    writeFileSync(kinds, KINDS);
    const cableTo = async (port) => {
      const cable = await Cable.to(port);
      onTestFinished(() => cable.close());
      return cable;
    };
    const start = async (name, port) => {
      const mesh = await createMesh({
        ...{ kinds, maxActive: 48, workers: 1, watchdogMs: 60_000, log: "silent" },
        dataDir: temporaryDirectory(),
        store: {
          url: postgres.url().replace(`:${postgres.port}`, `:${port}`),
          password: OWNER_PASSWORD,
        },
        nodes: { name, expected: 2, leaseMs: 5_000 },
      });
      onTestFinished(() => mesh.stop({ deadlineMs: 0 }).catch(() => {}));
      return mesh;
    };
    const database = await cableTo(postgres.port);
    const [one, two] = await Promise.all([
      start("one", postgres.port),
      start("two", database.port),
    ]);
    const keysOn = (name) => KEYS.filter((key) => one.nodes.hostOf(`ledger:${key}`) === name);
    const keys = keysOn("two");
    expect(keys).not.toEqual([]);
    const book = (mesh, entry, timeoutMs = 60_000) =>
      Promise.allSettled(keys.map((key) => mesh.get("ledger", key, { timeoutMs }).book(entry)));

    const server = createServer();
    onTestFinished(() => void server.close());
    await attachMesh(two, server, { allow: () => true });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const network = await cableTo(server.address().port);
    const client = await connectMesh({ url: `ws://127.0.0.1:${network.port}/mesh`, onStatus() {} });
    onTestFinished(() => client.close());
    const heard = keys.map(() => []);
    for (const [i, key] of keys.entries()) {
      const onGap = () => heard[i].push("gap");
      await client.subscribe("ledger", key, { booked: (entry) => heard[i].push(entry) }, { onGap });
    }
    await book(one, "first");
    await until("the first events", () => heard.every(({ length }) => length === 1));

    network.cut();
    database.cut();
    await book(two, "undone", 3_000);
    await until("the takeover", () => keysOn("one").length === KEYS.length, 60_000);
    await book(one, "real");
    database.reconnect();
    await until("the return of the node", () => keysOn("two").length > 0, 60_000);
    await one.stop({ deadlineMs: 30_000 });
    network.reconnect();
    await until("the resumed subscriptions", () => heard.every(({ length }) => length > 1), 60_000);
    expect(heard).toEqual(keys.map(() => ["first", "gap"]));
  },
  240_000,
);
