// PostgreSQL is killed under a mesh that records conflicts there, and comes back.
import type { Mesh } from "../../index.ts";
import { pause, until } from "../support/mesh.ts";
import type { PostgresServer } from "../support/postgres-server.ts";

/** The conflict that agents report on request. */
export const CONFLICTING: { type: string; expected: number; received: number } = {
  type: "DATA_CONTRADICTION",
  expected: 1,
  received: 2,
};
/** Conflicts per burst, and the interval between bursts in ms: 30 s of bursts fit in the buffer. */
const BURST = 5;
const REST_MS = 15;

export interface StoreKills {
  /** Conflicts that the mesh reported as recorded. */
  readonly recorded: number;
  /** Recorded conflicts that are missing from the store at the end. */
  readonly missing: number;
  /** Time from the server's restart until the mesh reconnected, ms. */
  readonly backMs: readonly number[];
  /** Descriptions of any other faults. */
  readonly faults: readonly string[];
}

interface Options {
  readonly kills: number;
  readonly random: () => number;
  /** Minimum duration of the server outage, ms. Default: until the mesh detects it. */
  readonly outageMs?: number;
  /** Inspects the mesh once it has detected the outage. */
  readonly whileAway?: () => Promise<void>;
}

/** Makes `agent`, from the `conflict-reporting` module, report conflicts continuously while the mesh's store is killed. */
export async function killStore(
  mesh: Mesh,
  server: PostgresServer,
  agent: string,
  { kills, random, outageMs = 0, whileAway }: Options,
): Promise<StoreKills> {
  const recorded: string[] = [];
  mesh.conflicts.on("recorded", ({ conflictId }) => recorded.push(conflictId));
  let told = 0;
  let telling = true;
  const teller = (async () => {
    while (telling) {
      for (let i = 0; i < BURST; i++) mesh.tell(agent, { do: "conflict", detail: CONFLICTING });
      told += BURST;
      await pause(REST_MS);
    }
  })();
  const store = () => mesh.status().store;
  const faults: string[] = [];
  const backMs: number[] = [];
  for (let kill = 0; kill < kills; kill++) {
    const before = recorded.length;
    await until("recorded again", () => recorded.length > before);
    await pause(random() * 100);
    const killedMs = performance.now();
    await server.kill();
    await until("out of reach", () => store()?.reachable === false && (store()?.waiting ?? 0) > 0);
    await whileAway?.();
    do {
      const { state } = await mesh.ask(agent, { do: "envelope" });
      if (state !== 1) faults.push(`its agent answered ${state} while the store was away`);
      await pause(REST_MS);
    } while (performance.now() < killedMs + outageMs);
    const startedMs = performance.now();
    await server.run();
    await until("reachable", () => store()?.reachable === true, 30_000);
    backMs.push(performance.now() - startedMs);
  }
  telling = false;
  await teller;
  await until("all told", () => mesh.conflicts.counts().told >= told);
  await mesh.conflicts.settled();
  const listed = await mesh.conflicts.list({ limit: 1_000_000 });
  const there = new Set(listed.map(({ record }) => record.conflictId));
  if (there.size !== listed.length) faults.push(`${listed.length - there.size} are there twice`);
  // None that was buffered is missing.
  const { lost, told: counted } = mesh.conflicts.counts();
  const unnamed = listed.reduce((sum, { record }) => sum + (record.alsoUnnamed ?? 0), 0);
  if (there.size + unnamed + lost !== counted)
    faults.push(`${counted} were found, of which ${there.size + unnamed + lost} are accounted for`);
  const { ok, fault } = await mesh.conflicts.verify();
  if (!ok) faults.push(`the log's chain: ${fault}`);
  const missing = recorded.filter((id) => !there.has(id)).length;
  return { recorded: recorded.length, missing, backMs, faults };
}
