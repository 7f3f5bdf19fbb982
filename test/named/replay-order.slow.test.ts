// Programs that depend on the order of their tools, or on references into the state, end as they do without a crash.
import { expect, test } from "vitest";
import { account, down, start, tool } from "../support/runs.ts";

const IDS = [0, 1, 2, 3];
const DELAYS_MS = [3400, 1300, 2700, 600];
const send = (ctx) => void ctx.get(account, ctx.key, { oneWay: true }).debit(1);
const each = (work) => Promise.all(IDS.map(work));
const slowTool = (ctx, id, work) => tool(ctx, `${id}`, () => ctx.sleep(DELAYS_MS[id]).then(work));

const FLOWS = {
  "the first tool sends": (ctx) =>
    each((id) => slowTool(ctx, id, () => ++ctx.state.count === 1 && send(ctx))),
  "the last tool sends": (ctx) =>
    each((id) => slowTool(ctx, id, () => ++ctx.state.count === 4 && send(ctx))),
  "another tool is the last in the replay": (ctx, isReplay) =>
    each((id) =>
      tool(ctx, `${id}`, async () => {
        for (let i = isReplay ? id : 3 - id; i > 0; i--) await undefined;
        if (++ctx.state.count === 4) send(ctx);
      }),
    ),
  "the action reads the progress": (ctx) =>
    each(async (id) => {
      await slowTool(ctx, id, () => ctx.state.count++);
      if (ctx.state.count === 4) send(ctx);
    }),
  "the tools take a lock in another order": (ctx, isReplay) => {
    let lock = Promise.resolve();
    return each((id) =>
      tool(ctx, `${id}`, async () => {
        for (let i = isReplay ? id : 3 - id; i > 0; i--) await undefined;
        lock = lock.then(() => ctx.sleep(200)).then(() => ctx.state.count++);
        await lock;
      }),
    );
  },
  "a failed tool moves the action's object": async (ctx) => {
    const { queue, done } = ctx.state;
    for (const job of [...queue]) {
      const move = () => done.push(queue.shift()) === 2 && down();
      job.hasFailed = await tool(ctx, `${job.id}`, move).catch(() => true);
    }
  },
  "a failed tool's item moves in its list": (ctx) => {
    const { queue, done } = ctx.state;
    const jobs = [...queue];
    return each(async (id) => {
      const attempt = async () => {
        jobs[id].tries++;
        await ctx.sleep(DELAYS_MS[id]);
        if (id !== 1) await down();
      };
      await tool(ctx, `${id}`, attempt).catch(() => {});
      done.push(...queue.splice(queue.indexOf(jobs[id]), 1));
    });
  },
  "the action rolls back what a failed tool has replaced": async (ctx) => {
    ctx.state.plan = { name: "basic" };
    const before = { ...ctx.state };
    const upgrade = () => {
      ctx.state.plan = { name: "pro" };
      ctx.state.queue = ctx.state.queue.map((job) => ({ ...job, tries: 1 }));
      ctx.state.done = [1];
      return down();
    };
    await tool(ctx, "upgrade", upgrade).catch(() => Object.assign(ctx.state, before));
  },
  "a failed tool changes an object that the state has twice": async (ctx) => {
    for (const job of ctx.state.queue) {
      ctx.state.current = Object.assign(job, { log: [] });
      await tool(ctx, `${job.id}`, () => down(job.log.push(job.tries++))).catch(() => {});
      job.hasFailed = true;
    }
  },
  "parallel tools point a field at their objects": async (ctx) => {
    const jobs = [...ctx.state.queue];
    await each(async (id) => {
      const attempt = async () => {
        ctx.state.current = jobs[id];
        jobs[id].tries++;
        await ctx.sleep(DELAYS_MS[id]);
        if (id === 3) await down();
      };
      jobs[id].hasFailed = await tool(ctx, `${id}`, attempt).catch(() => true);
    });
    ctx.state.current = null;
  },
  "a failed tool reorders a Map": async (ctx) => {
    const recent = new Map(IDS.entries());
    ctx.state.recent = recent;
    await tool(ctx, "use", () => down(recent.delete(1) && recent.set(1, 1))).catch(() => {});
    ctx.state.recent = [...recent.keys()];
  },
};
const names = Object.keys(FLOWS);

async function play(crashAfterMs) {
  let isReplay = false;
  const work = async (ctx) => {
    await FLOWS[names[ctx.key]](ctx, isReplay);
    await ctx.sleep(15_000);
    return structuredClone(ctx.state);
  };
  const state = () => ({ count: 0, queue: IDS.map((id) => ({ id, tries: 0 })), done: [] });
  const { mesh } = await start(work, { definition: { state } });
  for (const key of names.keys()) await mesh.get("job", `${key}`, { oneWay: true }).work();
  if (crashAfterMs !== undefined) {
    await mesh.advance(crashAfterMs);
    isReplay = true;
    await mesh.crash();
  }
  await mesh.advance(40_000);
  expect(await mesh.named.runs.list()).toEqual([]);
  const results = names.map(async (name, key) => [
    name,
    {
      ...(await mesh.get("job", `${key}`).result()),
      sends: 100 - (await mesh.get("account", `${key}`).balance()),
    },
  ]);
  return Object.fromEntries(await Promise.all(results));
}

test("a crash changes none of these programs", async () => {
  const undisturbed = await play();
  expect(Object.values(undisturbed).map(({ sends }) => sends)).toEqual([
    1, 1, 1, 1, 0, 0, 0, 0, 0, 0, 0,
  ]);
  expect(await play(8000)).toEqual(undisturbed);
});
