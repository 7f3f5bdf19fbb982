// The restart in docs/services.md: its restarts.yaml and its conversation, with a service that is dead until a script in place of Docker starts it.
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { symlinkSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { until } from "../support/mesh.ts";
import { projectWith, ROOT } from "../support/project.ts";
import { consoleOf, fileOf, shape } from "../support/snippets.ts";
import { recordingWebhook, standInDocker } from "../support/supervised-fleet.ts";
import { placed, Terminal } from "../support/terminal.ts";

/** Listens on another loopback address, so that no other test takes the port once it is closed. */
async function listen(server: Server): Promise<string> {
  const host = `127.${randomInt(1, 255)}.${randomInt(255)}.1`;
  await once(server.listen(0, host), "listening");
  onTestFinished(() => void server.close());
  return `${host}:${(server.address() as AddressInfo).port}`;
}

test("the dead service of the guide's fleet is restarted, reported and listed", async () => {
  const [auth, billing] = [1, 2].map(() => createServer((_, response) => response.end()));
  const [webhook, billingAt] = [await recordingWebhook(), await listen(billing)];
  billing.close();
  const [host, port] = billingAt.split(":");
  const docker = await standInDocker(() => once(billing.listen(Number(port), host), "listening"));
  const places = {
    "127.0.0.1:3067": await listen(auth),
    "127.0.0.1:3068": billingAt,
    "https://hooks.example/T0/B0": webhook.url,
    "      members:": "      startup: 5s\n      members:",
  };
  const config = placed(fileOf("docs/services.md", "restarts.yaml").text, places);
  expect(config).not.toContain("https:");
  const clone = join(projectWith({ "clone/restarts.yaml": config }).directory, "clone");
  symlinkSync(join(ROOT, "runtime"), join(clone, "runtime"));
  const [node, script] = docker.restart;
  writeFileSync(join(clone, "docker"), `#!/bin/sh\nexec "${node}" "${script}" "$@"\n`, {
    mode: 0o755,
  });

  const { typed, shown } = consoleOf("docs/services.md", "$ node runtime start --config");
  const [start, question] = typed;
  await using terminal = new Terminal(clone, {}, { MESH_WORKERS: "1", MESH_HEARTBEAT: "5s" });
  terminal.type(`PATH="${clone}:$PATH" ${start}`);
  for (const line of shown.slice(0, 2)) await terminal.says(shape(line));
  terminal.type(question);
  for (const line of shown.slice(2)) await terminal.says(shape(line));
  await until("the webhook has both", () => webhook.alerts().length === 2, 60_000);
}, 180_000);
