import assert from "node:assert/strict";
import { hashOf } from "../../actors/thread/names.ts";
import { createMesh, type MeshWithKinds } from "../../index.ts";
import type { NamedClient } from "../../named/client.ts";
import { kindIndexOf } from "../../named/queries/fields.ts";
import { createRecord } from "../../named/state/record.ts";
import { StateCodec } from "../../named/state/state-codec.ts";
import type { StoredAgent } from "../../named/stores/store.ts";
import { withDirectory } from "../capacity/directory.ts";
import { type Bench, type Contestant, median, parameter } from "../harness/harness.ts";
import { moduleUrl } from "../harness/threads.ts";
import { order } from "./table-kinds.ts";

const ROWS = parameter("named.append rows", { smoke: 1_000, full: 1_000_000 });
const AGENTS = parameter("named.find agents", { smoke: 1_000, full: 1_000_000 });
const FEW_AGENTS = parameter("named.find few agents", { smoke: 200, full: 10_000 });
const LISTS = parameter("named.list-calls lists", { smoke: 20, full: 1_000 });
const ROUNDS = parameter("named.step rounds, also of append, find and the lists", {
  smoke: 1,
  full: 10,
});
/** Appends, queries or steps in one round. */
const ROUND = 100;
const MATCHES = 100;
const BATCH = 10_000;

type Round = (round: number) => Promise<void>;

/** Times the rounds that `prepare` returns, after as many for warming up, on a mesh with a `dataDir`. */
function timed(prepare: (mesh: MeshWithKinds) => Promise<Round>): Contestant {
  return (measured) =>
    withMesh(async (mesh) => {
      const run = await prepare(mesh);
      for (let round = 0; round < ROUNDS; round++) await run(round);
      const beganMs = performance.now();
      for (let round = ROUNDS; round < 2 * ROUNDS; round++) await run(round);
      measured("mean", (performance.now() - beganMs) / (ROUNDS * ROUND));
    });
}

function withMesh(use: (mesh: MeshWithKinds) => Promise<void>): Promise<void> {
  return withDirectory(async (dataDir) => {
    const kinds = moduleUrl("named/table-kinds");
    const mesh = await createMesh({ kinds, dataDir, log: "silent" });
    await use(mesh).finally(() => mesh.stop());
  });
}

/** With several `tables`, each round has a new one, so that a small table stays small. */
function append(rows: number, tables: number): Contestant {
  return timed(async (mesh) => {
    for (let i = 0; i < tables; i++)
      for (let left = rows; left > 0; left -= BATCH) {
        await mesh.get("history", `${i}`).append(Math.min(BATCH, left));
        await mesh.named.flush();
      }
    return async (round) => {
      const history = mesh.get("history", `${round % tables}`);
      for (let i = 0; i < ROUND; i++) await history.append(1);
      assert.equal(await history.lastKey(), rows + ROUND * (1 + Math.floor(round / tables)));
    };
  });
}

/** The agents go straight into the store, with the matches spread evenly. */
async function storeOrders(mesh: MeshWithKinds, agents: number): Promise<void> {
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
  for (let from = 0; from < agents; from += BATCH)
    await (mesh.named as NamedClient).store.save(
      Array.from({ length: Math.min(BATCH, agents - from) }, (_, i) => orderOf(from + i)),
    );
}

function find(agents: number): Contestant {
  return timed(async (mesh) => {
    await storeOrders(mesh, agents);
    return async () => {
      for (let i = 0; i < ROUND; i++) {
        let count = 0;
        for await (const _ of mesh.find("order", { status: "open" })) count++;
        assert.equal(count, MATCHES);
      }
    };
  });
}

/** Each round closes the orders of a list one by one, which opens gaps at its limit, and opens them again. */
function listChange(agents: number): Contestant {
  return timed(async (mesh) => {
    await storeOrders(mesh, agents);
    const limit = ROUND / 2;
    const list = await mesh.watchFind("order", { status: "open" }, { limit });
    const keys = list.value.map(({ key }) => key);
    let check = (): void => {};
    list.subscribe(() => check());
    return async () => {
      for (const status of ["paid", "open"])
        for (const key of keys) {
          const shown = new Promise<void>((resolve) => {
            check = () => {
              const isListed = list.value.some((match) => match.key === key);
              if (list.value.length === limit && isListed === (status === "open")) resolve();
            };
          });
          await Promise.all([mesh.get("order", key).set(status), shown]);
        }
    };
  });
}

/** Both kinds take turns in one mesh, so that the machine's moods hit them alike. */
const callsBesideLists: Contestant = (measured) =>
  withMesh(async (mesh) => {
    const lists = [];
    for (let i = 0; i < LISTS; i++)
      lists.push(await mesh.watchFind("listed", { owner: `user ${i}` }, { orderBy: "updates" }));
    const time = async (kind: string): Promise<number> => {
      const beganMs = performance.now();
      const touch = async (_: unknown, i: number): Promise<void> => {
        for (let call = 0; call < 8; call++) await mesh.get(kind, `${i}`).touch();
      };
      await Promise.all(Array.from({ length: 128 }, touch));
      return performance.now() - beganMs;
    };
    const ratios = [];
    for (let round = 0; round < 10 * ROUNDS; round++) {
      const kinds = round % 2 ? ["listed", "unlisted"] : ["unlisted", "listed"];
      const ratio = (await time(kinds[0])) / (await time(kinds[1]));
      ratios.push(round % 2 ? ratio : 1 / ratio);
    }
    assert.ok(lists.every(({ value, status }) => value.length === 0 && status === "live"));
    measured("slowdown", 100 * (median(ratios.slice(2 * ROUNDS)) - 1));
  });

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
    name: "named.list-calls",
    question: "How much do open lists slow the calls that match none of them?",
    metrics: { slowdown: { unit: "%", better: "less", goal: 5 } },
    ours: callsBesideLists,
    peers: {},
  },
  {
    name: "named.list-change",
    question: "Does a change take longer to reach its list among more agents?",
    metrics,
    ours: listChange(AGENTS),
    peers: { "few agents": listChange(FEW_AGENTS) },
  },
  {
    name: "named.step",
    question: "How long does a durable step take, compared with a durable call?",
    metrics,
    ours: timed(async (mesh) => async (round) => {
      assert.equal(await mesh.get("history", "a").steps(ROUND), (round + 1) * ROUND);
    }),
    peers: {
      "a durable call": timed(async (mesh) => async (round) => {
        for (let i = 1; i <= ROUND; i++)
          assert.equal(await mesh.get("history", "a").add(), round * ROUND + i);
      }),
    },
  },
];
