// Serves worker.js on this machine, as its host would, and has 40 agents call it; then keyed-worker.js.
// Run it from a clone after `npm ci`: node examples/http-worker/main.js
import { generateKeyPairSync } from "node:crypto";
import { createMesh } from "mesh-30k";
import keyedWorker from "./keyed-worker.js";
import { serve } from "./serve.js";

const SECRET = "only the mesh and the worker know";
const failures = [];

function expect(what, actual, expected) {
  if (actual !== expected) failures.push(`${what}: expected ${expected}, got ${actual}`);
}

const server = await serve(0, { SECRET });
const url = `http://127.0.0.1:${server.address().port}/`;

const mesh = await createMesh({
  agent: { http: { url, probeUrl: url, secret: SECRET, capabilities: ["convert"] } },
  topology: { sectors: 2, clustersPerSector: 2, agentsPerCluster: 10 },
  log: "silent",
});
const answer = await mesh.ask("sector-1/cluster-1/agent-1", { celsius: 20 });
console.log("READY", answer.value);
expect("20 °C", answer.value?.fahrenheit, 68);
const hot = await mesh.ask("sector-1/cluster-1/agent-1", { celsius: 90 });
console.log("CONFLICT", hot.conflict);
expect("90 °C", hot.conflict?.expected, "at most 60");
const { ready } = await mesh.broadcast({ celsius: 37 }, { select: "convert" });
console.log(`${ready} of 40 agents have converted 37 °C`);
expect("ready agents", ready, 40);
await mesh.stop();
server.closeAllConnections();
server.close();

// The mesh signs with a private key, and the worker knows the public one.
const { privateKey, publicKey } = generateKeyPairSync("ed25519");
const PUBLIC_KEY = publicKey.export({ format: "der", type: "spki" }).subarray(-32).toString("hex");
const keyed = await serve(0, { PUBLIC_KEY }, keyedWorker);
const keyedUrl = `http://127.0.0.1:${keyed.address().port}/`;
const secret = privateKey.export({ format: "pem", type: "pkcs8" });
const signing = await createMesh({
  agent: { http: { url: keyedUrl, secret } },
  topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 },
  log: "silent",
});
const { value } = await signing.ask("sector-1/cluster-1/agent-1", { celsius: 100 });
console.log("READY, by key", value);
expect("100 °C", value?.fahrenheit, 212);
const stranger = await fetch(keyedUrl, { method: "POST", body: '{"message":{"celsius":1}}' });
expect("who has not signed", stranger.status, 401);
await signing.stop();
keyed.closeAllConnections();
keyed.close();
for (const failure of failures) console.error(`NOT AS PROMISED: ${failure}`);
process.exitCode = failures.length === 0 ? 0 : 1;
