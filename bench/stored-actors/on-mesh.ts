/** The mesh as a contestant, by each of its two ways in. */
import { fileURLToPath } from "node:url";
import { connectMesh } from "../../features/client/node.ts";
import { freePort } from "../../test/support/nats-server.ts";
import { moduleUrl } from "../harness/threads.ts";
import { type Client, postClient, type System, whenStarted } from "./contestant.ts";
import type { Servers } from "./servers.ts";

async function startMesh(servers: Servers, dataDir: string = "data"): Promise<number> {
  const port = await freePort();
  const program = fileURLToPath(moduleUrl("stored-actors/mesh-process"));
  await servers.start([process.execPath, program, String(port), dataDir]);
  return port;
}

function byPost(port: number): Client {
  return postClient(port, (kind, key) => `/mesh/${kind}/${key}/step`, "[]");
}

/** One POST for each call. */
export const meshByPost: System = async () => async (servers) => byPost(await startMesh(servers));

/** It writes nothing, so it shows that a system can fail the check for syncs. */
export const meshInMemory: System = async () => async (servers) =>
  byPost(await startMesh(servers, ""));

/** `connectMesh`: one connection for all calls. */
export const meshByWebSocket: System = async () => async (servers) => {
  const port = await startMesh(servers);
  // The client's own retries back off, which would add to the time of the start.
  await using probe = byPost(port);
  await whenStarted(() => probe.stepOnce("probe"));
  const mesh = await connectMesh({ url: `ws://127.0.0.1:${port}/mesh` });
  const step: Client["step"] = (kind, key) => mesh.get(kind, key).step() as Promise<number>;
  return {
    step,
    stepOnce: (key) => step("counter", key),
    [Symbol.asyncDispose]: async () => mesh.close(),
  };
};
