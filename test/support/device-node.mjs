// A node that lamps can join, in a process that a test can kill.
import { createMesh } from "../../dist/index.js";

const mesh = await createMesh({
  kinds: new URL("../agents/bank-kinds.mjs", import.meta.url),
  log: "silent",
  ...JSON.parse(process.argv[2]),
});

const actions = {
  sectors: () => mesh.nodes.status().nodes.find(({ here }) => here).sectors,
  nodes: () => mesh.nodes.status().nodes.length,
  endpoint: () => mesh.devices.endpoint.status(),
  active: () => mesh.status().agents.active,
  flash: (key, color) => mesh.get("lamp", key, { timeoutMs: 60_000 }).flash(color),
  async flashAll(color) {
    const result = await mesh.all("lamp", { at: "in 2s", windowMs: 5000 }).flash(color);
    const { ready, skippedBy, acting, arrivalMs } = result;
    return {
      ready,
      skippedBy,
      acted: acting.count,
      worstMs: acting.p99,
      inMs: arrivalMs - Date.now(),
    };
  },
  revoke: (address) => mesh.devices.keys.revoke(address),
  stop: () => mesh.stop(),
};

process.on("message", async ({ id, action, words }) => {
  try {
    process.send({ id, value: await actions[action](...words) });
  } catch (error) {
    process.send({ id, error: `${error.code} ${error.message}` });
  }
});
process.on("disconnect", () => process.exit());
process.send({ ready: true });
