/** Generated runs with signals, children, parallel steps and scheduled calls, played with or without replays. */
import { z } from "zod";
import { seededRandom } from "../../base/platform/clock.ts";
import { defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { branchesOf, runBranches } from "./parallel-steps.ts";

/** Every await begins at a tick, and lasts too briefly for a run to be suspended. */
const TICK_MS = 10_000;
const NODES = 4;
const LONGEST_WAIT = 4;
const TICKS = NODES * (LONGEST_WAIT + 1) + 2;
const NAMES = ["red", "blue"];

/** Each run's program, and the signals that it is sent. Times are in ticks. */
export function plansOf(seed: number, count: number) {
  const generator = seededRandom(seed);
  const below = (limit) => Math.floor(generator.next() * limit);
  const pick = (items) => items[below(items.length)];
  return Array.from({ length: count }, (_, i) => {
    const program = Array.from({ length: NODES }, () => ({
      type: pick([
        "receive",
        "receive",
        "receive",
        "child",
        "schedule",
        "step",
        "parallel",
        "parallel",
      ]),
      ticks: 1 + below(LONGEST_WAIT),
      names: pick([["red"], ["blue"], NAMES]),
      fails: below(3) === 0,
      branches: branchesOf(below),
    }));
    const signals = Array.from({ length: 5 }, (_, id) => ({
      id,
      name: pick(NAMES),
      tick: Math.floor(generator.next() ** 2 * TICKS),
      way: pick(["awaited", "awaited", "one-way", "invalid", "forbidden"]),
      resentAfter: below(2) * (1 + below(6)),
    }));
    // This signal races with a timeout, so its run may take either path.
    const isRacing = i % 4 === 0;
    if (isRacing) {
      program[0] = { ...program[0], type: "receive", names: NAMES };
      for (const each of signals) each.tick = Math.min(TICKS - 1, each.tick + program[0].ticks);
      signals[0] = { ...signals[0], tick: program[0].ticks, way: "awaited", isAtTimeout: true };
    }
    return { key: `r${i}`, program, signals, isRacing };
  });
}

function kindsOf(attempts: Map<string, number>, effects: string[]) {
  const idler = defineKind({
    state: () => ({}),
    actions: {
      async wait(ctx, ticks, fails) {
        await ctx.sleep(ticks * TICK_MS);
        if (fails) throw new Error("the child failed");
        return "waited";
      },
    },
  });
  const nodes = {
    receive: (ctx, { names, ticks }) => ctx.receive(names, { timeoutMs: ticks * TICK_MS }),
    child: (ctx, { ticks, fails }) => ctx.get(idler, ctx.key).wait(ticks, fails),
    step: (ctx, { ticks }) => ctx.step("work", () => ctx.sleep(ticks * TICK_MS).then(() => ticks)),
    parallel: (ctx, { branches }) =>
      runBranches(ctx, `${ctx.key} ${ctx.state.outcomes.length}`, branches, {
        effects,
        unitMs: TICK_MS / 7,
      }),
    schedule: (ctx, { ticks }, originMs) =>
      ctx.schedule.after(4 * ticks * TICK_MS, "ring", originMs),
  };
  const tickOf = (ctx, originMs) => Math.floor((ctx.now() - originMs) / TICK_MS + 0.01);
  const flow = defineKind({
    state: () => ({ outcomes: [], rings: [], counts: {} }),
    signals: { red: z.number(), blue: z.number() },
    allow: (ctx) => ctx.caller.user !== "stranger",
    actions: {
      async work(ctx, program, originMs) {
        attempts.set(ctx.key, (attempts.get(ctx.key) ?? 0) + 1);
        for (const node of program) {
          const pending = Promise.resolve(nodes[node.type](ctx, node, originMs));
          const outcome = await pending.catch(({ code, message }) => `${code} ${message}`);
          const tick = tickOf(ctx, originMs);
          ctx.state.outcomes.push({ tick, outcome });
          await ctx.sleep(new Date(originMs + (tick + 1) * TICK_MS));
        }
      },
      ring: (ctx, originMs) => ctx.state.rings.push(tickOf(ctx, originMs)),
      state: { read: (ctx) => ctx.state },
    },
  });
  return { idler, flow };
}

/** Plays the plans. If `isDisturbed`, every run is replayed twice in each tick, and so during each of its awaits. */
export async function play(seed: number, plans: ReturnType<typeof plansOf>, isDisturbed: boolean) {
  const attempts = new Map<string, number>();
  const effects: string[] = [];
  const generator = seededRandom(seed);
  const options = { seed, workers: 1, log: "silent", realWaitMs: 1 } as const;
  await using mesh = await testMesh({ kinds: kindsOf(attempts, effects), ...options });
  const originMs = mesh.nowMs;
  const until = (tick) => mesh.advance(Math.max(0, originMs + tick * TICK_MS - mesh.nowMs));
  const answers = new Map(plans.map(({ key }) => [key, []]));
  const send = (key, { id, name, way }) => {
    const user = way === "forbidden" ? "stranger" : "owner";
    const handle = mesh.get("flow", key, {
      idempotencyKey: `s${id}`,
      user,
      oneWay: way === "one-way",
    });
    return handle[name](way === "invalid" ? "no number" : id).then(
      () => "accepted",
      ({ code }) => code,
    );
  };
  const dueAt = (tick, isAtTimeout) =>
    plans.flatMap(({ key, signals }) =>
      signals
        .filter((each) => tick === each.tick || tick === each.tick + each.resentAfter)
        .filter((each) => isAtTimeout === (each.isAtTimeout === true && tick === each.tick))
        .map((each) => [key, each]),
    );
  const sendAll = (due) =>
    Promise.all(
      due.map(async ([key, each]) => answers.get(key).push([each.id, await send(key, each)])),
    );

  for (const { key, program } of plans)
    void mesh.get("flow", key, { oneWay: true }).work(program, originMs);
  for (let tick = 0; tick < TICKS; tick++) {
    await until(tick);
    await sendAll(dueAt(tick, true));
    await until(tick + 0.25);
    const due = dueAt(tick, false);
    if (isDisturbed) {
      // The crash cuts these copies off at some point of their way.
      for (const [key, each] of due) void send(key, each);
      await mesh.advance(generator.next() * 5);
      await mesh.crash();
    }
    await sendAll(due);
    await until(tick + 0.6);
    if (isDisturbed) await mesh.crashWorker();
  }
  await until(TICKS + 4 * LONGEST_WAIT);

  const letters = mesh.deadLetters.list({ limit: 10_000 }).map(({ message }) => message);
  const resultOf = async ({ key }) => ({
    ...(await mesh.get("flow", key).state()),
    answers: answers.get(key).sort(),
    letters: letters.flatMap(([agent, , id]) => (agent === `flow:${key}` ? id : [])).sort(),
    effects: effects.filter((each) => each.startsWith(`${key} `)).sort(),
    attempts: attempts.get(key),
  });
  return Promise.all(plans.map(resultOf));
}
