/*
 *   136 healthy HTTP servers in this process ◀── a probe each 5 s ── `start --config`, or a bare loop on node:http
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { loaderFlags, packageUrl } from "../../platform/package-files.ts";
import { type Bench, type Contestant, parameter } from "../harness/harness.ts";
import { usageOf } from "../harness/process-usage.ts";
import { withDirectory } from "./directory.ts";

/** Also in a smoke run, whose short window would otherwise see no probe. */
const SERVICES = 136;
/** The heap needs a few minutes to reach its usual size. */
const SETTLE_MS = parameter("watch-services settle ms", { smoke: 100, full: 180_000 });
/** The kernel counts CPU time in steps of 10 ms, so even a smoke run needs two whole rounds of probes. */
const WINDOW_MS = parameter("watch-services window ms", { smoke: 10_000, full: 60_000 });
const FIRST_PROBES_MS = 60_000;
const BIN = fileURLToPath(packageUrl("runtime/index.js"));

/** Returns the arguments of a Node process that watches these URLs. */
type Watcher = (urls: readonly string[], directory: string) => string[];

const mesh: Watcher = (urls, directory) => {
  const members = Object.fromEntries(urls.map((url, i) => [`s${i}`, url]));
  const config = { "remote-kinds": { service: { http: { members } } } };
  // JSON is valid YAML.
  writeFileSync(join(directory, "mesh.yaml"), JSON.stringify(config));
  const flags = "start --config mesh.yaml --data data --http 127.0.0.1:0".split(" ");
  return [...loaderFlags(), BIN, ...flags];
};

const bareLoop: Watcher = (urls) => [
  "-e",
  `const probe = (url) => http.get(url, { agent: false }, (response) => response.resume());
   const probeAll = () => ${JSON.stringify(urls)}.forEach(probe);
   probeAll();
   setInterval(probeAll, 5000);`,
];

function watchWith(watcher: Watcher): Contestant {
  return (measured) =>
    withDirectory(async (directory) => {
      const probed = new Set<number>();
      const servers = Array.from({ length: SERVICES }, (_, i) =>
        createServer((_request, response) => {
          probed.add(i);
          response.end("ok");
        }).listen(0, "127.0.0.1"),
      );
      await Promise.all(servers.map((server) => once(server, "listening")));
      const urls = servers.map(
        (each) => `http://127.0.0.1:${(each.address() as AddressInfo).port}`,
      );
      const child = spawn(process.execPath, watcher(urls, directory), {
        cwd: directory,
        stdio: ["pipe", "ignore", "ignore"],
      });
      const exited = once(child, "exit");
      try {
        for (let ms = 0; probed.size < SERVICES && ms < FIRST_PROBES_MS; ms += 100)
          await sleep(100);
        assert.equal(probed.size, SERVICES);
        await sleep(SETTLE_MS);
        const before = usageOf(child.pid);
        await sleep(WINDOW_MS);
        const after = usageOf(child.pid);
        measured("cpu", (100 * (after.coreMs - before.coreMs)) / WINDOW_MS);
        measured("peak", after.peakBytes / 2 ** 20);
      } finally {
        child.kill("SIGKILL");
        await exited;
        for (const server of servers) server.close().closeAllConnections();
      }
    });
}

/** It needs Linux. */
export const watchServices: Bench = {
  name: "watch-services",
  question: "How much CPU and memory does it take to watch 136 healthy services?",
  metrics: {
    cpu: { unit: "%", better: "less" },
    peak: { unit: "MiB", better: "less", goal: 240 },
  },
  ours: watchWith(mesh),
  peers: { "a bare loop": watchWith(bareLoop) },
};
