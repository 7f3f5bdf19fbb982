// One node in a separate process: it runs the commands that arrive on its channel, and replies.
import { setTimeout } from "node:timers/promises";
import { createMesh, readCut } from "../../dist/index.js";

const [name, join, words = "{}"] = process.argv.slice(2);
/** `from` is the file of a frozen mesh, in which these `threats` were open. */
const { from, threats, ...more } = JSON.parse(words);
// Otherwise the node would use the join secret of the user who runs the tests.
process.env.MESH_JOIN_SECRET = "what the nodes of the tests all share";
async function readFrozen() {
  const cut = await readCut(from);
  return threats === undefined ? cut : { ...cut, guards: { ...cut.guards, threats } };
}
const mesh = await createMesh({
  agent: new URL("../agents/node-agent.mjs", import.meta.url),
  topology: {
    sectors: 4,
    clustersPerSector: 2,
    agentsPerCluster: 5,
    spawnCapacity: 64,
    growth: 20,
    classes: { CLASS_A_EDGE: 1 },
  },
  workers: 2,
  log: "silent",
  heartbeatMs: 500,
  nodes: { join, name, expected: 2, leaseMs: 1_200, patienceMs: 20_000 },
  ...(from !== undefined && { from: await readFrozen() }),
  ...more,
});

/** Sends durable messages to each of these agents, one at a time, and reports each outcome. */
let resting = false;
async function load(name, target, i, restMs) {
  const stream = `${name}-${i}`;
  for (let id = 0; !resting; id++) {
    const status = await mesh.tell(target, { stream, id }, { durable: true }).then(
      (value) => value,
      (error) => error.message,
    );
    process.send({ said: [{ stream, id, status }] });
    if (status !== "accepted") return;
    if (restMs > 0) await setTimeout(restMs);
  }
}

/** The subjects of the incidents that were reported live to this node. */
const heard = [];
mesh.on("incident", ({ node, subject }) => heard.push(`${node}: ${subject}`));

let speaking;
const actions = {
  /** Makes an agent send to another repeatedly, until told to stop. */
  speak: async (speaker, hearer) => {
    const tell = () => mesh.tell(speaker, { tell: hearer, isTimed: true });
    speaking = setInterval(tell, 2);
  },
  hush: async () => clearInterval(speaking),
  load: (name, targets, restMs = 0) => {
    // Several at once, so that some are always in transit.
    for (const [i, target] of targets.entries())
      for (const lane of ["x", "y", "z"]) load(name + lane, target, i, restMs);
  },
  rest: () => {
    resting = true;
  },
  ask: (address, message, options) => mesh.ask(address, message, options),
  tell: async (address, message, options) => await mesh.tell(address, message, options),
  broadcast: (message, options) => mesh.broadcast(message, options),
  scatterNow: async (payload) => {
    const result = await mesh.scatterGather({ payload });
    const out = [...result.outcomes()].filter(({ state }) => state !== 1);
    return { ...figures(result), out };
  },
  scatter: async (operation, options) => figures(await mesh.scatterGather(operation, options)),
  totals: async () => {
    // One by one: an operation skips agents that were slow just now.
    const totalOf = async (ref) => [
      mesh.address(ref),
      (await mesh.ask(ref, { add: 0 })).value.total,
    ];
    return Object.fromEntries(await Promise.all(mesh.select("all").map(totalOf)));
  },
  forecast: (operation, options) => mesh.forecast(operation, options),
  history: () => mesh.traces.history(),
  way: (operationId, options) => mesh.traces.operation(operationId, options),
  trace: (target) => mesh.traces.of(target),
  delegate: (task, options) => mesh.delegate(task, options),
  tasks: async () => mesh.tasks.list(),
  reassign: (agents) => mesh.tasks.reassign(agents),
  reload: (module, options) => mesh.reload(module, options),
  heard: async () => heard,
  operations: async () => mesh.live.operations(),
  cascade: async (operation, options) => figures(await mesh.cascade(operation, options)),
  inspect: (address) => mesh.inspect(address),
  agents: async (filter) => mesh.agents(filter),
  why: (address) => mesh.why(address),
  heal: (target, options) => mesh.heal(target, options),
  roles: async (address) => mesh.roles.coordinator(address),
  kill: (address) => mesh.kill(address),
  restart: (address, options) => mesh.restart(address, options),
  best: (capability, count) => mesh.findBestAgents(capability, count),
  status: async () => mesh.status(),
  hostOf: async (address) => mesh.nodes.hostOf(address) ?? null,
  incidents: async () => mesh.incidents(),
  kpis: async () => mesh.kpis(),
  setMode: (mode) => mesh.mode.set(mode),
  autoMode: () => mesh.mode.auto(),
  letters: async () => mesh.deadLetters.list(),
  letterTotals: async () => mesh.deadLetters.summary().total,
  replay: (id, node) => mesh.deadLetters.replay(id, node),
  conflicts: () => mesh.conflicts.list(),
  conflict: (id) => mesh.conflicts.get(id),
  resolve: (id, options) => mesh.conflicts.resolve(id, options),
  verify: () => mesh.conflicts.verify(),
  freeze: (scope, options) => mesh.freeze(scope, options),
  liveCut: async () => (await mesh.liveCut()).stoodMs,
  command: async (name, args) => {
    // Imported on demand, because other uses of the node do not need it.
    const { runOnMesh } = await import("../../dist/console/command/line.js");
    const { COMMANDS } = await import("../../dist/console/cli/commands.js");
    return runOnMesh(COMMANDS, mesh, name, args, new AbortController().signal);
  },
  trip: (address, reason) => mesh.circuits.trip(address, reason),
  resetCircuit: (address) => mesh.circuits.reset(address),
  circuits: async () => mesh.circuits.list(),
  threats: async () => mesh.threats.list(),
  liftThreat: (id, options) => mesh.threats.lift(id, options),
  quarantined: async () => mesh.agents({ state: "quarantined" }).map(({ agentId }) => agentId),
  openQuestion: (question) => mesh.inbox.open(question),
  decision: (id) => mesh.inbox.decision(id),
  questions: () => mesh.inbox.list(),
  approve: (id, decision) => mesh.inbox.approve(id, decision),
  grow: (count, options) => mesh.scale.add(count, options),
  shrink: (count, options) => mesh.scale.remove(count, options),
  places: async () => mesh.scale.status(),
  thaw: (scope) => mesh.thaw(scope),
  flushed: () => mesh.journal.flushed(),
  evidence: (address) => mesh.trust.evidence(address),
  refreshTrust: async () => mesh.trust.refresh(),
  stop: (options) => mesh.stop(options),
};

function figures({ addressed, ready, transit, skipped, quorum, acting }) {
  return { addressed, ready, transit, skipped, quorum, acting };
}

process.on("message", async ({ id, action, words }) => {
  try {
    process.send({ id, value: await actions[action](...words) });
  } catch (error) {
    process.send({ id, error: `${error.code ?? ""} ${error.message}` });
  }
  if (action === "stop") process.disconnect();
});
process.send({ ready: true });
