// Text and JSON output of heal.
import { afterEach, assert, beforeEach, describe, test } from "vitest";
import { Host } from "../test/support/host.ts";
import { renderInspection } from "./reports/inspection.ts";
import { createStyle } from "./terminal/style.ts";

const AGENT = "sector-1/cluster-1/agent-1";

const host = new Host();
beforeEach(() => host.open());
afterEach(() => host.close());

describe("heal", () => {
  test("prints the standard report, with a line only for actions that were taken", async () => {
    host.mesh.healed = {
      found: 5,
      restarted: 3,
      replaced: 1,
      contexts: [{ from: "sector-11", agents: 1 }],
      circuits: ["sector-2"],
    };
    const { code, out, calls } = await host.say("heal", "sector-2");
    assert.equal(
      out,
      "Healing SECTOR-2:\n- 3 agents restarted\n- 1 agent replaced\n" +
        "- Context synced from SECTOR-11\n- Circuit breaker reset\nSECTOR-2 restored to HEALTHY\n",
    );
    assert.equal(code, 0);
    assert.deepEqual(calls, ["heal sector-2"]);
    host.mesh.healed = { found: 1, restarted: 1 };
    const { out: less } = await host.say("heal", AGENT);
    assert.equal(
      less,
      "Healing SECTOR-1/CLUSTER-1/AGENT-1:\n- 1 agent restarted\n" +
        "SECTOR-1/CLUSTER-1/AGENT-1 restored to HEALTHY\n",
    );
  });

  test("reports workers, clusters returned to their lead, and kept poison messages", async () => {
    host.mesh.healed = {
      found: 3,
      workers: ["worker-1"],
      broughtHome: ["sector-1/cluster-2"],
      plan: [{ subject: AGENT, problem: "poison-held", remedy: "none" }],
    };
    const { out } = await host.say("heal");
    assert.equal(
      out,
      "Healing MESH:\n- WORKER-1 replaced\n- SECTOR-1/CLUSTER-2 returned to its own lead\n" +
        "- Poison messages of 1 agent kept in dead-letters\nMESH restored to HEALTHY\n",
    );
  });

  test("reports a worker that it only waited for", async () => {
    const plan = [{ subject: "worker-1", problem: "restarting", remedy: "wait" }] as const;
    host.mesh.healed = { found: 1, plan };
    assert.equal(
      (await host.say("heal")).out,
      "Healing MESH:\n- WORKER-1 has recovered\nMESH restored to HEALTHY\n",
    );
    host.mesh.healed = { found: 1, plan, workers: ["worker-1"] };
    assert.equal(
      (await host.say("heal")).out,
      "Healing MESH:\n- WORKER-1 replaced\nMESH restored to HEALTHY\n",
    );
  });

  test("says so when nothing is wrong", async () => {
    const { code, out } = await host.say("heal", "auto");
    assert.equal(out, "MESH is HEALTHY: nothing to heal\n");
    assert.equal(code, 0);
  });

  test("names the problems that remain, and exits with 1", async () => {
    host.mesh.healed = {
      found: 2,
      restarted: 2,
      healthy: false,
      failed: [{ subject: AGENT, why: "does not answer" }],
    };
    const { code, out } = await host.say("heal", "sector-1");
    assert.equal(
      out,
      `Healing SECTOR-1:\n- 2 agents restarted\nSECTOR-1 is NOT HEALTHY:\n- ${AGENT} does not answer\n`,
    );
    assert.equal(code, 1);
    assert.deepEqual((await host.json("heal", "sector-1")).failed, [
      { subject: AGENT, why: "does not answer" },
    ]);
  });

  test("--dry-run shows the plan, changes nothing, and exits with 0", async () => {
    host.mesh.healed = {
      found: 3,
      healthy: false,
      plan: [
        { subject: AGENT, problem: "quarantined", remedy: "replace" },
        { subject: "worker-2", problem: "blocked", remedy: "replace-worker" },
        { subject: "sector-2", problem: "circuit-open", remedy: "reset-circuit" },
      ],
    };
    const { code, out, calls } = await host.say("heal", "--dry-run");
    assert.equal(
      out,
      "Plan for MESH: 1 to replace, 1 to respawn, 1 to reset\n" +
        `- ${AGENT} is quarantined: replace it\n- worker-2 is blocked: replace it\n` +
        "- sector-2 is circuit-open: reset it\n",
    );
    assert.equal(code, 0);
    assert.deepEqual(calls, []);
  });

  test("lists the first twenty, and says how many more there are", async () => {
    const plan = Array.from({ length: 25 }, () => ({
      subject: AGENT,
      problem: "stopped" as const,
      remedy: "restart" as const,
    }));
    host.mesh.healed = { found: 25, healthy: false, plan };
    const { out } = await host.say("heal", "sector-1", "--dry-run");
    assert.lengthOf(out.trim().split("\n"), 22);
    assert.match(out, /- and 5 more \(--json lists all\)\n$/);
  });

  host.refuses([[["heal", "sector-1", "sector-2"], /sector-2/]]);
});

test("inspect shows a cluster's lead, its sector's coordinator, and what happened to those that failed", async () => {
  const found = await host.mesh.inspect("sector-1/cluster-1");
  const page = renderInspection(
    {
      ...found,
      lead: {
        cluster: "sector-1/cluster-1",
        heldBy: AGENT,
        term: 2,
        adoptedBy: "sector-1/cluster-2",
        caresFor: [],
      },
      coordinator: {
        sector: "sector-1",
        heldBy: "worker-2",
        term: 3,
        home: "worker-1",
        backup: "worker-2",
      },
    },
    createStyle(false),
  );
  assert.match(page, /lead +held by sector-1\/cluster-1\/agent-1, term 2; failed/);
  assert.include(page, "adopted by sector-1/cluster-2");
  assert.match(page, /coordinator +held by worker-2, term 3, as backup of worker-1/);
});
