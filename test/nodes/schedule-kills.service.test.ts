// A schedule of named agents on PostgreSQL, whose only instance is killed or stopped just before T.
import { expect, onTestFinished } from "vitest";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";
import { projectWith } from "../support/project.ts";

const test = testWith("postgresql");

const SITE = `import { defineKind } from "mesh-30k";
export const site = defineKind({ state: () => ({ count: 0 }), actions: { add: (ctx, by) => (ctx.state.count += by) } });`;

/** The first run chooses T, and ends as its argument says. The second prints what has become of the occurrence. */
const programOf = (store) => `import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { createMesh } from "mesh-30k";
const how = process.argv[2];
const dateOf = () => (existsSync("T") ? new Date(Number(readFileSync("T", "utf8"))) : null);
const at = (after) => (dateOf() > after ? dateOf() : null);
const start = () => createMesh({
  kinds: "./site.js", maxActive: 64, workers: 1, watchdogMs: 60_000, log: "silent", dataDir: "data", store: ${JSON.stringify(store)}, nodes: {},
  schedules: { defrost: { at, select: "site:*", payload: ["site", "add", 1] } },
});
const add = (mesh, by) => Promise.all(["a", "b", "c"].map((key) => mesh.get("site", key).add(by)));
let mesh = await start();
if (how === undefined) {
  while (mesh.operations.schedules()[0].last === undefined) await sleep(50);
  console.log(JSON.stringify([await add(mesh, 0), mesh.operations.schedules()[0].last.result]));
} else {
  await add(mesh, 10);
  await mesh.stop();
  writeFileSync("T", String(Date.now() + 15_000));
  mesh = await start();
  await sleep(dateOf() - 300 - Date.now());
  if (how === "kill") process.kill(process.pid, "SIGKILL");
}
await mesh.stop();`;

test.each(["kill", "stop"])(
  "each agent acts once after a %s, and the result says so",
  async (how) => {
    const postgres = await PostgresServer.start({ durable: false });
    onTestFinished(() => postgres.stop());
    const store = { url: postgres.url(), password: OWNER_PASSWORD };
    const project = projectWith({ "site.js": SITE, "main.js": programOf(store) });
    expect((await project.node("main.js", how)).stderr).toBe("");
    const { stdout } = await project.node("main.js");
    expect(JSON.parse(stdout)).toEqual([
      [11, 11, 11],
      { status: "SUCCESS", ready: 3, selected: 3 },
    ]);
  },
);
