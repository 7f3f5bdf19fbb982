// A call to all agents has ended, and its node is lost before every other node has heard of that.
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { createMesh } from "../../dist/index.js";
import { Cable } from "../support/cable.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("postgresql", "nats-server");
const PATIENT = { timeoutMs: 120_000 };
const POLL = { timeout: 120_000 };
/** Logged when the nodes have decided which of a lost node's operations to resume, even if that is none. */
const RESUMED = "a lost node's unfinished operations have been resumed";
const KEYS = Array.from({ length: 24 }, (_, i) => `k${i}`);

const KINDS = `import { existsSync, writeFileSync } from "node:fs";
import { defineKind } from "${new URL("../../dist/index.js", import.meta.url)}";
export const counter = defineKind({ state: () => ({ count: 0 }), actions: {
  async add(ctx, root, slowKey) {
    writeFileSync(root + "/" + ctx.key, "");
    while (ctx.key === slowKey && !existsSync(root + "/go"))
      await new Promise((resolve) => setTimeout(resolve, 20));
    ctx.state.count++;
  },
  count: (ctx) => ctx.state.count,
} });`;

/** Starts nodes, and on the first a call to all that waits for one of that node's agents until `finish`. */
async function duringCall(names: readonly string[]) {
  const [postgres, root] = [await PostgresServer.start({ durable: false }), temporaryDirectory()];
  onTestFinished(() => postgres.stop());
  const nats = await NatsServer.start();
  onTestFinished(() => nats.stop());
  writeFileSync(join(root, "kinds.mjs"), KINDS);
  async function start(name: string) {
    const cable = await Cable.to(nats.port);
    onTestFinished(() => cable.close());
    const url = `nats://127.0.0.1:${cable.port}`;
    const mesh = await createMesh({
      kinds: join(root, "kinds.mjs"),
      dataDir: join(root, name),
      logFile: join(root, `${name}.log`),
      maxActive: 1200,
      workers: 1,
      watchdogMs: 60_000,
      store: { url: postgres.url(), password: OWNER_PASSWORD },
      nodes: { name, join: url, expected: names.length, leaseMs: 10_000, drainMs: 100 },
    });
    onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
    const counts = () => Promise.all(KEYS.map((key) => mesh.get("counter", key, PATIENT).count()));
    return { mesh, cable, counts };
  }
  const nodes = await Promise.all(names.map(start));
  const [{ mesh, counts }] = nodes;
  const keysOn = (name: string) =>
    KEYS.filter((key) => mesh.nodes.hostOf(`counter:${key}`) === name);
  const roundTripTo = (name: string) =>
    Promise.all(keysOn(name).map((key) => mesh.get("counter", key, PATIENT).count()));
  await counts();
  const call = mesh.all("counter", PATIENT).add(root, keysOn(names[0])[0]);
  await expect.poll(() => KEYS.every((key) => existsSync(join(root, key))), POLL).toBe(true);
  for (const name of names.slice(1)) await roundTripTo(name);

  async function finish(): Promise<void> {
    writeFileSync(join(root, "go"), "");
    await call;
  }

  async function expectNoRepeat(): Promise<void> {
    const { mesh: next, counts } = nodes[1];
    await expect.poll(() => next.nodes.status().nodes, POLL).toHaveLength(names.length - 1);
    const survivors = nodes.slice(1).map(({ mesh }) => mesh);
    const resumedOf = ({ message, fields }) =>
      message === RESUMED && fields.node.includes(names[0]);
    await expect.poll(() => survivors.some((each) => each.logs().some(resumedOf)), POLL).toBe(true);
    await expect.poll(() => survivors.flatMap((each) => each.live.operations()), POLL).toEqual([]);
    expect(await counts()).toEqual(KEYS.map(() => 1));
  }
  return { nodes, roundTripTo, finish, expectNoRepeat };
}

test("its agents act once if no other node has heard of the end", async () => {
  const { nodes, finish, expectNoRepeat } = await duringCall(["first", "other"]);
  const [first] = nodes;
  first.cable.stall("up");
  await finish();
  await first.mesh.stop({ deadlineMs: 0 });
  await expectNoRepeat();
}, 300_000);

test("its agents act once if only one other node has heard of the end", async () => {
  const { nodes, roundTripTo, finish, expectNoRepeat } = await duringCall([
    "first",
    "told",
    "deaf",
  ]);
  const [first, , deaf] = nodes;
  deaf.cable.stall("down");
  await finish();
  await roundTripTo("told");
  await first.mesh.stop({ deadlineMs: 0 });
  deaf.cable.cut();
  deaf.cable.reconnect();
  await expectNoRepeat();
}, 300_000);

test("its agents act once if the other node counted as dead at the end", async () => {
  const { nodes, finish, expectNoRepeat } = await duringCall(["first", "other"]);
  const [first, other] = nodes;
  const sharing = () => first.mesh.nodes.status().nodes.filter(({ sectors }) => sectors > 0);
  other.cable.cut();
  await expect.poll(sharing, POLL).toHaveLength(1);
  await finish();
  other.cable.reconnect();
  await expect.poll(sharing, POLL).toHaveLength(2);
  await first.mesh.stop({ deadlineMs: 0 });
  await expectNoRepeat();
}, 300_000);
