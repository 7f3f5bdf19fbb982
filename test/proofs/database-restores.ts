// Returns the database or the disks of the hosted starter to an earlier moment, and compares the ledger with that of a new node.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { HostingPlatform, PATIENCE_MS } from "../support/hosting-platform.ts";
import { pause, until } from "../support/waiting.ts";

const OPTIONS = { maxActive: 400, workers: 1 };
const [PAYERS, PAYEES] = ["payer", "payee"].map((name) =>
  Array.from({ length: 10 }, (_, i) => `${name}-${i}`),
);
/** Payments before the backup, and after it. */
const PAYMENTS = 60;

/** Pays in several loops, so that a backup catches payments that have left their payer and not yet arrived. */
function startPaying(platform, random) {
  const pick = (items) => items[Math.floor(random() * items.length)];
  let [sent, answered, isOver] = [0, 0, false];
  const loops = Promise.all(
    Array.from({ length: 4 }, async () => {
      for (; !isOver; await pause(20)) {
        const args = [pick(PAYEES), 1 + Math.floor(100 * random()), ++sent];
        await pick(platform.serving).post(`payer/${pick(PAYERS)}/pay`, args);
        answered++;
      }
    }),
  );
  return {
    /** Resolves with the number of answered payments, once there are `more` of them. */
    async after(more: number) {
      const wanted = answered + more;
      await Promise.race([loops, until("payments", () => answered >= wanted, PATIENCE_MS)]);
      return answered;
    },
    async stop() {
      isOver = true;
      await loops;
    },
  };
}

/** All accounts, once the payments that were under way have arrived. Rejects if the money does not add up. */
async function ledgerOf(platform) {
  const read = (key, i) =>
    platform.serving[i % platform.serving.length].post(`${key.split("-")[0]}/${key}/read`, []);
  for (const endMs = performance.now() + PATIENCE_MS / 3; ; await pause(200)) {
    const accounts = await Promise.all([...PAYERS, ...PAYEES].map(read));
    const total = accounts.reduce((sum, { balance }) => sum + balance, 0);
    if (total === 0)
      return accounts.map(({ balance, ids }) => ({ balance, ids: ids.sort((a, b) => a - b) }));
    assert.ok(performance.now() < endMs, `the balances add up to ${total}, not 0`);
  }
}

/**
 * Restores a dump while the nodes are stopped, or a base backup while they run. Starts them on their old disks, and
 * after another restore on new ones. Resolves with the number of ledgers that were compared.
 */
export async function returnDatabase(postgres, how: "dump" | "base backup", nodes: number, random) {
  const database = `${how.replace(" ", "_")}_${nodes}`;
  postgres.sql(`CREATE DATABASE ${database}`);
  await using platform = new HostingPlatform(postgres, database);
  const old = [];
  while (old.length < nodes) old.push(await platform.start(OPTIONS));
  const paying = startPaying(platform, random);
  const before = await paying.after(PAYMENTS);
  const restore = how === "dump" ? postgres.dump(database) : postgres.baseBackup();
  const after = await paying.after(PAYMENTS);
  await paying.stop();
  // Payers leave memory and payees stay, which is the mix that a restore must not keep.
  await pause(1_000);
  if (how === "dump") await platform.stopAll();
  await restore();
  for (const instance of platform.serving.splice(0)) {
    const code = await Promise.race([instance.exited, sleep(PATIENCE_MS, "none", { ref: false })]);
    assert.equal(code, 1, `a node kept running on the restored database: ${instance.output}`);
  }

  async function ledgerOn(homes) {
    await Promise.all(homes.map((home) => platform.start(OPTIONS, {}, home)));
    const ledger = await ledgerOf(platform);
    await platform.stopAll();
    await restore();
    return ledger;
  }

  const onOldDisks = await ledgerOn(old.map(({ home }) => home));
  const onNewDisks = await ledgerOn(old.map(() => undefined));
  const expected = await ledgerOn([undefined]);
  const payments = expected.slice(0, PAYERS.length).flatMap(({ ids }) => ids).length;
  assert.ok(before <= payments && payments < after, `the backup has ${payments} payments`);
  assert.deepEqual(onOldDisks, expected, `${how}, ${nodes} on old disks: another ledger`);
  assert.deepEqual(onNewDisks, expected, `${how}, ${nodes} on new disks: another ledger`);
  return 2;
}

/**
 * Copies the disks of running nodes, ends the nodes later with `signal`, and starts them from those copies. Resolves with
 * the number of answered payments.
 */
export async function returnDisks(postgres, signal: "SIGTERM" | "SIGKILL", nodes: number, random) {
  const database = `disks_${signal.toLowerCase()}_${nodes}`;
  postgres.sql(`CREATE DATABASE ${database}`);
  await using platform = new HostingPlatform(postgres, database);
  while (platform.serving.length < nodes) await platform.start(OPTIONS);
  const paying = startPaying(platform, random);
  await paying.after(PAYMENTS);
  const copies = platform.serving.map((instance) => platform.snapshot(instance));
  await paying.after(PAYMENTS);
  await paying.stop();
  const answered = await paying.after(0);
  await platform.stopAll(signal);
  const restore = postgres.dump(database);

  async function ledgerOn(homes) {
    await Promise.all(homes.map((home) => platform.start(OPTIONS, {}, home)));
    const ledger = await ledgerOf(platform);
    await platform.stopAll();
    return ledger;
  }

  const onCopies = await ledgerOn(copies);
  restore();
  const expected = await ledgerOn([undefined]);
  const payments = expected.slice(0, PAYERS.length).flatMap(({ ids }) => ids).length;
  assert.equal(payments, answered, `the database has ${payments} of ${answered} payments`);
  assert.deepEqual(onCopies, expected, `${signal}, ${nodes} on earlier disks: another ledger`);
  return answered;
}
