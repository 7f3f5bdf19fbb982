// ctx.progress, watched and inspected from another node.
import { expect, onTestFinished } from "vitest";
import { newDirectory, openMesh } from "../support/embedded.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server", "postgresql");
const kinds = new URL("../agents/progress-kinds.mjs", import.meta.url);
const PATIENT = { timeout: 60_000, interval: 100 };

test("both nodes show the progress of the agents of both, and a run that moves shows it again", async () => {
  const [nats, postgres] = await Promise.all([
    NatsServer.start(),
    PostgresServer.start({ durable: false }),
  ]);
  onTestFinished(async () => void (await Promise.all([nats.stop(), postgres.stop()])));
  const start = (name) =>
    openMesh({
      kinds,
      maxActive: 600,
      dataDir: newDirectory(),
      store: { url: postgres.url("postgres"), password: OWNER_PASSWORD, node: name },
      nodes: { join: nats.url, secret: "s".repeat(32), name, drainMs: 100 },
    });
  const [one, two] = [await start("one"), await start("two")];
  const sharing = () => one.status().nodes.nodes.filter(({ sectors }) => sectors > 0);
  await expect.poll(sharing, PATIENT).toHaveLength(2);
  const keys = [..."abcdefgh"];
  const watches = await Promise.all(keys.map((key) => one.watch("report", key).view()));
  const values = () => watches.map(({ value }) => value);

  for (const key of keys)
    await two.get("report", key, { oneWay: true }).writeUntilStopped([key, "1", "2"]);
  const drafts = keys.map((key) => ({ text: "", draft: `${key}12` }));
  await expect.poll(values, PATIENT).toEqual(drafts);
  for (const key of keys)
    for (const mesh of [one, two]) {
      const [{ id }] = await mesh.named.runs.list({ agent: `report:${key}` });
      expect((await mesh.named.runs.show(`report:${key}`, id)).progress).toBe(`${key}12`);
      expect((await mesh.inspect(`report:${key}`)).named.progress).toBe(`${key}12`);
    }

  await two.stop({ deadlineMs: 3000 });
  const read = () => Promise.all(keys.map((key) => one.get("report", key).view()));
  await expect.poll(read, PATIENT).toEqual(drafts);
  await Promise.all(keys.map((key) => one.get("report", key).stop()));
  await expect.poll(values, PATIENT).toEqual(keys.map(() => ({ text: "", draft: undefined })));
}, 180_000);
