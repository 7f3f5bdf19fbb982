/** Other systems of stored actors as contestants. Their programs are in `peers/`. */
import { mkdirSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { freePort } from "../../test/support/nats-server.ts";
import {
  type Client,
  JsonClient,
  postClient,
  type Start,
  type System,
  whenStarted,
} from "./contestant.ts";

/** The peers, by their names in the report. `with-peers.sh` has installed them in `installed`. */
export function peersIn(installed: string): Record<string, System> {
  const directory = resolve(installed);
  return {
    workerd: async () => workerd(directory),
    Rivet: () => rivet(directory),
    Restate: async () => restate(directory),
  };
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
