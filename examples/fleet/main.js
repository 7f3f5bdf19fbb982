// Starts a mock for each service in mesh.yaml, and then a mesh with its prompt. See docs/services.md.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parse } from "yaml";
import { isOneStuck, killService, startService } from "./services.js";

const config = fileURLToPath(new URL("./mesh.yaml", import.meta.url));
const settings = parse(readFileSync(config, "utf8"));
const { members } = settings["remote-kinds"].service.http;
const names = Object.keys(members);
const start = (name) => startService(name, members[name].url ?? members[name], names.indexOf(name));
for (const name of names) await start(name);

// This server stands in for a chat's webhook, and for Docker's daemon.
const { origin, hostname, port } = new URL(settings.alerts[0].url);
createServer(async (request, response) => {
  const name = request.url.replace("/restart/", "");
  if (names.includes(name)) {
    killService(name);
    await start(name);
  } else console.log((await text(request)).replaceAll(/^/gm, "[webhook] "));
  response.end();
}).listen(Number(port), hostname);

const program = fileURLToPath(new URL("../runtime/index.js", import.meta.resolve("mesh-30k")));
const data = mkdtempSync(join(tmpdir(), "fleet-"));
// The mocks are on this machine, where a proxy could not reach them.
const env = { ...process.env, no_proxy: "*", MOCKS_URL: origin };
// The restart command runs in the mesh's working directory.
const cwd = fileURLToPath(new URL(".", import.meta.url));
const run = (words, stdio) =>
  spawn(process.execPath, [program, ...words, "--data", data], { cwd, env, stdio });

// For your own fleet, this one command is all: mesh-30k start --config mesh.yaml
const mesh = run(["start", "--config", config], "inherit");
let task;
// Ctrl-C reaches the mesh too, and its end ends this program.
process.on("SIGINT", () => {});
process.on("SIGTERM", () => mesh.kill());
mesh.once("exit", (code) => {
  task?.kill();
  rmSync(data, { recursive: true, force: true });
  process.exit(code ?? 1);
});

// The mesh notices this death, runs the member's restart command, and reports both.
setTimeout(() => killService("checkout"), 5000);

// Gives the fleet a task to get stuck on, as soon as the mesh runs.
const work = ["classify", "--to", "service:*", "--requires", "inference", "--timeout", "1h"];
for (let attempt = 0; attempt < 60 && !isOneStuck(); attempt++) {
  await sleep(1000);
  task = run(["delegate", ...work], "ignore");
  await once(task, "exit");
}
