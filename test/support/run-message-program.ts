// Runs a program of `message-programs.ts` in a test mesh. It imports the source, so that a test can replace parts of it.
import { defineAgent, defineKind, ready, refuse } from "../../index.ts";
import { testMesh } from "../../testing/index.ts";
import { AGENTS, STEP_MS, TALLIES, TREE } from "./message-programs.ts";

/** The time from the start of a step to its T, ms. */
const LEAD_MS = 4000;
const PATIENT = { timeoutMs: STEP_MS };
/** No limit, back-off or breaker makes a result depend on the order of failures. */
const FORGIVING = {
  supervision: { intensity: { maxRestarts: 1000 }, backoff: { firstMs: 0, maxMs: 0 } },
  breakers: { clusterFailures: 10_000, sectorFailures: 10_000 },
  restart: "permanent",
};

function payloadOf({ id, form }) {
  if (form === "number") return id;
  if (form === "list") return [id];
  return form === "large" ? { id, text: "x".repeat(3000) } : { id };
}

const idOf = (payload) => payload.id ?? payload[0] ?? payload;
const outcomeOf = (answering) => answering.catch((error) => error.code);
const ascending = (ids) => ids.toSorted((a, b) => a - b);

/** What one run has seen. Its results leave out the order among senders, which is not promised. */
class Observations {
  turns = [];
  events = [];
  answers = {};
  /** By job: its queue, which is its sender, receiver and options, and its place among all sends. */
  #sends = new Map();

  noteSend(sender, { id, agent }, options) {
    const queue = `${sender} to ${agent} with ${JSON.stringify(options)}`;
    this.#sends.set(id, { queue, place: this.#sends.size });
  }

  /** The jobs that were handled after a later one of their queue. */
  get overtaken() {
    const latest = new Map();
    return this.turns.flatMap((id) => {
      if (!this.#sends.has(id)) return [];
      const { queue, place } = this.#sends.get(id);
      if (place < latest.get(queue)) return `job ${id} from ${queue}`;
      latest.set(queue, place);
      return [];
    });
  }
}

function behaviorsOf({ jobs, steps }, seen) {
  /** Returns the promises of the job's asks. */
  function send(sends, ctx) {
    return sends.flatMap(({ via, job, options, isByName, delayMs }) => {
      const target = isByName ? job.agent : ctx.ref(job.agent);
      // Other sends may overtake the tells that wait for T.
      const sender = via === "tell" && job.isAhead ? `${ctx.name} ahead of T` : ctx.name;
      if (via !== "timer") seen.noteSend(sender, job, options);
      if (via === "timer") ctx.timers.once(delayMs, payloadOf(job));
      else if (via === "tell") ctx.tell(target, payloadOf(job), options);
      else return noteAnswer(seen, job, ctx.ask(target, payloadOf(job), PATIENT));
      return [];
    });
  }

  function end({ id, ending }, ctx) {
    if (ending === "refuse") throw refuse("NO", "refused");
    if (ending === "throw") throw new Error("failed");
    if (ending === "stop") ctx.stop();
    return ending === "answer" ? ready(id) : undefined;
  }

  function run(job, state, ctx) {
    seen.turns.push(job.id);
    state?.ids.push(job.id);
    if (job.emits) ctx.emit("job", job.id);
    const waits = send(job.sends, ctx);
    if (job.pause === "sleep") waits.push(ctx.timers.sleep(2));
    if (waits.length > 0) return Promise.all(waits).then(() => end(job, ctx));
    return job.pause === "async" ? (async () => end(job, ctx))() : end(job, ctx);
  }

  const bare = {
    init: () => undefined,
    receive(state, message, ctx) {
      if (message === "ids") return ready(state?.ids ?? []);
      if (message.cascade === undefined) return run(jobs[idOf(message)], state, ctx);
    },
    act: (state, { step, cascade }, ctx) =>
      run(steps[step].cascades[cascade].acts[ctx.name], state, ctx),
  };
  const saved = {
    ...bare,
    init: () => ({ ids: [] }),
    snapshot: (state) => state,
    restore: (state) => state,
  };
  return {
    bare: defineAgent(bare),
    saved: defineAgent(saved),
    stored: defineAgent({ ...saved, durable: true }),
  };
}

function tallyOf({ jobs }, seen) {
  function run(ctx, id) {
    const { sends, ending } = jobs[id];
    seen.turns.push(id);
    ctx.state.ids.push(id);
    for (const { job } of sends) {
      seen.noteSend(ctx.key, job);
      ctx.get(tally, job.agent, { oneWay: true }).run(job.id);
    }
    if (ending === "refuse") throw refuse("NO", "refused");
    return id;
  }
  const tally = defineKind({
    state: () => ({ ids: [] }),
    actions: { run, act: (ctx, ids) => run(ctx, ids[ctx.key]), ids: (ctx) => ctx.state.ids },
  });
  return tally;
}

async function noteAnswer(seen, { id }, answering) {
  seen.answers[id] = await outcomeOf(answering);
}

function countsOf({ addressed, ready, failed, refused, transit, skipped, acting }) {
  return { addressed, ready, failed, refused, transit, skipped, acted: acting?.count };
}

/** Returns the counts of the step's operations. */
async function runStep(mesh, { sends, cascades, tallyActs }, step, seen) {
  const endMs = mesh.nowMs + STEP_MS;
  const at = new Date(mesh.wallMs + LEAD_MS);
  const operations = [
    ...cascades.map(({ message, options }, cascade) =>
      mesh.cascade({ ...message, payload: { step, cascade }, at }, options),
    ),
    ...tallyActs.map((acts) =>
      mesh.all("tally", { at }).act(Object.fromEntries(TALLIES.map((key) => [key, acts[key].id]))),
    ),
  ].map((operation) => operation.then(countsOf, (error) => error.code));
  await mesh.advance(LEAD_MS);
  for (const { via, job } of sends) {
    seen.noteSend("outside", job);
    if (via === "tell") mesh.tell(job.agent, payloadOf(job));
    else noteAnswer(seen, job, mesh.ask(job.agent, payloadOf(job), PATIENT));
  }
  await mesh.advance(endMs - mesh.nowMs);
  return Promise.all(operations);
}

/** Resolves to all that a user can see of the program's run, in a form that two runs have to agree on. */
export async function runProgram(program) {
  const seen = new Observations();
  await using mesh = await testMesh({
    ...program.options,
    ...FORGIVING,
    tree: TREE,
    agent: behaviorsOf(program, seen),
    kinds: { tally: tallyOf(program, seen) },
    maxActive: 16,
    log: "silent",
  });
  mesh.on("emit", ({ value }) => seen.events.push(value));
  const tallies = () => Promise.all(TALLIES.map((key) => mesh.get("tally", key).ids()));
  // An operation addresses only the named agents that are active.
  await tallies();
  const operations = [];
  for (const [index, step] of program.steps.entries())
    operations.push(await runStep(mesh, step, index, seen));
  await mesh.advance(2 * STEP_MS);
  const states = await Promise.all(AGENTS.map((agent) => mesh.ask(agent, "ids")));
  const letters = mesh.deadLetters.list({ limit: 10_000 });
  const { lost, messages } = mesh.status();
  return {
    turns: ascending(seen.turns),
    overtaken: seen.overtaken,
    states: [...states.map(({ value }) => value), ...(await tallies())].map(ascending),
    answers: seen.answers,
    events: ascending(seen.events),
    deadLetters: letters
      // An agent without a state leaves this letter only if the sender has just heard of a stored change, which depends on the order.
      .filter(({ reason, target }) => reason !== "failed" || !target.endsWith("/bare"))
      .map(
        ({ reason, target, message }) =>
          `${reason} ${target} ${JSON.stringify(message).slice(0, 60)}`,
      )
      .sort(),
    operations,
    // Not `handled`, which also counts the message of a timer that has fired just before a rollback cancelled it.
    counts: { lost, inFlight: messages.inFlight },
  };
}
