// The starter on an imitated hosting platform, with only a database's URL.
import assert from "node:assert/strict";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { namedTopology } from "../../runtime/config/named-topology.ts";
import { HostedTraffic } from "../support/hosted-traffic.ts";
import { HostingPlatform, PATIENCE_MS } from "../support/hosting-platform.ts";
import { pause, randomOf, until } from "../support/mesh.ts";
import { PostgresServer } from "../support/postgres-server.ts";
import { returnDatabase, returnDisks } from "./database-restores.ts";
import { count, type Proof } from "./proof.ts";

const EVENTS = ["deploy", "kill", "scale to zero", "kill all", "database restart"];

/** Applies the events under load, each with new random options, and rejects at the first violation. */
export async function host(
  postgres,
  events,
  seed: number,
  { tell = (_line) => {}, fixedOptions = {} } = {},
) {
  const random = randomOf(seed);
  const pick = (items) => items[Math.floor(random() * items.length)];
  const anyOptions = () => ({
    maxActive: pick([64, 400, 30_000, 60_000]),
    workers: pick([1, 2]),
    checkpointMs: pick([200, 1_000]),
    maxPayloadBytes: pick([65_536, 131_072]),
    ...fixedOptions,
  });
  await using platform = new HostingPlatform(postgres);
  await platform.start({ ...fixedOptions, maxActive: undefined });
  using traffic = new HostedTraffic(platform, randomOf(seed + 1));

  async function recovered(): Promise<void> {
    for (const instance of platform.serving) {
      const isServing = async () => {
        const { nodes, unhosted, outage, connected, copied } = await instance.ask("nodes");
        const isWhole = nodes.length === platform.serving.length && unhosted === 0;
        return isWhole && connected && copied && !outage && instance.ask("find").catch(() => false);
      };
      await until("recovery", isServing, PATIENCE_MS);
    }
  }

  async function restart(signal: string, options): Promise<void> {
    await platform.stopAll(signal);
    const started = await Promise.all(
      Array.from({ length: pick([1, 2]) }, () => platform.start(options)),
    );
    const { named } = createTopology(namedTopology(options.maxActive));
    for (const { facts, output } of started)
      assert.equal(facts.rows, named, `maxActive has not changed: ${output}`);
  }

  const apply = {
    async deploy(options) {
      for (const old of [...platform.serving]) {
        await platform.start(options);
        await pause(2_000 * random());
        await platform.stop(old);
      }
    },
    async kill(options) {
      await platform.start(options);
      await pause(2_000 * random());
      await traffic.during(() => platform.stop(pick(platform.serving), "SIGKILL").then(recovered));
    },
    "scale to zero": (options) => restart("SIGTERM", options),
    "kill all": (options) => traffic.during(() => restart("SIGKILL", options)),
    "database restart": () =>
      traffic.during(async () => {
        await postgres.kill();
        await pause(4_000 * random());
        await postgres.run();
        await recovered();
      }),
  };
  await traffic.visit();
  for (const event of events) {
    const options = anyOptions();
    tell(
      `${event} of ${platform.serving.length} after ${traffic.counts.calls} calls: ${JSON.stringify(options)}`,
    );
    await apply[event](options);
    await traffic.visit();
  }
  await traffic.audit();
  return traffic.counts;
}

/** The proof's row for the returns of the database to an earlier moment. */
async function restores(random: () => number, tell: (line: string) => void) {
  const fault =
    "the database returned to a dump while one and two nodes are stopped, and to a base backup while they run";
  const postgres = await PostgresServer.start();
  try {
    let ledgers = 0;
    for (const how of ["dump", "base backup"] as const)
      for (const nodes of [1, 2]) {
        tell(`${how}, with ${count(nodes, "running")}`);
        ledgers += await returnDatabase(postgres, how, nodes, random);
      }
    const outcome =
      "each added up, and equalled that of a new node on the backup; running nodes exited with 1";
    return { fault, count: count(ledgers, "ledgers, on old and new disks"), outcome, holds: true };
  } catch (error) {
    return { fault, count: "not counted", outcome: error.message, holds: false };
  } finally {
    await postgres.stop();
  }
}

/** The proof's row for the returns of the disks to an earlier moment. */
async function earlierDisks(random: () => number, tell: (line: string) => void) {
  const fault =
    "one and two nodes stopped or killed, and started from copies of their disks that were taken while they ran";
  const postgres = await PostgresServer.start();
  try {
    let payments = 0;
    for (const signal of ["SIGTERM", "SIGKILL"] as const)
      for (const nodes of [1, 2]) {
        tell(`earlier disks after ${signal}, with ${count(nodes, "running")}`);
        payments += await returnDisks(postgres, signal, nodes, random);
      }
    const outcome =
      "each ledger had every payment once, and equalled that of a node without a disk";
    return { fault, count: count(payments, "payments"), outcome, holds: true };
  } catch (error) {
    return { fault, count: "not counted", outcome: error.message, holds: false };
  } finally {
    await postgres.stop();
  }
}

export const hosting: Proof = {
  name: "hosting",
  question:
    "With only PostgreSQL, and a new disk for each instance, does the starter lose nothing?",
  async run({ full, seed, tell }) {
    const random = randomOf(seed);
    const events = Array.from({ length: full ? 50 : 10 }, (_, i) => [
      random(),
      EVENTS[i % EVENTS.length],
    ])
      .sort(([a], [b]) => a - b)
      .map(([, event]) => event);
    const fault = `${events.length} overlapping deploys, kills, scalings to zero and database restarts, with changing options`;
    const returns = [await restores(random, tell), await earlierDisks(random, tell)];
    const postgres = await PostgresServer.start();
    try {
      const { calls, runs, schedules, letters } = await host(postgres, events, seed, { tell });
      const counts = [
        count(calls, "calls"),
        count(runs, "runs"),
        count(schedules, "scheduled calls"),
        count(letters, "dead letters"),
      ];
      const outcome =
        "0 lost, 0 twice; none failed or was overtaken in a deploy; the device and the inbox stayed";
      return [{ fault, count: counts.join(", "), outcome, holds: true }, ...returns];
    } catch (error) {
      return [{ fault, count: "not counted", outcome: error.message, holds: false }, ...returns];
    } finally {
      await postgres.stop();
    }
  },
};
