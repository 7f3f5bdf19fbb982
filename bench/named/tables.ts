import assert from "node:assert/strict";
import { hashOf } from "../../actors/thread/names.ts";
import { createMesh, type NamedAgents } from "../../index.ts";
import type { NamedClient } from "../../named/client.ts";
import { kindIndexOf } from "../../named/queries/fields.ts";
import { createRecord } from "../../named/state/record.ts";
import { StateCodec } from "../../named/state/state-codec.ts";
import type { StoredAgent } from "../../named/stores/store.ts";
import { withDirectory } from "../capacity/directory.ts";
import { type Bench, type Contestant, parameter } from "../harness/harness.ts";
import { moduleUrl } from "../harness/threads.ts";
import { order } from "./table-kinds.ts";

const ROWS = parameter("named.append rows", { smoke: 1_000, full: 1_000_000 });
const AGENTS = parameter("named.find agents", { smoke: 1_000, full: 1_000_000 });
const FEW_AGENTS = parameter("named.find few agents", { smoke: 200, full: 10_000 });
const ROUNDS = parameter("named.step rounds, also of append and find", { smoke: 1, full: 10 });
/** Appends, queries or steps in one round. */
const ROUND = 100;
const MATCHES = 100;
const BATCH = 10_000;

type Round = (round: number) => Promise<void>;

/** Times the rounds that `prepare` returns, after as many for warming up, on a mesh with a `dataDir`. */
function timed(prepare: (named: NamedAgents) => Promise<Round>): Contestant {
  return (measured) =>
    withDirectory(async (dataDir) => {
      const mesh = await createMesh({
        kinds: moduleUrl("named/table-kinds"),
        dataDir,
        log: "silent",
      });
      try {
        const run = await prepare(mesh.named);
        for (let round = 0; round < ROUNDS; round++) await run(round);
        const beganMs = performance.now();
        for (let round = ROUNDS; round < 2 * ROUNDS; round++) await run(round);
        measured("mean", (performance.now() - beganMs) / (ROUNDS * ROUND));
      } finally {
        await mesh.stop();
      }
    });
}

/** With several `tables`, each round has a new one, so that a small table stays small. */
function append(rows: number, tables: number): Contestant {
  return timed(async (named) => {
    for (let i = 0; i < tables; i++)
      for (let left = rows; left > 0; left -= BATCH) {
        await named.get("history", `${i}`).append(Math.min(BATCH, left));
        await named.flush();
      }
    return async (round) => {
      const history = named.get("history", `${round % tables}`);
      for (let i = 0; i < ROUND; i++) await history.append(1);
      assert.equal(await history.lastKey(), rows + ROUND * (1 + Math.floor(round / tables)));
    };
  });
}

/** The agents go straight into the store, with the matches spread evenly. */
function find(agents: number): Contestant {
  const [codec, index] = [new StateCodec(), kindIndexOf("order", order)];
  const orderOf = (i: number): StoredAgent => {
    const state = { status: i % (agents / MATCHES) === 0 ? "open" : "paid" };
    const head = { name: `order:${i}`, version: 1, revision: 1, dueMs: Number.POSITIVE_INFINITY };
    const record = createRecord(head, new Uint8Array(0), codec.copyOf(state, "state"));
    return {
      ...head,
      hash: hashOf(head.name),
      dueMs: undefined,
      record,
      profile: undefined,
      fields: index?.encode(state),
    };
  };
  return timed(async (named) => {
    for (let from = 0; from < agents; from += BATCH)
      await (named as NamedClient).store.save(
        Array.from({ length: Math.min(BATCH, agents - from) }, (_, i) => orderOf(from + i)),
      );
    return async () => {
      for (let i = 0; i < ROUND; i++) {
        let count = 0;
        for await (const _ of named.find("order", { status: "open" })) count++;
        assert.equal(count, MATCHES);
      }
    };
  });
}

const metrics = { mean: { unit: "ms", better: "less" } } as const;

/** The benchmarks of tables, queries and steps. */
export const TABLES: readonly Bench[] = [
  {
    name: "named.append",
    question: "Does an append to a table take longer when the table is large?",
    metrics,
    ours: append(ROWS, 1),
    peers: { "100 rows": append(100, 2 * ROUNDS) },
  },
  {
    name: "named.find",
    question: "Does a query with 100 matches take longer among more agents?",
    metrics,
    ours: find(AGENTS),
    peers: { "few agents": find(FEW_AGENTS) },
  },
  {
    name: "named.step",
    question: "How long does a durable step take, compared with a durable call?",
    metrics,
    ours: timed(async (named) => async (round) => {
      assert.equal(await named.get("history", "a").steps(ROUND), (round + 1) * ROUND);
    }),
    peers: {
      "a durable call": timed(async (named) => async (round) => {
        for (let i = 1; i <= ROUND; i++)
          assert.equal(await named.get("history", "a").add(), round * ROUND + i);
      }),
    },
  },
];
