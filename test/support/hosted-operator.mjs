// What `hosting-platform.ts` adds to the starter's server: a port for devices, and the app's own calls on request.
import { serveMesh } from "../../dist/index.js";

export async function serveOperator(mesh) {
  const { origin } = await serveMesh(mesh);
  const requests = {
    call: (kind, key, options, action, ...args) => mesh.get(kind, key, options)[action](...args),
    async find() {
      const keys = [];
      for await (const { key } of mesh.find("account", { entries: { gte: 0 } })) keys.push(key);
      return keys;
    },
    runs: () => mesh.named.runs.list({ status: "open" }),
    nodes: () => mesh.nodes.status(),
    letters: () => mesh.deadLetters.list({ limit: 10_000 }).filter(({ durable }) => durable),
    replay: () => mesh.deadLetters.replayAll(),
    inbox: (method, ...args) => mesh.inbox[method](...args),
  };
  process.on("disconnect", () => process.exit(1));
  process.on("message", async ({ id, name, args }) => {
    try {
      process.send({ id, value: await requests[name](...args) });
    } catch (error) {
      process.send({ id, error: `${error.code}: ${error.message}` });
    }
  });
  const { joinToken } = mesh.devices.kinds.get("sensor");
  process.send({ devicePort: Number(new URL(origin).port), joinToken, rows: mesh.topology.named });
}
