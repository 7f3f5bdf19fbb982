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
    "tool",
    "tool",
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

/** A whole program. */
export function programOf(random: () => number) {
  return [...workflowOf(random), ...workflowOf(random)];
}

/** Checks that the committed `changes` of an order are those of the tools on the path of its result, each once. */
export function checkToolChanges({ begun, ended, rows }, [result]): void {
  if (result === undefined)
    assert.deepEqual([begun, ended], [{}, []], "an unfinished run has committed");
  for (const [at, count] of Object.entries(begun))
    assert.equal(count, 1, `the tool ${at} counts ${count} times`);
  assert.equal(new Set(ended).size, ended.length, "a tool has ended twice");
  assert.deepEqual(
    rows,
    ended.map((at, i) => [i + 1, at]),
  );
  for (const [at, { number }] of Object.entries<{ number?: number }>(result ?? {}))
    if (number !== undefined)
      assert.deepEqual(
        [ended[number - 1], begun[at]],
        [at, 1],
        `the tool ${at} has lost its changes`,
      );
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
