// node --trace-deopt --allow-natives-syntax pause-between-operations.mjs FLEET DIRECTORY: repeats an operation until V8 has compiled its code, and
// then collects the garbage between the lines PAUSE and END.
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { createMesh } from "../../dist/index.js";
import { collectEverywhere } from "../agents/collect-garbage.mjs";

const [fleet, dataDir] = process.argv.slice(2);
const module = new URL("../agents/acting-valves.mjs", import.meta.url);
const ROUNDS = fleet === "adapters" ? 4 : 16;
/** Too few for a warm-up, whose own mesh is garbage afterwards. */
const AGENTS = 900;
/** The machine's speed must not decide which code runs. */
const PATIENT = { windowMs: 60_000 };
const start = (options) => createMesh({ workers: 1, dataDir, log: "silent", ...options });

async function fixed(role) {
  const tree = { line: { clusters: AGENTS / 30, agents: { [role]: 30 } } };
  const mesh = await start({ agent: module, tree });
  return [mesh, (round) => mesh.cascade({ payload: { round } }, PATIENT)];
}

const FLEETS = {
  fixed: () => fixed("valve"),
  awaiting: () => fixed("awaitingValve"),
  async named() {
    const mesh = await start({ kinds: module });
    await Promise.all(
      Array.from({ length: AGENTS }, (_, key) => mesh.get("lamp", `${key}`).set(0)),
    );
    const all = mesh.all("lamp", { at: "earliest-quorum", ...PATIENT });
    return [mesh, (round) => (round % 2 === 0 ? all.set(round) : all.fade(round))];
  },
  async adapters() {
    const server = createServer((_, response) => response.end('{"state":1}')).unref();
    await once(server.listen(0, "127.0.0.1"), "listening");
    const http = { url: `http://127.0.0.1:${server.address().port}/{address}` };
    const mesh = await start({
      agent: { CLASS_A_EDGE: { http } },
      kinds: module,
      topology: { sectors: 2, classes: { CLASS_A_EDGE: 1 } },
    });
    return [mesh, (round) => mesh.cascade({ payload: { round } }, PATIENT)];
  },
};

class Unkept {
  value = 1;
}

/** Compiled for a shape that nothing keeps, so the test sees that it can detect a loss. */
function control(object) {
  return object.value;
}

function compileControl() {
  const optimize =
    "%PrepareFunctionForOptimization(f); f(o); f(o); %OptimizeFunctionOnNextCall(f); f(o)";
  new Function("f", "o", optimize)(control, new Unkept());
}

/** V8 buffers its trace, so only its own output stays in order with it. */
const printInTrace = new Function("text", "%GlobalPrint(text)");

const [mesh, operate] = await FLEETS[fleet]();
// What the start has left behind is not the subject.
await collectEverywhere();
for (let round = 0; round < ROUNDS; round++) {
  const { ready, selected } = await operate(round);
  if (ready !== selected) throw new Error(`round ${round}: ${ready} of ${selected} were READY`);
}
while (mesh.status().messages.inFlight > 0) await sleep(10);
compileControl();
printInTrace("\nPAUSE\n");
await collectEverywhere();
printInTrace("\nEND\n");
await mesh.stop();
