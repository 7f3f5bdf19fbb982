// 100 agents of all six impedance classes act at one T. 96 of them run in two other processes.
// Run it from a clone after `npm ci`: node examples/mixed-fleet/main.js
import { fork } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createMesh, serveMesh } from "mesh-30k";

/** Starts one of the fleet's programs, and resolves to its first message. It ends with this process. */
async function start(file, env = {}) {
  const program = fork(new URL(file, import.meta.url), { env: { ...process.env, ...env } });
  const [message] = await once(program, "message");
  program.channel.unref();
  program.unref();
  return message;
}

const origin = await start("./functions.js");
const http = (path) => ({
  url: `${origin}/${path}/{address}`,
  probeUrl: `${origin}/${path}/{address}`,
});
const joinToken = randomUUID();

const mesh = await createMesh({
  // The mesh calls these: 32 edge functions, 28 serverless functions and 4 agents of its own.
  agent: {
    CLASS_A_EDGE: { http: http("edge") },
    CLASS_B_SERVERLESS: { http: http("serverless") },
    default: new URL("./local.js", import.meta.url),
  },
  topology: {
    sectors: 4,
    clustersPerSector: 2,
    agentsPerCluster: 8,
    classes: { CLASS_A_EDGE: 32, CLASS_B_SERVERLESS: 28, CLASS_C_PERSISTENT: 4 },
  },
  // These join the mesh. With `all`, a cascade to the whole mesh includes them.
  remoteKinds: {
    container: { impedanceClass: "CLASS_C_PERSISTENT", all: true, joinToken },
    gpu: { impedanceClass: "CLASS_D_GPU", all: true, joinToken },
    pi: { impedanceClass: "CLASS_E_LOCAL", all: true, joinToken },
    person: { impedanceClass: "CLASS_F_HUMAN", all: true, joinToken },
  },
  log: "silent",
});
const server = await serveMesh(mesh, { port: 0 });
await start("./devices.js", { MESH_URL: server.origin, JOIN_TOKEN: joinToken });
console.log(`${mesh.status().agents.total} agents`);

// Class F is expected to take minutes. A few answers show the mesh that these screens do not.
for (let i = 0; i < 3; i++) await mesh.ask({ select: "person:*" }, "Stand by");

const result = await mesh.cascade(
  { payload: "Switch to the new prices", at: "in 3s" },
  { quorumOf: "selected" },
);
const { quorum, ready, selected, acting } = result;
console.log(`${quorum.decision}: ${ready} of ${selected} agents were READY`);
console.log(`${acting.count} acted, half of them within ${acting.p50.toFixed(1)} ms of T`);

await server.close();
await mesh.stop();
process.exitCode = quorum.achieved ? 0 : 1;
