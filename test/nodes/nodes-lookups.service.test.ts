// `resolveName`, `find` and `tap` while a node stops, dies or does not answer.
import { expect, onTestFinished } from "vitest";
import { UnknownActorError } from "../../dist/index.js";
import { Bank } from "../support/bank.ts";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { expectRightAtStop, expectRightDuring, lookupsOf, tree } from "../support/lookups.ts";
import { agentModule, until } from "../support/mesh.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");
const PROGRAM = new URL("../support/depot-process.mjs", import.meta.url);
const DEPOTS = [1, 2, 3, 4].map((nth) => `depot-${nth}`);
const SILENT = { code: "MESH_NODE_SILENT" };

/** The node `b` is in another process, and runs the depot `far`. */
async function twoNodes(log = "silent") {
  const server = await NatsServer.start();
  onTestFinished(() => server.stop());
  const optionsOf = (name: string) => ({
    ...{ agent: agentModule("depot"), tree, dataDir: newDirectory(), workers: 1, log },
    nodes: { join: server.url, name, expected: 2, secret: "what the nodes of this test share" },
  });
  const options = optionsOf("a");
  const [a, b] = await Promise.all([
    openMesh(options),
    new Bank(onTestFinished).start(optionsOf("b"), PROGRAM),
  ]);
  await until("all children", () => a.status().children?.active === 16);
  const far = await until("a depot", () => DEPOTS.find((each) => a.nodes.hostOf(each) === "b"));
  const page = async (line: string): Promise<string> => {
    const { stdout, stderr } = await commandLine(options.dataDir, line);
    return stdout + stderr;
  };
  return { a, b, far, page };
}

test("a node that stops does not report another's agents as unknown or missing", async () => {
  const { a, far } = await twoNodes();
  await expect(a.resolveName(`${far}/site/P9`)).rejects.toBeInstanceOf(UnknownActorError);
  await expect(a.ask(`${far}/site/P1`, 1)).rejects.toThrow("mesh.resolveName");
  await expectRightAtStop(a, far);
});

test.for([
  ["stops", (node) => node.ask("stop")],
  ["dies", (node) => node.kill()],
  ["does not answer", (node) => node.signal("SIGSTOP")],
])("lookups are right, or say that a node is silent, while it %s", async ([how, end]) => {
  const { a, b, far } = await twoNodes();
  const path = `${far}/site/P1`;
  const child = await a.resolveName(path);
  const tap = await a.tap(child);
  const lookups = lookupsOf(a, far);
  // In a handover, a child ends between the resolution of its path and the tap.
  if (how === "stops") delete lookups["tap of a child"];
  const takeOver = async (): Promise<void> => {
    await end(b);
    await expect.poll(() => a.resolveName(path), { timeout: 60_000 }).toMatch(/^spawned-/);
    await until("b is gone", () => a.nodes.keys.length === 1);
  };

  await expectRightDuring(takeOver(), lookups, [SILENT.code, "MESH_NO_ANSWER"]);
  for (const lookup of Object.values(lookups)) await lookup();
  await expect(tap.next()).rejects.toMatchObject(SILENT);
  await expect(a.tap(child)).rejects.toMatchObject(SILENT);
});

test("a list has thousands of another node's children", async () => {
  const { a, far, page } = await twoNodes("warn");
  const names = Array.from({ length: 3000 }, (_, nth) => `job-${nth}`);
  await Promise.all(names.map((name) => a.ask(`${far}/site`, name, { timeoutMs: 60_000 })));
  const listed = async () => {
    const rows = await a.listAgents({ children: true, limit: 10_000 });
    return rows.filter(({ agentId }) => /^b\/spawned-\d+\/job-/.test(agentId)).length;
  };
  await expect.poll(listed, { timeout: 30_000 }).toBe(names.length);
  await expect
    .poll(() => page("restart probe --dry-run"))
    .toMatch(/touches 3,016 of 3,0\d\d agents/);
  await expect.poll(() => page(`status ${far}`)).toContain("Children: 3,004 / 3,004 active");
  await page(`ask ${far}/site/job-7 '{"log":"a line of a child"}'`);
  await expect.poll(() => page(`logs ${far}`)).toContain("a line of a child");
});

test("no report presents the list without a silent node as the whole", async () => {
  const { a, b, far, page } = await twoNodes();
  await until("b's agents are known to be up", () => a.agents({ state: "offline" }).length === 0);
  b.signal("SIGSTOP");
  onTestFinished(() => void b.signal("SIGCONT"));
  const [restarted, status, ofAgent, tree, down] = await Promise.all([
    a.listAgents({ restarts: true }),
    ...[`status ${far}`, "status site", "tree", "agents --down"].map(page),
  ]);
  expect([restarted.length, restarted.silent]).toEqual([0, ["b did not answer"]]);
  for (const text of [status, ofAgent, tree])
    expect(text).toMatch(/b did not answer.*leaves them out/);
  expect(status + ofAgent).not.toMatch(/No agents in quarantine|healthy/i);
  expect(down).toContain("none match on the nodes that answer, but b did not answer");
});

test("why and heal say that they have searched only this node for stuck agents", async () => {
  const { page } = await twoNodes();
  expect(await page("why")).toMatch(/^Nothing is stuck on node a: .*\nOnly node a was searched/);
  expect(await page("heal auto")).toContain("Only node a was searched for stalled agents");
});

test("another node's log is read by its name, and never replaced by this node's", async () => {
  const { a } = await twoNodes();
  expect(await a.nodes.logsOf("b")).toEqual([]);
  await expect(a.nodes.logsOf(undefined)).rejects.toMatchObject({ code: "MESH_INVALID_OPTION" });
  await expect(a.nodes.logsOf("c")).rejects.toMatchObject(SILENT);
  await a.stop();
  await expect(a.nodes.logsOf("b")).rejects.toMatchObject({ code: "MESH_NOT_JOINED" });
});
