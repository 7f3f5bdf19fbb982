// The backlog of events in a real browser, and across nodes. SHOTS=directory keeps a screenshot.
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { openBrowser } from "../../bench/harness/browser.ts";
import { refuse, serveMesh } from "../../dist/index.js";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule } from "../support/mesh.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const PATIENCE = { timeout: 30_000 };
const agent = agentModule("alarming");

/** A listener that refuses the event `bad`, and fails on all others. */
function failing({ name }) {
  throw name === "bad" ? refuse("GONE", "no such hook") : new Error("<img src=x> is down");
}

testWith("chromium")("the dashboard shows the backlog and its errors as text", async () => {
  const mesh = await openMesh({ agent, tree: { depot: { agents: { freezer: 2 } } } });
  const server = await serveMesh(mesh, { port: 0 });
  const browser = await openBrowser();
  onTestFinished(async () => {
    await browser.close();
    await server.close();
  });
  let isDown = true;
  mesh.on("emit", (event) => void (isDown && failing(event)));
  const page = await browser.newPage({ viewport: { width: 1_440, height: 900 } });
  await page.goto(server.url);
  const name = `<i>alarm</i>${"m".repeat(100)}`;
  await mesh.ask("depot/freezer-1", { name });
  await mesh.ask("depot/freezer-2", { name: "bad" });

  const [status, health] = [page.locator("#status"), page.locator("#health")];
  const findings = expect.poll(() => health.textContent(), PATIENCE);
  await findings.toContain("a listener fails for 1 agent: <img src=x> is down");
  await findings.toContain('"bad" of depot/freezer-2: GONE: no such hook');
  await status.locator("dd.poor", { hasText: "<i>alarm</i>" }).waitFor();
  if (process.env.SHOTS) await page.screenshot({ path: join(process.env.SHOTS, "events.png") });
  expect(await status.textContent()).toContain(`Events waiting1Oldest event${name} of depot/`);
  expect(await page.locator("#status i, #health i, #health img").count()).toBe(0);
  expect(await status.evaluate((list) => list.scrollWidth - list.clientWidth)).toBe(0);

  isDown = false;
  await expect.poll(() => status.textContent(), { timeout: 60_000 }).not.toContain("Events");
});

testWith("nats-server")("a node shows the backlogs and failed events of all nodes", async () => {
  const nats = await NatsServer.start();
  onTestFinished(() => nats.stop());
  const tree = { north: { agents: { freezer: 1 } }, south: { agents: { freezer: 1 } } };
  const secret = "the same for all nodes, ".repeat(2);
  const start = (name, dataDir) =>
    openMesh({ agent, tree, dataDir, nodes: { join: nats.url, mesh: "events", secret, name } });
  const dataDir = newDirectory();
  const one = await start("one", dataDir);
  const two = await start("two", newDirectory());
  for (const node of [one, two]) {
    node.on("emit", failing);
    const shares = () => node.status().nodes.nodes.map(({ sectors }) => sectors);
    await expect.poll(shares, PATIENCE).toEqual([1, 1]);
  }
  for (const group of Object.keys(tree)) {
    // Too large for gossip.
    await one.ask(`${group}/freezer`, { name: "bad", value: "x".repeat(5_000) });
    await one.ask(`${group}/freezer`, { name: "alarm" });
  }
  await expect.poll(() => one.status().events, PATIENCE).toMatchObject({ waiting: 2, failing: 2 });
  await expect.poll(() => one.deadLetters.list(), PATIENCE).toHaveLength(2);
  expect(one.status("node").events.waiting).toBe(1);

  const out = async (line) => (await commandLine(dataDir, line)).stdout;
  for (const page of [await out("status"), await out("health")])
    for (const node of ["one", "two"])
      expect(page).toMatch(new RegExp(`1 event waits on node ${node}; .*"alarm".* is down`));
  const letters = await out("dead-letters");
  expect(letters).toMatch(/^two .*listener-failed .*event "bad"$/m);
  expect(letters).toMatch(/^error of .*\d on two.*: GONE: no such hook$/m);
});
