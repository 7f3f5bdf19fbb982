// Schedules in the console of a node that is not the orchestrator's.
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule } from "../support/mesh.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";
import { dailySchedule, runDaysAhead, stepDaysAhead } from "../support/wrong-date.ts";

const test = testWith("nats-server");
const POLL = { timeout: 60_000 };

/** Runs commands on the follower of two nodes, after `runBefore` has run one of them alone. */
async function followerAfter(runBefore) {
  const [nats, root] = [await NatsServer.start(), newDirectory()];
  onTestFinished(() => nats.stop());
  const optionsOf = (name, expected) => ({
    agent: agentModule("switch"),
    tree: { line: { clusters: 2, agents: { relay: 2 } } },
    schedules: { dim: dailySchedule("dim") },
    dataDir: join(root, name),
    nodes: { name, join: nats.url, secret: "s".repeat(32), expected, leaseMs: 10_000 },
  });
  await runBefore(optionsOf("one", 1));
  const [one] = await Promise.all(["one", "two"].map((name) => openMesh(optionsOf(name, 2))));
  const leader = () => one.status().nodes.nodes.find(({ orchestrator }) => orchestrator)?.name;
  await expect.poll(leader, POLL).toBeDefined();
  const dataDir = join(root, leader() === "one" ? "two" : "one");
  return async (line) => {
    const { stdout, stderr } = await commandLine(dataDir, line);
    return stderr + stdout;
  };
}

test("it shows a miss", async () => {
  const page = await followerAfter((options) => runDaysAhead(-3, options));
  await expect.poll(() => page("health"), POLL).toMatch(/attention +schedules +dim at .* missed/);
  await expect.poll(() => page("operations"), POLL).toMatch(/\ndim@.* waiting .* missed: /);
});

test("it shows a silent schedule, and resets it", async () => {
  const page = await followerAfter((options) => stepDaysAhead(5, options));
  await expect.poll(() => page("health"), POLL).toMatch(/critical +silent schedules +dim until/);
  await expect.poll(() => page("operations"), POLL).toMatch(/\ndim@.* silent until/);
  expect(await page("operations reset dum")).toContain("expected a declared schedule (dim)");
  expect(await page("operations reset dim")).toBe("reset dim; it continues from now\n");
  await expect.poll(() => page("health"), POLL).not.toContain("silent schedules");
});
