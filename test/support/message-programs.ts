// Seeded programs of messages whose results do not depend on the order in which agents take their turns.
//
// A program is a list of steps, far apart in time. Each step sends some jobs from outside, and runs cascades that have
// one T. A job says what its receiver does: it sends further jobs, and then returns, refuses, throws or stops.
//
// A restart cancels timers and cuts off awaiting turns, so its result would depend on the order within its moment.
// Therefore only the jobs of a crashing step throw or stop, and those neither await nor set timers.
import { SeededRandom } from "../../testing/simulator/random.ts";

/** The time from one step to the next, ms. */
export const STEP_MS = 20_000;
const STEPS = 5;
const MAX_DEPTH = 3;

/** `saved` has a snapshot, `stored` is durable too, and `bare` has no state. */
export const TREE = {
  line: { clusters: 2, strategy: "rest-for-one", agents: { bare: 1, saved: 2 } },
  cell: { strategy: "one-for-all", agents: { saved: 1, stored: 1, bare: 1 } },
  office: { agents: { saved: 1, bare: 1 } },
};

/** An agent asks only those after it, so no asks form a cycle. */
export const AGENTS = [
  ...["line-1", "line-2"].flatMap((line) =>
    ["bare", "saved-1", "saved-2"].map((role) => `${line}/${role}`),
  ),
  ...["cell/saved", "cell/stored", "cell/bare", "office/saved", "office/bare"],
];
export const TALLIES = ["a", "b", "c"];

const SELECTIONS = ["line", "line", "line-1", "saved", "saved", "saved", "bare", "cell"];
const TELL_OPTIONS = [{ priority: 2 }, { ttlMs: 3_600_000 }, { durable: true }];
/** The forms of a payload, which take different paths through the codec. */
const FORMS = ["object", "object", "object", "number", "list", "large"];

/** Returns `{ options, jobs, steps }`. `options` are for `testMesh`, and a job's `id` is its index in `jobs`. */
export function programOf(seed) {
  const random = new SeededRandom(seed, "program");
  const jobs = [];
  const upTo = (most, make) => Array.from({ length: random.below(most + 1) }, make);

  function add(fields) {
    const job = { id: jobs.length, sends: [], ...fields };
    jobs.push(job);
    return job;
  }

  function jobFor(agent, depth, isCrashing) {
    const endings = ["refuse", "return", "answer", "answer", ...(isCrashing ? ["throw"] : [])];
    const isStop = isCrashing && random.happens(0.05);
    const job = add({
      agent,
      form: random.pick(FORMS),
      ending: isStop ? "stop" : random.happens(0.5) ? "return" : random.pick(endings),
      emits: random.happens(0.15),
      pause: isCrashing ? "none" : random.pick(["none", "none", "none", "async", "sleep"]),
    });
    if (depth < MAX_DEPTH) job.sends = upTo(3, () => sendFrom(agent, depth + 1, isCrashing));
    // A tell leaves when its turn has to wait, and whether an answer comes at once depends on the order of turns.
    const asks = job.sends.some(({ via }) => via === "ask");
    if (asks && job.ending === "refuse") job.pause = "sleep";
    // A burst is sent with one reading of the clock, and overfills a small mailbox.
    if (depth === 0 && random.happens(0.1)) {
      const target = random.pick(AGENTS);
      for (let i = 0; i < 12; i++)
        job.sends.push({ via: "tell", job: jobFor(target, MAX_DEPTH, isCrashing) });
    }
    return job;
  }

  function sendFrom(sender, depth, isCrashing) {
    const later = AGENTS.slice(AGENTS.indexOf(sender) + 1);
    const via = isCrashing ? "tell" : random.pick(["tell", "tell", "tell", "ask", "timer"]);
    if (via === "ask" && later.length > 0)
      return { via, job: jobFor(random.pick(later), depth, false) };
    if (via === "timer") {
      // The longest fires between two later steps, unless a restart has cancelled it.
      const delayMs = random.pick([0, 3, 1.5 * STEP_MS]);
      return { via, delayMs, job: jobFor(sender, delayMs > STEP_MS ? MAX_DEPTH : depth, false) };
    }
    return {
      via: "tell",
      isByName: random.happens(0.2),
      options: random.happens(0.2) ? random.pick(TELL_OPTIONS) : undefined,
      job: jobFor(random.pick(AGENTS), depth, isCrashing),
    };
  }

  /** A job of a named agent, which makes one-way calls. */
  function tallyJob(key, depth) {
    const job = add({ agent: key, ending: random.pick(["answer", "answer", "answer", "refuse"]) });
    if (depth < MAX_DEPTH)
      job.sends = upTo(2, () => ({ job: tallyJob(random.pick(TALLIES), depth + 1) }));
    return job;
  }

  /** `options` are passed to `mesh.cascade`: its message's options, and then its own. `acts` has each agent's job. */
  function cascade(isCrashing) {
    // Some cascades fail often, so that their restarts meet the acts of the others.
    const failureRate = isCrashing ? random.pick([0, 0.5]) : 0;
    const aheadMs = random.pick([0, 0, 200]);
    const actOf = (agent) => {
      const job = jobFor(agent, 1, isCrashing);
      for (const send of job.sends) send.job.isAhead = aheadMs > 0;
      if (random.happens(failureRate)) job.ending = "throw";
      return [agent, job];
    };
    return {
      message: { priority: random.pick([1, 2]), aheadMs },
      options: { select: random.pick(SELECTIONS), windowMs: 2000, quorum: 0.01 },
      acts: Object.fromEntries(AGENTS.map(actOf)),
    };
  }

  function step() {
    const isCrashing = random.happens(0.5);
    const send = () => ({
      via: random.pick(["tell", "ask"]),
      job: jobFor(random.pick(AGENTS), 0, isCrashing),
    });
    return {
      sends: upTo(4, send),
      cascades: upTo(4, () => cascade(isCrashing)),
      tallyActs: upTo(1, () => Object.fromEntries(TALLIES.map((key) => [key, tallyJob(key, 1)]))),
    };
  }

  const options = {
    seed,
    workers: random.pick([1, 1, 2]),
    mailbox: { maxMessages: random.pick([8, 1024]) },
  };
  return { options, jobs, steps: Array.from({ length: STEPS }, step) };
}
