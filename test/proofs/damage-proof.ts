// Damages data directories with known contents, and compares what `salvage` and a start make of them with the truth.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { createMesh, randomOf } from "../support/mesh.ts";
import { type Damage, damage, FAULTS } from "./damage-faults.ts";
import {
  copyDirectory,
  GROUPS,
  type History,
  KEYS,
  type Ledger,
  makeHistory,
  newLedger,
  optionsOf,
  ROW_KEYS,
} from "./damage-history.ts";
import { count, type Proof, type Row, type Trial } from "./proof.ts";

const built = (path: string) =>
  import(new URL(`../../dist/runtime/${path}.js`, import.meta.url).href);
/** The proof's mesh has no console, and its secret is in its directory. */
const CONTEXT = { env: {}, consoleFiles: [] };
const { checkRunning, checkStopped } = await built("damage/check");
const { salvage } = await built("damage/salvage");
const { withStoppedDirectory } = await built("named/stopped-directory");

/** The most damages to copies of one directory. */
const ROUNDS_PER_HISTORY = 100;
const OUTCOMES = [
  "refused at the start",
  "reported by calls",
  "found only by check",
  "without effect on calls",
] as const;
type Outcome = (typeof OUTCOMES)[number];

export const damagedFiles: Proof = {
  name: "damaged-files",
  question: "Is damage to a data directory always reported, and does `salvage` recover the rest?",
  async run(trial) {
    // Workers inherit the TypeScript loader, which they do not need, and which doubles the time of a round.
    const flags = process.execArgv.splice(0);
    return damageRounds(trial.full ? 1000 : 100, trial).finally(() =>
      process.execArgv.push(...flags),
    );
  },
};

/** Half of the rounds follow a stop, and half a kill. Resolves to one row for each kind of fault. */
export async function damageRounds(
  rounds: number,
  { seed, tell }: Pick<Trial, "seed" | "tell">,
): Promise<Row[]> {
  const random = randomOf(seed);
  const results = FAULTS.map((fault) => ({
    fault,
    outcomes: [] as Outcome[],
    failures: [] as string[],
  }));
  const perHistory = Math.min(ROUNDS_PER_HISTORY, rounds / 2);
  for (let first = 0; first < rounds; first += perHistory) {
    const root = mkdtempSync(join(tmpdir(), "mesh-damage-"));
    try {
      const isKilled = (first / perHistory) % 2 === 0;
      const history = makeHistory(root, random, isKilled);
      for (let round = first; round < first + perHistory; round++) {
        const { fault, outcomes, failures } = results[round % FAULTS.length];
        const dataDir = copyDirectory(history.dataDir, join(root, "round", "data"));
        const done = damage(dataDir, history.older, fault, random);
        try {
          await verifySalvage(dataDir, join(root, "round", "salvaged"), history, done);
          outcomes.push(await verifyStart(dataDir, history, done));
        } catch (error) {
          failures.push(
            `round ${round}, ${done.file} at byte ${done.at} after a ${isKilled ? "kill" : "stop"}: ${error.message}`,
          );
          tell(`${fault}: ${failures.at(-1)}`);
        }
        rmSync(join(root, "round"), { recursive: true });
      }
      tell(count(first + perHistory, "damages"));
    } finally {
      rmSync(root, { recursive: true });
    }
  }
  return results.map(({ fault, outcomes, failures }) => ({
    fault,
    count: count(outcomes.length + failures.length, "damages"),
    outcome:
      failures.length > 0
        ? `${failures.length} failed; ${failures[0]}`
        : OUTCOMES.map((each) => count(outcomes.filter((one) => one === each).length, each)).join(
            ", ",
          ),
    holds: failures.length === 0,
  }));
}

/** An agent may differ only if the damage touched it, and `salvage` has said so. */
async function verifySalvage(
  dataDir: string,
  to: string,
  { ledgers }: History,
  { touched }: Damage,
): Promise<void> {
  const { lost, stale, anyMayBeStale } = await salvage(dataDir, to, CONTEXT);
  const named = [...lost.map(({ name }) => name), ...stale];
  const found = new Map<string, Ledger>();
  await withStoppedDirectory(to, undefined, async (agents) => {
    for await (const line of agents.export()) {
      const { key, state, row, value } = JSON.parse(line);
      if (state === undefined) found.get(key)?.rows.set(row, value);
      else found.set(key, { state, rows: new Map() });
    }
  });
  for (const key of new Set([...KEYS, ...found.keys()])) {
    if (isDeepStrictEqual(found.get(key), ledgers.get(key))) continue;
    assert.ok(anyMayBeStale || named.includes(`ledger:${key}`), `salvage changed ${key} silently`);
    assert.ok(touched.has(key), `salvage did not recover ${key}, which was not touched`);
  }
}

/** A start is refused, or each call is right or names its damaged agent, and the other agents can be written. */
async function verifyStart(
  dataDir: string,
  { ledgers }: History,
  { touched }: Damage,
): Promise<Outcome> {
  const mesh = await createMesh(optionsOf(dataDir)).catch((error) => {
    if (!/salvage/.test(error.message)) throw error;
  });
  if (mesh === undefined) {
    assert.notDeepEqual(
      (await checkStopped(dataDir, CONTEXT)).problems,
      [],
      "check passed a refused directory",
    );
    return "refused at the start";
  }
  try {
    const answered = await Promise.all(
      KEYS.map((key) => verifyCalls(mesh, key, ledgers.get(key) ?? newLedger())),
    );
    const failed = KEYS.filter((_, i) => !answered[i]);
    for (const key of failed) assert.ok(touched.has(key), `${key} failed, but was not touched`);
    const healthy = [...ledgers.keys()].filter((key) => !failed.includes(key));
    const found = new Set<string>();
    for (const group of GROUPS)
      for await (const { key } of mesh.find("ledger", { group })) {
        assert.equal(ledgers.get(key)?.state.group, group, `find gave ${key} wrongly`);
        found.add(key);
      }
    const isFindComplete = healthy.every((key) => found.has(key));
    await Promise.all(
      healthy
        .filter((key) => key.endsWith("0"))
        .map((key) => mesh.get("ledger", key).change({}, [[ROW_KEYS, "new"]])),
    );
    await mesh.named.flush();
    if (failed.length === 0 && isFindComplete) return "without effect on calls";
    const { damaged, problems } = await checkRunning(dataDir, mesh.named.store, CONTEXT);
    for (const key of failed)
      assert.ok(
        damaged.some(({ name }) => name === `ledger:${key}`),
        `check did not list ${key}`,
      );
    assert.ok(isFindComplete || problems.length > 0, "find missed an agent, and check passed");
    return isFindComplete ? "reported by calls" : "found only by check";
  } finally {
    await mesh.stop();
  }
}

/** Resolves to false if a call reports that the agent is damaged. */
async function verifyCalls(mesh, key: string, { state, rows }: Ledger): Promise<boolean> {
  const agent = mesh.get("ledger", key);
  try {
    assert.deepEqual(await agent.view(), state, `${key} has a wrong state`);
    for (const [row, value] of rows)
      assert.equal(await agent.line(row), value, `${key} has a wrong row`);
    assert.deepEqual(new Map(await agent.lines()), rows, `${key} has wrong rows`);
    return true;
  } catch (error) {
    if (error.code === "MESH_AGENT_DAMAGED" && error.message.includes(`ledger:${key}`))
      return false;
    throw error;
  }
}
