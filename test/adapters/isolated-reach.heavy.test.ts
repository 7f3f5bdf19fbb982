// What untrusted agents can reach on their machine: processes, sockets and secrets.
import { execFile } from "node:child_process";
import { copyFile, mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { url as debuggerUrl } from "node:inspector";
import { type AddressInfo, createServer, type Server } from "node:net";
import { getPriority, tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { whyNoNamespaces } from "../../features/network/adapters/isolated/isolated-namespaces.ts";
import type { IsolatedAgentOptions, Mesh, MeshOptions } from "../../index.ts";
import { agentModule, call, createMesh, pause } from "../support/mesh.ts";

const ONE = "sector-1/cluster-1/agent-1";
const hasNamespaces = whyNoNamespaces() === undefined;

let folder: string;
let module: URL;
/** One on a path, one on a port. */
let servers: Server[];
beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "mesh-reach-"));
  await mkdir(join(folder, "agents/data"), { recursive: true });
  const path = join(folder, "agents/stranger.mjs");
  await copyFile(agentModule("hostile"), path);
  module = pathToFileURL(path);
  await writeFile(join(folder, "agents/table.txt"), "for everybody");
  servers = [createServer(), createServer()];
  await Promise.all([
    new Promise<void>((resolve) => servers[0].listen(join(folder, "agents/sock"), resolve)),
    new Promise<void>((resolve) => servers[1].listen(0, "127.0.0.1", resolve)),
  ]);
});
afterAll(async () => {
  for (const server of servers) server.close();
  await rm(folder, { recursive: true });
});

function start(
  agent: Partial<IsolatedAgentOptions>,
  options: Partial<MeshOptions> = {},
): Promise<Mesh> {
  return createMesh({
    agent: { module, isolation: "process", ...agent },
    topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 12, spawnCapacity: 0 },
    workers: 1,
    log: "silent",
    ...options,
  });
}

describe.runIf(hasNamespaces)("an isolated agent in its own namespaces", () => {
  let mesh: Mesh;
  const ask = (message: object): Promise<unknown> => call(mesh, ONE, message);
  beforeAll(async () => {
    await writeFile(join(folder, "agents/seal.key"), "secret", { mode: 0o600 });
    mesh = await start({}, { dataDir: join(folder, "agents/data") });
  });
  afterAll(() => mesh.stop());

  test("can signal and slow down only itself", async () => {
    const before = getPriority();
    expect(await ask({ do: "slow" })).toBe("done");
    expect(getPriority()).toBe(before);
    expect(await ask({ do: "signal", pid: process.pid, signal: "SIGKILL" })).toBe("ESRCH");
    for (const pid of [undefined, 0, -1])
      for (const signal of ["SIGUSR1", "SIGKILL"])
        await ask({ do: "signal", pid, signal }).catch(() => {});
    expect(debuggerUrl()).toBeUndefined();
    expect(mesh.status().restarts.workers).toBe(0);
  });

  test("cannot reach other programs' sockets, nor the network unless allowed", async () => {
    const to = { host: "127.0.0.1", port: (servers[1].address() as AddressInfo).port };
    const socket = { do: "connect", to: join(folder, "agents/sock") };
    // Node's permission model refuses before the namespaces do.
    expect(await ask(socket)).toMatch(/ECONNREFUSED|ERR_ACCESS_DENIED/);
    expect(await ask({ do: "connect", to })).toMatch(/ENETUNREACH|ECONNREFUSED|ERR_ACCESS_DENIED/);
    const online = await start({ network: true });
    expect(await call(online, ONE, socket)).toBe("ECONNREFUSED");
    expect(await call(online, ONE, { do: "connect", to })).toBe("connected");
    await online.stop();
  });

  test("can read its own directory, except the data directory and owner-only files", async () => {
    const read = (name: string): Promise<unknown> =>
      ask({ do: "read", path: join(folder, "agents", name) });
    expect(await read("table.txt")).toBe("for everybody");
    expect(await read("seal.key")).not.toContain("secret");
    expect(await ask({ do: "list", path: join(folder, "agents/data") })).toBe("EACCES");
  });
});

/** The output of a program that starts such agents where namespaces are unavailable. */
async function saidWithout(agent: Partial<IsolatedAgentOptions>): Promise<string> {
  const program = `
    const { createMesh } = await import(${JSON.stringify(new URL("../../dist/index.js", import.meta.url))});
    const agent = { isolation: "process", ...${JSON.stringify(agent)} };
    const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 1, spawnCapacity: 0 };
    const mesh = await createMesh({ agent, topology, workers: 1, log: "silent" });
    console.log("answered", (await mesh.ask("${ONE}", { do: "count" })).value);
    await mesh.stop();`;
  const node = [process.execPath, "--input-type=module", "--eval", program];
  // A process in a namespace can be forbidden to create more of them.
  const forbid = 'echo 0 > /proc/sys/user/max_user_namespaces && exec "$@"';
  const without = ["unshare", "--user", "--map-root-user", "sh", "-c", forbid, "sh"];
  const [file, ...args] = hasNamespaces ? [...without, ...node] : node;
  return new Promise((resolve) => {
    execFile(file, args, (_error, out, talk) => resolve(out + talk));
  });
}

test("without namespaces an isolated agent starts only if that is allowed and there is nothing to hide", async () => {
  const alone = { module: agentModule("hostile") };
  const among = { module, allowWithoutNamespaces: true };
  expect(await saidWithout(alone)).toMatch(/agent.isolation: expected a host that supports/);
  expect(await saidWithout({ ...alone, allowWithoutNamespaces: true })).toBe("answered 1\n");
  expect(await saidWithout(among)).toMatch(/agent.module: expected no secrets or sockets in/);
});

test("the debugger of the mesh stays closed, whichever process sends the signal that opens it", async () => {
  const mesh = await start({ module: agentModule("hostile"), allowWithoutNamespaces: true });
  process.kill(process.pid, "SIGUSR1");
  await pause(300);
  expect(debuggerUrl()).toBeUndefined();
  await mesh.stop();
});
