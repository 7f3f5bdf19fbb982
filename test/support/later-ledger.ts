// A simulated mesh of durable agents whose `later` continuations and callbacks change the state, send, emit and set timers,
// amid refusals, throws, freezes, stops and deaths. A ledger outside the mesh checks what must hold.
import { AsyncResource } from "node:async_hooks";
import { defineAgent, later, ready, refuse } from "../../index.ts";
import { readTestOptions } from "../../testing/options.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";
import { TestRun } from "../../testing/test-run.ts";

const ACCOUNTS = ["bank-1/account", "bank-2/account"];
const SINK = "office/sink";
const ROUNDS = 4;
const STEPS = 14;
const FAULTS = ["none", "none", "freeze", "throw", "worker", "crash", "stop"];

/** The invariants of the ledger. */
export type Broken = "stored" | "context" | "event" | "timer" | "send" | "phantom" | "answer";

/** Runs one seed, and returns what it has broken. */
export async function runLaterLedger(seed: number): Promise<{ kind: Broken; detail: string }[]> {
  const chance = new SeededRandom(seed, "later");
  const broken = [];
  const accuse = (kind, detail) => void broken.push({ kind, detail: `seed ${seed}: ${detail}` });
  /** By account: the context of its latest incarnation. */
  const contexts = new Map();
  /** The events, timers and sends of this round, and those that have arrived. */
  let made = [];
  const arrived = new Set();
  /** By account: the deposits that were answered. */
  const answered = new Map(ACCOUNTS.map((name) => [name, []]));
  let loggedEvents = 0;
  let nextId = 1;

  /** Emits, sets a timer and sends, each under the same new id. */
  function makeEffects(ctx, by) {
    const id = nextId++;
    ctx.emit("made", id);
    ctx.timers.once(chance.below(60), { due: id });
    const { status } = ctx.tell(SINK, id, { durable: true });
    made.push({ id, by, ctx, isSent: status !== "dropped" });
  }

  async function deposit(state, { id, waits }, ctx) {
    const { originId } = ctx.envelope;
    for (const waitMs of waits) {
      await ctx.timers.sleep(waitMs);
      try {
        if (ctx.envelope.originId !== originId) throw new Error("another message's");
      } catch (error) {
        // The continuation of an incarnation that has ended has no message.
        if (ctx === contexts.get(ctx.name)) accuse("context", `${id}: ${error.message}`);
      }
      state.deposits.push(id);
      makeEffects(ctx, "later");
    }
    return ready(id);
  }

  function work(state, { changes, ends }, ctx) {
    if (changes) state.turns++;
    if (ends === "commits") return undefined;
    ctx.timers.once(30, { phantom: "timer" });
    if (ends === "throws") throw new Error("thrown by the test");
    throw refuse("REFUSED", "by the test");
  }

  function start(state, ctx) {
    contexts.set(ctx.name, ctx);
    return state;
  }

  const account = defineAgent({
    durable: true,
    init: (ctx) => start({ deposits: [], turns: 0 }, ctx),
    receive(state, message, ctx) {
      if (message === "deposits") return ready(state.deposits);
      if (message.phantom) return accuse("phantom", "a timer of a refused turn has fired");
      if (message.due) return void arrived.add(`timer ${message.due}`);
      if (message.waits) return later(deposit(state, message, ctx));
      if (message.ends !== "commits") ctx.emit("phantom");
      if (message.awaitsMs === 0) return work(state, message, ctx);
      return ctx.timers.sleep(message.awaitsMs).then(() => work(state, message, ctx));
    },
    snapshot: (state) => state,
    restore: start,
  });
  const sink = defineAgent({
    init: () => ({}),
    receive: (_, id) => void arrived.add(`send ${id}`),
  });

  const tree = { bank: { clusters: 2, agents: { account: 1 } }, office: { agents: { sink: 1 } } };
  const options = { agent: { account, sink }, tree, seed, log: "silent", realWaitMs: 0 };
  const run = new TestRun(readTestOptions(options));
  run.machine.log.warn = ({ count }, text) => {
    if (text.startsWith("events were dropped")) loggedEvents += count;
  };
  await run.start();
  const { mesh } = run;
  mesh.on("emit", ({ name, value }) => {
    if (name === "phantom") accuse("phantom", "an event of a refused turn has arrived");
    arrived.add(`event ${value}`);
  });

  /** Returns the promise of a deposit's outcome, if the step is one. */
  function step(name) {
    const kind = chance.pick(["deposit", "deposit", "turn", "turn", "callback"]);
    if (kind === "callback") {
      // The agent waits for its restart, and has closed its socket.
      if (contexts.get(name).signal.aborted) return undefined;
      const socket = new AsyncResource("socket");
      return socket.runInAsyncScope(() => makeEffects(contexts.get(name), "callback"));
    }
    if (kind === "turn") {
      const ends = chance.pick(["commits", "refuses", "refuses"]);
      const changes = chance.happens(0.3);
      return void mesh.tell(name, { ends, changes, awaitsMs: chance.pick([0, 10, 40]) });
    }
    const id = nextId++;
    const waits = Array.from({ length: 1 + chance.below(2) }, () => chance.below(50));
    if (chance.happens(0.2)) return void mesh.tell(name, { id, waits });
    return mesh.ask(name, { id, waits }).then(
      ({ state }) => {
        if (state === 1) answered.get(name).push({ id, times: waits.length });
        return state === 1 ? "answered" : "timed out";
      },
      (error) => error.message,
    );
  }

  async function inject(fault) {
    const name = chance.pick(ACCOUNTS);
    if (fault === "throw") mesh.tell(name, { ends: "throws", changes: true, awaitsMs: 10 });
    else if (fault === "worker") await mesh.crashWorker(name);
    else if (fault === "crash") await mesh.crash();
    else if (fault === "stop") await mesh.redeploy();
    else if (fault === "freeze") {
      await mesh.freeze();
      await mesh.advance(chance.below(100));
      await mesh.thaw();
    }
  }

  function audit(fault) {
    // A worker's heap dies with it, and a crash logs nothing.
    const mayLose = fault === "worker" || fault === "crash";
    let missingEvents = 0;
    for (const { id, by, ctx, isSent } of made) {
      const lives = ctx === contexts.get(ctx.name);
      if (lives && !arrived.has(`timer ${id}`)) accuse("timer", `${id} of a ${by} never fired`);
      if (mayLose && !lives) continue;
      if (isSent && !arrived.has(`send ${id}`)) accuse("send", `${id} of a ${by} is lost`);
      if (arrived.has(`event ${id}`)) continue;
      if (by === "later") accuse("event", `${id} of a later is lost`);
      else missingEvents++;
    }
    if (missingEvents > loggedEvents)
      accuse("event", `${missingEvents} of callbacks are lost, and ${loggedEvents} logged`);
  }

  for (let round = 0; round < ROUNDS; round++) {
    [made, loggedEvents] = [[], 0];
    const [fault, faultAt] = [chance.pick(FAULTS), chance.below(STEPS)];
    const outcomes = [];
    for (let i = 0; i < STEPS; i++) {
      if (i === faultAt) await inject(fault);
      outcomes.push(step(chance.pick(ACCOUNTS)));
      await mesh.advance(chance.below(15));
    }
    await mesh.advance(15_000);
    for (const outcome of await Promise.all(outcomes)) {
      const isExplained = outcome === undefined || /^answered$|replaced the state/.test(outcome);
      if (!isExplained && ["none", "freeze", "stop"].includes(fault))
        accuse("answer", `a deposit has ended with: ${outcome}`);
    }
    audit(fault);
  }

  await (chance.happens(0.5) ? mesh.crash() : mesh.redeploy());
  for (const [name, deposits] of answered) {
    const { value: stored } = await mesh.ask(name, "deposits");
    for (const { id, times } of deposits)
      if (stored.filter((each) => each === id).length < times)
        accuse("stored", `the deposit ${id} was answered, and ${name} has lost it`);
  }
  await mesh.stop();
  return broken;
}
