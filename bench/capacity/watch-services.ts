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
import { loaderFlags, packageUrl } from "../../base/platform/package-files.ts";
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

function startWith(remoteKinds: object, directory: string): string[] {
  // JSON is valid YAML.
  writeFileSync(join(directory, "mesh.yaml"), JSON.stringify({ "remote-kinds": remoteKinds }));
  const flags = "start --config mesh.yaml --data data --http 127.0.0.1:0".split(" ");
  return [...loaderFlags(), BIN, ...flags];
}

const mesh: Watcher = (urls, directory) => {
  const members = Object.fromEntries(urls.map((url, i) => [`s${i}`, url]));
  return startWith({ service: { http: { members } } }, directory);
};

const bareLoop: Watcher = (urls) => [
  "-e",
  `const probe = (url) => http.get(url, { agent: false }, (response) => response.resume());
   const probeAll = () => ${JSON.stringify(urls)}.forEach(probe);
   probeAll();
   setInterval(probeAll, 5000);`,
];

/** In % of one core, and MiB. */
interface Cost {
  readonly cpu: number;
  readonly peak: number;
}

/** Runs Node with these arguments, and measures it from {@link SETTLE_MS} after it has begun to watch. */
async function costOf(args: string[], cwd: string, isWatching: () => boolean): Promise<Cost> {
  const child = spawn(process.execPath, args, { cwd, stdio: ["pipe", "ignore", "ignore"] });
  const exited = once(child, "exit");
  try {
    for (let ms = 0; !isWatching() && ms < FIRST_PROBES_MS; ms += 100) await sleep(100);
    assert(isWatching(), "the watcher has not begun");
    await sleep(SETTLE_MS);
    const before = usageOf(child.pid);
    await sleep(WINDOW_MS);
    const after = usageOf(child.pid);
    return {
      cpu: (100 * (after.coreMs - before.coreMs)) / WINDOW_MS,
      peak: after.peakBytes / 2 ** 20,
    };
  } finally {
    child.kill("SIGKILL");
    await exited;
  }
}

function costOfServices(watcher: Watcher): Promise<Cost> {
  return withDirectory(async (directory) => {
    const probed = new Set<number>();
    const servers = Array.from({ length: SERVICES }, (_, i) =>
      createServer((_request, response) => {
        probed.add(i);
        response.end("ok");
      }).listen(0, "127.0.0.1"),
    );
    await Promise.all(servers.map((server) => once(server, "listening")));
    const urls = servers.map((each) => `http://127.0.0.1:${(each.address() as AddressInfo).port}`);
    try {
      return await costOf(watcher(urls, directory), directory, () => probed.size === SERVICES);
    } finally {
      for (const server of servers) server.close().closeAllConnections();
    }
  });
}

function watchWith(watcher: Watcher): Contestant {
  return async (measured) => {
    const { cpu, peak } = await costOfServices(watcher);
    measured("cpu", cpu);
    measured("peak", peak);
  };
}

/**
 * It needs Linux. `cpu` is the share of a core in the fourth minute, and `peak` the highest resident memory.
 */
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
