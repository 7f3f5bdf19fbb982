// The guide's conversation, with examples/fleet.
import { spawnSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { readRemoteKinds } from "../../runtime/config/remote-kinds.ts";
import { temporaryDirectory } from "../support/named.ts";
import { ROOT } from "../support/project.ts";
import { consoleOf, shape } from "../support/snippets.ts";
import { placed, Terminal } from "../support/terminal.ts";

test("the example's dead and stuck services are found, restarted, avoided and relieved of their task", async () => {
  const cwd = temporaryDirectory();
  cpSync(join(ROOT, "examples/fleet"), join(cwd, "examples/fleet"), { recursive: true });
  writeFileSync(join(cwd, "package.json"), '{ "type": "module" }');
  mkdirSync(join(cwd, "node_modules"));
  symlinkSync(ROOT, join(cwd, "node_modules/mesh-30k"));
  symlinkSync(join(ROOT, "node_modules/yaml"), join(cwd, "node_modules/yaml"));
  // Another loopback address, where the example's ports are free.
  const config = join(cwd, "examples/fleet/mesh.yaml");
  const places = { "127.0.0.1": `127.${randomInt(1, 255)}.${randomInt(255)}.1` };
  writeFileSync(config, placed(readFileSync(config, "utf8"), places));

  const { typed, shown } = consoleOf("docs/services.md", "$ node examples/fleet/main.js");
  const [start, ...sentences] = typed;
  const env = { MESH_WORKERS: "1", MESH_HEARTBEAT: "5s", TMPDIR: cwd };
  await using terminal = new Terminal(cwd, {}, env);
  terminal.type(start);
  await terminal.says(shape(shown[0]));
  const asking = setInterval(() => terminal.type("status service:* --json"), 1000);
  await terminal.says(/has had a task/).finally(() => clearInterval(asking));
  await terminal.says(/RESOLVED: service:checkout/);
  terminal.type(...sentences);
  for (const line of shown) await terminal.says(shape(line));
}, 180_000);

test("the guide's command turns a Compose project into members, and names the containers without a port", () => {
  const port = (target, published, more = {}) => ({
    mode: "ingress",
    target,
    published,
    protocol: "tcp",
    ...more,
  });
  const services = {
    web: { ports: [port(53, "53", { protocol: "udp" }), port(80, "8080-8081")] },
    db: { ports: [port(5432, "15432", { host_ip: "::1" })] },
    git: { ports: [port(22, "2222"), port(3000, "3000")] },
    worker: {},
    cache: { ports: [port(6379, undefined)] },
  };
  const { typed, shown } = consoleOf("docs/services.md", "$ docker compose config");
  const script = /node (\S+)/.exec(typed[0])[1];
  const input = JSON.stringify({ name: "home", services });
  const { stdout, stderr } = spawnSync(process.execPath, [script], {
    cwd: ROOT,
    input,
    encoding: "utf8",
  });
  expect(stderr.trim()).toBe(shown[0]);
  expect(readRemoteKinds({ remoteKinds: parse(stdout)["remote-kinds"] })[0].http).toEqual({
    members: { web: "http://127.0.0.1:8080", db: "tcp://[::1]:15432", git: "tcp://127.0.0.1:2222" },
  });
  const { restart } = parse(stdout.replace("# restart", "restart"))["remote-kinds"].service.http;
  expect(restart).toEqual(["docker", "compose", "--project-name", "home", "restart", "{key}"]);
});
