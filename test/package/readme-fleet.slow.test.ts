// The README's fleet: its mesh.yaml and its conversation, with one live and one dead service.
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { symlinkSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { onTestFinished, test } from "vitest";
import { projectWith, ROOT } from "../support/project.ts";
import { consoleOf, fileOf, shape } from "../support/snippets.ts";
import { placed, Terminal } from "../support/terminal.ts";

/** Listens on another loopback address, so that no other test takes the port once it is closed. */
async function listen(server: Server): Promise<string> {
  const host = `127.${randomInt(1, 255)}.${randomInt(255)}.1`;
  await once(server.listen(0, host), "listening");
  onTestFinished(() => void server.close());
  return `${host}:${(server.address() as AddressInfo).port}`;
}

test("the prompt names the dead service of the README's fleet", async () => {
  const [auth, billing] = [createServer((_, response) => response.end()), createServer()];
  const places = { "127.0.0.1:3067": await listen(auth), "127.0.0.1:3068": await listen(billing) };
  billing.close();
  const config = placed(fileOf("README.md", "mesh.yaml").text, places);
  const clone = join(projectWith({ "clone/mesh.yaml": config }).directory, "clone");
  symlinkSync(join(ROOT, "runtime"), join(clone, "runtime"));

  const { typed, shown } = consoleOf("README.md", "$ node runtime start --config");
  const [start, question] = typed;
  await using terminal = new Terminal(clone, {}, { MESH_WORKERS: "1", MESH_HEARTBEAT: "5s" });
  terminal.type(start);
  await terminal.says(/service has 2 HTTP services/);
  // The answer changes once both services have been probed.
  const asking = setInterval(() => terminal.type(question, "no"), 1000);
  try {
    for (const line of shown) await terminal.says(shape(line));
  } finally {
    clearInterval(asking);
  }
}, 180_000);
