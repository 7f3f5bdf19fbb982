// What a change of a large state writes to the PostgreSQL that several nodes share.
import { expect, onTestFinished } from "vitest";
import { createMesh } from "../../dist/index.js";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server", "postgresql");

test("one changed number in a state of 40 kB writes under 2 kB to PostgreSQL", async () => {
  const postgres = await PostgresServer.start({ durable: false });
  onTestFinished(() => postgres.stop());
  const nats = await NatsServer.start();
  onTestFinished(() => nats.stop());
  await using mesh = await createMesh({
    kinds: new URL("../agents/state-kinds.mjs", import.meta.url),
    workers: 1,
    log: "silent",
    dataDir: temporaryDirectory(),
    store: { url: postgres.url("postgres"), password: OWNER_PASSWORD, node: "one" },
    nodes: { join: nats.url, secret: "the same for all nodes, ".repeat(2), name: "one" },
  });
  const walBytes = () => Number(postgres.sql("SELECT pg_current_wal_insert_lsn() - '0/0'"));
  const agent = mesh.get("board", "1000");
  // A query waits until the store has the state.
  await agent.vote(0);
  await mesh.find("board", {}).next();
  const before = walBytes();
  for (let i = 1; i <= 300; i++) await agent.vote(i);
  const written = walBytes() - before;
  expect(written).toBeGreaterThan(0);
  expect(written).toBeLessThan(300 * 2048);
}, 120_000);
