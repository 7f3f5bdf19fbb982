// A rolling deploy that renames a field or removes a kind, with a real PostgreSQL.
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { releaseModule } from "../support/account-releases.ts";
import { createMesh } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const KEYS = Array.from({ length: 12 }, (_, i) => `k${i}`);
const MOVED = '{ field: "balance", version: 2, migrate: (old) => ({ balance: old.credits }) }';

testWith("postgresql")(
  "a node with a renamed field is refused beside a running one, and one with a new version takes over",
  async () => {
    const postgres = await PostgresServer.start({ durable: false });
    onTestFinished(() => postgres.stop());
    const root = temporaryDirectory();
    const start = async (name: string, kinds: string) => {
      const mesh = await createMesh({
        kinds,
        maxActive: 128,
        workers: 2,
        watchdogMs: 60_000,
        log: "silent",
        dataDir: join(root, name),
        store: { url: postgres.url(), password: OWNER_PASSWORD },
        nodes: { name, leaseMs: 15_000 },
      });
      onTestFinished(() => mesh.stop({ deadlineMs: 0 }), 60_000);
      return mesh;
    };
    const spend = (node, amount: number) =>
      Promise.all(
        KEYS.map((key) => node.get("account", key, { timeoutMs: 100_000 }).spend(amount)),
      );
    const [a, b] = await Promise.all(["a", "b"].map((name) => start(name, releaseModule())));
    await spend(a, 90);
    await Promise.all(KEYS.map((key) => a.get("refund", key).run()));
    await a.named.flush();
    await b.stop();

    await expect(start("b", releaseModule('{ field: "balance" }'))).rejects.toThrow(
      /no longer has the field credits, and now has the field balance/,
    );
    expect(await spend(a, 1)).toEqual(KEYS.map(() => 9));

    const next = await start("b", releaseModule(MOVED));
    await a.stop();
    expect(await spend(next, 1)).toEqual(KEYS.map(() => 8));
    await next.stop();
    const last = await start("a", releaseModule(MOVED, "account"));
    expect(await spend(last, 1)).toEqual(KEYS.map(() => 7));
  },
  240_000,
);
