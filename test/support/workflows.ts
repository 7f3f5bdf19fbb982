/** Generated workflows for test/agents/workflow-kinds.mjs, and the check of what they have done. */
import assert from "node:assert/strict";

/** How a workflow is called. */
export const WAYS = ["one-way", "scheduled", "keyed", "direct"] as const;

/** A program. A bug is only where nothing can swallow it, because code that hides its own errors takes no one path. */
export function workflowOf(random: () => number, depth = 2, isConcurrent = false) {
  const pick = (items) => items[Math.floor(random() * items.length)];
  const simple = [
    "step",
    "step",
    "call",
    "call",
    "read",
    "sleep",
    ...(isConcurrent ? [] : ["bug"]),
  ];
  const nested = depth > 0 ? ["branch", "loop", "catch", "catch", "race", "all"] : [];
  return Array.from({ length: 1 + Math.floor(random() * 3) }, () => {
    const type = pick([...simple, ...nested]);
    if (!nested.includes(type))
      return { type, ms: pick([0, 30, 400, 1500]), attempts: pick([1, 3]) };
    const arm = () => workflowOf(random, depth - 1, isConcurrent || ["race", "all"].includes(type));
    return { type, arms: [arm(), arm()], rethrows: random() < 0.4 };
  });
}

/** A direct call is a run only from its first step on. */
export function programOf(random: () => number, way: (typeof WAYS)[number]) {
  const program = [...workflowOf(random), ...workflowOf(random)];
  return way === "direct" ? [{ type: "step", ms: 0, attempts: 1 }, ...program] : program;
}

/**
 * Checks one order from outside, by the attempts of its `steps`, the `lines` that its calls have added, and the `results`
 * that it has committed. They must all lie on one path through the program, each once and under one id.
 */
export function checkOnePath({ steps, lines, results }): void {
  assert.ok(results.length <= 1, `it finished ${results.length} times`);
  const path = {};
  for (const seen of [...steps, ...lines].map((effect) => effect.seen).concat(results))
    for (const [at, outcome] of Object.entries(seen)) {
      path[at] ??= outcome;
      assert.deepEqual(outcome, path[at], `effects have acted on two outcomes of ${at}`);
    }
  const ids = new Map();
  const finished = new Set();
  for (const { at, id, seen } of steps) {
    assert.equal(ids.get(at) ?? id, id, `the step ${at} has had two ids`);
    assert.ok(!finished.has(at), `the step ${at} has run after it was acted on`);
    ids.set(at, id);
    for (const each of Object.keys(seen)) finished.add(each);
  }
  assert.equal(new Set(ids.values()).size, ids.size, "two steps share an id");
  const calls = lines.map(({ at }) => at);
  assert.equal(new Set(calls).size, calls.length, "a call has taken effect twice");
  for (const [at, outcome] of Object.entries<object>(path)) {
    if (Object.hasOwn(outcome, "step")) assert.ok(ids.has(at), `the step ${at} has not run`);
    if ("call" in Object(outcome))
      assert.equal(calls[outcome.call - 1], at, `the call ${at} has another's result`);
  }
}
