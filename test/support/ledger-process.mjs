// One life of a process that runs the ledger of `stored-ledger.mjs`. It prints what it learns, a line each, and is then killed or stops.
import { writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { createMesh } from "../../dist/index.js";
import { Teller, WAYS } from "./stored-ledger.mjs";

const { options, tree, onlyServes, ...plan } = JSON.parse(process.argv[2]);
const say = (...line) => writeSync(1, `${JSON.stringify(line)}\n`);
const mesh = await createMesh({
  agent: new URL("../agents/ledger-agents.mjs", import.meta.url),
  kinds: new URL("../agents/wallet-kinds.mjs", import.meta.url),
  ...{ tree, workers: 2, checkpointMs: 100, watchdogMs: 60_000, log: "silent" },
  // The kills are not the fault of any message.
  maxDeliveries: 100,
  ...options,
});
const teller = new Teller(mesh, tree, Math.random, say);
process.once("SIGTERM", () => mesh.stop({ deadlineMs: 30_000 }).then(() => process.exit(0)));
if (!onlyServes) await drive(plan);

async function drive({ stateBytes, killsWorkers, backUpTo, end, ms }) {
  say("books", await teller.readSettledBooks());
  await teller.grow(stateBytes);

  let isOver = false;
  async function repeat(step) {
    while (!isOver) await step();
  }
  repeat(async () => {
    if (mesh.status().messages.inFlight < 500) for (const way of WAYS) teller.pay(way);
    await sleep(5);
  });
  repeat(() => teller.drawNumber().then(() => sleep(1)));
  // A cascade that a stop cuts off would keep the tree from changing.
  // It is refused at once during a backup, and without the pause this loop would keep that from ending.
  if (end === "kill")
    repeat(() => teller.cascade(Math.random() < 0.5 ? 0 : 100).then(() => sleep(1)));
  if (killsWorkers)
    repeat(async () => {
      await sleep(100 + Math.random() * 300);
      if (!isOver) await mesh.kill(teller.pick(["worker-1", "worker-2"]));
    });
  await sleep(ms);
  if (backUpTo !== undefined) say("backup", (await mesh.backup({ to: backUpTo })).backup.path);
  if (end === "kill") process.kill(process.pid, "SIGKILL");
  isOver = true;
  await mesh.stop({ deadlineMs: 1 });
  process.exit(0);
}
