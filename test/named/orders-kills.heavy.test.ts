// examples/orders in real processes with a data directory, through timeouts, outages of the provider and SIGKILL.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { payments } from "../../examples/orders/payments.js";
import { randomOf } from "../support/mesh.ts";
import { projectWith, ROOT } from "../support/project.ts";

const ORDERS = 40;
const KILLS = 8;

const FILES = {
  "payments.js": `
    const send = (method) => async ({ signal, ...request }) => {
      const response = await fetch(process.env.PROVIDER + method, { method: "POST", body: JSON.stringify(request), signal });
      if (!response.ok) throw new Error("the provider is down");
      return response.json();
    };
    export const payments = { charge: send("charge"), refund: send("refund") };`,
  "main.js": `
    import { setTimeout as sleep } from "node:timers/promises";
    import { createMesh } from "mesh-30k";
    const kinds = new URL("./kinds.js", import.meta.url);
    const mesh = await createMesh({ kinds, dataDir: "data", workers: 2, watchdogMs: 60_000, log: "silent" });
    const persist = (call) => call().catch((error) => (error.code === "MESH_TIMEOUT" ? persist(call) : error.code));
    const stock = mesh.get("stock", "desk");
    await mesh.get("stock", "desk", { idempotencyKey: "delivery" }).add(100);
    const histories = await Promise.all(Array.from({ length: ${ORDERS} }, async (_, i) => {
      const get = (idempotencyKey, options = { timeoutMs: 40 }) => mesh.get("checkout", "o" + i, { idempotencyKey, ...options });
      await get("checkout", { oneWay: true }).run("desk", [100, 80_000, 80_000, 2e6][i % 4]);
      if (i % 5 === 0) await sleep(30).then(() => persist(() => get("cancel").cancel()));
      for (const order = mesh.get("order", "o" + i); ; await sleep(20)) {
        const history = await order.history();
        const status = history.at(-1) ?? "placed";
        if (status !== "placed" && status !== "awaiting approval") return history;
        if (status !== "placed" && i % 4 === 1) await persist(() => get("approve").approved());
      }
    }));
    while ((await mesh.named.runs.list({ status: "open" })).length > 0) await sleep(20);
    console.log(JSON.stringify({ histories, left: await stock.count(), runs: await mesh.named.runs.list() }));
    await mesh.stop();`,
};

test("each order is paid once or refunded", { timeout: 240_000 }, async () => {
  const random = randomOf(Number(process.env.SEED ?? 1));
  const source = readFileSync(join(ROOT, "examples/orders/kinds.js"), "utf8");
  const kinds = source.replace(/APPROVAL_MS = .*/, "APPROVAL_MS = 1500;");
  const { directory: cwd } = projectWith({ ...FILES, "kinds.js": kinds });
  let child: ReturnType<typeof spawn>;
  let [requests, kills] = [0, 0];
  const provider = createServer(async (request, response) => {
    const body = await json(request).catch(() => {});
    const fate = random();
    // It is down, or it books and then fails, or its answer is slow.
    const answer = body && fate > 0.2 ? await payments[request.url.slice(1)](body) : undefined;
    if (++requests % 9 === 0 && kills < KILLS && !child.killed)
      kills += Number(child.kill("SIGKILL"));
    response.statusCode = fate > 0.35 ? 200 : 503;
    setTimeout(() => response.end(JSON.stringify(answer ?? {})), random() * 150);
  }).listen(0, "127.0.0.1");
  onTestFinished(() => void provider.close().closeAllConnections());
  await once(provider, "listening");
  const env = { ...process.env, PROVIDER: `http://127.0.0.1:${provider.address().port}/` };

  let output = "";
  onTestFinished(() => void child.kill("SIGKILL"));
  do {
    output = "";
    const stdio = ["ignore", "pipe", "inherit"];
    child = spawn(process.execPath, ["--no-warnings", "main.js"], { cwd, env, stdio });
    child.stdout.on("data", (text) => (output += text));
    await once(child, "close");
  } while (child.killed);

  const { histories, left, runs } = JSON.parse(output);
  expect(kills).toBeGreaterThan(2);
  expect(runs.filter(({ status }) => status !== "cancelled")).toEqual([]);
  for (const [i, history] of histories.entries()) {
    const charges = [...payments.charges.values()].filter(({ order }) => order === `o${i}`);
    const paid = payments.refunded.has(`o${i}`) ? 0 : charges.length;
    expect(charges.length, `o${i}`).toBeLessThanOrEqual(1);
    expect([history.length <= 3, paid], `o${i}`).toEqual([
      true,
      Number(history.at(-1) === "shipped"),
    ]);
  }
  const endings = histories.map((history) => history.at(-1));
  expect(new Set(endings)).toEqual(new Set(["shipped", "refunded", "cancelled", "declined"]));
  expect(left).toBe(100 - endings.filter((ending) => ending === "shipped").length);
});
