// Publishes a mesh of bakers over A2A. Any A2A client can send it tasks: here a plain HTTP request, and a second mesh
// that uses it as a remote agent.
// Run it from a clone after `npm ci`: node examples/a2a-meshes/main.js
import { createMesh, serveMesh } from "mesh-30k";

const failures = [];

function expect(what, actual, expected) {
  if (actual !== expected) failures.push(`${what}: expected ${expected}, got ${actual}`);
}

const bakery = await createMesh({
  agent: new URL("./baker.js", import.meta.url),
  topology: { sectors: 2, clustersPerSector: 2, agentsPerCluster: 10 },
  log: "silent",
});
const server = await serveMesh(bakery);
const headers = {
  authorization: `Bearer ${server.token}`,
  "a2a-version": "1.0",
  "content-type": "application/json",
};

// The agent card lists the bakers' skills and their predicted completion time.
const card = await (
  await fetch(`${server.origin}/.well-known/agent-card.json`, { headers })
).json();
const { params } = card.capabilities.extensions[0];
console.log(`card: ${card.skills[0].id}, ${params.availability * 100} % of the bakers take orders`);
expect("skill", card.skills[0].id, "bake");

// One task, as any client sends it.
const message = {
  messageId: "order-1",
  role: "ROLE_USER",
  parts: [{ data: { loaves: 12 } }],
  metadata: { skill: "bake" },
};
const body = JSON.stringify({ jsonrpc: "2.0", id: 1, method: "SendMessage", params: { message } });
const sent = await fetch(card.supportedInterfaces[0].url, { method: "POST", headers, body });
const { task } = (await sent.json()).result;
console.log(task.status.state, task.artifacts[0].parts[0].data);
expect("loaves", task.artifacts[0].parts[0].data.loaves, 12);

// A second mesh uses the bakery as a remote agent and reads its expected latency from the card.
const { authorization } = headers;
const town = await createMesh({
  agent: { a2a: { url: server.origin, skill: "bake", headers: { authorization } } },
  topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 3 },
  log: "silent",
});
const few = await town.delegate({ loaves: 3 });
console.log("READY", few.answer.value);
expect("loaves for the town", few.answer.value?.loaves, 3);
const many = await town.delegate({ loaves: 300 });
console.log("CONFLICT", many.answer.conflict);
expect("too many loaves", many.answer.conflict?.expected, "at most 100");

await town.stop();
await server.close();
await bakery.stop();
for (const failure of failures) console.error(`NOT AS PROMISED: ${failure}`);
process.exitCode = failures.length === 0 ? 0 : 1;
