// Backups with real programs: rclone, and several nodes on PostgreSQL.
import { execSync } from "node:child_process";
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { commandLine } from "../support/embedded.ts";
import { until } from "../support/mesh.ts";
import { startNamed, temporaryDirectory } from "../support/named.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";
import { consoleOf } from "../support/snippets.ts";

const kinds = new URL("../agents/erasure-kinds.mjs", import.meta.url);

testWith("rclone")("the manual's rclone line copies the finished backups", async () => {
  const [to, remote] = [temporaryDirectory(), temporaryDirectory()];
  await using mesh = await startNamed({ kinds, workers: 1 });
  const name = basename((await mesh.backup({ to })).backup.path);
  mkdirSync(join(to, `${name}-2.part`));
  writeFileSync(join(to, `${name}-2.part/state.mesh`), "half");
  const [line] = consoleOf("docs/deployment.md", "# /etc/cron.d/app").typed;
  const env = { ...process.env, RCLONE_CONFIG: "/dev/null", RCLONE_CONFIG_OFFSITE_TYPE: "local" };
  execSync(line.slice(line.indexOf("rclone")).replace("/mnt/backups", to), { cwd: remote, env });
  expect(readdirSync(join(remote, "app"))).toEqual([name]);
  expect(await commandLine(temporaryDirectory(), `restore ${remote}/app/${name}`)).toMatchObject({
    code: 0,
  });
});

testWith("postgresql")(
  "restored nodes make one missed backup, and destroy reaches the dead letters of both",
  async () => {
    const postgres = await PostgresServer.start({ durable: false });
    onTestFinished(() => postgres.stop());
    postgres.sql("CREATE DATABASE backups");
    const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
    await using single = await startNamed({ kinds });
    for (const key of keys) await single.get("account", key).set({ owner: "ada" });
    const { backup } = await single.backup({ to: temporaryDirectory() });
    const backups = { to: temporaryDirectory(), cron: "0 0 29 2 *" };
    async function start(name: string) {
      const dataDir = temporaryDirectory();
      await commandLine(dataDir, `restore ${backup.path}`);
      const store = { url: postgres.url("backups"), password: OWNER_PASSWORD };
      return startNamed({
        kinds,
        dataDir,
        store,
        backups,
        workers: 1,
        nodes: { name, expected: 2 },
      });
    }
    const starting = [start("one"), start("two")];
    await using one = await starting[0];
    await using two = await starting[1];
    for (const key of keys) expect(await two.get("account", key).summary()).toBe("ada: ");

    await one.nodes.updateBackupRecord(() => ({ scheduledMs: 0 }));
    const isDone = ({ last, schedule }) => last !== undefined && schedule.dueMs > Date.now();
    await until("both know the backup", () =>
      [one, two].every((node) => isDone(node.status().backups)),
    );
    expect(readdirSync(backups.to)).toHaveLength(1);

    for (const key of keys) await one.get("account", key, { oneWay: true }).fail(key);
    await until("the calls have failed", () => one.deadLetters.list().length === keys.length);
    expect(new Set(one.deadLetters.list().map(({ node }) => node)).size).toBe(2);
    expect(await one.named.destroy("account", { where: { owner: "ada" } })).toBe(keys.length);
    await until("no letter is listed", () =>
      [one, two].every((node) => node.deadLetters.list().length === 0),
    );
  },
  120_000,
);
