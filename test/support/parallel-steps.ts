/** Generated concurrent steps and tools. The tools change `ctx.state.counts` through a reference that was taken before they began. */
import { AsyncResource } from "node:async_hooks";
import { tool } from "./runs.ts";

const foreignCallback = AsyncResource.bind(() => {});

/** Ways to make a change after something that the run does not record. */
const DETOURS = {
  none: (change) => change(),
  microtask: (change) => Promise.resolve().then(change),
  callback: (change) => new Promise((resolve) => process.nextTick(() => resolve(change()))),
  "foreign callback": (change) => change(foreignCallback()),
};

/** `below(n)` is a random whole number. */
export function branchesOf(below: (limit: number) => number, depth = 0) {
  const pick = (items) => items[below(items.length)];
  return Array.from({ length: 1 + below(3) }, () => ({
    // A branch that has no step belongs to the enclosing code.
    role: pick(["changes", "changes", "fails", "effect", "effect", "no step"]),
    waits: [below(2), below(2), below(2)],
    detour: pick(Object.keys(DETOURS)),
    inner: depth === 0 && below(4) === 0 ? branchesOf(below, 1) : [],
  }));
}

/** Takes at most six times `unitMs`. Each step and tool adds its name to `effects` as it ends, and must not be repeated. */
export async function runBranches(ctx, prefix, branches, world, counts = ctx.state.counts) {
  const count = (name) => {
    counts[name] = (counts[name] ?? 0) + 1;
  };
  const run = async ({ role, waits: [start, middle, end], detour, inner }, i) => {
    const name = `${prefix}.${i}`;
    const work = async () => {
      await (middle && ctx.sleep(world.unitMs));
      if (role !== "effect") {
        if (inner.length > 0 && role !== "no step")
          await runBranches(ctx, name, inner, world, counts);
        await DETOURS[role === "no step" ? "none" : detour](() => count(name));
      }
      if (end && role !== "no step") await ctx.sleep(world.unitMs);
      if (role !== "no step") world.effects.push(name);
      if (role === "fails") throw new Error("declined");
    };
    if (start) await ctx.sleep(world.unitMs);
    if (role === "no step") await work();
    else if (role === "effect") await ctx.step(name, work);
    else await tool(ctx, name, work).catch(() => {});
    count(`after ${name}`);
  };
  await Promise.all(branches.map(run));
}
