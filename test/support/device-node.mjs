// A node that lamps can join, in a process that a test can kill.
import { createMesh } from "../../dist/index.js";

const mesh = await createMesh({
  kinds: new URL("../agents/bank-kinds.mjs", import.meta.url),
  log: "silent",
  ...JSON.parse(process.argv[2]),
});

const planned = new AbortController();

const actions = {
  sectors: () => mesh.nodes.status().nodes.find(({ here }) => here).sectors,
  nodes: () => mesh.nodes.status().nodes.length,
  endpoint: () => mesh.devices.endpoint.status(),
  active: () => mesh.status().agents.active,
  flash: (key, color) => mesh.get("lamp", key, { timeoutMs: 60_000 }).flash(color),
  async flashAll(color) {
    const result = await mesh.all("lamp", { at: "in 2s", windowMs: 5000 }).flash(color);
    const { selected, ready, skippedBy, acting, arrivalMs } = result;
    return {
      selected,
      ready,
      skippedBy,
      acted: acting.count,
      worstMs: acting.p99,
      inMs: arrivalMs - Date.now(),
    };
  },
  plan(color) {
    const call = mesh.all("lamp", { at: "in 10m", signal: planned.signal }).flash(color);
    call.catch(() => {});
  },
  async abort() {
    const report = new Promise((resolve) => mesh.on("aborted", resolve));
    planned.abort();
    const { unreached, isComplete } = await report;
    return { unreached, isComplete };
  },
  async cascade(payload, inMs) {
    const { selected, ready } = await mesh.cascade(
      { payload, at: `in ${inMs}ms` },
      { strategy: "parallel", windowMs: 60_000 },
    );
    return { selected, ready };
  },
  freeze: async () => (await mesh.freeze("all", { file: false })).unstopped ?? 0,
  thaw: () => mesh.thaw(),
  call: (...call) => mesh.named.call(...call),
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
