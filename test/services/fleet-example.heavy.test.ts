// The guide's conversation, with examples/fleet.
import { randomInt } from "node:crypto";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "vitest";
import { temporaryDirectory } from "../support/named.ts";
import { ROOT } from "../support/project.ts";
import { consoleOf, shape } from "../support/snippets.ts";
import { placed, Terminal } from "../support/terminal.ts";

test("the example's dead and stuck services are found, avoided and relieved of their task", async () => {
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
  terminal.type(...sentences);
  for (const line of shown) await terminal.says(shape(line));
}, 180_000);
