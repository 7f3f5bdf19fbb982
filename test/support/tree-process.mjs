// node tree-process.mjs JSON: starts a mesh of `moving-agent.mjs`, prints what its agents have, gives them work, and is
// killed. With `killAt`, it is killed instead at that write of the main thread, which is where a tree is moved.
import { once } from "node:events";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";

const {
  options,
  agents = [],
  tenants = [],
  work = [],
  runs = [],
  killAt,
  stops,
} = JSON.parse(process.argv[2]);
const { writeSync } = fs;
const print = (value) => writeSync(1, `${JSON.stringify(value)}\n`);
const kill = () => process.kill(process.pid, "SIGKILL");

if (killAt !== undefined) {
  let writes = 0;
  for (const name of ["writeSync", "fdatasyncSync", "fsyncSync", "renameSync", "rmSync"]) {
    const real = fs[name];
    fs[name] = (...args) => {
      if (writes++ !== killAt) return real(...args);
      // A write is torn in the middle.
      const [file, bytes, offset = 0, length = bytes?.length, position] = args;
      if (name === "writeSync" && ArrayBuffer.isView(bytes))
        real(file, bytes, offset, length >> 1, position);
      print({ killedIn: name });
      kill();
    };
  }
  syncBuiltinESMExports();
}

const { createMesh } = await import("../../dist/index.js");
const module = new URL("../agents/moving-agent.mjs", import.meta.url);
const { hasKinds, ...given } = options;
const mesh = await createMesh({
  ...(given.tree && { agent: module }),
  ...(hasKinds && { kinds: module }),
  ...given,
});
if (killAt !== undefined) {
  print({});
  kill();
}

const read = () => Promise.all(agents.map(async (name) => (await mesh.ask(name, {})).value));
// The first round lets every repeated turn finish, so the second would see a payment that was repeated.
await read();
const found = await read();
const totals = await Promise.all(tenants.map((key) => mesh.get("tenant", key).add(1)));

const channel = new BroadcastChannel("holding");
const nextHolding = async () => (await once(channel, "message"))[0].data;
const origins = {};
for (const { via, holder, payee, amount } of work) {
  const holding = nextHolding();
  const pay = { to: mesh.ref(payee), message: { add: amount } };
  const message = { pay, add: amount, holdIn: given.agentOptions.round };
  await mesh.ask(via, { pay: { to: mesh.ref(holder), message } });
  origins[holder] = await holding;
}
for (const key of runs) {
  const holding = nextHolding();
  await mesh.get("tenant", "sender").forward(key);
  await holding;
}
await mesh.journal.flushed();
print({ found, totals, origins });
if (!stops) kill();
channel.close();
await mesh.stop();
