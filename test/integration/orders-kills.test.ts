// examples/orders in real processes, which get SIGKILL at every step.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { projectWith, ROOT } from "../support/project.ts";

const FILES = {
  "kill.js": `
    import { appendFileSync, readFileSync } from "node:fs";
    export function killOnce(point) {
      if (readFileSync("kills", "utf8").split("\\n").includes(point)) return;
      appendFileSync("kills", point + "\\n");
      process.kill(process.pid, "SIGKILL");
    }`,
  // A provider whose records outlast the process.
  "payments.js": `
    import { appendFileSync } from "node:fs";
    import { killOnce } from "./kill.js";
    export const payments = {
      async transfer({ idempotencyKey, cents }) {
        const name = cents > 0 ? "charge" : "refund";
        killOnce(name + " sent");
        if (cents > 1_000_000) throw Object.assign(new Error("declined"), { code: "DECLINED" });
        appendFileSync("transfers", JSON.stringify([idempotencyKey, cents]) + "\\n");
        killOnce(name + " booked");
      },
    };`,
  // Gives the example a `defineKind` that kills between the end of each action and its commit.
  "killing-mesh.js": `
    import { defineKind as define } from "mesh-30k";
    import { killOnce } from "./kill.js";
    export { table } from "mesh-30k";
    const killed = ([name, action]) => [name, action.read ? action : async (ctx, ...args) => {
      const result = await action(ctx, ...args);
      killOnce(name === "add" ? "add " + args[0] : name);
      return result;
    }];
    export const defineKind = (kind) =>
      define({ ...kind, actions: Object.fromEntries(Object.entries(kind.actions).map(killed)) });`,
  "main.js": `
    import { setTimeout as sleep } from "node:timers/promises";
    import { createMesh } from "mesh-30k";
    import { killOnce } from "./kill.js";
    const { cents, history, left } = JSON.parse(process.argv[2]);
    const kinds = new URL("./kinds.js", import.meta.url);
    const mesh = await createMesh({ kinds, dataDir: "data", maxActive: 64, workers: 1, log: "silent" });
    const [order, stock] = [mesh.get("order", "o"), mesh.get("stock", "desk")];
    await mesh.get("stock", "desk", { idempotencyKey: "delivery" }).add(5);
    await order.place("desk", cents);
    const isIn = async (status) => !(await mesh.find("order", { status }).next()).done;
    while (!(await isIn(history.at(-1)))) {
      if (history.includes("shipped") && (await isIn("awaiting approval"))) await order.approve();
      await sleep(10);
    }
    // Stock is returned by a one-way call.
    while ((await stock.count()) < left) await sleep(10);
    killOnce("finished");
    console.log(JSON.stringify({ history: await order.history(), left: await stock.count() }));
    await mesh.stop();`,
  kills: "",
  transfers: "",
};

const COMMON_KILLS = ["add 5", "place", "reserve", "charge sent", "process", "finished"];

test.each([
  {
    name: "approved",
    cents: 80_000,
    history: ["placed", "awaiting approval", "shipped"],
    left: 4,
    booked: [80_000],
    kills: ["charge booked", "approve"],
  },
  {
    name: "never approved",
    cents: 80_000,
    history: ["placed", "awaiting approval", "expired", "refunded"],
    left: 5,
    booked: [80_000, -80_000],
    kills: ["charge booked", "expire", "refund sent", "refund booked", "refund", "add 1"],
  },
  {
    name: "declined",
    cents: 2_000_000,
    history: ["placed", "declined"],
    left: 5,
    booked: [],
    kills: ["add 1"],
  },
])("an order that is $name takes effect once", { timeout: 180_000 }, async (scenario) => {
  const { history, left, booked, kills } = scenario;
  const source = readFileSync(join(ROOT, "examples/orders/kinds.js"), "utf8").replace(
    "mesh-30k",
    "./killing-mesh.js",
  );
  const kinds = history.includes("expired")
    ? source.replace(/APPROVAL_MS = .*/, "APPROVAL_MS = 50;")
    : source;
  const { directory: cwd } = projectWith({ ...FILES, "kinds.js": kinds });
  const linesOf = (name) => readFileSync(join(cwd, name), "utf8").split("\n").slice(0, -1);

  let output = "";
  for (let isKilled = true; isKilled; ) {
    const child = spawn(process.execPath, ["--no-warnings", "main.js", JSON.stringify(scenario)], {
      cwd,
      stdio: ["ignore", "pipe", "inherit"],
    });
    onTestFinished(() => void child.kill("SIGKILL"));
    child.stdout.on("data", (text) => (output += text));
    const [, signal] = await once(child, "close");
    isKilled = signal === "SIGKILL" && !child.killed;
  }

  expect(JSON.parse(output)).toEqual({ history, left });
  expect(linesOf("kills").sort()).toEqual([...COMMON_KILLS, ...kills].sort());
  // Each transfer is repeated once, under the same key, for its lost answer; never after its step was stored.
  const transfers = linesOf("transfers").map((line) => JSON.parse(line));
  expect([...new Map(transfers).values()]).toEqual(booked);
  expect(transfers).toHaveLength(2 * booked.length);
});
