// Runs what `examples/` shows, as its readers would. Each example checks its own result.
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { assert, test } from "vitest";
import { consoleOf } from "../support/snippets.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));

/** Returns an example's output; it must exit successfully with nothing on stderr. */
function run(
  name: string,
  env: NodeJS.ProcessEnv = {},
  args = [`examples/${name}/main.js`],
): string {
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: ROOT,
    env: { ...process.env, OPENAI_BASE_URL: "", ...env },
    encoding: "utf8",
    timeout: 60_000,
  });
  const story = `${stdout}${stderr}`;
  assert.equal(status, 0, story);
  assert.equal(stderr, "", story);
  return stdout;
}

test("rooms: devices report to their rooms, and rooms to the building", () => {
  assert.equal(run("rooms"), "kitchen 23, cellar 11, mean 17\n");
});

test("orders: a small one ships, a large one is approved first, and a declined one ends", () => {
  assert.equal(
    run("orders"),
    "small: placed, shipped\nunwanted: placed, awaiting approval, cancelled\n" +
      "large: placed, awaiting approval, shipped\nhuge: placed, declined\n",
  );
});

test("http-worker: 40 agents are a worker at the edge, which answers READY and CONFLICT", () => {
  const story = run("http-worker");
  assert.match(story, /READY .*fahrenheit: 68/);
  assert.match(story, /CONFLICT .*at most 60/);
  assert.match(story, /40 of 40 agents have converted/);
  assert.match(story, /READY, by key .*fahrenheit: 212/);
});

test("llm-agents: forty agents share a budget of tokens, and stay within it", () => {
  const story = run("llm-agents");
  const [, tokens] = /answers for (\d+) tokens/.exec(story) ?? [];
  assert.isAtMost(Number(tokens), 600, story);
  assert.match(story, /[1-9]\d* agents over budget: within the budget of mesh/);
});

test("planner: a planner delegates to workers with tools, and streams its answer", () => {
  const story = run("planner");
  assert.include(story, '> research {"city":"Oslo","nights":3}');
  assert.include(story, '< {"city":"Oslo","weather":"rain, 11 °C","euros":450}');
  assert.include(story, "Go to Lisbon: sunny, 24 °C, and the hotel costs 270 euros.");
});

test("swarm: agents ask a model with a rate limit, and publish their votes at one T", () => {
  const story = run("swarm", { AGENTS: "1220" });
  assert.include(story, "1220 of 1220 have answered, 0 failed");
  assert.match(story, /1220 votes were published at .*\nyes: 740\nno: 480\n$/);
});

test("human-agents: a person decides after a restart on what an agent asked before it", () => {
  const story = run("human-agents");
  assert.match(story, /told by the webhook: opened "Pay 12,000\?"/);
  assert.match(story, /after the restart 2 questions are open/);
  assert.match(story, /Pay 12,000\? approved by anna: invoice seen/);
  assert.match(story, /Delete the backups\? denied by anna/);
});

test("a2a-meshes: bakers take an order over A2A, and act as an agent in another mesh", () => {
  const story = run("a2a-meshes");
  assert.match(story, /TASK_STATE_COMPLETED \{ loaves: 12/);
  assert.match(story, /READY \{ loaves: 3/);
  assert.match(story, /CONFLICT .*at most 100/);
});

test("module-reload: a TypeScript module changes while its agents run, and a bad version is rolled back", () => {
  const story = run("module-reload");
  assert.match(story, /the second one was reloaded for 40 agents: 8 apples/);
  assert.match(story, /the third one was: reverted/);
  assert.match(story, /have their states: 9 apples/);
});

test("supervision: 30,000 agents send heartbeats, survive a killed worker and act at T", () => {
  const { typed } = consoleOf("docs/supervision.md", "node examples/supervision/main.ts");
  const story = run("supervision", {}, [typed[0].split(" ")[1]]);
  assert.lengthOf(
    story.match(/1000 gateways have heard the heartbeats of 29000 pumps and meters/g),
    2,
  );
  assert.match(story, /worker-1 was killed.*\n.*has kept: [1-9]/);
  assert.match(story, /PROCEED: \d+ of \d+ agents acted at T\n.*\nmessages lost: 0/);
});

test("http-agents: one agent crashes, one hangs, and 298 keep calling the web service", () => {
  const { typed } = consoleOf("docs/fixed-agents.md", "node examples/http-agents/main.js");
  const [, , name] = typed[0].split(/[ /]/);
  const stdout = run(name);
  assert.match(stdout, /all 300 agents called the service/);
  assert.match(stdout, /agent-7 failed \(TypeError: .*\): restarted at once/);
  assert.match(stdout, /agent-7 failed \(TypeError: .*\): quarantine/);
  assert.match(stdout, /watchdog: sector-5\/cluster-2\/agent-13 has not yielded for/);
  assert.match(stdout, /worker-2 is back/);
  assert.match(stdout, /agent-13 is well again/);
});

test("cold-chain: a warm and a silent sensor reach the webhook, across a restart", () => {
  const { typed } = consoleOf("docs/members.md", "node examples/cold-chain/main.js");
  const [, , name] = typed[0].split(/[ /]/);
  const story = run(name);
  assert.match(story, /webhook is down\n(?:.*\n)*alarm: site-oslo\/sensor-SN7 at Dock 4 is warm/);
  assert.match(story, /alarm: site-oslo\/sensor-SN8 at Dock 4 is silent/);
  assert.match(story, /POST \/sensors\/SN8\/readings 404/);
});

test("mixed-fleet: 100 agents of six classes, most in other processes, act at one T", () => {
  const { typed } = consoleOf("docs/mixed-fleet.md", "$ node examples/mixed-fleet/main.js");
  const story = run("mixed-fleet", {}, [typed[0].split(" ")[1]]);
  assert.match(
    story,
    /^100 agents\nPROCEED: \d+ of 100 agents were READY\n\d+ acted, half of them within/,
  );
});
