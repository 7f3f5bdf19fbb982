import { expect, test } from "vitest";
import { microtasksDone } from "../../../platform/scheduler.ts";
import { StepPromise } from "./step-promise.ts";

test.each<[string, boolean, (step: Promise<number>) => Promise<unknown>]>([
  ["await", true, async (step) => await step],
  ["await after catch", true, async (step) => await step.catch(() => {}).finally(() => {})],
  ["return", true, async (step) => step],
  ["no use", false, (step) => step],
  ["catch alone", false, (step) => step.catch(() => {})],
  ["Promise.race", false, async (step) => await Promise.race([step])],
])("%s counts as awaited: %s", async (_, isAwaited, use) => {
  const step = new StepPromise<number>((resolve) => setImmediate(resolve, 1));
  const result = use(step);
  await microtasksDone();
  expect([StepPromise.isAwaited(step), await result]).toEqual([isAwaited, 1]);
});
