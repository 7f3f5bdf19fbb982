// Named agents on two nodes while PostgreSQL or a node fails, and the operator's commands for them. Node `a` runs in
// this process, and `b` is `mesh-30k start`.
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished } from "vitest";
import { createMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { Person } from "../support/person.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { Program } from "../support/program.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server", "postgresql");
const KINDS = fileURLToPath(new URL("../agents/group-kinds.mjs", import.meta.url));
const KEYS = Array.from({ length: 16 }, (_, i) => `k${i}`);
const PATIENT = { timeout: 60_000 };

async function twoNodes(leaseMs, sharedStore = "postgres") {
  const postgres = await PostgresServer.start({ durable: false });
  onTestFinished(() => postgres.stop());
  const nats = await NatsServer.start();
  onTestFinished(() => nats.stop());
  const root = temporaryDirectory();
  const secret = "s".repeat(32);
  const store = `${postgres.url()}?password=${encodeURIComponent(OWNER_PASSWORD)}`;
  const flags =
    "--no-repl --no-http --max-active 64 --workers 1 --data b --node b --nodes 2 " +
    `--shared-store ${sharedStore} --lease ${leaseMs}ms --join ${nats.url} --join-secret ${secret} --store ${store}`;
  const b = new Program(root, ["start", "--kinds", KINDS, ...flags.split(" ")]);
  onTestFinished(() => b.child.kill("SIGKILL") && b.ended);
  const a = await createMesh({
    kinds: KINDS,
    maxActive: 64,
    workers: 1,
    log: "silent",
    dataDir: join(root, "a"),
    store,
    nodes: { join: nats.url, name: "a", secret, expected: 2, leaseMs: 15_000, sharedStore },
  });
  onTestFinished(() => a.stop());
  await b.says(/mesh ready/);
  const keysOn = (node, kind) => KEYS.filter((key) => a.nodes.hostOf(`${kind}:${key}`) === node);
  const each = (kind, action, options?) =>
    Promise.all(KEYS.map((key) => a.get(kind, key, options)[action]("red")));
  const flashes = async (kind) => (await each(kind, "read")).map((state) => state.flashes);
  async function command(line, data = "b") {
    const person = new Person({ cwd: root });
    await person.run(...line.split(" "), "--data", join(root, data));
    return person.out + person.talk;
  }
  for (const kind of ["lamp", "spark"]) await each(kind, "flash");
  await expect.poll(async () => (await a.named.counts()).spark.stored, PATIENT).toBe(16);
  return { a, b, postgres, keysOn, each, flashes, command };
}

test("commands reach another node's agents, a fork has them all, and a store outage loses nothing", async () => {
  // Only on JetStream do calls commit while the database is down.
  const { a, postgres, keysOn, each, flashes, command } = await twoNodes(15_000, "jetstream");
  const [lamp, spark] = ["lamp", "spark"].map((kind) => `${kind}:${keysOn("a", kind)[0]}`);
  expect(await command(`inspect ${lamp}`)).toMatch(/on a\/worker-1.*flashes: 1/s);
  expect(await command(`why ${lamp}`)).toMatch(/active, on a\/worker-1/);
  await expect.poll(() => command(`why ${spark}`), PATIENT).toMatch(/is unloaded/);
  expect(await command(`inspect ${spark}`)).toMatch(/unloaded.*flashes: 1/s);
  for (const name of [lamp, spark]) {
    expect(await command(`restart ${name} --reset`)).toMatch(/1 stored state reset/);
    expect(await a.named.call(name, "read")).toMatchObject({ flashes: 0 });
    expect(await command("undo")).toMatch(/restart undone/);
  }

  const pid = Number(/process (\d+)/.exec(await command("fork"))?.[1]);
  onTestFinished(() => void process.kill(pid, "SIGKILL"));
  for (const name of [lamp, spark, `lamp:${keysOn("b", "lamp")[0]}`]) {
    await command(`ask ${name} flash blue`, "b/forks/fork-1");
    expect(await command(`ask ${name} read`, "b/forks/fork-1")).toMatch(/"flashes": 2/);
  }

  const active = (kind) => a.all(kind, { stored: false });
  await until("the sparks are unloaded", async () => (await active("spark").read()).selected === 0);
  await postgres.kill();
  for (const [kind, key] of [spark.split(":"), ["lamp", "never created"]])
    await expect(a.get(kind, key).read()).rejects.toMatchObject({ code: "MESH_STORE" });
  await each("spark", "flash", { oneWay: true });
  await expect.poll(() => command(`inspect ${spark}`), PATIENT).toMatch(/own state.*was refused/);
  expect(await active("lamp").flash("green")).toMatchObject({ selected: 16, ready: 16 });
  await postgres.run();
  for (const kind of ["lamp", "spark"]) expect(await flashes(kind)).toEqual(KEYS.map(() => 2));
  await until("the conflict log is written", () => a.status().store.reachable, 60_000);
}, 300_000);

test("a node that dies during all and during streams: each agent acts once, and committed steps stay", async () => {
  const { a, b, keysOn, flashes } = await twoNodes(6000);
  const [idle, busy] = keysOn("b", "feed").map((key) => a.get("feed", key));
  const [between, within] = [idle.count(), busy.count(9, 25_000)];
  for (const stream of [between, between, within]) await stream.next();
  const step = within.next().catch((error) => error.code);
  const far = `lamp:${keysOn("b", "lamp")[0]}`;
  const all = a.all("lamp", { at: "in 8s", windowMs: 60_000 }).fade("green");
  // This call follows the first on the same links, so b has that one too when it is answered.
  const before = await a.all("lamp").read();
  b.child.kill("SIGKILL");
  await expect(a.why(far)).rejects.toMatchObject({ code: "MESH_NODE_SILENT" });

  expect([...before.values.values()].map((state) => state.flashes)).toEqual(KEYS.map(() => 1));
  expect(await all).toMatchObject({ selected: 16, ready: 16 });
  expect(await flashes("lamp")).toEqual(KEYS.map(() => 2));
  expect(await step).toBe("MESH_CALL_UNCERTAIN");
  await expect(between.next()).rejects.toMatchObject({ code: "MESH_STREAM_LOST" });
  expect([await idle.read(), await busy.read()]).toMatchObject([{ made: 2 }, { made: 1 }]);
}, 300_000);
