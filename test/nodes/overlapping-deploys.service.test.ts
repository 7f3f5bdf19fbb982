// Overlapping deploys on one machine, under the real pm2 and with systemd's notification.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { temporaryDirectory } from "../support/named.ts";
import { freePort } from "../support/nats-server.ts";

const pathOf = (relative) => fileURLToPath(new URL(relative, import.meta.url));
const KINDS = pathOf("../agents/bank-kinds.mjs");

test("after pm2 reload, the new process answers with the old one's states", async () => {
  const [cwd, port] = [temporaryDirectory(), await freePort()];
  writeFileSync(
    join(cwd, "app.mjs"),
    `import { createServer } from "node:http";
    import { createMesh, notifyReady } from "${pathOf("../../dist/index.js")}";
    const mesh = await createMesh({ kinds: "${KINDS}", dataDir: "data", workers: 1 });
    createServer(async (_, response) => response.end(JSON.stringify([await mesh.get("counter", "a").add(), process.pid])))
      .listen(${port}, "127.0.0.1", notifyReady);
    process.on("SIGINT", () => mesh.stop().then(() => process.exit()));`,
  );
  // These keep pm2 from asking its makers for the latest version.
  writeFileSync(join(cwd, "touch"), "");
  const env = {
    ...process.env,
    PM2_HOME: cwd,
    PM2_DISCRETE_MODE: "true",
    PM2_DISABLE_VERSION_CHECK: "true",
  };
  const pm2 = (...args) =>
    promisify(execFile)(pathOf("../../node_modules/.bin/pm2"), args, { cwd, env });
  onTestFinished(() => pm2("kill"));
  const add = () =>
    fetch(`http://127.0.0.1:${port}`, { headers: { connection: "close" } }).then((response) =>
      response.json(),
    );
  await pm2(
    "start",
    "app.mjs",
    "-i",
    "1",
    "--wait-ready",
    "--no-autorestart",
    "--kill-timeout",
    "15000",
  );
  const pids = new Set();
  for (const count of [1, 2]) {
    await expect
      .poll(() => add().then(([value, pid]) => pids.add(pid) && value), { timeout: 60_000 })
      .toBe(count);
    if (count === 1) await pm2("reload", "app");
  }
  expect(pids.size).toBe(2);
}, 180_000);

test("start waits for the data directory, and tells systemd when it is ready", async () => {
  const cwd = temporaryDirectory();
  const NOTIFY_SOCKET = join(cwd, "notify");
  const listen = `import socket
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM); s.bind("notify"); print(flush=True)
while True: print(s.recv(99).decode(), flush=True)`;
  const run = (program, args) => {
    const child = spawn(program, args, { cwd, env: { ...process.env, NOTIFY_SOCKET } });
    onTestFinished(() => void child.kill("SIGKILL"));
    const said = { text: "" };
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (text) => Object.assign(said, { text: said.text + text }));
    return Object.assign(child, { said });
  };
  const systemd = run("python3", ["-c", listen]);
  await once(systemd.stdout, "data");
  const readies = () => systemd.said.text.split("READY=1").length - 1;
  const start = () =>
    run(process.execPath, [
      pathOf("../../runtime/index.js"),
      "start",
      "--kinds",
      KINDS,
      "--no-repl",
      "--no-http",
      "--data",
      "d",
      "--data-wait",
      "2m",
    ]);
  const old = start();
  await expect.poll(readies, { timeout: 60_000 }).toBe(1);
  const next = start();
  await expect.poll(() => next.said.text, { timeout: 60_000 }).toContain("waiting");
  expect(readies()).toBe(1);
  old.kill("SIGTERM");
  await expect.poll(readies, { timeout: 60_000 }).toBe(2);
}, 180_000);
