/** Other systems of stored actors as contestants. Their programs are in `peers/`. */
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { packageUrl } from "../../platform/package-files.ts";
import { freePort } from "../harness/nats-server.ts";
import { moduleUrl } from "../harness/threads.ts";
import {
  type Client,
  JsonClient,
  postClient,
  type Start,
  type System,
  whenStarted,
} from "./contestant.ts";

const INSTALL_LIMIT_MS = 600_000;

/** The peers, by their names in the report. The first one that is used installs all in a directory below `parent`. */
export function peersIn(parent: string): Record<string, System> {
  const directory = resolve(parent, "mesh-30k-peers");
  let isInstalled = false;
  function installed(load: (directory: string) => Start | Promise<Start>): System {
    return async () => {
      if (!isInstalled) install(directory);
      isInstalled = true;
      return load(directory);
    };
  }
  return { workerd: installed(workerd), Rivet: installed(rivet), Restate: installed(restate) };
}

/** Without install scripts, one of which would report the download. The binaries come in packages of their own. */
function install(directory: string): void {
  cpSync(fileURLToPath(packageUrl("bench/stored-actors/peers")), directory, { recursive: true });
  cpSync(fileURLToPath(moduleUrl("stored-actors/unit")), join(directory, "unit.js"));
  const flags = ["--ignore-scripts", "--engine-strict", "--no-audit", "--no-fund"];
  execFileSync("npm", ["install", ...flags], { cwd: directory, timeout: INSTALL_LIMIT_MS });
}

function workerd(directory: string): Start {
  const binary: string = createRequire(join(directory, "package.json"))("workerd").default;
  return async (servers) => {
    const port = await freePort();
    const objects = join(servers.directory, "objects");
    mkdirSync(objects);
    await servers.start([
      binary,
      "serve",
      join(directory, "workerd.capnp"),
      `--socket-addr=http=127.0.0.1:${port}`,
      `--directory-path=disk=${objects}`,
    ]);
    return postClient(port, (kind, key) => `/${kind}/${key}`);
  };
}

async function rivet(directory: string): Promise<Start> {
  process.env.RIVET_LOG_LEVEL = "silent";
  const { connect }: { connect(endpoint: string): Client } = await import(
    pathToFileURL(join(directory, "rivet-client.js")).href
  );
  return async (servers) => {
    const port = await freePort();
    await servers.start([process.execPath, join(directory, "rivet.js")], {
      RIVET_RUN_ENGINE: "1",
      RIVET_RUN_ENGINE_HOST: "127.0.0.1",
      RIVET_RUN_ENGINE_PORT: String(port),
      RIVET__TELEMETRY__ENABLED: "false",
      RIVETKIT_STORAGE_PATH: servers.directory,
      RIVET_LOG_LEVEL: "error",
      HOME: servers.directory,
    });
    return connect(`http://127.0.0.1:${port}`);
  };
}

function restate(directory: string): Start {
  // The binary itself: the package's command would add a Node process to Restate's memory.
  const binary = createRequire(join(directory, "package.json")).resolve(
    `@restatedev/restate-server-${process.platform}-${process.arch}/bin/restate-server`,
  );
  return async (servers) => {
    const ports = new Set<number>();
    while (ports.size < 4) ports.add(await freePort());
    const [service, ingress, admin, node] = ports;
    await servers.start([process.execPath, join(directory, "restate.js"), String(service)], {
      RESTATE_LOGGING: "ERROR",
    });
    await servers.start([binary, "--base-dir", servers.directory], {
      RESTATE_DISABLE_TELEMETRY: "true",
      RESTATE_LOG_FILTER: "error",
      RESTATE_LISTEN_MODE: "tcp",
      RESTATE_BIND_IP: "127.0.0.1",
      RESTATE_BIND_PORT: String(node),
      RESTATE_ADVERTISED_HOST: "127.0.0.1",
      RESTATE_INGRESS__BIND_ADDRESS: `127.0.0.1:${ingress}`,
      RESTATE_ADMIN__BIND_ADDRESS: `127.0.0.1:${admin}`,
      RESTATE_ADMIN__DISABLE_WEB_UI: "true",
    });
    await using adminClient = new JsonClient(admin);
    const deployment = JSON.stringify({ uri: `http://127.0.0.1:${service}` });
    await whenStarted(() => adminClient.post("/deployments", deployment));
    return postClient(ingress, (kind, key) => `/${kind}/${key}/step`);
  };
}
