import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { assert, describe, test } from "vitest";
import { failingCluster, profile, simulateSmall } from "../../test/support/simulated.ts";
import { EVENTS } from "./event-trace.ts";
import { FAULT_NAMES, type ScriptedFault } from "./faults.ts";
import { shapeOf } from "./shape.ts";
import { DENSE_LOAD } from "./workload.ts";

/** Formats the bytes of a trace as one line of text per record. */
function readRecords(bytes: Uint8Array): string[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const lines: string[] = [];
  for (let at = 0; at + 32 <= bytes.byteLength; at += 32) {
    const [atMs, code, a, b] = [0, 8, 16, 24].map((field) => view.getFloat64(at + field, true));
    lines.push(`${atMs.toFixed(3)} ${EVENTS[code] ?? code} ${a} ${b}`);
  }
  return lines;
}

const SCRIPT = fileURLToPath(new URL("../../runtime/index.js", import.meta.url));
/** Seeds of the sweep: `MESH_SIMULATED_SEEDS=10000` runs many more, as `npm run simulate` does. */
const SEEDS = Number(process.env.MESH_SIMULATED_SEEDS ?? 100);

async function command(...words: string[]): Promise<Record<string, unknown>> {
  const argv = [SCRIPT, "simulate", ...words, "--json"];
  // Exit code 3, for a missed target, does not matter to these tests.
  const { stdout } = await promisify(execFile)(process.execPath, argv).catch(
    (error: { code: number; stdout: string }) => {
      if (error.code === 3) return error;
      throw error;
    },
  );
  return JSON.parse(stdout);
}

describe("the same seed", () => {
  test("gives the same trace, byte for byte, twice in one process", async () => {
    const traces: Buffer[] = [];
    const digests: string[] = [];
    for (let i = 0; i < 2; i++) {
      const parts: Buffer[] = [];
      const { digest } = await simulateSmall(7, {
        onTrace: (bytes) => parts.push(Buffer.from(bytes)),
      });
      traces.push(Buffer.concat(parts));
      digests.push(digest);
    }
    assert.isTrue(traces[0].equals(traces[1]));
    assert.equal(digests[0], digests[1]);
    assert.isAbove(readRecords(traces[0]).length, 1000);
  });

  test("gives the same trace in two processes, and in this one", async () => {
    const words = ["--agents", "60", "--for", "5s", "--faults", "storm", "--seed", "11"];
    const [one, other] = await Promise.all([command(...words), command(...words)]);
    assert.equal(one.digest, other.digest);
    const { digest } = await simulateSmall(11, { forMs: 5000 });
    assert.equal(digest, one.digest);
  });

  test("and a different seed gives a different trace", async () => {
    const digests = new Set<string>();
    for (let seed = 1; seed <= 8; seed++) {
      digests.add((await simulateSmall(seed, { forMs: 2000 })).digest);
    }
    assert.equal(digests.size, 8);
  });
});

describe("invariants", () => {
  test(`hold in a storm for ${SEEDS} seeds`, async () => {
    const seeds = ["--seeds", `1..${SEEDS}`, "--for", "6s"];
    const sweep = await command(...seeds);
    assert.isNull(sweep.smallest, JSON.stringify(sweep.smallest));
    assert.equal(sweep.run, SEEDS);
    // Every kind of fault occurs, or the sweep would prove less than it says.
    const happened = sweep.happened as Record<string, number>;
    for (const name of FAULT_NAMES) {
      // A storm includes no attacks. They are scripted, which is how the threat tests inject them.
      if (name !== "timing-attack" && name !== "corrupt")
        assert.isAbove(happened[name] ?? 0, 0, name);
    }
  }, 900_000);

  test("do not blame the main thread for an injected pause that outlasts all deadlines", async () => {
    const script: ScriptedFault[] = [
      { atMs: 2000, fault: { kind: "stall", thread: 1, ms: 900 } },
      { atMs: 2800, fault: { kind: "stall", thread: 0, ms: 9000 } },
    ];
    const { violation } = await simulateSmall(1, {
      faults: profile("none"),
      script,
      forMs: 10_000,
    });
    assert.isUndefined(violation);
  });

  test("hold when workers die beside old messages, on lanes whose positions wrap", async () => {
    const faults = { ...profile("storm"), highPositions: 1 };
    for (let seed = 1; seed <= 4; seed++) {
      const { violation } = await simulateSmall(seed, { faults });
      assert.isUndefined(violation, `seed ${seed}: ${violation?.detail}`);
    }
  });

  // Found by a proof run: bookkeepers that filled each other's mailboxes stalled until the operations ended.
  test("hold where agents fill each other's mailboxes", async () => {
    const faults = { ...profile("storm"), coordinatorDeathsAnHour: 0, leadDeathsAnHour: 0 };
    const { violation } = await simulateSmall(4_084_822_453, { forMs: 20_000, faults });
    assert.isUndefined(violation, violation?.detail);
  });
});

test("breakers and modes go through all their states, at the right times", async () => {
  const away = { kind: "lose-worker", thread: 3, ms: 9000 } as const;
  // So that the turns in which an agent crashes follow each other.
  const seconds = Array.from({ length: 10 }, (_, i) => 1000 * (i + 1));
  const seen = new Set<string>();
  const { violation } = await simulateSmall(2, {
    forMs: 110_000,
    faults: profile("none"),
    script: [...failingCluster(...seconds), { atMs: 12_000, fault: away }],
    load: { ...DENSE_LOAD, tellEveryMs: 150, askEveryMs: 900, cascadeEveryMs: 10_000 },
    sabotage: {
      mainServices: ({ listeners }) => {
        listeners.on("circuit", ({ action }) => seen.add(action));
        listeners.on("mode", ({ to }) => seen.add(to));
      },
    },
  });
  assert.isUndefined(violation);
  assert.sameMembers([...seen], ["OPEN", "HALF_OPEN", "CLOSE", "DEGRADED_MODERATE", "FULL"]);
});

describe("faults", () => {
  test("happen when the script says so, and only then", async () => {
    const script: ScriptedFault[] = [
      { atMs: 1000, fault: { kind: "kill-worker", thread: 1, at: "commit-prepared" } },
      { atMs: 2000, fault: { kind: "kill-worker", thread: 2, blameless: true } },
      { atMs: 3000, fault: { kind: "hang-worker", thread: 3 } },
      { atMs: 6500, fault: { kind: "lose-worker", thread: 2, ms: 2000 } },
      { atMs: 4000, fault: { kind: "stall", thread: 0, ms: 300 } },
      { atMs: 4500, fault: { kind: "partition", share: 1, ms: 500, sector: 1 } },
      { atMs: 5000, fault: { kind: "crash-agent", agent: 3 } },
      { atMs: 5500, fault: { kind: "flood", agent: 4, messages: 200 } },
      { atMs: 5700, fault: { kind: "spoil-disk", how: "full", ms: 500 } },
      { atMs: 6000, fault: { kind: "fail-cluster", cluster: 1 } },
      { atMs: 1500, fault: { kind: "kill-coordinator", sector: 2 } },
      { atMs: 1600, fault: { kind: "kill-lead", cluster: 0 } },
    ];
    const events: string[] = [];
    const { faults, violation, status } = await simulateSmall(3, {
      faults: profile("none"),
      script,
      onTrace: (bytes) => events.push(...readRecords(bytes)),
    });
    assert.isUndefined(violation);
    assert.deepInclude(faults, {
      "kill-worker": 2,
      "hang-worker": 1,
      "lose-worker": 1,
      "stall-main": 1,
      "spoil-disk": 1,
      "stall-worker": 0,
      partition: 1,
      "crash-agent": 1,
      flood: 1,
      "fail-cluster": 1,
      "kill-coordinator": 1,
      "kill-lead": 1,
      lost: 0,
      byzantine: 0,
    });
    // Three were killed; the one that hung was found by the watchdog.
    assert.equal(status.restarts.workers, 4);
    assert.isAbove(status.restarts.agents, 0);
    assert.lengthOf(
      events.filter((line) => line.includes(EVENTS[EVENTS.indexOf("thread-back")])),
      4,
    );
  });

  test("do not occur in a quiet mesh, which behaves as expected", async () => {
    const { faults, violation, status } = await simulateSmall(5, { faults: profile("none") });
    assert.isUndefined(violation);
    assert.isTrue(Object.values(faults).every((count) => count === 0));
    const { accepted, handled, expired, deadLettered, inFlight, redelivered } = status.messages;
    assert.equal(accepted, handled + expired + deadLettered);
    assert.deepEqual(
      { deadLettered, inFlight, redelivered },
      { deadLettered: 0, inFlight: 0, redelivered: 0 },
    );
  });
});

// Except the cascade target: so short a run has few cascades, and the first, with nothing learned yet, would dominate.
test("a larger mesh with default faults meets the KPI targets", async () => {
  const { kpis, violation } = await simulateSmall(1, {
    ...shapeOf(3000),
    forMs: 4 * 60_000,
    faults: profile("default"),
  });
  assert.isUndefined(violation);
  const { coordinationSuccessRate, arrivalWindowHitRate, impedancePredictionAccuracy } = kpis;
  const { conflictRate, meshAvailability } = kpis;
  for (const kpi of [
    coordinationSuccessRate,
    arrivalWindowHitRate,
    impedancePredictionAccuracy,
    conflictRate,
    meshAvailability,
  ])
    assert.isTrue(kpi.met, `${kpi.name} ${kpi.value}`);
});
