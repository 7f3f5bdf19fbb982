// A server with the kinds of `shop-kinds.mjs`, as the guide builds one. See `shop.ts`.
import { createServer } from "node:http";
import { attachMesh, createMesh } from "../../dist/index.js";
import { answerRequests } from "./answer-requests.mjs";

const { clientPort, version, ...options } = JSON.parse(process.argv[2]);
process.env.SHOP_VERSION = String(version);
const kinds = new URL("../agents/shop-kinds.mjs", import.meta.url);
const mesh = await createMesh({ kinds, log: process.env.SHOP_LOG ?? "silent", ...options });
await attachMesh(mesh, createServer().listen(clientPort, "127.0.0.1"), { allow: () => true });

const actions = {
  deposit: (key, id) => mesh.get("account", key, { timeoutMs: 120_000 }).deposit(id),
  compute: (keys, ms) =>
    void Promise.allSettled(keys.map((key) => mesh.get("account", key).compute(ms))),
  share: () => mesh.nodes.status().nodes.find(({ here }) => here)?.sectors / mesh.topology.sectors,
  held: () => mesh.nodes.status().held,
  failedRuns: async () => (await mesh.named.runs.list()).filter(({ error }) => error),
  stop: (deadlineMs) => mesh.stop({ deadlineMs }),
};

answerRequests(actions);
